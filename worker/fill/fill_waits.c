/* SPDX-License-Identifier: Apache-2.0 */
/* Completes the requests that wait for a worker's fetches of chunks. When the worker stops, it also reports that the
 * last fetch has ended. */
#include "base/slow.h"
#include "worker/fill/fill_prefetch.h"
#include "worker/fill/worker_flight.h"

static void wait_done(struct loop_job *job)
{
    struct fill_wait *w = container_of(job, struct fill_wait, job);
    if (w->hops)
        hops_note(w->hops, HOP_bucket, loop_now(w->home));
    w->done(w);
}

void fill_wait_end(struct fill_wait *w, int result)
{
    list_remove(&w->link);
    if (w->patient)
        loop_timer_stop(w->fill->loop, &w->poll_timer);
    w->result = result;
    w->job = (struct loop_job){.run = wait_done};
    loop_post(w->home, &w->job);
}

void flight_settle(struct flight *f, uint64_t chunks, struct fill_cost cost)
{
    list_for_each_safe (e, &f->waits) {
        struct fill_wait *w = list_entry(e, struct fill_wait, link);
        if (!(w->left & chunks))
            continue;
        w->left &= ~chunks;
        w->fetched += cost.fetched;
        w->missed += cost.missed;
        w->peer = cost.peer ?: w->peer;
        cost.missed = 0;
        if (!w->left)
            fill_wait_end(w, 0);
    }
}

static void free_wait(struct fill_wait *w)
{
    free(w);
}

void flight_release(struct flight *f, struct fill_wait *w, int result, uint64_t missed)
{
    struct fill_wait *ahead = malloc(sizeof(*ahead));
    if (!ahead)
        return;
    *ahead = (struct fill_wait){.block = w->block,
                                .left = w->left,
                                .ahead = true,
                                .host_copy = w->host_copy,
                                .deadline_ns = w->deadline_ns,
                                .home = f->fill->loop,
                                .done = free_wait};
    /* Put the read-ahead first in the list. flight_settle() charges the miss to the first waiter, so no other request
     * pays for these chunks again. */
    list_push_front(&f->waits, &ahead->link);
    w->missed += missed;
    fill_wait_end(w, result);
}

void flight_fail(struct flight *f, uint64_t chunks, int error)
{
    list_for_each_safe (e, &f->waits) {
        struct fill_wait *w = list_entry(e, struct fill_wait, link);
        if (w->left & chunks)
            fill_wait_end(w, error);
    }
}

void fill_stopped_when_quiet(struct worker_fill *f)
{
    if (f->stopped && !f->flight_count && !f->fetch_count && fill_prefetch_is_quiet(f->prefetch))
        take(f->stopped)(f->stopped_arg);
}
