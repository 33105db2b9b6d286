/* SPDX-License-Identifier: Apache-2.0 */
/* A bounded queue from many threads to one. Producers push single elements, and the consumer takes all elements at
 * once. A full queue refuses a push, so the caller gets backpressure and the queue never grows. A push takes one short
 * lock. The consumer is woken only when it sleeps, so a busy consumer costs its producers no system call. */
#pragma once

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/list.h"

struct queue {
    pthread_mutex_t lock; /* protects the fields below */
    pthread_cond_t filled;
    struct list elements;
    uint32_t count, limit;
    bool sleeping; /* the consumer waits on the condition `filled` */
    bool closed;   /* pushes are refused; queue_take_all() returns the remaining elements, then false */
};

/* `limit` is the most elements that the queue holds. */
void queue_init(struct queue *q, uint32_t limit);

/* The queue must be empty. */
void queue_fini(struct queue *q);

/* Appends an element, from any thread. Errors: -CV_BUSY the queue is full; -CV_STOPPING it is closed. After an error
 * the caller keeps the element. */
int queue_push(struct queue *q, struct list *element);

/* For the consumer: moves all elements to `out`. Waits up to timeout_ns (UINT64_MAX: forever) for the first. Returns
 * false when the queue is closed and empty. */
bool queue_take_all(struct queue *q, struct list *out, uint64_t timeout_ns);

/* Closes the queue, from any thread. */
void queue_close(struct queue *q);
