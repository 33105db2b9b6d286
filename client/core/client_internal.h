/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Declares the state of a libcurvine handle: its session with the leader, and its calls in flight. The control loop
 * owns everything that is not marked "any thread".
 *
 * Each folder includes only those below it, and has a header that lists its files:
 *
 *      urls/        reading by the URLs of stores: curvine_urls.h
 *      api/         the handle, its session, and the calls of curvine.h
 *      lock/        file locks
 *      content/     open files: dispatch, the tick
 *      write/       writing, commits, fsync
 *      read/        reading, read-ahead
 *      layout/      what is known of an open file
 *      transport/   workers, connections, and the data loops that move the bytes
 *      core/        the state that all of these share; calls to the master
 *      delegation/  directories that the leader has delegated to this client
 *      session/     what a session keeps for a successor or a new leader, and what it reports
 *      cache/       cached metadata, and the notices that invalidate it
 *      rpc/         requests to masters and workers: their encoding, and the interfaces for our own programs
 *      tree/        the interfaces for listing a directory and for walking a tree
 *      .            the public headers, and the options
 *
 * In this folder:
 *
 *      client_io.c           waiting and ending of operations    client_inode.c   open inodes
 *      client_open_cache.c   opens from leases                   client_save.c    waiting for the bucket
 *      client_call.c         calls: slots, sending, retrying     client_holds.c   descriptors that we hold
 *      client_provisional.c  changes that were acknowledged early    client_report.c  what is counted for cv top
 *      client_bytes.c        buffers of content                  client_cancel.h  a cancellation and its request
 */
#pragma once

#include <assert.h>
#include <semaphore.h>
#include <stdatomic.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/hash.h"
#include "client/cache/client_listen.h"
#include "client/curvine.h"
#include "client/rpc/client_codec.h"
#include "client/rpc/client_thread.h"
#include "client/session/client_provisional.h"
#include "client/session/client_report.h"
#include "client/session/client_resume_format.h"
#include "io/fork.h"
#include "io/loop.h"
#include "rpc/rpc_leader_call.h"

#define CLIENT_SLOTS_MAX  1024
#define CLIENT_GROUPS_MAX 1024u      /* the most supplementary groups of one caller */
#define CLIENT_READ_MAX   (1u << 30) /* the most bytes of one read request */
#define CLIENT_RESTART_MS 5000       /* a worker that is away for longer is not being restarted */

/* The state of the handle's connection to the leader. */
enum client_state {
    CLIENT_IDLE,    /* no request has needed a session yet */
    CLIENT_FINDING, /* looking for the leader */
    CLIENT_OPENING, /* connected, the session is being opened */
    CLIENT_OPEN,    /* connected, with a session: requests go out */
    CLIENT_CLOSING, /* curvine_close() */
};

/* A slot of the session. It carries one mutation at a time, under a sequence number. A retry has the same number, so
 * the master executes the mutation once. */
struct client_slot {
    uint64_t sequence; /* the sequence number of the slot's newest mutation */
    uint32_t next_free;
};

#define CLIENT_CALL_AGAIN INT32_MAX       /* returned by client_call.on_response: resend the message */
#define CLIENT_CALL_HELD  (INT32_MAX - 1) /* the same: another part has taken the call, and will resend or end it */

/* The library's state of a request to the master. It lives in curvine_request.reserved. */
struct client_call {
    struct rpc_leader_call lead;
    struct loop_job job;
    struct curvine_request *request;
    struct curvine *cv;
    const struct client_op *op;
    uint64_t session, sequence, began_ns, sent_ns;
    uint64_t changes;  /* FSYNC: curvine.changes when the call was sent */
    uint32_t slot;     /* the call's slot in the session; UINT32_MAX: none */
    bool once;         /* the call is a mutation, so it needs a slot */
    bool sent;         /* the call was sent at least once, with an unknown outcome */
    bool plain;        /* the message does not begin with an op_head */
    bool opens;        /* the response holds a handle, which must be closed even if nobody waits any more */
    bool repeats_open; /* the call repeats an open of the previous daemon, and counts in client_resume.opens */
    bool provisional;  /* the call requests a provisional response, and counts in client_provisional.requesting */
    bool passed;       /* no delegation can serve the call locally */
    uint64_t after;    /* the call waits until the change with this number in the delegations' log is committed */
    uint32_t retries : 24, yields : 8;
    uint32_t uid, gid;       /* the caller's ids */
    uint64_t groups;         /* a hash of the caller's supplementary groups */
    struct lease_mark lease; /* the lease that came with the response */
    int result;              /* an error with which the call ends before anything is sent */
    union {
        struct buf *response;                   /* client_query: where the response's body goes */
        struct client_replacement *replacement; /* RENAME: the sync for which it waits; may be NULL */
    };
    int (*on_response)(struct client_call *call, int result, const struct rpc_frame *f); /* decodes the response */
    void (*ending)(struct client_call *call); /* runs before done; may be NULL */
    struct resume_change *record; /* the call's progress, for the daemon that takes over the session; may be NULL */
};
/* The bytes of curvine_request.reserved that a call may use. Two words follow for client_cancel.h. The rest is kept for
 * future fields: see curvine.h. */
#define CLIENT_RESERVED (56 * sizeof(uint64_t))
static_assert(sizeof(struct client_call) <= CLIENT_RESERVED, "reserved is too small");

/* Returns the hash of the caller's supplementary groups, for client_call.groups. */
static inline uint64_t client_groups_hash(const struct rec_op_head *head)
{
    return head->groups.n ? hash_bytes(0, head->groups.p, head->groups.n) : 0;
}

/* Returns the common head of this caller's requests to the master. The head points into `groups`. */
static inline struct rec_op_head client_head_of(const struct curvine_caller *c, uint8_t groups[4 * CLIENT_GROUPS_MAX])
{
    const uint32_t n = min(c->group_count, CLIENT_GROUPS_MAX);
    for (uint32_t i = 0; i < n; i++)
        put_le32(groups + 4 * i, c->groups[i]);
    return (struct rec_op_head){.uid = c->uid, .gid = c->gid, .pid = c->pid, .groups = {(const char *)groups, 4 * n}};
}

static inline struct client_call *call_of(struct curvine_request *q)
{
    return (struct client_call *)(void *)q->reserved;
}

/* Callbacks from calls to the session. They run on the loop. */
struct client_session_ops {
    void (*want)(struct curvine *cv); /* called when a call needs an open session */
    void (*lost_leader)(struct curvine *cv, int error);
    void (*lost_session)(struct curvine *cv); /* called when the master has ended the session */
    /* Returns whether the leader lacks the inode's open files. */
    bool (*is_reopening)(struct curvine *cv, uint64_t inode);
    void (*resumed)(struct curvine *cv, int result); /* client_resume_continue() has ended */
    void (*reassert)(struct curvine *cv);            /* reports the open files that the leader still lacks */
    void (*replay)(struct curvine *cv);              /* called when the leader requests the provisional changes */
};

/* Callbacks from calls and the session to the delegations. They run on the loop. */
struct client_delegation_ops {
    bool (*offer)(struct client_call *call); /* called before sending. True: the call was served locally, or waits */
    void (*on_response)(struct client_call *call); /* called after a successful response was decoded */
    void (*called)(struct curvine *cv, uint64_t root);
    void (*session)(struct curvine *cv);    /* a session has begun or ended */
    void (*reasserted)(struct curvine *cv); /* the leader has accepted the open files */
};

/* Notices that are not acknowledged yet. */
struct client_unacked_notices {
    uint64_t stamp;    /* the sequence number of the last notice; 0: there are none */
    uint64_t since_ns; /* when the first of the notices came */
    /* For each queue of the listener, the invalidation that must finish before we acknowledge. */
    uint64_t work[LISTEN_QUEUES];
    uint64_t names_expire_ns; /* by this time the kernel's names expire anyway, so their invalidation is not awaited */
};

/* How our key maps callers: enum auth_squash, and the user to whom it squashes them. Any thread. */
struct client_key_user {
    _Atomic uint32_t squash, uid, gid;
};

struct client_notices {
    bool offered;              /* the leader sends notices */
    bool catalogs;             /* the leader serves catalog pages */
    bool missed;               /* we had another `holder` id before, so we have missed notices */
    uint64_t holder;           /* our id as a holder of leases; 0: we receive no notices now */
    _Atomic uint64_t until_ns; /* until this time, the leader makes changes wait for our acknowledgement. Any thread */
    uint64_t leased_until_ns;  /* as until_ns, but kept when the connection is lost */
    /* Until this time, the kernel may cache names for which the leader sends us no notices. */
    uint64_t untracked_until_ns;
    struct client_listener *listener;
    uint32_t checks;   /* open files whose version the leader has to confirm (layout.missed) */
    uint32_t recalled; /* files opened from the catalog that need a handle before we acknowledge their recall */
    /* The number of the last invalidation of the kernel's pages that we queued at the listener because a check of a
     * file's version had found a change. */
    uint64_t checks_work;
    struct client_unacked_notices older, newer;
    _Atomic uint64_t last_notice_ns; /* when the last notice came, or some were lost. Any thread */
    struct loop_timer timer;
};

/* The lease that keeps the tickets of one attachment's paths valid: client_ticket.c, wire/catalog.h. */
struct client_path_lease {
    uint64_t state, requested_ns;
    uint64_t leader_ns; /* an upper bound of the leader's clock at the time requested_ns */
    bool renewing;
};

/* The state for continuing a session in another process: client_resume.c. */
struct client_resume {
    struct resume_session *state; /* NULL: nobody will continue the session */
    struct change_log *log;
    uint64_t base;           /* where this process starts all its counters; 0: it has no predecessor */
    _Atomic bool takes_over; /* no leader knows of this process yet. Any thread */
    bool refused;
    uint16_t requested;
    uint32_t opens; /* opens of the previous daemon that are not repeated yet; the leader must keep their handles */
    uint64_t shown_until_ns;
};

/* The changes that the leader has acknowledged before their commit: client_provisional.c. */
struct client_provisional {
    /* The log of provisional changes, NULL if none are used; the same pointer if the library owns the log. */
    struct change_log *log, *change_log;
    enum provisional_use use;
    /* The highest number of an acknowledged change; a majority of masters has all changes up to `done`. */
    uint64_t newest, done;
    uint64_t newest_of[256];               /* by inode: the number of its newest provisional change */
    uint64_t requesting, requesting_bytes; /* calls in flight for which the log must keep space */
    bool replaying, syncing;               /* a replay or a sync is in flight */
    bool lost;                             /* a provisional change may be lost */
    struct loop_timer quiet;
    struct buf record;
};

struct curvine {
    const struct client_session_ops *session_ops;
    struct loop *loop;
    struct curvine_options options;
    char *program, *mount_point;
    uint32_t pid;
    uint32_t fork_generation; /* the fork generation of the process that opened the handle */
    struct rpc_leader *leader;
    /* The directory of the masters' unix sockets, which also stores the cluster incarnations seen; or "". */
    char sockets[108];
    enum client_state state;
    _Atomic int last_error; /* why no session is open; any thread */
    _Atomic int refusal;    /* a master has refused our key since we were last open; any thread */
    uint64_t refusal_ns;    /* when the first refusal came */
    bool one_master;
    struct auth_ring *ring; /* the handle's own keys, or those of the process */

    uint64_t session; /* the session's id; 0: none */
    uint32_t lease_ms;
    struct rpc_call session_call, renew_call, report_call;
    uint64_t session_sent_ns, renew_sent_ns;
    uint32_t session_timeout_ms; /* the master ends the session after this much silence; 0: not known */
    uint32_t own_dir_ms; /* the session timeout while the session has delegations; 0: the master supports none */
    uint64_t session_contact_ns; /* the master's last contact with the session was after this time */

    const struct client_delegation_ops *delegation_ops; /* NULL: the handle uses no delegations */
    struct client_delegation *delegation;
    struct change_log *change_log; /* the delegations' log, if the library owns it */
    _Atomic bool has_delegations;  /* the leader may count a directory as delegated to us; any thread */
    bool has_log;                  /* the delegations' log has changes that no majority of masters has yet */

    /* The state for masters that acknowledge changes before they are replicated: client_sync.c. */
    _Atomic bool may_cite_kernel;
    bool acks_early;
    _Atomic uint64_t losses_reported; /* losses that a directory's fsync has reported */
    uint64_t acks_known_until_ns;     /* acks_early == false is reliable until this time */
    uint64_t generation; /* the leader's generation; when it changes, early acknowledgements may be lost. 0: unknown */
    uint64_t changes, synced; /* changes acknowledged so far; of these, the ones known to be durable */
    bool lost;                /* some changes may be lost, and no fsync has reported that */

    struct client_provisional provisional;
    struct client_resume resume;
    struct client_notices notices;
    struct client_key_user key_user;
    pthread_mutex_t path_lock; /* guards changes of path_leases, and reads by other threads */
    struct client_path_lease path_leases[16];
    /* The checksum seed of tickets (client_ticket.c); 0: only the loop can determine it. */
    _Atomic uint64_t ticket_seed;
    uint64_t early_renewal_ns; /* when tickets were last filled to renew one that was still valid */
    struct client_view *view;  /* the name cache; NULL: the handle caches no names */
    _Atomic uint64_t name_hits, name_misses, master_requests;

    struct loop_timer renew;
    struct client_slot slots[CLIENT_SLOTS_MAX];
    uint32_t slot_count, free_slot;

    uint32_t head_flags; /* the flags of every request: enum op_flag */

    struct rpc_leader_calls calls; /* calls that wait for the session or for their response */
    struct list slot_waiting;      /* calls that wait for a free slot */
    struct list pausing;           /* calls that wait for their retry timer */
    unsigned open_clients;         /* RPC clients that are still open while the handle closes */

    sem_t opened; /* posted once, when the first session is open */
    bool opened_posted;
    uint64_t index_seen; /* highest log index a response depended on */
    uint64_t deleted_ns; /* when a file was last deleted or truncated through us; 0: never */
    /* When the master first and last refused a request, such as a write grant, with -CV_NO_WORKER, in the current
     * series of refusals. */
    uint64_t refused_since_ns, refused_ns;

    struct client_content *content;     /* the state of open files and their data: client_files.h */
    struct client_locks *locks;         /* the state of file locks: lock/client_locks.h */
    struct client_small *_Atomic small; /* the cache of small files' content (api/client_small.h); may be NULL */
    /* Keeps handles for reuse by later opens (client_open_cache.h); may be NULL. */
    struct client_open_cache *open_cache;
    struct client_local_open *local_open; /* serves opens from the catalog; NULL without the name cache */
    struct client_report *report;
};

/* Returns the time until which the master keeps the session's locks. */
static inline uint64_t client_locks_until_ns(const struct curvine *cv)
{
    return cv->session_timeout_ms ? cv->session_contact_ns + cv->session_timeout_ms * NS_PER_MS : UINT64_MAX;
}

/* Returns the earliest time at which the master may end the session. */
static inline uint64_t client_session_until_ns(const struct curvine *cv)
{
    return min(client_locks_until_ns(cv),
               cv->has_delegations ? cv->session_contact_ns + cv->own_dir_ms * NS_PER_MS : UINT64_MAX);
}

/* True in a forked child. Then nothing else of the handle may be touched: its threads are gone, and may have held
 * locks. Any thread. */
static inline bool client_is_inherited(const struct curvine *cv)
{
    return cv->fork_generation != fork_generation();
}

/* Hooks of client_provisional.c, on the loop. Call prepare() before a call with an op_head is sent, on_response()
 * after a success, and ended() after any result. */
void client_provisional_prepare(struct client_call *call);
void client_provisional_on_response(struct client_call *call, const struct rpc_frame *f);
void client_provisional_ended(struct client_call *call);
void client_provisional_confirm(struct curvine *cv, uint64_t done);
int client_provisional_reserve(struct client_provisional *p); /* Errors: -ENOMEM */
/* Returns whether a close of the file has to wait until a majority of masters has the file's provisional changes. */
bool client_provisional_holds_close(const struct curvine *cv, uint64_t inode);

/* Returns whether some provisional changes are not known to be committed. Any thread. */
static inline bool client_has_provisional(const struct curvine *cv)
{
    return cv->provisional.log && change_log_used(cv->provisional.log);
}

static inline struct client_view *client_view_of(const struct curvine *cv)
{
    return cv->view;
}

/* client_call.c, on the loop: the callbacks of struct rpc_leader_calls. */
void client_call_go(struct rpc_leader_call *lead);
void client_call_ended(struct rpc_leader_call *lead, int result, const struct rpc_frame *f);

/* Like curvine_submit(), for a message that is already encoded. The response's body is appended to `response`.
 * plain: the message does not begin with an op_head. error: if negative, the request is not sent and ends with it.
 * Any thread. */
void client_submit_encoded(struct curvine *cv, struct curvine_request *q, const struct client_op *op, struct buf *body,
                           struct buf *response, bool plain, int error);

/* client_call.c: initializes the call of a request. The functions after it run on the loop. */
struct client_call *client_call_init(struct curvine *cv, struct curvine_request *q,
                                     const struct client_op *op); /* any thread */
void client_call_on_response(struct client_call *call, int result, const struct rpc_frame *f);
void client_call_finish(struct client_call *call, int result);
/* Notes that the master has no worker for a write. Returns whether that has lasted long enough to report it: a worker
 * may be restarting, or the master may just have begun to lead. */
bool client_nobody_takes(struct curvine *cv);
/* Resets the wait of client_nobody_takes(), because a worker has taken data or another master leads. */
void client_refusals_ended(struct curvine *cv);
void client_handle_back(struct curvine *cv, uint64_t inode, uint64_t handle); /* closes a handle in the background */
void client_calls_send(struct curvine *cv);             /* sends the waiting calls, once the session is open */
void client_calls_fail(struct curvine *cv, int result); /* ends the waiting calls when the handle closes */

/* ---- the library's own requests to the master (client_call.c) ---- */

struct client_master_call {
    struct curvine_request q;
    struct client_op op;
    struct buf response;
    void (*done)(struct client_master_call *m, int result); /* runs on the loop; m->response has the body */
    void *user;
};

/* Sends one of the library's own requests. record begins with an op_head, unless plain. mutation: the master executes
 * it exactly once. */
void client_master_call(struct curvine *cv, struct client_master_call *m, uint16_t type, bool mutation, bool plain,
                        const struct wire_desc *desc, const void *record, uint64_t deadline_ns,
                        void (*done)(struct client_master_call *m, int result));
void client_master_call_fini(struct client_master_call *m); /* frees the response */
