/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the master that leads. It keeps one connection to each master and asks one question (MSG_leader), which every
 * master answers at once, whatever else it does. For clients, workers and tools, which send their own calls to the
 * leader.
 *
 *                      one says "I serve"                        it says it leads no more (rpc_leader_lost),
 *      IDLE ──find──► LOOKING ──────────────► KNOWN: found(c) ─── its connection ends ──────────► LOOKING: lost()
 *                     all are asked at once,    │
 *                     again after 10..50 ms     │ silent for SILENT_MS with calls in flight: the others are asked;
 *                                               └─ if one of them serves: lost(), its connection is dropped, found(other)
 *
 * A follower names the leader. When that is a TCP address we do not have, it is asked too from then on.
 *
 * A connection whose other host acknowledges nothing for 3 s is closed, and made again once or twice a second. TCP by
 * itself would try for half a minute, at twice the pause each time. So after a network was cut for a minute, it would
 * not notice for another minute that the network works again.
 *
 * After cv-journal force-new-cluster two clusters may serve, of two incarnations (rpc_incarnation.h). The later one counts: a
 * master of an earlier one is not used, is left if it was in use, and is told. So a search waits a moment until every
 * master has answered or cannot be reached, and asks all of them again now and then. While nobody can be reached who
 * has heard of a later incarnation, it cannot be known.
 *
 * A master whose journal is frozen says for a moment that it serves, though another one was elected. So the master in use is never
 * left for one of an earlier term. A silent master is left only for one that serves.
 *
 * Owner: the loop. Callbacks run on the loop, never from inside the calls below.
 */
#pragma once

#include "rpc/rpc_client.h"
#include "rpc/rpc_incarnation.h"

#define RPC_LEADER_MAX 16 /* masters */

struct rpc_leader; /* opaque */

struct rpc_leader_options {
    uint16_t default_port;
    struct rpc_self self; /* its texts stay the caller's */
    bool watch; /* ask the leader four times a second whether it still serves: for callers that ask it little else */
    bool keeps_cluster; /* after the first leader, masters of other clusters are missed, with -CV_WRONG_CLUSTER */

    uint32_t meet_ms;              /* how often all are asked while one is known; 0: 10 s */
    struct rpc_incarnation before; /* what was heard of incarnations earlier; all zero: nothing */
    /* A later one was heard of, to be remembered. May be NULL. */
    void (*on_incarnation)(const struct rpc_incarnation *latest, void *user);

    /* This one leads. Also when it is the same as before: it may know handles no more. */
    void (*found)(struct rpc_client *c, void *user);
    /* The one that was found is not to be asked any more; calls in flight there end, most with -CV_CLOSED. error: why. */
    void (*lost)(int error, void *user);
    /* While looking: one of them cannot be reached or refuses us (error, its words or ""), or does not lead
     * (-CV_NOT_LEADER). May be NULL. */
    void (*missed)(const char *address, int error, const char *reason, void *user);
    /* As rpc_client_options.late. May be NULL. */
    void (*late)(const struct rpc_frame *f, void *user);
    /* A one-way frame from the leader. May be NULL. */
    void (*on_notice)(const struct rpc_frame *f, void *user);
    void *user;
};

/* addresses: "host:port" or "unix:/path", count of them. Close with rpc_leader_close(). Errors: -EINVAL an address, named in *ret_bad
 * (may be NULL), or count 0; -E2BIG; -ENOMEM. */
int rpc_leader_new(struct loop *loop, const struct rpc_leader_options *options, char *const *addresses, unsigned count,
                   struct rpc_leader **ret, const char **ret_bad);

/* Close all connections, free; closed() (may be NULL) runs on the loop after that. No callback runs any more, but calls in
 * flight end. */
void rpc_leader_close(struct rpc_leader *l, void (*closed)(void *arg), void *arg);

/* Begin to look, if not looking and none is known. */
void rpc_leader_find(struct rpc_leader *l);

/* The one that was found said, with error, that it does not lead; or did not answer. Looks again: no lost() for this one. */
void rpc_leader_lost(struct rpc_leader *l, int error);

/* Who was found; NULL: none. */
struct rpc_client *rpc_leader_client(const struct rpc_leader *l);

/* The cluster, and its latest incarnation that was heard of. */
struct rpc_incarnation rpc_leader_incarnation(const struct rpc_leader *l);
