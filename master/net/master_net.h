/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Inside of the server: one network loop. Each line calls those below it:
 *
 *      master_net.c         requests as they come, and where each goes next
 *      master_local.c         requests that the daemon answers itself   master_admin.c  questions for the journal
 *      master_lock_waits.c  sessions that wait for file locks
 *      master_net_response.c  what answers say, and when they may leave
 *      master_keys.c        keys, capabilities, sealed secrets
 *      master_peer.c        who may ask for what
 *
 * Everything on the loop.
 */
#pragma once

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

/* Responses that say "nothing yet" (hold_ms). They leave early when a counter of the core changes. */
struct held_responses {
    struct list requests;
    uint64_t news; /* that counter when they were last released */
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
    struct list arrived;            /* to be looked at at the end of the turn */
    struct list waiting[ACK_MODES]; /* reads that are done but rest on a batch that is not safe; ascending by it */
    struct list leader_waiters;     /* struct master_leader_waiter: who leads? oldest first */
    struct loop_timer leader_waiters_timer;              /* of the oldest */
    struct list uncertain;                               /* done, but do we lead? in order of executed_ns */
    struct held_responses idle;                          /* until core.writeback_news changes */
    struct held_responses idle_polls[MASTER_NEWS_SLOTS]; /* with awaits_counters: until core.slot_news changes */
    uint64_t counter_news;                               /* core.counter_news when idle_polls were last checked */
    uint32_t held_count;                                 /* in all of these */
    struct lease_post post;
    struct list calling;           /* changes whose responses wait for the holders of leases */
    struct loop_timer calls_timer; /* they look whether those leases have run out */
    struct list spare;             /* requests for reuse */
    uint32_t spare_count;
    struct buf out; /* answers are encoded here */
    bool listens, stopped;
    char name[16];
};

/* One request on this loop. */
struct net_request {
    struct master_request base; /* first: chains point here */
    struct rpc_request *rpc;
    struct master_net *net;
    struct list link; /* arrived, waiting or spare */
    struct io_op fetch;
    uint64_t received_ns, view;
    uint64_t holder, held_stamp; /* of a renewal */
    struct hops hops;
    uint8_t op;           /* enum master_op */
    uint8_t rounds;       /* how often its rows came from the database's memory */
    bool called;          /* it has waited for an own directory */
    bool fetched;         /* some rows did not come from the tree: worth installing */
    struct loop_job back; /* from the thread ufs */
    struct master_ufs_check *check;
    struct master_describe *describe;
    struct buf encrypted; /* the parameters of an attachment */
    struct buf id_map;    /* of the key that a worker asks about */
    struct loop_timer idle_timer;
    uint64_t news, slot_news; /* of the core, when the request came */
    struct master_import_wait wait;
    struct meta_changes changes; /* of MSG compare */
    uint32_t requested;          /* how often names were asked for */
    struct buf name;             /* of an object that is another one by now */
    int outcome;                 /* of this round of looking at it */
};

#define COUNT(n, name, by)                                                                                             \
    do {                                                                                                               \
        if ((n)->metrics)                                                                                              \
            counter_add(&(n)->metrics->name, (by));                                                                    \
    } while (0)

/* --- master_net_response.c */
/* A request, from those kept for reuse; net_respond() drops it. NULL: no memory. */
struct net_request *net_request_new(struct master_net *n);
void net_request_drop(struct net_request *q);
/* At the end of this turn. */
void net_schedule(struct net_request *q);

/* Answer now; error 0: with what the core has found. */
void net_respond(struct net_request *q, int error, uint64_t now);
/* The same for what is not the core's, by q->outcome: a renewal, or a request that does not get so far. */
void net_respond_locally(struct net_request *q, uint64_t now);
/* The response is found: it leaves when it may. */
void net_settle(struct net_request *q, uint64_t now);
void net_count_response(struct net_request *q, int error, uint64_t now);

/* Let answers go that may by now, and ask to be woken for those that may not. */
void net_release_waiting(struct master_net *n, uint64_t now);
bool net_anybody_waits(const struct master_net *n);
void net_leader_waiters_fired(struct loop_timer *timer);
void net_calls_run(struct loop_job *job);
void net_calls_fired(struct loop_timer *timer);
void net_wake_run(struct loop_job *job);

/* Who leads: told when we do, or after a moment. */
struct master_leader_waiter {
    struct list link;
    struct rpc_request *rpc;
    uint64_t received_ns;
};

/* The response to MSG leader, as master_core_leader(). */
void master_net_name_leader(struct master_net *n, const struct rpc_request *rpc, char address[MASTER_ADDRESS_SIZE],
                            struct msg_leader_response *ret);

/* Keep the question. -ENOMEM; -CV_STOPPING: answer at once. */
int master_net_wait_for_leader(struct master_net *n, struct rpc_request *rpc);
void master_net_respond_to_leader_waiters(struct master_net *n, uint64_t before_ns); /* those that came before */

int master_net_init(struct master_net *n, uint32_t number, struct master_core *core, struct master_applier *applier,
                    const struct master_server_options *options);
void master_net_fini(struct master_net *n);

/* Count a response. */
void master_net_count(struct master_net *n, enum master_op op, uint64_t received_ns, int error, uint64_t now_ns);

/* --- master_peer.c: the state of a connection --- */
struct master_peer;

/* What the connections of all loops share. Any thread. */
struct master_peers {
    pthread_mutex_t lock;
    struct list strangers;                        /* connections that a closed cluster would refuse */
    _Atomic uint64_t reached[META_REACHED_SLOTS]; /* see struct meta_rights */
};

void master_peers_init(struct master_peers *all); /* of zeros */
void master_peers_fini(struct master_peers *all);
struct meta_rights master_peers_rights(struct master_peers *all, const struct auth_principal *who);
/* Append them as REC stranger. Returns how many; *ret_more were left out. */
uint32_t master_peers_strangers(struct master_peers *all, struct buf *list, uint32_t *ret_more);

/* Called when a peer said HELLO. It takes *id_map, that of its key. Errors: -ENOMEM. */
int master_peer_new(struct master_peers *all, struct rpc_peer *p, const struct msg_hello *hello, struct buf *id_map,
                    struct master_peer **ret);
void master_peer_free(struct master_peer *p);
struct lease_line *master_peer_line(struct master_peer *p);
const struct meta_rights *master_peer_rights(const struct master_peer *p);

/* For logs: the host name and program that it gave, and where it connected from. */
const char *master_peer_host(const struct master_peer *p);
const char *master_peer_program(const struct master_peer *p);
const char *master_peer_address(const struct master_peer *p);
/* We refuse it, since it belongs to another cluster. It keeps asking, so only the first call logs. */
void master_peer_log_foreign(struct master_peer *p);
/* The user that it names, if it may speak for others; else its own. */
uint32_t master_peer_uid(const struct master_peer *p, uint32_t named);
/* Its place on the process list. */
struct process_list_entry **master_peer_entry(struct master_peer *p);

/* We have told the peer that we serve, in the leadership that began at led_since_ns. */
void master_peer_note_leadership(struct master_peer *p, uint64_t led_since_ns);
/* Has the leadership left and come back since then? We have forgotten the peer's handles, and it does not know that. */
bool master_peer_missed_failover(const struct master_peer *p, uint64_t led_since_ns);

/* May this peer speak for this caller? Errors: -EPERM. */
int master_peer_check(const struct master_peer *p, const struct meta_caller *caller);

/* The same of a request. Anybody may open a session, and close the one that the connection has opened. Sets rights, one_user
 * and opened_session, and calls meta_request_squash(). */
int master_peer_check_request(const struct master_peer *p, struct meta_request *q);
void master_peer_opened(struct master_peer *p, uint64_t session);
void master_peer_resumed(struct master_peer *p, const struct msg_session_resume *m);

/* May it administer the whole cluster: by the role of its key, or as root or the user that this daemon runs as? */
bool master_peer_may_administer(const struct master_peer *p, const struct meta_caller *caller);

/* Did it say that it is a worker, and may it? */
bool master_peer_is_worker(const struct rpc_peer *p);
