/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A call on a disk that hangs cannot be ended. So a thread that serves all volumes does not make such calls itself. It gives them to a
 * file thread, as requests do, and waits. When a volume leaves service and the work does not end, the caller goes on without it.
 *
 * The work has a copy of its argument, so it may end at any later time. volume_probe.c replaces the file threads that are stuck.
 */
#include <errno.h>
#include <stddef.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/thread.h"
#include "io/loop.h"
#include "worker/volume/volume.h"

#define FILE_THREADS 64 /* at most */

struct work {
    struct worker_volumes *all;
    struct volume *volume; /* NULL: it may use any */
    int (*on_all)(struct worker_volumes *v, void *arg);
    int (*on_one)(struct volume *vol, void *arg);
    struct loop_job job;
    struct io_op op;
    _Atomic unsigned refs; /* of the caller and the loop */

    pthread_mutex_t lock; /* guards the next four */
    pthread_cond_t end;
    bool ended;
    _Atomic bool given_up; /* the work reads it without the lock */
    int result;

    _Alignas(max_align_t) char arg[];
};

static _Thread_local const struct work *current; /* what this thread runs */

static void work_unref(struct work *w)
{
    if (--w->refs)
        return;
    pthread_cond_destroy(&w->end);
    pthread_mutex_destroy(&w->lock);
    free(w);
}

/* Lock held. */
static void count_stuck(struct work *w, int change)
{
    if (w->volume)
        w->volume->stuck += change;
    w->all->stuck += change;
}

/* ---- on the file thread and its loop ---- */

static int run(void *arg)
{
    struct work *w = arg;
    current = w;
    int r = w->volume ? w->on_one(w->volume, w->arg) : w->on_all(w->all, w->arg);
    current = NULL;
    volume_unholdp(&w->volume);
    pthread_mutex_lock(&w->lock);
    w->result = r;
    w->ended = true;
    count_stuck(w, -w->given_up);
    pthread_mutex_unlock(&w->lock);
    pthread_cond_signal(&w->end);
    return 0;
}

bool volume_work_is_given_up(void)
{
    return current && current->given_up;
}

static void done(struct io_op *op, int result)
{
    work_unref(container_of(op, struct work, op));
}

static void submit(struct loop_job *job)
{
    struct work *w = container_of(job, struct work, job);
    io_work(w->all->loop, &w->op, run, w, done);
}

/* ---- on the caller ---- */

/* After a failure the work still has the time between two probes. No probe watches a volume that is being erased.
 * Returns whether it has ended. */
static bool wait_for(struct work *w, uint32_t failures)
{
    pthread_mutex_lock(&w->lock);
    for (bool last = false; !w->ended && !w->given_up;) {
        uint64_t until_ns = clock_ns() + w->all->probe_ms * NS_PER_MS;
        while (!w->ended && thread_cond_wait(&w->end, &w->lock, until_ns))
            ;
        w->given_up = last && !w->ended;
        last = w->volume ? w->volume->state == VOLUME_FAILED || w->volume->erasing : w->all->failures != failures;
    }
    bool ended = w->ended;
    count_stuck(w, !ended);
    pthread_mutex_unlock(&w->lock);
    return ended;
}

/* Returns false if the work was given up. */
static bool try_work(const struct work *what, void *arg, size_t size, int *ret)
{
    uint32_t failures = what->all->failures;
    struct work *w = malloc(sizeof(*w) + size);
    *ret = -ENOMEM;
    if (!w)
        return true;
    *w = (struct work){what->all, what->volume, what->on_all, what->on_one, .job.run = submit, .refs = 2};
    pthread_mutex_init(&w->lock, NULL);
    pthread_cond_init(&w->end, NULL);
    if (size)
        memcpy(w->arg, arg, size);
    if (w->volume)
        w->volume->users++; /* the work may outlive the caller's hold */
    loop_post(w->all->loop, &w->job);
    bool ended = wait_for(w, failures);
    if (ended && size)
        memcpy(arg, w->arg, size);
    *ret = ended ? w->result : -CV_STOPPING;
    work_unref(w);
    return ended;
}

int worker_volumes_work(struct worker_volumes *v, int (*work)(struct worker_volumes *v, void *arg), void *arg,
                        size_t size)
{
    int r;
    if (!v->loop || current || v->lone)
        return work(v, arg);
    while (!try_work(&(struct work){v, .on_all = work}, arg, size, &r))
        ;
    return r;
}

int volume_work(struct volume *vol, int (*work)(struct volume *vol, void *arg), void *arg, size_t size)
{
    int r = -CV_STOPPING;
    if (!vol->all->loop || current || vol->all->lone == vol)
        return work(vol, arg);
    if (!vol->stuck)
        (void)try_work(&(struct work){vol->all, vol, .on_one = work}, arg, size, &r);
    return r;
}

bool worker_volumes_lone(const struct worker_volumes *v)
{
    return v->lone;
}

/* ---- life ---- */

int volume_work_start(struct worker_volumes *v)
{
    struct loop *loop cleanup(loop_free_p) = NULL;
    int r = loop_new(&(struct loop_options){"volume-work", LOOP_EPOLL, .file_threads = FILE_THREADS}, &loop);
    r = r ?: loop_start(loop);
    if (r == 0)
        v->loop = take(loop);
    return r;
}

void volume_work_stop(struct worker_volumes *v)
{
    if (!v->loop)
        return;
    while (v->stuck) /* the loop would cancel one that has not begun */
        usleep(1000);
    loop_stop(v->loop);
    loop_join(v->loop);
    v->loop = loop_free(v->loop);
}
