/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs blocking calls on a pool of threads, with a limit on how many run at once. Each event loop has such a queue,
 * whose threads are its *file threads*, and so has each disk. A thread starts when a task could run and none is idle.
 * Any thread.
 */
#pragma once

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/list.h"

/* One queued call. The caller embeds this struct, and only the queue uses its fields. */
struct io_task {
    struct list link;
    bool begun;
    bool counts; /* the task counts against io_queue_options.limit */
};

struct io_queue_options {
    const char *name; /* the name of the queue's threads */
    uint32_t limit;   /* the most tasks that run at once */
    void (*run)(struct io_task *task);
    /* Runs after run(), on the same thread. The queue has forgotten the task, so this may free it or push it again. It
     * must not block. */
    void (*done)(struct io_task *task);
};

struct io_queue {
    struct io_queue_options o;
    pthread_mutex_t lock; /* guards the fields below */
    pthread_cond_t filled;
    struct list waiting, running;
    uint32_t counted, uncounted; /* waiting and running tasks that count against the limit, and that do not */
    uint32_t counted_running;
    pthread_t *threads;
    uint32_t thread_count;
    bool closing;
};

void io_queue_init(struct io_queue *q, const struct io_queue_options *o);
/* Waits until all tasks have run, and ends the threads. */
void io_queue_fini(struct io_queue *q);

/* Appends a task. Errors: -EAGAIN the queue has no thread, and cannot start one. */
int io_queue_push(struct io_queue *q, struct io_task *task);
/* Like io_queue_push(), but the task runs before the queued ones, even if the limit of running tasks is reached. Use it
 * if the caller waits for the task, and may hold a resource that the running tasks need. */
int io_queue_push_now(struct io_queue *q, struct io_task *task);

/* Removes a task that has not begun, and returns true. The caller then owns the task again. */
bool io_queue_cancel(struct io_queue *q, struct io_task *task);

/* Calls is_stuck() for every task, under the queue's lock. A running task that is stuck no longer counts against the
 * limit, so that another one can start. */
void io_queue_review(struct io_queue *q, bool (*is_stuck)(struct io_task *task, void *arg), void *arg);
