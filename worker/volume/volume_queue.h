/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The thread queues that run a worker's blocking disk calls. Each volume has one queue, with worker.disk_threads
 * threads. So a slow disk delays only its own work. One more queue is shared: it has the work that finds a block's
 * volume, or reaches all volumes.
 *
 * A call on a disk that hangs cannot be ended. When that volume has left service, the queues replace the threads that
 * are stuck, and notify the owners of their tasks.
 */
#pragma once

#include "io/loop.h"
#include "worker/volume/worker_volumes.h"

/* One task for a disk queue. The caller embeds it in its own state. */
struct disk_task {
    int (*work)(struct disk_task *t);              /* runs on a thread of the queue */
    void (*done)(struct disk_task *t, int result); /* runs once, never inside disk_task_start() */
    /* May be NULL. Runs before done() if a volume that the work may use has left service, and the work has not ended.
     * The work may still end at any time. */
    void (*stuck)(struct disk_task *t);
    struct loop *home; /* where both callbacks run. NULL: on any thread, and then they must not block */
    bool is_brief;     /* if the work takes longer than worker.disk_timeout_ms, its disk hangs */

    /* The following fields are private to the implementation. */
    struct io_task queued;
    struct loop_job done_job, stuck_job;
    struct worker_volumes *all;
    struct volume *volume, *next; /* volume NULL: the shared queue. next NULL: the task stays in its queue */
    uint64_t began_ns, doubted_ns;
    uint32_t failures;
    _Atomic bool is_stuck;
    int result;
};

/* Run the task in the queue of the route's volume; route NULL: in the shared one. Any thread, between
 * worker_volumes_start() and _stop(). */
void disk_task_start(struct disk_task *t, struct worker_volumes *v, const struct worker_route *route);

/* Call it from work that has found the block's volume (its route). If it returns true, the task is in the wrong queue:
 * the work must return at once, and runs again in that volume's queue. A task whose stuck() has run ends with
 * -CV_STOPPING instead. */
bool disk_task_moves(struct disk_task *t, const struct worker_route *route);
