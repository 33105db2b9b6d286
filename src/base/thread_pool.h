/* SPDX-License-Identifier: Apache-2.0 */
/* A pool of threads for tasks that mostly wait for responses. A thread starts when a task finds none idle, and idle
 * threads exit. Work whose result belongs to an event loop uses io_work() instead. Any thread may call these
 * functions. */
#pragma once

#include <pthread.h>
#include <stdbool.h>

#include "base/list.h"

#define THREAD_POOL_QUEUE 256

/* The caller embeds the task. The pool does not touch it after its last run has begun, so that run may free it or post
 * it again. */
struct thread_task {
    struct list link;
    void (*run)(struct thread_task *task);
    unsigned runs;
};

struct thread_pool {
    const char *name;
    unsigned threads_max;
    size_t stack_bytes;

    pthread_mutex_t mutex; /* protects the fields below */
    pthread_cond_t not_full, ended;
    struct list tasks, idle; /* in `idle`, the thread that became idle last comes first */
    unsigned queued, threads;
    bool summoned; /* a thread was woken or started, and has not checked for a task yet */
    bool ending, has_exited;
    pthread_t exited; /* the last thread that has exited; the next thread that exits joins it */
};

/* Initializes a pool. stack_bytes 0: the default. Errors: -EAGAIN, -ENOMEM no thread can start. */
int thread_pool_init(struct thread_pool *p, const char *name, unsigned threads_max, size_t stack_bytes);
/* Waits for all tasks, including those that they add. */
void thread_pool_fini(struct thread_pool *p);

/* Tasks start in their order of arrival. _post never blocks. _push blocks while THREAD_POOL_QUEUE tasks are queued. */
void thread_pool_post(struct thread_pool *p, struct thread_task *task, void (*run)(struct thread_task *task));
void thread_pool_push(struct thread_pool *p, struct thread_task *task, void (*run)(struct thread_task *task));
/* Makes the pool run a task `runs` more times, possibly in parallel, before all other tasks. The task must not be
 * queued. Never blocks. */
void thread_pool_share(struct thread_pool *p, struct thread_task *task, unsigned runs);

/* Calls `run` on up to `count` threads at once, including the caller, and waits for all. */
void thread_run_parallel(const char *name, unsigned count, void *(*run)(void *arg), void *arg);
