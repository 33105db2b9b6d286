/* SPDX-License-Identifier: Apache-2.0 */
/* Blocking helpers for the worker's repair threads: calls to the leader, and rate limiting. */
#include "worker/repair/copy_thread.h"

#include <semaphore.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/data/rate.h"

#define REQUEST_NS (10 * NS_PER_S)

void copy_thread_pace(struct copy_thread *t, uint64_t began_ns, uint64_t bytes, uint64_t (*rate)(void *arg), void *arg)
{
    struct rate moved = {(double)bytes, began_ns};
    for (uint64_t delay_ns; (delay_ns = rate_delay_ns(&moved, clock_ns(), rate(arg), 0));)
        if (!thread_sleep(&t->base, clock_ns() + min(delay_ns, NS_PER_S)))
            return;
}

/* ---- the leader ------------------------------------------------------------------------------------------------- */

struct question {
    struct copy_thread *thread;
    struct loop_job job;
    struct worker_call call;
    uint16_t type;
    const void *message;
    struct buf *response;
    int result;
    sem_t ended;
};

static void on_response(struct worker_call *call, int result, const struct rpc_frame *f)
{
    struct question *q = container_of(call, struct question, call);
    q->result = result == 0 && q->response && f->header.body_len ? buf_append(q->response, f->body, f->header.body_len)
                                                                 : result;
    sem_post(&q->ended); /* the waiting thread may free q from here on */
}

static void on_question(struct loop_job *job)
{
    struct question *q = container_of(job, struct question, job);
    worker_master_call(q->thread->master, &q->call, q->type, message_desc(q->type), q->message,
                       clock_ns() + REQUEST_NS);
}

int copy_thread_call(struct copy_thread *t, uint16_t type, const void *message, struct buf *response)
{
    struct question q = {.thread = t,
                         .job.run = on_question,
                         .call = {.done = on_response, .patient = true},
                         .type = type,
                         .message = message,
                         .response = response};
    if (t->base.stopping)
        return -CV_STOPPING;
    if (response)
        response->n = 0;
    sem_init(&q.ended, 0, 0);
    loop_post(t->loop, &q.job);
    while (sem_wait(&q.ended) < 0)
        ;
    sem_destroy(&q.ended);
    return q.result;
}
