/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/thread_pool.h"

#include <assert.h>
#include <errno.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/thread.h"

/* Under the mutex. NULL: there is none. */
static void *next_task(struct thread_pool *c)
{
    if (c->shared_count) {
        void *task = c->shared[c->shared_count - 1].task;
        c->shared_count -= --c->shared[c->shared_count - 1].runs == 0;
        return task;
    }
    if (!c->count)
        return NULL;
    void *task = c->queue[c->first];
    c->first = (c->first + 1) % THREAD_POOL_QUEUE;
    c->count--;
    pthread_cond_signal(&c->not_full);
    return task;
}

static void *pool_thread(void *arg)
{
    struct thread_pool *c = arg;
    pthread_mutex_lock(&c->mutex);
    for (;;) {
        void *task = next_task(c);
        if (!task && c->ending && !c->running) /* a task that runs may still share its work */
            break;
        if (!task) {
            pthread_cond_wait(&c->work, &c->mutex);
            continue;
        }
        c->running++;
        pthread_mutex_unlock(&c->mutex);
        c->run(task);
        pthread_mutex_lock(&c->mutex);
        c->running--;
    }
    pthread_cond_broadcast(&c->work);
    pthread_mutex_unlock(&c->mutex);
    return NULL;
}

int thread_pool_init(struct thread_pool *c, unsigned threads, void (*run)(void *task))
{
    memset(c, 0, sizeof(*c));
    c->run = run;
    pthread_mutex_init(&c->mutex, NULL);
    pthread_cond_init(&c->work, NULL);
    pthread_cond_init(&c->not_full, NULL);
    threads = min(threads, (unsigned)THREAD_POOL_MAX);
    while (c->n_threads < threads && thread_spawn("pool", 0, pool_thread, c, &c->threads[c->n_threads]) == 0)
        c->n_threads++;
    if (c->n_threads)
        return 0;
    thread_pool_fini(c);
    return -EAGAIN;
}

void thread_pool_push(struct thread_pool *c, void *task)
{
    assert(task);
    pthread_mutex_lock(&c->mutex);
    while (c->count == THREAD_POOL_QUEUE)
        pthread_cond_wait(&c->not_full, &c->mutex);
    c->queue[(c->first + c->count++) % THREAD_POOL_QUEUE] = task;
    pthread_cond_signal(&c->work);
    pthread_mutex_unlock(&c->mutex);
}

void thread_pool_share(struct thread_pool *c, void *task, unsigned runs)
{
    if (!runs)
        return;
    pthread_mutex_lock(&c->mutex);
    assert(c->shared_count < c->n_threads);
    c->shared[c->shared_count].task = task;
    c->shared[c->shared_count++].runs = runs;
    pthread_cond_broadcast(&c->work);
    pthread_mutex_unlock(&c->mutex);
}

void thread_pool_fini(struct thread_pool *c)
{
    pthread_mutex_lock(&c->mutex);
    c->ending = true;
    pthread_cond_broadcast(&c->work);
    pthread_mutex_unlock(&c->mutex);
    for (unsigned i = 0; i < c->n_threads; i++)
        pthread_join(c->threads[i], NULL);
    pthread_cond_destroy(&c->work);
    pthread_cond_destroy(&c->not_full);
    pthread_mutex_destroy(&c->mutex);
}
