/* SPDX-License-Identifier: Apache-2.0 */
/* The I/O thread queue of each volume. Threads that are stuck on a failed disk are replaced. */
#include "worker/volume/volume_queue.h"

#include "base/clock.h"
#include "base/error.h"
#include "base/os/host.h"
#include "base/log.h"
#include "worker/volume/volume.h"

/* After the timeout, a hung disk that is not the only one leaves service within this many disk tests. */
#define LEAVE_PROBES 3

static void run(struct io_task *queued)
{
    struct disk_task *t = container_of(queued, struct disk_task, queued);
    t->result = t->work(t);
}

static void notify_done(struct loop_job *job)
{
    struct disk_task *t = container_of(job, struct disk_task, done_job);
    t->done(t, t->result);
}

static void notify_stuck(struct loop_job *job)
{
    struct disk_task *t = container_of(job, struct disk_task, stuck_job);
    t->stuck(t);
}

static void notify_owner(const struct disk_task *t, struct loop_job *job)
{
    if (t->home)
        loop_post(t->home, job);
    else
        job->run(job);
}

static void finish(struct io_task *queued)
{
    struct disk_task *t = container_of(queued, struct disk_task, queued);
    if (t->next && !t->is_stuck)
        return volume_queue_push(t, t->all, t->next);
    if (t->next)
        t->result = -CV_STOPPING;
    notify_owner(t, &t->done_job);
}

void volume_queue_push(struct disk_task *t, struct worker_volumes *v, struct volume *vol)
{
    struct io_queue *q = vol ? &vol->queue : &v->shared_queue;
    assert(v->has_queues);
    t->done_job.run = notify_done;
    t->stuck_job.run = notify_stuck;
    t->all = v;
    t->volume = vol;
    t->next = NULL;
    t->began_ns = t->doubted_ns = 0;
    t->failures = v->failures;
    t->is_stuck = false;
    int r = t->home ? io_queue_push(q, &t->queued) : io_queue_push_now(q, &t->queued);
    if (r < 0) { /* run the task on this thread: a delay is better than an error */
        log_warn(r, "cannot start a disk thread, working without one");
        run(&t->queued);
        finish(&t->queued);
    }
}

void disk_task_start(struct disk_task *t, struct worker_volumes *v, const struct worker_route *route)
{
    volume_queue_push(t, v, route ? route->route->volume : NULL);
}

bool disk_task_moves(struct disk_task *t, const struct worker_route *route)
{
    if (route->route->volume != t->volume)
        t->next = route->route->volume;
    return t->next;
}

/* ---- tasks that are stuck ---- */

struct review {
    uint64_t now_ns, patience_ns, timeout_ns;
    bool is_troubled; /* a failed volume still has users, and any task may be waiting for their locks */
    bool is_stalled;
};

/* Returns whether the volume has left service. A volume that is being erased counts too, because no disk test would
 * notice if it hung. */
static bool is_away(const struct volume *vol)
{
    return vol->state == VOLUME_FAILED || vol->erasing;
}

/* Check whether a task is stuck, and notify its owner if so. After a volume's failure, a task gets one interval of the
 * disk tests to end. Returns whether the task's thread is to be replaced. */
static bool review_task(struct io_task *queued, void *arg)
{
    struct disk_task *t = container_of(queued, struct disk_task, queued);
    struct review *r = arg;
    const bool is_doubted = t->volume ? is_away(t->volume) : t->failures != t->all->failures;
    if (!t->began_ns && queued->begun)
        t->began_ns = r->now_ns;
    t->doubted_ns = is_doubted ? t->doubted_ns ?: r->now_ns : 0;
    if (is_doubted && r->now_ns >= t->doubted_ns + r->patience_ns && t->stuck && !atomic_exchange(&t->is_stuck, true))
        notify_owner(t, &t->stuck_job);
    r->is_stalled |= t->is_brief && queued->begun && !is_doubted && r->now_ns >= t->began_ns + r->timeout_ns;
    return (is_doubted || r->is_troubled) && r->now_ns >= t->began_ns + r->patience_ns;
}

void volume_queues_review(struct worker_volumes *v)
{
    struct review r = {clock_ns(), v->probe_ms * NS_PER_MS};
    r.timeout_ns = v->o.options->disk_timeout_ms * NS_PER_MS + LEAVE_PROBES * r.patience_ns;
    volume_for_each (vol, v)
        r.is_troubled |= is_away(vol) && vol->users;
    io_queue_review(&v->shared_queue, review_task, &r);
    volume_for_each (vol, v)
        io_queue_review(&vol->queue, review_task, &r);
    if (atomic_exchange(&v->is_stalled, r.is_stalled) != r.is_stalled && r.is_stalled)
        log_error(-ETIMEDOUT, "a write has not ended within worker.disk_timeout_ms, and no other disk takes over; "
                              "no heartbeats are sent until it ends");
}

bool worker_volumes_stalled(const struct worker_volumes *v)
{
    return v->is_stalled;
}

/* ---- lifetime ---- */

void volume_queues_start(struct worker_volumes *v)
{
    const uint32_t threads = max(v->o.options->disk_threads, 1u);
    io_queue_init(&v->shared_queue,
                  &(struct io_queue_options){"disks", max(threads, host_defaults()->worker_file_threads), run, finish});
    for (struct volume *vol = v->volumes; vol < v->volumes + WORKER_VOLUMES_MAX; vol++)
        io_queue_init(&vol->queue, &(struct io_queue_options){"disk", threads, run, finish});
    v->has_queues = true;
}

void volume_queues_stop(struct worker_volumes *v)
{
    if (!atomic_exchange(&v->has_queues, false))
        return;
    io_queue_fini(&v->shared_queue);
    volume_for_each (vol, v)
        io_queue_fini(&vol->queue);
}
