/* SPDX-License-Identifier: Apache-2.0 */
/* Calls to the leader that wait for one, and are resent when it changes (rpc_leader_call.h). */
#include "rpc/rpc_leader_call.h"

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/error.h"

static void on_timer(struct loop_timer *timer)
{
    struct rpc_leader_call *call = container_of(timer, struct rpc_leader_call, timer);
    bool paused = call->pausing && clock_ns() < call->deadline_ns;
    call->pausing = false;
    list_remove(&call->link);
    if (paused)
        call->calls->go(call);
    else
        call->calls->ended(call, -CV_DEADLINE, NULL);
}

static void on_response(struct rpc_call *rpc, int result, const struct rpc_frame *f)
{
    struct rpc_leader_call *call = container_of(rpc, struct rpc_leader_call, rpc);
    call->calls->ended(call, result, f);
}

void rpc_leader_call_init(struct rpc_leader_call *call, struct rpc_leader_calls *calls)
{
    call->calls = calls;
    list_init(&call->link);
    loop_timer_init(&call->timer, on_timer);
}

void rpc_leader_call_leave(struct rpc_leader_call *call)
{
    list_remove(&call->link);
    loop_timer_stop(call->calls->loop, &call->timer);
}

void rpc_leader_call_send(struct rpc_leader_call *call, uint64_t index)
{
    struct rpc_leader_calls *c = call->calls;
    assert(rpc_leader_client(c->leader) && !rpc_call_busy(&call->rpc));
    rpc_leader_call_leave(call);
    list_push_back(&c->in_flight, &call->link);
    call->rpc.done = on_response;
    rpc_client_call_body(rpc_leader_client(c->leader), &call->rpc, call->type, index, call->body.p,
                         (uint32_t)call->body.n, NULL, 0, call->deadline_ns);
}

void rpc_leader_call_wait(struct rpc_leader_call *call, struct list *where)
{
    list_remove(&call->link);
    list_push_back(where, &call->link);
    loop_timer_start(call->calls->loop, &call->timer, call->deadline_ns);
}

void rpc_leader_call_pause(struct rpc_leader_call *call, struct list *where, uint32_t pause_ms)
{
    call->pausing = true;
    list_remove(&call->link);
    list_push_back(where, &call->link);
    loop_timer_start(call->calls->loop, &call->timer, min(clock_ns() + pause_ms * NS_PER_MS, call->deadline_ns));
}

bool rpc_leader_call_missed(int result)
{
    return result == -CV_NOT_LEADER || result == -CV_CLOSED || result == -CV_UNREACHABLE || result == -CV_STOPPING;
}

bool rpc_leader_call_again(struct rpc_leader_call *call, bool open)
{
    struct rpc_leader_calls *c = call->calls;
    bool same = rpc_call_client(&call->rpc) == rpc_leader_client(c->leader);
    if (open && !same) {
        list_remove(&call->link);
        c->go(call);
        return false;
    }
    rpc_leader_call_wait(call, &c->waiting);
    return open && same;
}

void rpc_leader_calls_go(struct rpc_leader_calls *c)
{
    struct list calls = LIST_INIT(calls);
    list_append_all(&calls, &c->waiting);
    for (struct list *e; (e = list_pop_front(&calls));)
        c->go(list_entry(e, struct rpc_leader_call, link));
}
