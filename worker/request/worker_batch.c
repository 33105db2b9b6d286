/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Batches requests for small files. Those that arrive while a disk thread works on one batch form the next. So many of
 * them share one wake-up, one batch of the index or one sync, and no threads contend for the bundle.
 */
#include <assert.h>
#include <errno.h>

#include "base/clock.h"
#include "base/error.h"
#include "worker/request/worker_request.h"

/* Run the batch on a disk thread. Consecutive requests for the same volume share one call of its work. */
static int work_on_all(struct disk_task *task)
{
    struct worker_batch *b = container_of(task, struct worker_batch, task);
    for (unsigned i = 0; i < b->count; i++) {
        b->results[i] = -EAGAIN;
        (void)worker_request_route(b->requests[i], true); /* a request whose volume is not found runs unbatched */
    }
    for (unsigned first = 0, end; first < b->count; first = end) {
        struct block_store *store = b->requests[first]->store;
        for (end = first + 1; end < b->count && b->requests[end]->store == store; end++)
            ;
        if (store)
            b->work(&b->requests[first], end - first, &b->results[first]);
    }
    return 0;
}

static void on_worked(struct disk_task *task, int result)
{
    struct worker_batch *b = container_of(task, struct worker_batch, task);
    for (unsigned i = 0; i < b->count; i++) {
        struct worker_request *q = b->requests[i];
        hops_note(&q->hops, HOP_disk, loop_now(b->loop));
        q->back(q, result < 0 ? result : b->results[i]);
    }
    b->count = 0;
    if (!list_empty(&b->waiting))
        loop_at_iteration_end(b->loop, &b->start);
}

static void start(struct loop_hook *hook)
{
    struct worker_batch *b = container_of(hook, struct worker_batch, start);
    if (b->count)
        return;
    while (b->count < WORKER_BATCH_MAX && !list_empty(&b->waiting)) {
        struct worker_request *q = list_entry(list_pop_front(&b->waiting), struct worker_request, link);
        if (worker_request_dead(q)) {
            q->back(q, -CV_CANCELLED);
            continue;
        }
        hops_note(&q->hops, HOP_queue, loop_now(b->loop));
        b->requests[b->count++] = q;
    }
    b->task = (struct disk_task){work_on_all, on_worked, .home = b->loop};
    if (b->count)
        disk_task_start(&b->task, b->requests[0]->net->core->volumes, NULL);
}

/* If the running batch has taken half of worker.disk_timeout_ms, run the waiting requests unbatched. A batch on a disk
 * that hangs may never end, while other volumes work. */
static void pass_stuck_batch(struct worker_batch *b, uint64_t now_ns)
{
    const struct worker_request *first = b->count ? b->requests[0] : NULL;
    if (!first || now_ns < first->hops.last_ns + first->net->core->options->disk_timeout_ms / 2 * NS_PER_MS)
        return;
    for (struct list *e; (e = list_pop_front(&b->waiting));) {
        struct worker_request *q = list_entry(e, struct worker_request, link);
        q->back(q, -EAGAIN);
    }
}

void worker_batch_add(struct worker_batch *b, struct worker_request *q, worker_batch_work *work,
                      void (*back)(struct worker_request *, int))
{
    if (!b->work) {
        *b = (struct worker_batch){.loop = q->net->loop, .work = work, .start.run = start};
        list_init(&b->waiting);
    }
    assert(b->work == work);
    q->back = back;
    list_push_back(&b->waiting, &q->link);
    loop_at_iteration_end(b->loop, &b->start);
    pass_stuck_batch(b, loop_now(b->loop));
}
