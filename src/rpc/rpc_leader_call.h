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
 * The owner knows whether calls may be sent (a session is open, the worker is registered). Owner: the loop.
 */
#pragma once

#include "rpc/rpc_leader.h"

struct rpc_leader_call {
    struct rpc_call rpc;
    struct loop_timer timer; /* while it waits: its deadline, or the end of a pause */
    struct list link;        /* waiting or in flight */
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
    /* The call is on no list: send it, or let it wait for what is missing. */
    void (*go)(struct rpc_leader_call *call);
    /* It was answered, as rpc_call.done; or its deadline passed while it waited (-CV_DEADLINE). */
    void (*ended)(struct rpc_leader_call *call, int result, const struct rpc_frame *f);
};

static inline void rpc_leader_calls_init(struct rpc_leader_calls *c)
{
    list_init(&c->waiting);
    list_init(&c->in_flight);
}

/* With type, deadline_ns and body filled in. Any thread. */
void rpc_leader_call_init(struct rpc_leader_call *call, struct rpc_leader_calls *calls);

/* Send it to the one that leads: there must be one. index: what the caller has seen. */
void rpc_leader_call_send(struct rpc_leader_call *call, uint64_t index);

/* Wait in a list until somebody takes it from there, or its deadline. */
void rpc_leader_call_wait(struct rpc_leader_call *call, struct list *where);

/* Wait in a list for so long, then go. */
void rpc_leader_call_pause(struct rpc_leader_call *call, struct list *where, uint32_t pause_ms);

/* Whether a call ended because of its leader, and not with a response. */
bool rpc_leader_call_missed(int result);

/* Such a call goes at once when another one leads by now and calls may go out (open), else it waits. True: its
 * leader is the known one, which is to be given up: rpc_leader_lost(). */
bool rpc_leader_call_again(struct rpc_leader_call *call, bool open);

/* All that wait go. */
void rpc_leader_calls_go(struct rpc_leader_calls *c);

/* Take it from its list and stop its timer. */
void rpc_leader_call_leave(struct rpc_leader_call *call);
