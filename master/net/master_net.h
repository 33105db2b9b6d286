/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The internal state of one of the master's network loops, which serve the requests of clients and workers. Each file
 * calls those below it:
 *
 *      master_net.c           receives and routes requests
 *      master_net_preflight.c checks the store of a new or changed attachment
 *      master_local.c         requests that the daemon serves itself
 *      master_admin.c         requests for the journal
 *      master_lock_waits.c    sessions that wait for file locks
 *      master_net_response.c  completes responses, and decides when they may leave
 *      master_keys.c          keys, capabilities, encrypted secrets
 *      master_peer.c          a connection's identity and rights
 *
 * Only the loop's thread uses this state.
 */
#pragma once

#include "base/clock.h"
#include "base/error.h"
#include "base/list.h"
#include "base/slow.h"
#include "master/attachments/master_ufs.h"
#include "master/core/master_metrics.h"
#include "master/core/master_request.h"
#include "master/import/master_import.h"
#include "master/net/master_server.h"
#include "master/records/master_records.h"
#include "meta/attachment/meta_changes.h"
#include "rpc/rpc_server.h"

/* Empty responses to long polls, which are delayed for up to hold_ms. They leave early when a counter of the core
 * changes. */
struct held_responses {
    struct list requests;
    uint64_t news; /* the counter of write-back events when these responses were last released */
};

struct master_net {
    struct master_home home;
    struct master_core *core;
    struct master_applier *applier;
    struct master_records records;
    const struct master_server_options *o;
    struct loop *loop;
    struct rpc_server *rpc;
    struct master_metrics *metrics;
    struct rpc_metrics *rpc_metrics;
    struct loop_hook iteration_hook;
    struct list arrived; /* requests that are handled at the end of the iteration */
    /* Finished reads that wait until their batch is as safe as the ack mode requires, in the order of the batches. */
    struct list waiting[ACK_MODES];
    struct list leader_waiters; /* delayed queries for the leader (struct master_leader_waiter), oldest first */
    struct loop_timer leader_waiters_timer; /* expires for the oldest delayed query */
    struct list uncertain;                  /* responses that need a confirmation of the leadership, by executed_ns */
    struct held_responses idle;             /* long polls that wait until core.writeback_news changes */
    /* Write-back's long polls that wait only for a change of their attachment's counters, which core.slot_news
     * signals. */
    struct held_responses idle_polls[MASTER_NEWS_SLOTS];
    uint64_t counter_news; /* core.counter_news when idle_polls were last checked */
    uint32_t held_count;   /* the number of responses in `idle` and `idle_polls` */
    struct lease_post post;
    struct list calling;           /* changes whose responses wait for the holders of leases */
    struct loop_timer calls_timer; /* checks whether the leases that `calling` waits for have expired */
    struct list spare;             /* requests for reuse */
    uint32_t spare_count;
    struct buf out; /* responses are encoded here */
    bool listens, stopped;
    char name[16];
};

/* One request on this loop. */
struct net_request {
    struct master_request base; /* must be the first field: request chains point here */
    struct rpc_request *rpc;
    struct master_net *net;
    struct list link; /* link in the list `arrived`, `waiting` or `spare` */
    struct io_op fetch;
    uint64_t received_ns, view;
    /* For the response to a session's renewal: the id of the session's stream of lease notices, and the stamp of the
     * leader's last query for the directories that a mount's kernel still references. */
    uint64_t holder, held_stamp;
    struct hops hops;
    uint8_t op;           /* enum master_op */
    uint8_t rounds;       /* how often the request's rows came from the database's memory */
    bool called;          /* the request has waited for a delegated directory */
    bool fetched;         /* some rows came from the database, and are worth caching in memory */
    struct loop_job back; /* returns the request from the thread ufs */
    struct master_ufs_check *check;
    struct master_describe *describe;
    struct buf encrypted; /* an attachment's parameters, with their secrets encrypted */
    struct buf id_map;    /* the id map of the key whose rights a worker queries */
    struct loop_timer idle_timer;
    uint64_t news, slot_news; /* the core's counters of write-back events when the request came */
    struct master_import_wait wait;
    struct meta_changes changes; /* the result of MSG compare */
    uint32_t requested;          /* how often the request has waited for an import */
    struct buf name;             /* the name to import again, after a worker has found its object changed */
    int outcome;                 /* the request's next stage (EXECUTE, FETCH and so on), or its result: 0 or an error */
};

#define COUNT(n, name, by)                                                                                             \
    do {                                                                                                               \
        if ((n)->metrics)                                                                                              \
            counter_add(&(n)->metrics->name, (by));                                                                    \
    } while (0)

/* --- master_net_preflight.c */
/* Takes over a request that adds or updates an attachment, unless it returns an error. */
int net_preflight(struct net_request *q);

/* --- master_net_response.c */
/* Allocates a request, from the pool if possible. net_respond() drops it. Returns NULL without memory. */
struct net_request *net_request_new(struct master_net *n);
void net_request_drop(struct net_request *q);
/* Queues the request to be run at the end of this loop iteration. */
void net_schedule(struct net_request *q);

/* Sends the response now. With error 0, that is the core's result. */
void net_respond(struct net_request *q, int error, uint64_t now);
/* Sends q->outcome for a request that the core has not run: a renewal, or one that failed earlier. */
void net_respond_locally(struct net_request *q, uint64_t now);
/* Sends a computed response as soon as it may leave. */
void net_settle(struct net_request *q, uint64_t now);
void net_count_response(struct net_request *q, int error, uint64_t now);

/* Sends the responses that may leave now, and arranges a wake-up for the others. */
void net_release_waiting(struct master_net *n, uint64_t now);
bool net_anybody_waits(const struct master_net *n);
void net_leader_waiters_fired(struct loop_timer *timer);
void net_calls_run(struct loop_job *job);
void net_calls_fired(struct loop_timer *timer);
void net_wake_run(struct loop_job *job);

/* A delayed query for the leader. It gets its response when this master leads, or after a short time. */
struct master_leader_waiter {
    struct list link;
    struct rpc_request *rpc;
    uint64_t received_ns;
};

/* Fills in the response to MSG leader, as master_core_leader() does. */
void master_net_name_leader(struct master_net *n, const struct rpc_request *rpc, char address[MASTER_ADDRESS_SIZE],
                            struct msg_leader_response *ret);

/* Delays the response to a query for the leader. After -ENOMEM or -CV_STOPPING, the caller must respond at once. */
int master_net_wait_for_leader(struct master_net *n, struct rpc_request *rpc);
/* Responds to the delayed queries for the leader that were received before before_ns. */
void master_net_respond_to_leader_waiters(struct master_net *n, uint64_t before_ns);

int master_net_init(struct master_net *n, uint32_t number, struct master_core *core, struct master_applier *applier,
                    const struct master_server_options *options);
void master_net_fini(struct master_net *n);

/* Counts a response in the metrics. */
void master_net_count(struct master_net *n, enum master_op op, uint64_t received_ns, int error, uint64_t now_ns);

/* --- master_peer.c: the state of a connection --- */
struct master_peer;

/* The state that the connections of all loops share. Any thread. */
struct master_peers {
    pthread_mutex_t lock;
    struct list strangers; /* connections that a closed cluster would refuse */
    /* Remembers the hard-linked files that a client has reached by a name inside the subtree to which its key is
     * limited. */
    _Atomic uint64_t reached[META_REACHED_SLOTS];
};

void master_peers_init(struct master_peers *all); /* *all must be zeroed */
void master_peers_fini(struct master_peers *all);
struct meta_rights master_peers_rights(struct master_peers *all, const struct auth_principal *who);
/* Appends the connections without a key as REC stranger, and returns their number. *ret_more counts the ones
 * left out. */
uint32_t master_peers_strangers(struct master_peers *all, struct buf *list, uint32_t *ret_more);

/* Creates the state after a peer's HELLO. It takes over *id_map, which is that of the peer's key. Errors: -ENOMEM. */
int master_peer_new(struct master_peers *all, struct rpc_peer *p, const struct msg_hello *hello, struct buf *id_map,
                    struct master_peer **ret);
void master_peer_free(struct master_peer *p);
struct lease_line *master_peer_line(struct master_peer *p);
const struct meta_rights *master_peer_rights(const struct master_peer *p);

/* For logs: the host and program that the peer has reported, and its address. */
const char *master_peer_host(const struct master_peer *p);
const char *master_peer_program(const struct master_peer *p);
const char *master_peer_address(const struct master_peer *p);
/* Logs that the peer is refused because it belongs to another cluster. The peer keeps retrying, so only the first call
 * logs. */
void master_peer_log_foreign(struct master_peer *p);
/* Returns the named user if the peer may act for others, or else the peer's user. */
uint32_t master_peer_uid(const struct master_peer *p, uint32_t named);
/* Returns the peer's entry in the process list. */
struct process_list_entry **master_peer_entry(struct master_peer *p);

/* Records that the peer has learnt that we serve, in the leadership that began at led_since_ns. */
void master_peer_note_leadership(struct master_peer *p, uint64_t led_since_ns);
/* Returns whether this master has lost and regained the leadership since the peer learnt that it serves. The peer then
 * does not know that we have lost its handles. */
bool master_peer_missed_failover(const struct master_peer *p, uint64_t led_since_ns);

/* Checks that the peer may act for this caller. Errors: -EPERM. */
int master_peer_check(const struct master_peer *p, const struct meta_caller *caller);

/* A peer whose request has shown that it is too old gets -CV_FORMAT_TOO_NEW for all later requests. So its session
 * expires, and frees what others wait for. */
void master_peer_note_too_old(struct master_peer *p);
int master_peer_check_age(const struct master_peer *p);

/* Checks the caller of a request. Anybody may open a session, and close the one that this connection has opened. Sets
 * rights, one_user and opened_session, and calls meta_request_squash(). */
int master_peer_check_request(const struct master_peer *p, struct meta_request *q);
void master_peer_opened(struct master_peer *p, uint64_t session);
void master_peer_resumed(struct master_peer *p, const struct msg_session_resume *m);

/* Returns whether the peer may administer the whole cluster: by its key's role, or as root or this daemon's user. */
bool master_peer_may_administer(const struct master_peer *p, const struct meta_caller *caller);

/* Returns whether the peer claims to be a worker, and has a daemon's rights. */
bool master_peer_is_worker(const struct rpc_peer *p);

/* --- for all of these files */

/* Returns the error for a request that is refused without running the core, or 0. */
static inline int net_early_error(const struct net_request *q, uint64_t now)
{
    if (atomic_load_explicit(&q->rpc->cancelled, memory_order_relaxed))
        return -CV_CANCELLED;
    if (q->rpc->deadline_ns < now)
        return -CV_DEADLINE;
    if (!master_core_leads(q->net->core))
        return -CV_NOT_LEADER;
    /* After a missed failover, CV_NOT_LEADER makes the client search for the leader and report its handles
     * again. */
    return master_peer_missed_failover(rpc_peer_user(q->rpc->peer), q->net->core->led_since_ns) ? -CV_NOT_LEADER : 0;
}

/* Returns the deadline for an operation on a store. The store's error says more than a timeout, so it has to arrive in
 * time. */
static inline uint64_t net_store_deadline_ns(const struct net_request *q)
{
    const uint64_t end_ns = q->rpc->deadline_ns;
    return end_ns == UINT64_MAX ? 0 : end_ns - min((end_ns - min(end_ns, q->received_ns)) / 8, 3 * NS_PER_S);
}
