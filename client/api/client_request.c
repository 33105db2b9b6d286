/* SPDX-License-Identifier: Apache-2.0 */
/* Implements curvine_submit() and curvine_cancel(). A request is run by path or by inode, and ends in its done
 * function or in a queue. */
#include <stdlib.h>

#include "base/error.h"
#include "client/api/client_steps.h"
#include "client/client_open_file.h"
#include "client/lock/client_locks.h"

static bool is_by_path(const struct curvine_request *q)
{
    return q->path || q->op == CURVINE_GET || q->op == CURVINE_PUBLISH ||
           (q->op == CURVINE_LINK && q->path_flags & CURVINE_LINK_COPY);
}

/* The state of a request that failed before it began. It lies in the request's reserved words. */
struct refusal {
    struct path_call *none;
    struct loop_job job;
    struct curvine_request *request;
};

static void on_refused(struct loop_job *job)
{
    struct curvine_request *q = container_of(job, struct refusal, job)->request;
    client_request_end(q);
}

void client_request_start(struct curvine *cv, struct curvine_request *q, bool may_end)
{
    q->entries = NULL;
    q->entry_count = 0;
    if (client_is_inherited(cv)) {
        q->result = -CV_FORKED;
        return q->done(q);
    }
    client_request_begin(q);
    if (!is_by_path(q)) {
        if (!may_end || !client_submit_anywhere(cv, q))
            client_submit_for(cv, q, client_thread_flags(), (struct client_job){client_thread.fresh_ms});
        return;
    }
    int r = path_submit(cv, q, may_end);
    if (r == 0)
        return;
    struct refusal *refusal = (struct refusal *)(void *)q->reserved;
    *refusal = (struct refusal){.job.run = on_refused, .request = q};
    q->result = r;
    loop_post(cv->loop, &refusal->job);
}

void curvine_submit(struct curvine *cv, struct curvine_request *q)
{
    if (q->queue && client_queue_is_inherited(q->queue)) {
        q->result = -CV_FORKED;
        return;
    }
    if (q->queue) {
        q->done = client_queue_put;
        q->owned = NULL;
        q->data = q->rest = (struct curvine_text){};
    }
    client_request_start(cv, q, q->queue);
}

int client_request_cancel(void *request)
{
    struct curvine_request *q = request;
    if (!is_by_path(q))
        return client_cancel_here(q);
    path_cancel(q);
    return 0;
}

/* Links a cancellation to its request. False: the request has ended, or another cancellation is pending. */
static bool attach(struct client_cancellation *c, struct curvine *cv, struct curvine_request *q)
{
    uintptr_t running = REQUEST_RUNNING;
    *c = (struct client_cancellation){.cv = cv, .request = q};
    return atomic_compare_exchange_strong(client_request_state(q), &running, (uintptr_t)c);
}

static int cancel_here(void *arg)
{
    const struct client_cancellation *c = arg;
    pthread_rwlock_wrlock(&c->cv->content->endings);
    if (c->request) {
        *client_request_state(c->request) = REQUEST_RUNNING;
        if (!client_lock_cancel(c->cv, c->request))
            client_request_cancel(c->request);
    }
    pthread_rwlock_unlock(&c->cv->content->endings);
    return 0;
}

static void on_cancel(struct loop_job *job)
{
    struct client_cancellation *c = container_of(job, struct client_cancellation, job);
    cancel_here(c);
    free(c);
}

/* Posts a cancellation that was made inside a done(). Without memory, the request runs to its end. */
static void cancel_later(struct curvine *cv, struct curvine_request *q)
{
    struct client_cancellation *c = malloc(sizeof(*c));
    if (!c || !attach(c, cv, q))
        return free(c);
    c->job.run = on_cancel;
    loop_post(cv->loop, &c->job);
}

static int await_endings(void *cv)
{
    client_lights_await_endings(cv);
    return 0;
}

void curvine_cancel(struct curvine *cv, struct curvine_request *q)
{
    struct client_cancellation c;
    if (client_is_inherited(cv))
        return;
    if (loop_is_here(cv->loop))
        return cancel_later(cv, q);
    if (!attach(&c, cv, q))
        return;
    /* A done() on another thread may still be submitting q. Wait for it, so that the loop starts q before it runs the
     * cancellation. */
    loop_call(cv->loop, await_endings, cv);
    loop_call(cv->loop, cancel_here, &c);
}
