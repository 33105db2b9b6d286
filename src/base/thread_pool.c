/* SPDX-License-Identifier: Apache-2.0 */
/* A pool of threads that grows and shrinks with the load (thread_pool.h). */
#include "base/thread_pool.h"

#include <assert.h>

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/thread.h"

#define IDLE_NS (10 * NS_PER_S)

struct idler {
    struct list link;
    pthread_cond_t wake;
    bool summoned;
};

/* ---- under the mutex ---- */

static void *pool_thread(void *arg);

static int start_thread(struct thread_pool *p)
{
    pthread_t id;
    int r = thread_spawn(p->name, p->stack_bytes, pool_thread, p, &id);
    p->threads += r == 0;
    p->summoned = r == 0;
    return r;
}

/* Wakes or starts one thread for the queued tasks, unless one is already on its way. That thread then wakes the next.
 * So a burst of short tasks does not start a thread for each. */
static void wake_one_thread(struct thread_pool *p)
{
    if (p->summoned || !p->queued)
        return;
    assert(p->threads);
    struct list *e = list_pop_front(&p->idle);
    if (e) {
        struct idler *idler = list_entry(e, struct idler, link);
        p->summoned = idler->summoned = true;
        pthread_cond_signal(&idler->wake);
    } else if (p->threads < p->threads_max) {
        (void)start_thread(p);
    }
}

/* Waits for a task. Returns NULL if the thread should exit. The last thread stays, so a task never depends on
 * starting a new one. */
static struct thread_task *next_task(struct thread_pool *p, struct idler *self)
{
    for (bool woken = true; !p->queued && !p->ending && (woken || p->threads == 1);) {
        list_push_front(&p->idle, &self->link);
        woken = thread_cond_wait(&self->wake, &p->mutex, p->threads == 1 ? UINT64_MAX : clock_ns() + IDLE_NS);
        list_remove(&self->link);
        p->summoned &= !self->summoned;
        self->summoned = false;
    }
    if (!p->queued)
        return NULL;
    struct thread_task *task = list_entry(p->tasks.next, struct thread_task, link);
    if (--task->runs == 0) {
        list_remove(&task->link);
        p->queued--;
        pthread_cond_signal(&p->not_full);
    }
    wake_one_thread(p);
    return task;
}

static void enqueue(struct thread_pool *p, struct thread_task *task, void (*run)(struct thread_task *))
{
    *task = (struct thread_task){.link = LIST_INIT(task->link), .run = run, .runs = 1};
    list_push_back(&p->tasks, &task->link);
    p->queued++;
    wake_one_thread(p);
}

/* ---- the pool ---- */

static void *pool_thread(void *arg)
{
    struct thread_pool *p = arg;
    struct idler self = {.link = LIST_INIT(self.link), .wake = PTHREAD_COND_INITIALIZER};
    pthread_mutex_lock(&p->mutex);
    p->summoned = false;
    for (struct thread_task *task; (task = next_task(p, &self));) {
        pthread_mutex_unlock(&p->mutex);
        task->run(task);
        pthread_mutex_lock(&p->mutex);
    }
    const bool joins = p->has_exited;
    const pthread_t before = p->exited;
    p->has_exited = true;
    p->exited = pthread_self();
    if (--p->threads == 0)
        pthread_cond_signal(&p->ended);
    pthread_mutex_unlock(&p->mutex);
    if (joins)
        pthread_join(before, NULL);
    return NULL;
}

int thread_pool_init(struct thread_pool *p, const char *name, unsigned threads_max, size_t stack_bytes)
{
    *p = (struct thread_pool){.name = name,
                              .threads_max = max(threads_max, 1u),
                              .stack_bytes = stack_bytes,
                              .mutex = PTHREAD_MUTEX_INITIALIZER,
                              .not_full = PTHREAD_COND_INITIALIZER,
                              .ended = PTHREAD_COND_INITIALIZER,
                              .tasks = LIST_INIT(p->tasks),
                              .idle = LIST_INIT(p->idle)};
    pthread_mutex_lock(&p->mutex);
    int r = start_thread(p);
    pthread_mutex_unlock(&p->mutex);
    return r;
}

void thread_pool_fini(struct thread_pool *p)
{
    pthread_mutex_lock(&p->mutex);
    p->ending = true;
    list_for_each (e, &p->idle)
        pthread_cond_signal(&list_entry(e, struct idler, link)->wake);
    while (p->threads)
        pthread_cond_wait(&p->ended, &p->mutex);
    pthread_mutex_unlock(&p->mutex);
    assert(!p->queued);
    if (p->has_exited)
        pthread_join(p->exited, NULL);
}

void thread_pool_post(struct thread_pool *p, struct thread_task *task, void (*run)(struct thread_task *))
{
    pthread_mutex_lock(&p->mutex);
    enqueue(p, task, run);
    pthread_mutex_unlock(&p->mutex);
}

void thread_pool_push(struct thread_pool *p, struct thread_task *task, void (*run)(struct thread_task *))
{
    pthread_mutex_lock(&p->mutex);
    while (p->queued >= THREAD_POOL_QUEUE)
        pthread_cond_wait(&p->not_full, &p->mutex);
    enqueue(p, task, run);
    pthread_mutex_unlock(&p->mutex);
}

void thread_pool_share(struct thread_pool *p, struct thread_task *task, unsigned runs)
{
    if (!runs)
        return;
    pthread_mutex_lock(&p->mutex);
    assert(task->run && !task->runs);
    task->runs = runs;
    list_push_front(&p->tasks, &task->link);
    p->queued++;
    wake_one_thread(p);
    pthread_mutex_unlock(&p->mutex);
}

/* ---- one function on several threads ---- */

struct parallel {
    struct thread_task task;
    void *(*run)(void *arg);
    void *arg;
};

static void parallel_run(struct thread_task *task)
{
    const struct parallel *x = container_of(task, struct parallel, task);
    x->run(x->arg);
}

void thread_run_parallel(const char *name, unsigned count, void *(*run)(void *arg), void *arg)
{
    struct thread_pool pool;
    struct parallel x = {{.link = LIST_INIT(x.task.link), .run = parallel_run}, run, arg};
    const bool has_others = count > 1 && thread_pool_init(&pool, name, count - 1, 0) == 0;
    if (has_others)
        thread_pool_share(&pool, &x.task, count - 1);
    run(arg);
    if (has_others)
        thread_pool_fini(&pool);
}
