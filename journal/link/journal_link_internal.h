/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The internal state of the journal's connection to its master. Each file calls those below it:
 *
 *      journal_link.c           connections, attaching
 *      journal_link_notify.c    entries and commit indexes to the master
 *      journal_link_lease.c     the role and its lease, and how leases end
 *      journal_link_propose.c   proposals into the log
 *      journal_link_admin.c     administration, reads
 *      journal_link_identify.c  requests to other journals
 *      journal_link_master.c    messages to the master, the end of its connection and of the link
 */
#pragma once

#include "journal/link/journal_link.h"
#include "rpc/rpc_conn.h"
#include "wire/link.h"
#include "wire/message.h"

enum {
    LINK_PEERS_MAX = 8,
    LINK_CREDIT_ENTRIES = 4096, /* the most proposals in flight; a power of two */
    LINK_PROPOSED_MAX = 2 * LINK_CREDIT_ENTRIES,
    LINK_FRAMES_MAX = 256, /* the most messages with entries that link_applied has not acknowledged */
    LINK_RANGES_MAX = 64,
    LINK_READS_MAX = 1024,
    LINK_SEND_BYTES = 1 << 20, /* the approximate size of one message with entries */
    LINK_HAND_OVER_MS = 3000,  /* time for another voter to take over, before clients learn that the disk is full */
    /* A master with more unapplied entries than this counts as far behind. Full batches would take it seconds
     * to apply. */
    LINK_BEHIND_ENTRIES = 4096,
};

enum link_peer_kind { PEER_NEW, PEER_MASTER, PEER_HEALTH };

struct link_peer {
    struct list link; /* link in journal_link.peers */
    struct journal_link *l;
    struct rpc_conn *conn;
    enum link_peer_kind kind;
    uint64_t since_ns;
    bool again; /* the same master has tried to attach a moment ago */
};

/* Entries first..last that the attached master proposed itself. */
struct link_range {
    uint64_t first, last;
};

/* The state of the attached master. All zero while there is none. */
struct link_session {
    uint64_t master;    /* the master process's random id */
    uint64_t silent_ns; /* how long the master has sent no heartbeat; see check_health() */
    bool silent;

    /* The role as it was last sent to the master. */
    uint64_t role_term, role_leader, lease_until_ns, start_index;
    char leader_address[RAFT_ADDRESS_SIZE];
    uint8_t role;
    bool credited;          /* the master has got its limit of proposals (link_credit) */
    uint8_t disk_reported;  /* the disk flags (enum link_disk_flag) that link_credit last carried */
    uint32_t roles_unacked; /* link_role messages that the master has not acknowledged yet */

    /* Proposals that are accepted, but not in the log yet. */
    uint64_t next_sequence;
    bool refused; /* a proposal was refused, and so are all further ones until the master sends link_role_seen */
    struct journal_record *pending[LINK_CREDIT_ENTRIES];
    uint32_t pending_head, pending_count;

    /* Proposals that are in the log, but not reported as committed yet. */
    struct link_range ranges[LINK_RANGES_MAX];
    uint32_t range_count;
    struct {
        uint64_t arrived_ns;
        uint32_t bytes;
    } proposed[LINK_PROPOSED_MAX]; /* the master's own entries, by log index */
    uint32_t inflight_entries;
    uint64_t inflight_bytes; /* bytes of the uncommitted proposals, including the pending ones */

    /* What was sent to the master. */
    uint64_t sent; /* the index up to which entries were sent */
    uint64_t sent_durable;
    uint64_t sent_committed;
    struct {
        uint64_t last;
        uint32_t bytes;
    } frames[LINK_FRAMES_MAX]; /* messages with entries that the master has not acknowledged */
    uint32_t frame_head, frame_count;
    uint64_t window; /* the total bytes of the unacknowledged messages in `frames` */
    uint64_t applied, flushed;
    bool can_lead; /* the master reports that it can lead */
    uint8_t unfit; /* why the master cannot lead: enum link_unfit */
    /* The core was told that the master can and should lead; cleared only when no lease is left. */
    bool core_can_lead;
    bool install_reported; /* the master was told to switch to an installed snapshot: journal_link_installed() */
};

/* An operator's command that would end our leadership. It waits until the master's leader lease has expired. */
struct link_wish {
    bool waits;
    uint64_t generation;
    struct buf body; /* the encoded link_admin message */
};

struct journal_link {
    struct journal_link_options options;
    char *socket, *reason;
    char *directory, *state; /* the data directory and state of the master that attached last; NULL: none did */
    struct journal_driver *driver;
    int fd;
    struct io_op accept;
    struct loop_timer poll_timer; /* checks for silent connections, the master's health and held proposals */
    uint64_t checked_ns;
    struct list peers;
    uint32_t peer_count;

    struct link_peer *master; /* the attached master's connection, or NULL */
    struct link_session session;
    struct { /* the last attach, accepted or not */
        uint64_t master, at_ns;
        int result;
    } visit;
    uint64_t generation; /* counts attaches: responses for earlier masters are dropped */
    struct loop_hook propose;
    bool proposing;

    struct { /* reads of the log from disk, one at a time */
        struct io_op op;
        bool busy;
        uint64_t generation, from, to;
        struct journal_read read;
        int result;
    } disk;
    struct list identifies; /* struct link_identify: requests to other journals that are under way */
    uint32_t identify_count;
    struct { /* linearizable reads; the Raft core knows each by its slot in this array */
        uint64_t context, generation;
    } reads[LINK_READS_MAX];
    uint64_t read_next;

    /* The following fields belong to journal_link_lease.c. */
    uint64_t lease_reported_ns; /* the latest end of a leader lease that any master was sent */
    uint64_t lease_over_term;   /* the term in which no more leases are granted */
    struct link_wish wish;
    uint64_t low_since_ns; /* since when we lead with a disk that is nearly full; 0: we do not */
    bool letting_go;       /* the master is gone, and the core is told so once its leader lease has expired */

    bool stopping;
    void (*stopped)(void *arg);
    void *stopped_arg;
};

static inline bool link_has_master(const struct journal_link *l)
{
    return l->master && rpc_conn_is_open(l->master->conn);
}

/* Returns whether our disk or the master's is nearly full. Then another node should lead, if one can. */
static inline bool link_disk_is_low(const struct journal_link *l)
{
    return journal_driver_view(l->driver)->disk_low || l->session.unfit == LINK_UNFIT_DISK;
}

/* ---- journal_link_master.c ---- */
void link_send_to(struct link_peer *p, uint16_t type, const void *message);
/* Send a one-way message to the attached master. A failure ends the connection. */
void link_send(struct journal_link *l, uint16_t type, const void *message);

/* End the attached master's connection: it broke the rules, or we cannot work with it. */
void link_drop_master(struct journal_link *l, int reason, const char *what);

/* Finish a stop of the link if nothing is in flight any more. Call it whenever an operation has ended. */
void link_finish_stop(struct journal_link *l);

/* Respond to a link_admin. */
void link_admin_respond(struct journal_link *l, uint64_t context, int result, const struct buf *text);

/* ---- journal_link_propose.c ---- */
void link_on_propose(struct journal_link *l, const struct msg_link_propose *m, const uint8_t *data, uint32_t n);
void link_on_role_seen(struct journal_link *l);
void link_propose_pending(struct journal_link *l);
void link_drop_pending(struct journal_link *l);
/* Refuse all waiting proposals, since they were executed under a role that we no longer have. */
void link_refuse_pending(struct journal_link *l);
void link_propose_hook(struct loop_hook *hook);
void link_send_credit(struct journal_link *l);

/* ---- journal_link_notify.c ---- */
void link_send_truncated(struct journal_link *l, uint64_t from);
void link_notify(struct journal_link *l);
void link_on_applied(struct journal_link *l, const struct msg_link_applied *m);

/* ---- journal_link_lease.c ---- */

/* Send role, leader and lease to the master, if any of them has changed. */
void link_send_role(struct journal_link *l);

/* Grant no more leader leases in this term. Returns whether the master's last one has expired. Only then may the core
 * get an input that ends this leadership. Otherwise call it again (link_check_leases). */
bool link_lease_end(struct journal_link *l);

/* Run the command with link_on_admin(). A command that ends our leadership waits until the master's lease
 * has expired. */
void link_admin_or_wait(struct journal_link *l, const struct msg_link_admin *m);

/* Pass the master's applied and flushed indexes to the core. The core learns that the master cannot lead only when its
 * lease has expired. Errors: those of journal_driver_applied(). */
int link_notify_app(struct journal_link *l);

/* End the lease, because the master is gone. dead: the master has closed the connection itself. */
void link_lease_gone(struct journal_link *l, bool dead);
void link_lease_back(struct journal_link *l);
void link_check_leases(struct journal_link *l);

/* ---- journal_link_admin.c ---- */
void link_on_read(struct journal_link *l, uint64_t context);
void link_read_respond(struct journal_link *l, uint64_t context, uint64_t index, int result);
void link_on_admin(struct journal_link *l, const struct msg_link_admin *m);

/* ---- journal_link_identify.c ---- */
/* Find out which node is at the message's address; it must be m->node unless that is 0. With a range (m->to not 0), get
 * the digest of that range there, or here if m->node is this node. The response is sent later. Errors: -CV_BUSY. */
int link_identify(struct journal_link *l, const struct msg_link_admin *m);
void link_identify_stop(struct journal_link *l);
