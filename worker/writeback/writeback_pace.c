/* SPDX-License-Identifier: Apache-2.0 */
/* Limits the bandwidth of a worker's uploads with a leaky bucket. */
#include "worker/writeback/writeback_pace.h"

#include "base/clock.h"

#define POLL_NS  (20 * NS_PER_MS)
#define BURST_NS (100 * NS_PER_MS)

static void release_waiters(struct loop_timer *timer)
{
    struct writeback_pace *p = container_of(timer, struct writeback_pace, timer);
    uint64_t now = loop_now(p->loop);
    list_for_each_safe (e, &p->waiting) {
        struct writeback_waiter *waiter = list_entry(e, struct writeback_waiter, link);
        if (rate_delay_ns(&p->rate, now, p->options->upload_rate, BURST_NS) && !waiter->at_once)
            continue;
        rate_add(&p->rate, waiter->bytes);
        list_remove(&waiter->link);
        waiter->go(waiter);
    }
    if (list_empty(&p->waiting))
        loop_timer_stop(p->loop, timer);
    else
        loop_timer_start(p->loop, timer, now + POLL_NS);
}

void writeback_pace_init(struct writeback_pace *p, struct loop *loop, const struct worker_options *options)
{
    *p = (struct writeback_pace){.loop = loop, .options = options};
    loop_timer_init(&p->timer, release_waiters);
    list_init(&p->waiting);
}

void writeback_pace_wait(struct writeback_pace *p, struct writeback_waiter *waiter)
{
    list_init(&waiter->link);
    list_push_back(&p->waiting, &waiter->link);
    release_waiters(&p->timer);
}
