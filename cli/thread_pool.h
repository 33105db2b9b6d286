/* SPDX-License-Identifier: Apache-2.0 */
/* Threads for tasks that mostly wait for answers: as many tasks run at the same time as there are threads. */
#pragma once

#include <pthread.h>
#include <stdbool.h>

#define THREAD_POOL_MAX   256
#define THREAD_POOL_QUEUE 256

struct thread_pool {
    void (*run)(void *task); /* runs on a thread of the pool, and frees the task */
    pthread_t threads[THREAD_POOL_MAX];
    unsigned n_threads;
    pthread_mutex_t mutex; /* guards everything below */
    pthread_cond_t work, not_full;
    void *queue[THREAD_POOL_QUEUE];
    unsigned first, count;
    unsigned running;
    struct {
        void *task;
        unsigned runs;
    } shared[THREAD_POOL_MAX]; /* a stack; a thread takes from the queue only while this is empty */
    unsigned shared_count;
    bool ending;
};

/* Errors: -EAGAIN no threads. */
int thread_pool_init(struct thread_pool *c, unsigned threads, void (*run)(void *task));

/* Give a task away; waits while the queue is full. */
void thread_pool_push(struct thread_pool *c, void *task);

/* From a task that came from the queue, once: have `task` run so many times, before anything in the queue. It never waits. */
void thread_pool_share(struct thread_pool *c, void *task, unsigned runs);

/* Wait for all tasks. */
void thread_pool_fini(struct thread_pool *c);
