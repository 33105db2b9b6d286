/* SPDX-License-Identifier: Apache-2.0 */
/* Lets a thread wait for a request, and cancels that request when the thread gives up. It also holds the per-thread
 * settings of client_thread.h. */
#include "client/rpc/client_thread.h"

#include "base/clock.h"
#include "base/thread.h"
#include "io/loop.h"
#include "wire/meta_flags.h"

#define POLL_MS 100 /* the time between two checks of give_up */

_Thread_local struct client_thread client_thread;

uint32_t client_thread_flags(void)
{
    const uint64_t ticks = client_thread.fresh_ms ? clock_ms() - client_thread.fresh_ms : 0;
    const uint32_t age = ticks > 1 ? (uint32_t)(64 - __builtin_clzll(ticks - 1)) : 0; /* the age is rounded down */
    return client_thread.head_flags | min(age << OP_AGE_SHIFT, OP_AGE_MASK);
}

struct rec_op_head client_thread_head(void)
{
    const struct curvine_caller *c = client_thread.caller;
    return (struct rec_op_head){
        .uid = c ? c->uid : geteuid(), .gid = c ? c->gid : getegid(), .pid = (uint32_t)getpid()};
}

struct cancel_args {
    sem_t *ended;
    int (*cancel)(void *arg);
    void *arg;
};

static int cancel_unless_ended(void *arg)
{
    struct cancel_args *g = arg;
    int posted = 0;
    sem_getvalue(g->ended, &posted);
    return posted > 0 ? 0 : g->cancel(g->arg);
}

void client_thread_wait(struct loop *loop, sem_t *ended, int (*cancel)(void *arg), void *arg)
{
    const _Atomic bool *give_up = client_thread.give_up;
    while (give_up) {
        if (thread_sem_wait(ended, clock_ns() + POLL_MS * NS_PER_MS))
            return;
        if (*give_up)
            loop_call(loop, cancel_unless_ended, &(struct cancel_args){ended, cancel, arg});
    }
    while (sem_wait(ended) < 0)
        ;
}
