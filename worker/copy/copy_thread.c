/* SPDX-License-Identifier: Apache-2.0 */
#include "worker/copy/copy_thread.h"

#include <semaphore.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/rate.h"

#define ASK_NS (10 * NS_PER_S)

void copy_thread_init(struct copy_thread *t, struct loop *loop, struct worker_master *master)
{
    *t = (struct copy_thread){.loop = loop, .master = master};
    pthread_mutex_init(&t->lock, NULL);
    pthread_cond_init(&t->wake, NULL);
}

int copy_thread_start(struct copy_thread *t, const char *name, void *(*run)(void *arg), void *arg)
{
    int r = -pthread_create(&t->thread, NULL, run, arg);
    t->running = r == 0;
    if (r == 0)
        pthread_setname_np(t->thread, name);
    return r;
}

void copy_thread_wake(struct copy_thread *t)
{
    pthread_mutex_lock(&t->lock);
    t->woken = true;
    pthread_cond_signal(&t->wake);
    pthread_mutex_unlock(&t->lock);
}

void copy_thread_stop(struct copy_thread *t)
{
    t->stopping = true;
    copy_thread_wake(t);
}

void copy_thread_join(struct copy_thread *t)
{
    if (t->running)
        pthread_join(t->thread, NULL);
    t->running = false;
}

void copy_thread_fini(struct copy_thread *t)
{
    pthread_cond_destroy(&t->wake);
    pthread_mutex_destroy(&t->lock);
}

bool copy_thread_rest(struct copy_thread *t, uint64_t until_ns, bool may_wake)
{
    pthread_mutex_lock(&t->lock);
    for (uint64_t now; !t->stopping && !(may_wake && t->woken) && (now = clock_ns()) < until_ns;) {
        struct timespec at;
        clock_gettime(CLOCK_MONOTONIC, &at);
        at = ns_to_timespec((uint64_t)at.tv_sec * NS_PER_S + (uint64_t)at.tv_nsec + min(until_ns - now, 60 * NS_PER_S));
        pthread_cond_clockwait(&t->wake, &t->lock, CLOCK_MONOTONIC, &at);
    }
    t->woken &= !may_wake;
    pthread_mutex_unlock(&t->lock);
    return !t->stopping;
}

void copy_thread_pace(struct copy_thread *t, uint64_t began_ns, uint64_t bytes, uint64_t (*rate)(void *arg), void *arg)
{
    struct rate moved = {(double)bytes, began_ns};
    for (uint64_t delay_ns; (delay_ns = rate_delay_ns(&moved, clock_ns(), rate(arg), 0));)
        if (!copy_thread_rest(t, clock_ns() + min(delay_ns, NS_PER_S), false))
            return;
}

/* ---- the leader --------------------------------------------------------------------------------------------------------- */

struct question {
    struct copy_thread *thread;
    struct loop_job job;
    struct worker_call call;
    uint16_t type;
    const void *message;
    struct buf *answer;
    int result;
    sem_t ended;
};

static void on_answer(struct worker_call *call, int result, const struct rpc_frame *f)
{
    struct question *q = container_of(call, struct question, call);
    q->result =
        result == 0 && q->answer && f->header.body_len ? buf_append(q->answer, f->body, f->header.body_len) : result;
    sem_post(&q->ended); /* q is gone */
}

static void on_question(struct loop_job *job)
{
    struct question *q = container_of(job, struct question, job);
    worker_master_call(q->thread->master, &q->call, q->type, message_desc(q->type), q->message, clock_ns() + ASK_NS);
}

int copy_thread_ask(struct copy_thread *t, uint16_t type, const void *message, struct buf *answer)
{
    struct question q = {.thread = t,
                         .job.run = on_question,
                         .call = {.done = on_answer, .patient = true},
                         .type = type,
                         .message = message,
                         .answer = answer};
    if (t->stopping)
        return -CV_STOPPING;
    if (answer)
        answer->n = 0;
    sem_init(&q.ended, 0, 0);
    loop_post(t->loop, &q.job);
    while (sem_wait(&q.ended) < 0)
        ;
    sem_destroy(&q.ended);
    return q.result;
}
