/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A queue of calls that may block, and its threads: the file threads of a loop, or those of a disk.
 * A thread starts when a task could run and none is idle. Any thread.
 */
#pragma once

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/list.h"

/* The caller embeds it. The fields are the queue's. */
struct io_task {
    struct list link;
    bool begun;
    bool counts; /* against the limit */
};

struct io_queue_options {
    const char *name; /* of the threads */
    uint32_t limit;   /* tasks that run at once */
    void (*run)(struct io_task *task);
    /* Runs after run(), on the same thread. The queue has forgotten the task, so this may free it or push it again. It
     * must not block. */
    void (*done)(struct io_task *task);
};

struct io_queue {
    struct io_queue_options o;
    pthread_mutex_t lock; /* guards all below */
    pthread_cond_t filled;
    struct list waiting, running;
    uint32_t counted, uncounted; /* tasks in both lists */
    uint32_t counted_running;
    pthread_t *threads;
    uint32_t thread_count;
    bool closing;
};

void io_queue_init(struct io_queue *q, const struct io_queue_options *o);
/* Waits until all tasks have run, and ends the threads. */
void io_queue_fini(struct io_queue *q);

/* Errors: -EAGAIN the queue has no thread, and cannot start one. */
int io_queue_push(struct io_queue *q, struct io_task *task);
/* The same, ahead of the other tasks and beyond the limit. It is for a caller that waits, and may hold a resource that
 * running tasks need. */
int io_queue_push_now(struct io_queue *q, struct io_task *task);

/* Returns true if the task had not begun. Then it is the caller's again. */
bool io_queue_cancel(struct io_queue *q, struct io_task *task);

/* Calls is_stuck() for every task, under the queue's lock. A running task that is stuck no longer counts against the limit. */
void io_queue_review(struct io_queue *q, bool (*is_stuck)(struct io_task *task, void *arg), void *arg);
