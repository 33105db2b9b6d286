/* SPDX-License-Identifier: Apache-2.0 */
/* A bounded queue with many producers and one consumer (queue.h). */
#include "base/data/queue.h"

#include <assert.h>
#include <errno.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/thread.h"

void queue_init(struct queue *q, uint32_t limit)
{
    pthread_mutex_init(&q->lock, NULL);
    pthread_cond_init(&q->filled, NULL);
    list_init(&q->elements);
    q->count = 0;
    q->limit = limit;
    q->sleeping = q->closed = false;
}

void queue_fini(struct queue *q)
{
    assert(list_empty(&q->elements));
    pthread_cond_destroy(&q->filled);
    pthread_mutex_destroy(&q->lock);
}

/* Wakes a sleeping consumer after the unlock, so that it does not block on the lock at once. */
static void unlock_and_wake(struct queue *q)
{
    bool wake = q->sleeping;
    q->sleeping = false;
    pthread_mutex_unlock(&q->lock);
    if (wake)
        pthread_cond_signal(&q->filled);
}

int queue_push(struct queue *q, struct list *element)
{
    pthread_mutex_lock(&q->lock);
    int r = q->closed ? -CV_STOPPING : q->count >= q->limit ? -CV_BUSY : 0;
    if (r < 0) {
        pthread_mutex_unlock(&q->lock);
        return r;
    }
    list_push_back(&q->elements, element);
    q->count++;
    unlock_and_wake(q);
    return 0;
}

bool queue_take_all(struct queue *q, struct list *out, uint64_t timeout_ns)
{
    pthread_mutex_lock(&q->lock);
    if (q->count == 0 && !q->closed && timeout_ns) {
        q->sleeping = true;
        if (timeout_ns == UINT64_MAX) {
            while (q->sleeping)
                pthread_cond_wait(&q->filled, &q->lock);
        } else {
            uint64_t until_ns = clock_ns() + timeout_ns;
            while (q->sleeping && thread_cond_wait(&q->filled, &q->lock, until_ns))
                ;
            q->sleeping = false;
        }
    }
    bool open = !q->closed || q->count > 0;
    list_append_all(out, &q->elements);
    q->count = 0;
    pthread_mutex_unlock(&q->lock);
    return open;
}

void queue_close(struct queue *q)
{
    pthread_mutex_lock(&q->lock);
    q->closed = true;
    unlock_and_wake(q);
}
