/* SPDX-License-Identifier: Apache-2.0 */
/* A client for requests to masters and workers that need no session (query_client.h). */
#include "cli/rpc/query_client.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/error.h"
#include "io/loop.h"

/* The connection to one master or worker. */
struct query_client_line {
    struct list link;
    struct rpc_client *client;
    bool absent;
    char reason[256];
};

struct query_client {
    struct loop *loop;
    struct list lines; /* the connections, one for each address; used on the loop's thread */
    struct rdma_budget *rdma;
    sem_t closed;
};

int query_client_new(struct query_client **ret)
{
    struct query_client *a = calloc(1, sizeof(*a));
    if (!a)
        return -ENOMEM;
    list_init(&a->lines);
    int r = loop_new(NULL, &a->loop);
    if (r == 0)
        r = loop_start(a->loop);
    if (r < 0) {
        loop_free(a->loop);
        free(a);
        return r;
    }
    sem_init(&a->closed, 0, 0);
    *ret = a;
    return 0;
}

static void line_closed(void *arg)
{
    struct query_client *a = arg;
    sem_post(&a->closed);
}

static int close_lines(void *arg)
{
    struct query_client *a = arg;
    int n = 0;
    list_for_each (e, &a->lines) {
        rpc_client_close(list_entry(e, struct query_client_line, link)->client, line_closed, a);
        n++;
    }
    return n;
}

void query_client_free(struct query_client *a)
{
    if (!a)
        return;
    for (int n = loop_call(a->loop, close_lines, a); n > 0; n--)
        while (sem_wait(&a->closed) < 0)
            ;
    loop_stop(a->loop);
    loop_join(a->loop);
    loop_free(a->loop);
    for (struct list *e; (e = list_pop_front(&a->lines));)
        free(list_entry(e, struct query_client_line, link));
    sem_destroy(&a->closed);
    free(a);
}

static void on_state(struct rpc_client *c, int error, const struct msg_hello_response *response, const char *reason,
                     void *user)
{
    struct query_client_line *l = user;
    snprintf(l->reason, sizeof(l->reason), "%s", error < 0 && reason ? reason : "");
    l->absent = error == -ECONNREFUSED || error == -ENOENT;
}

static int find_line(struct query_client *a, const char *address, struct query_client_line **ret)
{
    list_for_each (e, &a->lines) {
        *ret = list_entry(e, struct query_client_line, link);
        if (strcmp(rpc_client_address((*ret)->client), address) == 0)
            return 0;
    }
    struct query_client_line *l = calloc(1, sizeof(*l));
    const struct rpc_client_options options = {.address = address,
                                               .default_port = MASTER_PORT,
                                               .self = {.role = RPC_CLIENT, .program = "cv " CV_VERSION},
                                               .rdma = a->rdma,
                                               .without_secrets = true, /* those go through the library */
                                               .pooled = true,
                                               .state = on_state,
                                               .user = l};
    int r = l ? rpc_client_new(a->loop, &options, &l->client) : -ENOMEM;
    if (r < 0) {
        free(l);
        return r;
    }
    list_push_back(&a->lines, &l->link);
    *ret = l;
    return 0;
}

static void on_response(struct rpc_call *call, int result, const struct rpc_frame *f)
{
    struct question *q = container_of(call, struct question, call);
    if (result == 0)
        result = buf_append(&q->body, f->body, f->header.body_len);
    q->result = result;
    q->absent = q->line->absent;
    snprintf(q->reason, sizeof(q->reason), "%s", q->line->reason);
    sem_post(&q->over);
}

static int begin(void *arg)
{
    struct question *q = arg;
    int r = find_line(q->query_client, q->address, &q->line);
    if (r < 0)
        return r;
    q->call.done = on_response;
    rpc_client_call(q->line->client, &q->call, q->type, q->desc, q->message, q->deadline_ns);
    return 0;
}

void question_start(struct query_client *a, struct question *q)
{
    q->query_client = a;
    sem_init(&q->over, 0, 0);
    int r = loop_call(a->loop, begin, q);
    if (r == 0)
        return;
    q->result = r;
    sem_post(&q->over);
}

static bool end(struct question *q)
{
    sem_destroy(&q->over);
    return q->ended = true;
}

bool question_ended(struct question *q)
{
    return q->ended || (sem_trywait(&q->over) == 0 && end(q));
}

void question_wait(struct question *q)
{
    while (!q->ended)
        if (sem_wait(&q->over) == 0)
            end(q);
}

static int cancel(void *arg)
{
    rpc_client_cancel(&((struct question *)arg)->call);
    return 0;
}

void question_cancel(struct question *q)
{
    (void)loop_call(q->query_client->loop, cancel, q);
}

/* ---- RDMA ---- */

struct trials {
    struct query_client *query_client;
    struct rdma_trial *first, *end;
};

/* Advances the tests of whether RDMA works with each worker. Returns how many are still under way. */
static int advance_trials(void *arg)
{
    const struct trials *all = arg;
    struct query_client_line *l;
    int left = 0;
    for (struct rdma_trial *t = all->first; t < all->end; t++) {
        if (t->result != -EINPROGRESS || !*t->address || find_line(all->query_client, t->address, &l) < 0 || *l->reason)
            continue;
        rpc_client_connect(l->client);
        if (rpc_client_connected(l->client))
            t->result = rpc_client_try_rdma(l->client, t->reason);
        if (rpc_client_connected(l->client) && t->result == -EINPROGRESS)
            snprintf(t->reason, sizeof(t->reason), "a trial write has not ended in time");
        left += t->result == -EINPROGRESS;
    }
    return left;
}

void query_client_try_rdma(struct rdma_trial *trials, unsigned count, uint64_t deadline_ns)
{
    struct rdma_budget budget = {strcmp(getenv("CURVINE_RDMA") ?: "", "off") == 0 ? 0 : UINT64_MAX};
    struct trials all = {NULL, trials, trials + count};
    for (unsigned i = 0; i < count; i++)
        trials[i].result = -EINPROGRESS;
    if (!count || query_client_new(&all.query_client) < 0)
        return;
    all.query_client->rdma = &budget;
    while (loop_call(all.query_client->loop, advance_trials, &all) && clock_ns() < deadline_ns)
        usleep(2000);
    query_client_free(all.query_client);
}
