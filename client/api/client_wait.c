/* SPDX-License-Identifier: Apache-2.0 */
/* Implements curvine_run() and client_query(), which submit a request and block until it has ended. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "client/api/client_api.h"
#include "client/client_open_file.h"
#include "client/content/client_content.h"
#include "client/rpc/client_query.h"

static void on_done(struct curvine_request *q)
{
    struct client_waiter *w = q->user;
    client_results_copy(q);
    sem_post(&w->ended); /* q and w may be gone from here on */
}

static void prepare(struct curvine *cv, struct curvine_request *q, struct client_waiter *w)
{
    assert(client_is_inherited(cv) || !loop_is_here(cv->loop));
    sem_init(&w->ended, 0, 0);
    w->cv = cv;
    q->caller = q->caller ? q->caller : client_thread.caller;
    q->done = on_done;
    q->user = w;
    q->owned = NULL;
    q->data = q->rest = (struct curvine_text){};
}

void client_run_start(struct curvine *cv, struct curvine_request *q, struct client_waiter *w)
{
    prepare(cv, q, w);
    client_request_start(cv, q, true);
}

struct running {
    struct curvine_request *q;
    struct client_waiter *w;
};

/* Cancels the awaited request, on the control loop. A data loop may have ended the request just now. */
static int cancel_run(void *arg)
{
    const struct running *r = arg;
    int posted = 0;
    pthread_rwlock_wrlock(&r->w->cv->content->endings);
    sem_getvalue(&r->w->ended, &posted);
    if (posted <= 0)
        client_request_cancel(r->q);
    pthread_rwlock_unlock(&r->w->cv->content->endings);
    return 0;
}

int client_run_wait(struct curvine_request *q, struct client_waiter *w)
{
    if (client_is_inherited(w->cv)) /* the request may have been started before the fork */
        return q->result = -CV_FORKED;
    client_thread_wait(w->cv->loop, &w->ended, cancel_run, &(struct running){q, w});
    sem_destroy(&w->ended);
    client_explanation_keep(q);
    if (q->result < 0) /* callers free only after a success */
        curvine_request_free(q);
    return q->result;
}

int curvine_run(struct curvine *cv, struct curvine_request *q)
{
    struct client_waiter w;
    if ((q->op != CURVINE_READ && q->op != CURVINE_WRITE) || !q->file || q->path || client_is_inherited(cv)) {
        client_run_start(cv, q, &w);
        return client_run_wait(q, &w);
    }
    prepare(cv, q, &w);
    if (!client_submit_anywhere(cv, q))
        client_io_start_waiting(cv, q);
    int r = client_run_wait(q, &w);
    client_io_collect(q);
    return r;
}

static void on_query_done(struct curvine_request *q)
{
    struct client_waiter *w = q->user;
    sem_post(&w->ended);
}

uint32_t client_timeout_ms(const struct curvine *cv)
{
    return cv->options.timeout_ms;
}

void client_timeout_set(struct curvine *cv, uint32_t timeout_ms)
{
    cv->options.timeout_ms = timeout_ms;
}

int client_query(struct curvine *cv, uint16_t type, const struct wire_desc *desc, const void *record,
                 uint32_t timeout_ms, struct buf *response)
{
    struct client_op op = {.name = message_name(type), .type = type};
    struct client_waiter w;
    struct curvine_request q = {.timeout_ms = timeout_ms, .done = on_query_done, .user = &w};
    struct buf body cleanup(buf_fini) = {};
    int r = client_is_inherited(cv) ? -CV_FORKED : wire_encode(desc, record, &body);
    if (r < 0)
        return r;
    /* Some messages begin with an op_head. We fill in its session, and for a mutation its slot. */
    op.mutation = type == MSG_trash_restore || type == MSG_trash_purge || type == MSG_trash_keep ||
                  type == MSG_attachment_add || type == MSG_attachment_remove || type == MSG_attachment_set ||
                  type == MSG_attachment_update || type == MSG_upgrade || type == MSG_record_put ||
                  type == MSG_record_delete || type == MSG_job_put || type == MSG_quota_set;
    bool plain = !op.mutation && type != MSG_attachment_list && type != MSG_layout && type != MSG_accessed &&
                 type != MSG_compare && type != MSG_catalog_page && type != MSG_object && type != MSG_writeback_room &&
                 type != MSG_held_directories;
    assert(!loop_is_here(cv->loop));
    sem_init(&w.ended, 0, 0);
    client_submit_encoded(cv, &q, &op, &body, response, plain, 0);
    client_thread_wait(cv->loop, &w.ended, client_cancel_here, &q);
    sem_destroy(&w.ended);
    return q.result;
}
