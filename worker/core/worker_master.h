/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The worker's connection to the leading master: registration, heartbeats, and calls that wait until there is a leader.
 * rpc_leader.h finds the leader. Owner: the background loop.
 *
 *               leader found: register; refused: again, after pauses from 50 ms to 1 s
 *               .------.
 *               v      |                  leader lost, heartbeat or call refused, "register again"
 *      SEEKING ─┴──────┴──► KNOWN ──────────────────────────────────────────────────────────────────► SEEKING
 *                           heartbeat every heartbeat_ms; responses bring removals and versions of map and attachments
 */
#pragma once

#include "conf/common_options.h"
#include "rpc/rpc_leader_call.h"
#include "worker/core/worker_core.h"

struct worker_master;

struct worker_master_options {
    struct worker_core *core; /* all pointers in this struct are borrowed */
    const struct cluster_options *cluster;
    struct worker_metrics *metrics;
    const char *advertise, *socket; /* the TCP address and the unix socket that the worker announces */
    /* Runs when the attachments have changed, or a leader was found. */
    void (*attachments_changed)(void *arg, uint64_t attachments_version);
    void (*registered)(void *arg, uint64_t map_version); /* runs after each registration with the leader */
    void (*beaten)(void *arg, const struct msg_worker_heartbeat_response *a);
    void (*describe)(void *arg, struct msg_worker_heartbeat *h); /* lets the worker's other parts add to a heartbeat */
    void *arg;
};

/* Errors: -ENOMEM; -EINVAL an address. */
int worker_master_new(struct loop *loop, const struct worker_master_options *o, struct worker_master **ret);

/* Begin to search for the leader. */
void worker_master_start(struct worker_master *m);

/* Calls that wait or are in flight end with -CV_STOPPING; then stopped() runs and m may be freed. */
void worker_master_stop(struct worker_master *m, void (*stopped)(void *arg), void *arg);
struct worker_master *worker_master_free(struct worker_master *m);

/* A call to the leader, sent again (and waiting meanwhile) when leaders change. All zero before its first use. */
struct worker_call {
    /* Runs once, and never from inside worker_master_call(). As rpc_call.done; result also -CV_STOPPING. The call may
     * be reused or freed in it. */
    void (*done)(struct worker_call *call, int result, const struct rpc_frame *f);
    bool patient;                /* the call is also resent when the leader is overloaded */
    struct rpc_leader_call call; /* private */
};
void worker_master_call(struct worker_master *m, struct worker_call *call, uint16_t type, const struct wire_desc *desc,
                        const void *record, uint64_t deadline_ns);
