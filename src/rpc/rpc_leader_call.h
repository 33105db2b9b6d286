/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Calls to the master that leads, for clients and workers. A call outlives leaders: it waits while there is none, and
 * is sent again when its leader was lost.
 *
 *      go(call) ──► rpc_leader_call_send ──► in flight ──► ended(call)
 *         ▲   │                                  │            ▲
 *         │   └► rpc_leader_call_wait ─────────► │ ───────────┘ at its deadline
 *         └── rpc_leader_calls_go, a pause ◄─────┘ rpc_leader_call_again
 *
 * The user of these calls decides in go() whether a call may be sent now, for example because its session is open.
 * Owner: the loop.
 */
#pragma once

#include "rpc/rpc_leader.h"

struct rpc_leader_call {
    struct rpc_call rpc;
    struct loop_timer timer; /* while the call waits: fires at its deadline, or at the end of a pause */
    struct list link;        /* links the call into the list of waiting or of sent calls */
    struct rpc_leader_calls *calls;
    struct buf body;
    uint64_t deadline_ns;
    uint16_t type;
    bool pausing;
};

struct rpc_leader_calls {
    struct loop *loop;
    const struct rpc_leader *leader;
    struct list waiting, in_flight;
    /* Called when a call may be tried (again). The call is on no list. go() must send it, or make it wait. */
    void (*go)(struct rpc_leader_call *call);
    /* Receives a call's result, as rpc_call.done does, or -CV_DEADLINE if the deadline passed while the call waited. */
    void (*ended)(struct rpc_leader_call *call, int result, const struct rpc_frame *f);
};

static inline void rpc_leader_calls_init(struct rpc_leader_calls *c)
{
    list_init(&c->waiting);
    list_init(&c->in_flight);
}

/* Initializes a call. The caller fills in type, deadline_ns and body. Any thread. */
void rpc_leader_call_init(struct rpc_leader_call *call, struct rpc_leader_calls *calls);

/* Sends the call to the leader, which must be known. index: the highest log index that the caller has received. */
void rpc_leader_call_send(struct rpc_leader_call *call, uint64_t index);

/* Puts the call on a list until the owner takes it from there, or its deadline passes. */
void rpc_leader_call_wait(struct rpc_leader_call *call, struct list *where);

/* Keeps the call on the list `where` for pause_ms, and then passes it to go(). */
void rpc_leader_call_pause(struct rpc_leader_call *call, struct list *where, uint32_t pause_ms);

/* Returns whether a call ended because its leader was lost. */
bool rpc_leader_call_missed(int result);

/* Resends a call whose leader was lost, at once if another master leads by now and calls may be sent (`open`).
 * Otherwise the call waits. Returns true if we still regard the lost master as the leader. The caller must then call
 * rpc_leader_lost(). */
bool rpc_leader_call_again(struct rpc_leader_call *call, bool open);

/* Passes all waiting calls to go(). */
void rpc_leader_calls_go(struct rpc_leader_calls *c);

/* Takes the call from its list, and stops its timer. */
void rpc_leader_call_leave(struct rpc_leader_call *call);
