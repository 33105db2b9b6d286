/* SPDX-License-Identifier: Apache-2.0 */
/* Sends cv's requests to workers, and waits for the responses. A request is repeated while its worker restarts. */
#include <assert.h>

#include "base/clock.h"
#include "base/error.h"
#include "client/api/client_api.h"
#include "client/content/client_content.h"
#include "client/rpc/client_questions.h"
#include "client/rpc/client_read_response.h"

#define REQUEST_AGAIN_MS 20

struct worker_query {
    struct rpc_call rpc;
    struct worker_queries *all;
    struct loop_timer timer;
    struct curvine *cv;
    uint64_t worker, deadline_ns, lost_since_ns;
    uint16_t type;
    struct buf body;
    const void *data;
    uint32_t data_n;
    struct buf *response;
    int result;
    bool cancelled;
};

/* The queries that one thread waits for. */
struct worker_queries {
    struct loop_job job;
    struct worker_query *each;
    unsigned count, open;
    sem_t ended;
};

static void query_end(struct worker_query *a, int result)
{
    a->result = result;
    if (--a->all->open == 0)
        sem_post(&a->all->ended); /* `a` is freed from here on */
}

static int take_read(struct worker_query *a, const struct rpc_frame *f)
{
    struct msg_block_read m;
    struct msg_block_read_response response;
    int r = msg_block_read_decode(a->body.p, a->body.n, &m);
    if (r == 0)
        r = client_read_check_response(f, m.offset, m.length, &response);
    return r == 0 && response.length ? buf_append(a->response, f->data, response.length) : r;
}

static void on_query_done(struct rpc_call *call, int result, const struct rpc_frame *f)
{
    struct worker_query *a = container_of(call, struct worker_query, rpc);
    uint64_t now = clock_ns();
    bool lost = result == -CV_UNREACHABLE || result == -CV_CLOSED;
    a->lost_since_ns = !lost ? 0 : a->lost_since_ns ? a->lost_since_ns : now;
    bool again = (lost ? now - a->lost_since_ns < CLIENT_RESTART_MS * NS_PER_MS : result == -CV_BUSY) &&
                 now + 2 * REQUEST_AGAIN_MS * NS_PER_MS < a->deadline_ns;
    if (again) {
        loop_timer_start(a->cv->loop, &a->timer, clock_ns() + REQUEST_AGAIN_MS * NS_PER_MS);
        return;
    }
    if (f && result == 0 && a->type == MSG_block_read) {
        result = take_read(a, f);
    } else if (f && f->header.body_len) {
        int r = buf_append(a->response, f->body, f->header.body_len);
        result = result < 0 ? result : r;
    }
    query_end(a, result);
}

/* Returns NULL also if the worker has left the map, since it then has no address. */
static struct client_worker *worker_in_map(const struct worker_query *a)
{
    struct client_worker *w = client_worker_find(a->cv, a->worker);
    return w && w->address ? w : NULL;
}

static void query_send(struct worker_query *a)
{
    struct curvine *cv = a->cv;
    struct client_worker *w = worker_in_map(a);
    bool late = clock_ns() >= a->deadline_ns;
    if (cv->state == CLIENT_CLOSING || a->cancelled || (late && !w)) {
        query_end(a, late ? -CV_DEADLINE : -CV_CANCELLED);
        return;
    }
    if (!w && cv->content->map_known && !cv->content->map_stale) {
        query_end(a, -CV_NO_WORKER);
        return;
    }
    struct rpc_client *conn = w ? client_worker_conn(w, false) : NULL;
    if (!conn) {
        if (late || (w && !*w->address && !w->local)) {
            query_end(a, -CV_UNREACHABLE);
            return;
        }
        client_map_ready(cv);
        loop_timer_start(cv->loop, &a->timer, clock_ns() + REQUEST_AGAIN_MS * NS_PER_MS);
        return;
    }
    a->rpc.done = on_query_done;
    rpc_client_call_body(conn, &a->rpc, a->type, 0, a->body.p, (uint32_t)a->body.n, a->data, a->data_n, a->deadline_ns);
}

static void on_query_timer(struct loop_timer *timer)
{
    query_send(container_of(timer, struct worker_query, timer));
}

/* Starts the queries, on the loop. `all` is freed as soon as its last query ends. */
static void on_query_job(struct loop_job *job)
{
    const struct worker_queries *all = container_of(job, struct worker_queries, job);
    for (struct worker_query *a = all->each, *end = a + all->count; a < end; a++) {
        if (!worker_in_map(a)) /* the worker may be newer than our map */
            a->cv->content->map_stale = true;
        query_send(a);
    }
}

static int query_cancel(void *arg)
{
    const struct worker_queries *all = arg;
    for (struct worker_query *a = all->each; a < all->each + all->count; a++) {
        a->cancelled = true;
        if (rpc_call_busy(&a->rpc))
            rpc_client_cancel(&a->rpc);
    }
    return 0;
}

static void query_all(struct curvine *cv, struct worker_query *each, unsigned count, uint32_t timeout_ms)
{
    struct worker_queries all = {{.run = on_query_job}, each, count, count};
    assert(count && !loop_is_here(cv->loop));
    for (struct worker_query *a = each; a < each + count; a++) {
        a->all = &all;
        a->cv = cv;
        a->deadline_ns = clock_ns() + (timeout_ms ? timeout_ms : cv->options.timeout_ms) * NS_PER_MS;
        loop_timer_init(&a->timer, on_query_timer);
    }
    sem_init(&all.ended, 0, 0);
    loop_post(cv->loop, &all.job);
    client_thread_wait(cv->loop, &all.ended, query_cancel, &all);
    sem_destroy(&all.ended);
    for (unsigned i = 0; i < count; i++)
        each[i].all = NULL;
}

int client_query_worker(struct curvine *cv, uint64_t worker, uint16_t type, const struct wire_desc *desc,
                        const void *record, const void *data, uint32_t data_n, uint32_t timeout_ms,
                        struct buf *response)
{
    struct worker_query a = {.worker = worker, .type = type, .data = data, .data_n = data_n, .response = response};
    int r = desc ? wire_encode(desc, record, &a.body) : 0;
    if (r < 0)
        return r;
    a.rpc.response_bytes = type == MSG_block_read ? ((const struct msg_block_read *)record)->length : 0;
    query_all(cv, &a, 1, timeout_ms);
    buf_fini(&a.body);
    return a.result;
}

int client_query_workers(struct curvine *cv, uint16_t type, struct client_question *questions, unsigned count,
                         uint32_t timeout_ms)
{
    struct worker_query *each cleanup(freep) = calloc(count, sizeof(*each));
    if (!each)
        return -ENOMEM;
    int r = 0;
    for (unsigned i = 0; r == 0 && i < count; i++) {
        each[i] =
            (struct worker_query){.worker = questions[i].worker, .type = type, .response = &questions[i].response};
        r = wire_encode(message_desc(type), questions[i].record, &each[i].body);
    }
    if (r == 0)
        query_all(cv, each, count, timeout_ms);
    for (unsigned i = 0; i < count; i++) {
        questions[i].result = each[i].result;
        buf_fini(&each[i].body);
    }
    return r;
}
