/* SPDX-License-Identifier: Apache-2.0 */
#include "gateway/helpers.h"

#include <errno.h>
#include <pthread.h>

#include "base/clock.h"
#include "base/log.h"
#include "base/thread.h"
#include "client/client_thread.h"
#include "gateway/arena.h"

#define THREADS_MAX  512u
#define IDLE_SECONDS 10
#define STACK_BYTES  (4u << 20) /* a listing recurses as deep as a key is */

struct helpers {
    pthread_mutex_t lock;
    pthread_cond_t ended;
    struct list jobs, idle; /* the thread that became idle last is first */
    unsigned threads;
    bool stopping;
    bool summoned; /* a thread is woken or started, and has not looked for a job yet */
    _Atomic bool give_up;
};

struct idler {
    struct list link;
    pthread_cond_t wake;
    bool summoned;
};

static void summon(struct helpers *h);

/* Under the lock. NULL: the thread may end. */
static struct helper_job *next_job(struct helpers *h, struct idler *self)
{
    for (bool woken = true; list_empty(&h->jobs) && !h->stopping && woken;) {
        list_push_front(&h->idle, &self->link);
        woken = thread_cond_wait(&self->wake, &h->lock, clock_ns() + IDLE_SECONDS * NS_PER_S);
        list_remove(&self->link);
        h->summoned &= !self->summoned;
        self->summoned = false;
    }
    struct list *e = list_pop_front(&h->jobs);
    summon(h);
    return e ? list_entry(e, struct helper_job, link) : NULL;
}

static void *help(void *arg)
{
    static const struct curvine_caller root = {0};
    struct helpers *h = arg;
    struct idler self = {.wake = PTHREAD_COND_INITIALIZER};
    client_thread = (struct client_thread){.caller = &root, .give_up = &h->give_up};
    pthread_mutex_lock(&h->lock);
    h->summoned = false;
    for (struct helper_job *job; (job = next_job(h, &self));) {
        pthread_mutex_unlock(&h->lock);
        job->run(job);
        pthread_mutex_lock(&h->lock);
    }
    h->threads--;
    pthread_cond_signal(&h->ended);
    pthread_mutex_unlock(&h->lock);
    return NULL;
}

static void start_thread(struct helpers *h)
{
    int r = thread_spawn("helper", STACK_BYTES, help, h, NULL);
    if (r < 0 && !h->threads)
        log_fatal(r, "start a thread");
    h->threads += r == 0;
    h->summoned = r == 0;
}

/* Under the lock. One at a time, and each summons the next: a burst of short jobs is done before it has a thread for each. */
static void summon(struct helpers *h)
{
    if (h->summoned || list_empty(&h->jobs))
        return;
    struct list *e = list_pop_front(&h->idle);
    if (e) {
        struct idler *idler = list_entry(e, struct idler, link);
        h->summoned = idler->summoned = true;
        pthread_cond_signal(&idler->wake);
    } else if (h->threads < THREADS_MAX) {
        start_thread(h);
    }
}

void helpers_post(struct helpers *h, struct helper_job *job, void (*run)(struct helper_job *job))
{
    job->run = run;
    pthread_mutex_lock(&h->lock);
    list_push_back(&h->jobs, &job->link);
    summon(h);
    pthread_mutex_unlock(&h->lock);
}

struct helpers *helpers_new(void)
{
    struct helpers *h = must_have(malloc(sizeof(*h)));
    *h = (struct helpers){.lock = PTHREAD_MUTEX_INITIALIZER, .ended = PTHREAD_COND_INITIALIZER};
    list_init(&h->jobs);
    list_init(&h->idle);
    return h;
}

void helpers_give_up(struct helpers *h)
{
    h->give_up = true;
}

void helpers_free(struct helpers *h)
{
    pthread_mutex_lock(&h->lock);
    h->stopping = true;
    list_for_each (e, &h->idle)
        pthread_cond_signal(&list_entry(e, struct idler, link)->wake);
    while (h->threads)
        pthread_cond_wait(&h->ended, &h->lock);
    pthread_mutex_unlock(&h->lock);
    free(h);
}
