/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs disk calls for threads that serve all volumes, so that one hung disk cannot block them. The thread gives the
 * call to a disk queue, and waits. If the task is stuck, the thread continues without it. The task has a copy of its
 * argument, so it may end at any later time.
 */
#include <errno.h>
#include <stddef.h>

#include "base/error.h"
#include "base/thread.h"
#include "worker/volume/volume.h"

struct work {
    struct disk_task task;
    int (*on_all)(struct worker_volumes *v, void *arg);
    int (*on_one)(struct volume *vol, void *arg);
    sem_t over;            /* posted when the work has ended, or is stuck */
    _Atomic unsigned refs; /* references by the caller and the queue */
    _Alignas(max_align_t) char arg[];
};

static _Thread_local const struct work *current; /* the work that this thread runs */

static void work_unref(struct work *w)
{
    if (--w->refs == 0)
        free(w);
}

static void count_stuck(const struct disk_task *t, int change)
{
    if (t->volume)
        t->volume->stuck += change;
    t->all->stuck += change;
}

static int run(struct disk_task *t)
{
    struct work *w = container_of(t, struct work, task);
    current = w;
    int r = t->volume ? w->on_one(t->volume, w->arg) : w->on_all(t->all, w->arg);
    current = NULL;
    volume_unholdp(&t->volume);
    return r;
}

static void stuck(struct disk_task *t)
{
    count_stuck(t, 1);
    sem_post(&container_of(t, struct work, task)->over);
}

static void done(struct disk_task *t, int result)
{
    struct work *w = container_of(t, struct work, task);
    count_stuck(t, -t->is_stuck);
    sem_post(&w->over);
    work_unref(w);
}

bool volume_work_is_given_up(void)
{
    return current && current->task.is_stuck;
}

/* Run the work in a disk queue, and wait. Returns false if it is stuck, and so was abandoned. */
static bool try_work(struct worker_volumes *v, struct volume *vol, const struct work *what, void *arg, size_t size,
                     int *ret)
{
    struct work *w = malloc(sizeof(*w) + size);
    *ret = -ENOMEM;
    if (!w)
        return true;
    *w = (struct work){{run, done, stuck}, what->on_all, what->on_one, .refs = 2};
    sem_init(&w->over, 0, 0);
    if (size)
        memcpy(w->arg, arg, size);
    if (vol)
        vol->users++; /* the work needs its own reference, since it may outlive the caller's */
    volume_queue_push(&w->task, v, vol);
    while (sem_wait(&w->over) < 0)
        ;
    const bool ended = !w->task.is_stuck;
    if (ended && size)
        memcpy(arg, w->arg, size);
    *ret = ended ? w->task.result : -CV_STOPPING;
    work_unref(w);
    return ended;
}

int worker_volumes_work(struct worker_volumes *v, int (*work)(struct worker_volumes *v, void *arg), void *arg,
                        size_t size)
{
    int r;
    if (!v->has_queues || current || v->lone)
        return work(v, arg);
    while (!try_work(v, NULL, &(struct work){.on_all = work}, arg, size, &r))
        ;
    return r;
}

int volume_work(struct volume *vol, int (*work)(struct volume *vol, void *arg), void *arg, size_t size)
{
    int r = -CV_STOPPING;
    if (!vol->all->has_queues || current || vol->all->lone == vol)
        return work(vol, arg);
    if (!vol->stuck)
        (void)try_work(vol->all, vol, &(struct work){.on_one = work}, arg, size, &r);
    return r;
}

bool worker_volumes_lone(const struct worker_volumes *v)
{
    return v->lone;
}
