/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The rows of cv top for the masters. Our journal reports the members and their lag, and each other master sends its
 * own report. The leader queries them once a second while any cv top runs.
 */
#include <jansson.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/error.h"
#include "master/top/top_internal.h"

#define RESPONSE_MS     3000
#define JOURNAL_LOST_MS 3000

static void end_pending(void *arg)
{
    struct top *t = arg;
    if (--t->masters.pending == 0)
        t->masters.settled(t);
}

struct top_node *top_masters_self(struct top *t, uint64_t now_ns)
{
    struct top_node *n = top_nodes_get(&t->nodes, ROW_MASTER, t->status->core->node, now_ns);
    char address[MASTER_ADDRESS_SIZE];
    struct msg_leader_response us;
    if (n && !n->name[0]) {
        master_core_leader(t->status->core, address, &us);
        /* If the kernel chose our port, the journal does not know it. */
        bool fixed = us.address.n && t->status->options->port;
        top_node_describe(n, fixed ? us.address : text_of(t->status->address));
        top_nodes_set_state(&t->nodes, n, "leader", LEVEL_OK, TEXT(""), now_ns);
    }
    return n;
}

/* ---- other masters ---------------------------------------------------------------------------------------------- */

static void on_report(struct rpc_call *call, int result, const struct rpc_frame *f)
{
    struct top_peer *p = container_of(call, struct top_peer, call);
    struct top *t = p->top;
    struct top_node *n = p->client ? top_nodes_find(&t->nodes, ROW_MASTER, p->id) : NULL;
    if (n && f) /* even a refusal shows that it is alive */
        top_nodes_report(&t->nodes, ROW_MASTER, p->id,
                         (struct text){(const char *)f->data, min(f->header.data_len, (uint32_t)REPORT_BYTES_MAX)},
                         false, clock_ns());
    if (n && result != -CV_DEADLINE)
        n->down = !f;
    end_pending(t);
}

static void hang_up(struct top_peer *p)
{
    if (!p->client)
        return;
    p->top->masters.pending++;
    rpc_client_close(take(p->client), end_pending, p->top);
}

void top_masters_hang_up(struct top *t)
{
    for (unsigned i = 0; i < RPC_LEADER_MAX; i++)
        hang_up(&t->masters.peers[i]);
}

static void query_peer(struct top *t, struct top_peer *p, uint64_t id, const char *address)
{
    struct rpc_client_options o = {
        .address = address,
        .default_port = MASTER_PORT,
        .self = {.role = RPC_MASTER, .program = "cv-master " CV_VERSION},
    };
    memcpy(o.self.cluster, t->status->cluster.b, UUID_SIZE);
    if (p->client && (p->id != id || strcmp(rpc_client_address(p->client), address) != 0))
        hang_up(p);
    if (rpc_call_busy(&p->call) || (!p->client && rpc_client_new(t->loop, &o, &p->client) < 0))
        return;
    p->top = t;
    p->id = id;
    p->call.done = on_report;
    t->masters.pending++;
    rpc_client_call(p->client, &p->call, MSG_top_report, msg_top_report_desc(), &(struct msg_top_report){.head.uid = 0},
                    clock_ns() + RESPONSE_MS * NS_PER_MS);
}

/* ---- the journal's status, as journal/driver/journal_status.c writes it ----------------------------------------- */

static const char *string_of(const json_t *object, const char *key)
{
    const char *s = json_string_value(json_object_get(object, key));
    return s ? s : "";
}

static uint64_t number_of(const json_t *object, const char *key)
{
    return (uint64_t)json_integer_value(json_object_get(object, key));
}

static const json_t *progress_of(const json_t *status, const json_t *member)
{
    const json_t *peers = json_object_get(status, "peers"), *peer;
    for (size_t i = 0; (peer = json_array_get(peers, i)); i++)
        if (strcmp(string_of(peer, "id"), string_of(member, "id")) == 0)
            return peer;
    return NULL;
}

static void describe_self(struct top_node *n, const json_t *status)
{
    char name[TOP_NAME_BYTES];
    struct rows *w = top_node_describe(n, text_of(memcpy(name, n->name, sizeof(name))));
    rows_text(w, F_kind, TEXT("voter"));
    rows_number(w, F_lag, 0);
    rows_number(w, F_log, number_of(status, "last") + 1 - number_of(status, "first"));
}

static void describe_other(struct top *t, struct top_node *n, const json_t *member, const json_t *progress,
                           uint64_t now_ns)
{
    const char *address = string_of(member, "client_address");
    uint64_t led_ms = (now_ns - t->nodes.began_ns) / NS_PER_MS;
    /* heard_ago_ms is -1 if there was never a contact, so limit it to the time that we have led. */
    uint64_t silent_ms = min(number_of(progress, "heard_ago_ms"), led_ms);
    struct rows *w = top_node_describe(n, text_of(*address ? address : string_of(member, "address")));
    bool alone = json_is_true(json_object_get(member, "journal_only"));
    rows_text(w, F_kind, text_of(alone ? "journal" : string_of(member, "role")));
    rows_number(w, F_lag, number_of(progress, "lag"));
    /* Until the member's master has been queried, the journal's last contact counts. */
    if (!*address || (!n->down && now_ns - t->masters.known_ns > RESPONSE_MS * NS_PER_MS))
        n->last_contact_ns = now_ns - silent_ms * NS_PER_MS;
    if (silent_ms >= JOURNAL_LOST_MS && !n->down)
        top_nodes_set_state(&t->nodes, n, "cut off", LEVEL_WARN, TEXT("its journal does not answer"), now_ns);
    else if (strcmp(string_of(progress, "state"), "snapshot") == 0)
        top_nodes_set_state(&t->nodes, n, "copying", LEVEL_WARN, TEXT("it needs a snapshot"), now_ns);
    else if (!n->down)
        top_nodes_set_state(&t->nodes, n, "follower", LEVEL_OK, TEXT(""), now_ns);
}

static void take_members(struct top *t, const json_t *status, uint64_t now_ns)
{
    const json_t *members = json_object_get(status, "members"), *member;
    for (size_t i = 0; i < RPC_LEADER_MAX && (member = json_array_get(members, i)); i++) {
        uint64_t id = strtoull(string_of(member, "id"), NULL, 16);
        struct top_node *n = top_nodes_get(&t->nodes, ROW_MASTER, id, now_ns);
        if (n && id == t->status->core->node) {
            describe_self(n, status);
        } else if (n) {
            describe_other(t, n, member, progress_of(status, member), now_ns);
            if (*string_of(member, "client_address"))
                query_peer(t, &t->masters.peers[i], id, string_of(member, "client_address"));
        }
    }
    top_nodes_sweep(&t->nodes, ROW_MASTER, now_ns);
    t->masters.known_ns = now_ns;
}

static void on_journal(struct loop_job *job)
{
    struct top *t = container_of(job, struct top, masters.journal.job);
    struct master_admin *a = &t->masters.journal;
    json_t *status = a->result || a->error ? NULL : json_loadb((const char *)a->text.p, a->text.n, 0, NULL);
    if (status && t->term && !t->stopping)
        take_members(t, status, clock_ns());
    json_decref(status);
    buf_fini(&a->text);
    t->masters.querying_journal = false;
    end_pending(t);
}

void top_masters_query(struct top *t)
{
    struct top_masters *m = &t->masters;
    if (m->querying_journal)
        return;
    m->querying_journal = true;
    m->pending++;
    m->journal = (struct master_admin){.home = t->loop, .back = on_journal, .message.command = TEXT("status")};
    master_applier_admin(t->status->applier, &m->journal);
}
