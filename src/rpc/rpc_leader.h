/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the master that leads, for clients, workers and tools, which then send their own calls to it. It keeps one
 * connection to each master and sends one query (MSG_leader), to which every master responds at once, however busy.
 *
 *                      one responds "I serve"                      it no longer leads (rpc_leader_lost),
 *      IDLE ──find──► SEARCHING ──────────────► KNOWN: found(c) ─── its connection ends ──────────► SEARCHING: lost()
 *                     all are queried at once,    │
 *                     again after 10..50 ms       │ silent for SILENT_MS with calls in flight: the others are queried;
 *                                                 └─ if one of them serves: lost(), the connection is dropped,
 *                                                 found(other)
 *
 * A follower names the leader. If that is a new TCP address, it is queried too from then on.
 *
 * A connection whose other host acknowledges nothing for 3 s is closed, and made again once or twice a second. TCP by
 * itself would try for half a minute, and double its pause each time. So after a network was down for a minute, TCP
 * would not notice for another minute that it works again.
 *
 * After cv-journal force-new-cluster, two incarnations may serve (rpc_incarnation.h). The later one counts: a master of
 * an earlier one is not used, is left if it was in use, and is notified. So a search waits a moment until every master
 * has responded or is unreachable, and all are queried again periodically. A later incarnation stays unknown while no
 * reachable master knows of it.
 *
 * A master whose journal hangs may report for a moment that it serves, though another one was elected. So the master in
 * use is never left for one of an earlier term. A silent master is left only for one that serves.
 *
 * Owner: the loop. Callbacks run on the loop, never from inside the calls below.
 */
#pragma once

#include "rpc/rpc_client.h"
#include "rpc/rpc_incarnation.h"

#define RPC_LEADER_MAX 16 /* the most masters that are tracked */

struct rpc_leader; /* opaque */

struct rpc_leader_options {
    uint16_t default_port;
    struct rpc_self self; /* our identity for HELLO; its texts are borrowed */
    bool watch;           /* query the leader four times a second, for callers that send it little else */
    bool keeps_cluster;   /* after the first leader, masters of other clusters are refused, with -CV_WRONG_CLUSTER */

    uint32_t meet_ms;              /* how often all masters are queried while the leader is known; 0: 10 s */
    struct rpc_incarnation before; /* the latest incarnation that is known already; all zero: none */
    /* Reports a later incarnation, which the caller should store. May be NULL. */
    void (*on_incarnation)(const struct rpc_incarnation *latest, void *user);

    /* Reports the leader. Also called if a search finds the same leader again, since it may have lost the caller's
     * handles. */
    void (*found)(struct rpc_client *c, void *user);
    /* Reports that the leader must no longer be used, and why. Calls in flight there end, most with -CV_CLOSED. */
    void (*lost)(int error, void *user);
    /* During a search, reports that a master is unreachable or refuses us (an error, and its reason or ""), or does not
     * lead (-CV_NOT_LEADER). May be NULL. */
    void (*missed)(const char *address, int error, const char *reason, void *user);
    /* As rpc_client_options.late. May be NULL. */
    void (*late)(const struct rpc_frame *f, void *user);
    /* Receives a one-way frame from the leader. May be NULL. */
    void (*on_notice)(const struct rpc_frame *f, void *user);
    void *user;
};

/* Creates a leader finder. addresses: "host:port" or "unix:/path", count of them. Close with rpc_leader_close().
 * Errors: -EINVAL an address, named in *ret_bad (may be NULL), or count 0; -E2BIG; -ENOMEM. */
int rpc_leader_new(struct loop *loop, const struct rpc_leader_options *options, char *const *addresses, unsigned count,
                   struct rpc_leader **ret, const char **ret_bad);

/* Closes all connections and frees l. closed() (may be NULL) runs on the loop after that. No other callback runs any
 * more, but calls in flight end. */
void rpc_leader_close(struct rpc_leader *l, void (*closed)(void *arg), void *arg);

/* Starts a search, unless one runs or the leader is known. */
void rpc_leader_find(struct rpc_leader *l);

/* Call this when the leader has responded that it does not lead, or has not responded; `error` says which. Starts a new
 * search, without a call of lost(). */
void rpc_leader_lost(struct rpc_leader *l, int error);

/* Returns the leader's client, or NULL. */
struct rpc_client *rpc_leader_client(const struct rpc_leader *l);

/* Returns the cluster and its latest known incarnation. */
struct rpc_incarnation rpc_leader_incarnation(const struct rpc_leader *l);
