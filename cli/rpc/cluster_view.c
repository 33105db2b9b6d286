/* SPDX-License-Identifier: Apache-2.0 */
/* Polls all masters for their status, and finds the leader (cluster_view.h). */
#include "cli/rpc/cluster_view.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "auth/auth_rights.h"
#include "base/clock.h"
#include "base/error.h"
#include "cli/rpc/connect.h"
#include "conf/common_options.h"
#include "rpc/rpc_incarnation.h"

#define ONE_MS    2000 /* the timeout of one response */
#define GLANCE_MS 500
#define AGAIN_MS  100

bool master_self(const struct master_says *m, struct rec_node_info *ret)
{
    if (m->error < 0)
        return false;
    rec_for_each (node_info, n, &m->response.nodes)
        if (text_equal(n.role, TEXT("master"))) {
            *ret = n;
            return true;
        }
    return false;
}

bool cluster_view_any_left(const struct cluster_view *m)
{
    struct rec_node_info n;
    for (uint32_t i = 0; i < m->count; i++)
        if (master_self(&m->list[i], &n) && text_equal(n.state, TEXT("left behind")))
            return true;
    return false;
}

/* Returns whether the master leads, which it does if it is attached to the leading journal. */
static bool says_leads(const struct master_says *m)
{
    if (m->error < 0 || !m->response.leader)
        return false;
    rec_for_each (node_info, n, &m->response.nodes)
        if (n.node == m->response.leader && text_equal(n.state, TEXT("leader")))
            return true;
    return false;
}

/* Returns whether leader a supersedes b. Between two leaders, the later incarnation wins, and then the later term. */
static bool is_ahead(const struct master_says *a, const struct master_says *b)
{
    return a->response.incarnation != b->response.incarnation ? a->response.incarnation > b->response.incarnation
                                                              : a->response.term > b->response.term;
}

static void parse_status(struct cluster_view *m)
{
    m->responses = 0;
    m->leader = NULL;
    for (uint32_t i = 0; i < m->count; i++) {
        struct master_says *s = &m->list[i];
        if (s->error == 0)
            s->error = msg_cluster_status_response_decode(s->body.p, s->body.n, &s->response);
        m->responses += s->error == 0;
        s->leads = says_leads(s);
        if (s->leads && (!m->leader || is_ahead(s, m->leader)))
            m->leader = s;
    }
    m->given_up = NULL;
    for (uint32_t i = 0; m->leader && i < m->count; i++)
        if (m->list[i].leads &&
            rpc_incarnation_is_later(m->leader->response.incarnation, m->list[i].response.incarnation))
            m->given_up = &m->list[i];
}

static void query_once(struct cluster_view *v, uint32_t timeout_ms)
{
    const struct msg_cluster_status message = {.paths = true, .uid = geteuid()};
    struct question questions[MASTERS_MAX];
    uint64_t began_ns = clock_ns();
    for (uint32_t i = 0; i < v->count; i++) {
        questions[i] = (struct question){.address = v->list[i].address,
                                         .type = MSG_cluster_status,
                                         .desc = msg_cluster_status_desc(),
                                         .message = &message,
                                         .deadline_ns = clock_ns() + timeout_ms * NS_PER_MS};
        question_start(v->query_client, &questions[i]);
    }
    for (uint32_t i = 0; i < v->count; i++) {
        struct question *q = &questions[i];
        struct master_says *m = &v->list[i];
        question_wait(q);
        m->error = q->result;
        m->absent = q->absent;
        snprintf(m->reason, sizeof(m->reason), "%.159s", q->reason);
        buf_fini(&m->body);
        m->body = q->body;
    }
    v->took_ns = clock_ns() - began_ns;
    parse_status(v);
}

uint32_t cluster_view_add(struct cluster_view *v, const char *address)
{
    uint32_t i = 0;
    while (i < v->known && strcmp(v->list[i].address, address) != 0)
        i++;
    if (i == v->known && i < MASTERS_MAX)
        snprintf(v->list[v->known++].address, sizeof(v->list[0].address), "%s", address);
    return i;
}

int cluster_view_open(struct cli *cli, struct cluster_view *v)
{
    const struct config *config;
    if (v->query_client)
        return CLI_OK;
    if (cli_config(cli, &config) < 0)
        return CLI_USAGE;
    const struct cluster_options *o = config_options(config, cluster);
    for (uint32_t i = 0; i < o->masters.n && v->known < MASTERS_MAX; i++)
        v->list[cluster_view_add(v, o->masters.items[i])].configured = true;
    v->count = v->known;
    int r = query_client_new(&v->query_client);
    return r < 0 ? cli_fail(cli, r, NULL, "ask the masters") : CLI_OK;
}

int cluster_view_glance(struct cli *cli, struct cluster_view *v)
{
    int status = cluster_view_open(cli, v);
    if (status == CLI_OK)
        query_once(v, GLANCE_MS);
    return status;
}

/* Returns whether all masters use unix sockets of this host, as with cv local. Only their owner would restart such
 * masters, so cv does not wait for stopped ones. */
static bool is_here(const struct cluster_view *m)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < m->count; i++)
        n += strncmp(m->list[i].address, "unix:", 5) == 0;
    return n == m->count;
}

static bool all_refuse(const struct cluster_view *m)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < m->count; i++)
        n += rpc_hello_is_refusal(m->list[i].error) || (i && m->list[i].absent);
    return n == m->count;
}

/* Reports the error of the first master that has refused the handshake, and keeps it in v->refusal. Returns CLI_OK if
 * no master has refused. */
static int report_refusal(struct cli *cli, struct cluster_view *v)
{
    for (const struct master_says *m = v->list; m < v->list + v->count; m++)
        if (rpc_hello_is_refusal(m->error)) {
            v->refusal = m->error;
            return cli_fail(cli, m->error, NULL, "connect to %s", m->address);
        }
    return CLI_OK;
}

int cluster_view_poll(struct cli *cli, uint32_t patience_ms, struct cluster_view *v)
{
    int status = cluster_view_open(cli, v);
    if (status != CLI_OK)
        return status;
    uint32_t timeout_ms = cli_timeout_ms(cli, patience_ms);
    uint64_t end = clock_ns() + timeout_ms * NS_PER_MS, absent_ns = clock_ns() + MASTERS_ABSENT_MS * NS_PER_MS;
    for (;;) {
        query_once(v, min(timeout_ms, (uint32_t)ONE_MS));
        if (all_refuse(v))
            return report_refusal(cli, v);
        bool stopped = cluster_view_absent(v) && (is_here(v) || clock_ns() >= absent_ns);
        if (v->leader || stopped || clock_ns() + AGAIN_MS * NS_PER_MS >= end)
            return v->responses ? CLI_OK : report_refusal(cli, v);
        usleep(AGAIN_MS * 1000);
    }
}

void cluster_view_widen(struct cli *cli, struct cluster_view *v)
{
    if (v->count == v->known)
        return;
    v->count = v->known;
    query_once(v, min(cli_timeout_ms(cli, ONE_MS), (uint32_t)ONE_MS));
}

bool cluster_view_serves(const struct cluster_view *v)
{
    /* A leader with a disk problem reports that problem in place of the state "leading". So a leader that reports a
     * problem in `detail` counts as serving. */
    struct rec_node_info self;
    return v->leader && master_self(v->leader, &self) && (text_equal(self.state, TEXT("leading")) || self.detail.n);
}

int cluster_view_query(struct cluster_view *v, uint16_t type, const void *message, struct buf *body)
{
    if (!v->leader)
        return -CV_NOT_LEADER;
    struct question q = {.address = v->leader->address,
                         .type = type,
                         .desc = message_desc(type),
                         .message = message,
                         .deadline_ns = clock_ns() + NS_PER_S};
    question_start(v->query_client, &q);
    question_wait(&q);
    buf_fini(body);
    *body = q.body;
    return q.result;
}

bool cluster_view_absent(const struct cluster_view *m)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < m->count; i++)
        n += m->list[i].absent;
    return n == m->count;
}

void cluster_view_fini(struct cluster_view *v)
{
    for (uint32_t i = 0; i < v->count; i++)
        buf_fini(&v->list[i].body);
    query_client_free(v->query_client);
    *v = (struct cluster_view){.count = 0};
}
