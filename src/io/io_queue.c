/* SPDX-License-Identifier: Apache-2.0 */
/* A queue of blocking calls, whose threads start on demand (io_queue.h). */
#include "io/io_queue.h"

#include <assert.h>
#include <errno.h>

#include "base/cleanup.h"
#include "base/thread.h"

#define UNCOUNTED_THREADS_MAX 512u

/* Takes the next task that may run. The caller holds the lock. */
static struct io_task *take_next(struct io_queue *q)
{
    struct io_task *task = list_empty(&q->waiting) ? NULL : list_entry(q->waiting.next, struct io_task, link);
    if (!task || (task->counts && q->counted_running >= q->o.limit))
        return NULL;
    list_remove(&task->link);
    list_push_back(&q->running, &task->link);
    task->begun = true;
    q->counted_running += task->counts;
    return task;
}

static void forget(struct io_queue *q, struct io_task *task)
{
    assert(task->counts ? q->counted : q->uncounted);
    list_remove(&task->link);
    q->counted -= task->counts;
    q->uncounted -= !task->counts;
    q->counted_running -= task->counts && task->begun;
}

static void *thread_main(void *arg);

static void start_threads(struct io_queue *q)
{
    while (q->thread_count < min(q->counted, q->o.limit) + min(q->uncounted, UNCOUNTED_THREADS_MAX)) {
        pthread_t *more = reallocarray(q->threads, q->thread_count + 1ul, sizeof(*more));
        if (!more)
            return;
        q->threads = more;
        if (thread_spawn(q->o.name, 0, thread_main, q, &more[q->thread_count]) < 0)
            return;
        q->thread_count++;
    }
}

static void *thread_main(void *arg)
{
    struct io_queue *q = arg;
    pthread_mutex_lock(&q->lock);
    for (struct io_task *task; (task = take_next(q)) || !q->closing;) {
        if (!task) {
            pthread_cond_wait(&q->filled, &q->lock);
            continue;
        }
        pthread_mutex_unlock(&q->lock);
        q->o.run(task);
        pthread_mutex_lock(&q->lock);
        forget(q, task);
        pthread_mutex_unlock(&q->lock);
        q->o.done(task);
        pthread_mutex_lock(&q->lock);
    }
    pthread_mutex_unlock(&q->lock);
    return NULL;
}

static int push(struct io_queue *q, struct io_task *task, bool counts)
{
    *task = (struct io_task){.counts = counts};
    pthread_mutex_lock(&q->lock);
    if (counts)
        list_push_back(&q->waiting, &task->link);
    else
        list_push_front(&q->waiting, &task->link);
    q->counted += counts;
    q->uncounted += !counts;
    start_threads(q);
    const int r = q->thread_count ? 0 : -EAGAIN;
    if (r < 0)
        forget(q, task);
    pthread_mutex_unlock(&q->lock);
    pthread_cond_signal(&q->filled); /* after the unlock, so that the woken thread need not wait for the lock */
    return r;
}

int io_queue_push(struct io_queue *q, struct io_task *task)
{
    return push(q, task, true);
}

int io_queue_push_now(struct io_queue *q, struct io_task *task)
{
    return push(q, task, false);
}

bool io_queue_cancel(struct io_queue *q, struct io_task *task)
{
    pthread_mutex_lock(&q->lock);
    const bool waits = !task->begun;
    if (waits)
        forget(q, task);
    pthread_mutex_unlock(&q->lock);
    return waits;
}

void io_queue_review(struct io_queue *q, bool (*is_stuck)(struct io_task *task, void *arg), void *arg)
{
    pthread_mutex_lock(&q->lock);
    list_for_each (e, &q->waiting)
        (void)is_stuck(list_entry(e, struct io_task, link), arg);
    list_for_each (e, &q->running) {
        struct io_task *task = list_entry(e, struct io_task, link);
        if (!is_stuck(task, arg) || !task->counts)
            continue;
        task->counts = false;
        q->counted--;
        q->counted_running--;
        q->uncounted++;
        pthread_cond_signal(&q->filled);
    }
    start_threads(q);
    pthread_mutex_unlock(&q->lock);
}

void io_queue_init(struct io_queue *q, const struct io_queue_options *o)
{
    assert(o->limit);
    *q = (struct io_queue){.o = *o, .lock = PTHREAD_MUTEX_INITIALIZER, .filled = PTHREAD_COND_INITIALIZER};
    list_init(&q->waiting);
    list_init(&q->running);
}

void io_queue_fini(struct io_queue *q)
{
    pthread_mutex_lock(&q->lock);
    q->closing = true;
    pthread_cond_broadcast(&q->filled);
    while (q->thread_count) {
        const pthread_t thread = q->threads[--q->thread_count];
        pthread_mutex_unlock(&q->lock);
        pthread_join(thread, NULL);
        pthread_mutex_lock(&q->lock);
    }
    assert(!q->counted && !q->uncounted);
    free(take(q->threads));
    pthread_mutex_unlock(&q->lock);
}
