/* SPDX-License-Identifier: Apache-2.0 */
/* Polls the journals for their Raft status, and merges the responses (cluster_voters.h). */
#include "cli/rpc/cluster_view.h"

#include <errno.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/error.h"
#include "cli/release.h"
#include "cli/rpc/connect.h"
#include "base/syntax/address.h"

#define ONE_MS    3000 /* the timeout for the status of one master */
#define GRACE_MS  700  /* the wait for the other masters, once the leader has responded */
#define POLL_US   1000
#define SILENT_MS 3000 /* a member counts as down after this silence, which outlasts a short pause of its machine */

char *raft_node_text(uint64_t node, char out[17])
{
    snprintf(out, 17, "%016" PRIx64, node);
    return out;
}

/* ---- requests --------------------------------------------------------------------------------------------------- */

static struct question question_of(const struct cluster_view *v, uint32_t master, const struct msg_raft_admin *m,
                                   uint64_t deadline_ns)
{
    return (struct question){.address = v->list[master].address,
                             .type = MSG_raft_admin,
                             .desc = msg_raft_admin_desc(),
                             .message = m,
                             .deadline_ns = deadline_ns};
}

/* Records a response. *ret_text gets the journal's zero-terminated text, also on a refusal. */
static int take_response(struct cluster_view *v, uint32_t master, struct question *q, struct buf *ret_text)
{
    struct journal_says *m = &v->list[master].journal;
    struct msg_raft_admin_response a = {.node = 0};
    struct buf text cleanup(buf_fini) = {};
    int r = q->result == -CV_CANCELLED ? -CV_DEADLINE : q->result;
    if (r == 0)
        r = msg_raft_admin_response_decode(q->body.p, (uint32_t)q->body.n, &a);
    m->there = r == 0;
    m->node = m->there ? a.node : 0;
    snprintf(m->reason, sizeof(m->reason), "%s", q->reason);
    int appended = m->there ? buf_append(&text, a.text.p, a.text.n) : 0;
    if (appended == 0)
        appended = buf_append(&text, "", 1);
    if (r == 0)
        r = a.error ? -(int)(a.error & INT32_MAX) : appended;
    m->error = r;
    if (r < 0 && text.n > 1) /* the response carries the reason for the error */
        snprintf(m->reason, sizeof(m->reason), "%s", (const char *)text.p);
    buf_fini(&q->body);
    *ret_text = text;
    text = (struct buf){};
    return r;
}

int cluster_view_query_journal(struct cluster_view *v, uint32_t master, const struct msg_raft_admin *m,
                               uint64_t deadline_ns, struct buf *ret_text)
{
    struct question q = question_of(v, master, m, deadline_ns);
    question_start(v->query_client, &q);
    question_wait(&q);
    return take_response(v, master, &q, ret_text);
}

int cluster_view_who_serves(struct cluster_view *v, const char *address, uint64_t deadline_ns, uint64_t *ret_node)
{
    struct msg_raft_admin m = {.head = cli_head(), .command = TEXT("status")};
    struct buf text cleanup(buf_fini) = {};
    uint32_t i = cluster_view_add(v, address);
    if (i == MASTERS_MAX)
        return -ENOSPC;
    int r = cluster_view_query_journal(v, i, &m, min(deadline_ns, clock_ns() + ONE_MS * NS_PER_MS), &text);
    *ret_node = v->list[i].journal.node;
    return r;
}

/* ---- parsing the responses -------------------------------------------------------------------------------------- */

static uint64_t number(const json_t *o, const char *key)
{
    return (uint64_t)json_integer_value(json_object_get(o, key));
}

static uint64_t node_of(const json_t *o, const char *key)
{
    const char *s = json_string_value(json_object_get(o, key));
    return s ? strtoull(s, NULL, 16) : 0;
}

static void string(const json_t *o, const char *key, char *out, size_t size)
{
    const char *s = json_string_value(json_object_get(o, key));
    snprintf(out, size, "%s", s ? s : "");
}

static bool truth(const json_t *o, const char *key)
{
    return json_is_true(json_object_get(o, key));
}

const struct raft_view_member *raft_view_find(const struct raft_view *v, uint64_t id)
{
    for (uint32_t i = 0; i < v->count; i++)
        if (v->members[i].id == id)
            return &v->members[i];
    return NULL;
}

bool raft_view_silent(const struct raft_view *v, const struct raft_view_member *m)
{
    return v->leader && m->id != v->leader && (m->last_contact_ago_ms < 0 || m->last_contact_ago_ms > SILENT_MS);
}

static struct raft_view_member *find(struct raft_view *v, uint64_t id)
{
    return (struct raft_view_member *)(uintptr_t)raft_view_find(v, id);
}

uint32_t raft_view_voters(const struct raft_view *v, bool full_only)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < v->count; i++)
        n += v->members[i].voter && !(full_only && v->members[i].journal_only);
    return n;
}

static void take_members(struct raft_view *v, const json_t *status)
{
    size_t i;
    json_t *m;
    v->count = 0;
    v->conf_index = number(status, "conf_index");
    v->conf_committed = truth(status, "conf_committed");
    json_array_foreach(json_object_get(status, "members"), i, m)
    {
        if (v->count == RAFT_VIEW_MEMBERS)
            break;
        struct raft_view_member *to = &v->members[v->count++];
        *to = (struct raft_view_member){.id = node_of(m, "id"), .last_contact_ago_ms = -1};
        const char *role = json_string_value(json_object_get(m, "role"));
        to->voter = role && strcmp(role, "voter") == 0;
        to->journal_only = truth(m, "journal_only");
        string(m, "address", to->address, sizeof(to->address));
        string(m, "client_address", to->client_address, sizeof(to->client_address));
    }
}

static void take_peers(struct raft_view *v, const json_t *status)
{
    size_t i;
    json_t *p;
    json_array_foreach(json_object_get(status, "peers"), i, p)
    {
        struct raft_view_member *to = find(v, node_of(p, "id"));
        if (!to)
            continue;
        json_t *contact = json_object_get(p, "heard_ago_ms");
        to->followed = true;
        string(p, "state", to->progress, sizeof(to->progress));
        to->match = number(p, "match");
        to->flushed = number(p, "flushed");
        to->lag = v->last > to->match ? v->last - to->match : 0;
        to->last_contact_ago_ms = json_is_integer(contact) ? json_integer_value(contact) : -1;
        to->snapshot_index = number(p, "snapshot_index");
        to->caught_up = truth(p, "caught_up");
        to->can_lead = truth(p, "can_lead");
        /* Take the member's disk wait from the leader's report. If the member responds itself, its own figure replaces
         * this one later. */
        to->disk_wait_ms = raft_view_silent(v, to) ? 0 : number(p, "disk_wait_ms");
    }
    json_array_foreach(json_object_get(json_object_get(status, "transport"), "peers"), i, p)
    {
        struct raft_view_member *to = find(v, node_of(p, "id"));
        if (to) {
            string(p, "reason", to->reason, sizeof(to->reason));
            string(p, "error", to->error, sizeof(to->error));
        }
    }
}

static void take_leader(struct raft_view *v, const json_t *status)
{
    struct raft_view_member *self = find(v, v->leader);
    v->commit = number(status, "commit");
    v->last = number(status, "last");
    v->transfer_to = node_of(status, "transfer_to");
    v->warnings = (uint32_t)number(status, "warnings");
    take_peers(v, status);
    if (!self)
        return; /* a leader that is removing itself is no member */
    self->followed = self->caught_up = true;
    self->match = v->last;
    self->flushed = number(status, "flushed");
    self->last_contact_ago_ms = 0;
    self->can_lead = !self->journal_only;
}

/* Returns the cluster incarnation of a journal's log, or 0 if the log is empty. An empty log has an incarnation number
 * too, but only an initial one that says nothing about the running cluster. */
static uint64_t incarnation_of(const json_t *status)
{
    return number(status, "conf_index") ? number(status, "incarnation") : 0;
}

/* Returns whether journal status a is more authoritative than b. The later incarnation wins, then a leader. Between
 * leaders the later term wins, and between others the later configuration. */
static bool outranks(const json_t *a, const json_t *b)
{
    if (incarnation_of(a) != incarnation_of(b))
        return incarnation_of(a) > incarnation_of(b);
    const char *ra = json_string_value(json_object_get(a, "role")), *rb = json_string_value(json_object_get(b, "role"));
    bool la = ra && strcmp(ra, "leader") == 0, lb = rb && strcmp(rb, "leader") == 0;
    if (la != lb)
        return la;
    if (la)
        return number(a, "term") > number(b, "term");
    return number(a, "conf_index") > number(b, "conf_index");
}

static void take_all(struct raft_view *v, json_t *const *said, uint32_t n)
{
    const json_t *best = NULL;
    v->leader = v->term = v->commit = v->last = v->transfer_to = 0;
    v->warnings = 0;
    v->count = 0;
    for (uint32_t i = 0; i < n; i++) {
        if (!said[i])
            continue;
        v->term = max(v->term, number(said[i], "term"));
        if (best && !outranks(said[i], best))
            continue;
        best = said[i];
        v->leader_master = i;
    }
    if (!best)
        return;
    take_members(v, best);
    string(best, "cluster", v->cluster, sizeof(v->cluster));
    v->incarnation = (uint32_t)number(best, "incarnation");
    const char *role = json_string_value(json_object_get(best, "role"));
    if (role && strcmp(role, "leader") == 0) {
        v->leader = node_of(best, "id");
        take_leader(v, best);
    } else {
        v->last = number(best, "last");
        v->commit = number(best, "commit");
    }
    for (uint32_t i = 0; i < n; i++) {
        struct raft_view_member *m = said[i] ? find(v, node_of(said[i], "id")) : NULL;
        if (!m)
            continue;
        m->responded = true;
        string(said[i], "role", m->role, sizeof(m->role));
        m->term = number(said[i], "term");
        m->commit = number(said[i], "commit");
        m->disk_wait_ms = number(said[i], "disk_wait_ms");
        if (!m->followed)
            m->match = number(said[i], "last");
    }
}

static bool is_leader(const json_t *status)
{
    const char *role = json_string_value(json_object_get(status, "role"));
    return role && strcmp(role, "leader") == 0;
}

/* Polls masters from..to in parallel. The leader's response is enough, so the others get only a short grace period
 * after it. Otherwise a suspended process, which keeps its connections open and never responds, would use up the whole
 * timeout. */
static uint32_t query_some(struct cluster_view *v, uint32_t from, uint32_t to, uint64_t deadline_ns, json_t **said)
{
    struct question questions[MASTERS_MAX];
    struct msg_raft_admin m = {.head = cli_head(), .command = TEXT("status")};
    bool ended[MASTERS_MAX] = {false};
    uint32_t responses = 0, left = to - from;
    deadline_ns = min(deadline_ns, clock_ns() + ONE_MS * NS_PER_MS);
    uint64_t leave_ns = v->voters.leader ? clock_ns() + GRACE_MS * NS_PER_MS : UINT64_MAX;
    for (uint32_t i = from; i < to; i++) {
        questions[i] = question_of(v, i, &m, deadline_ns);
        question_start(v->query_client, &questions[i]);
    }
    for (bool cancelled = false; left; usleep(left ? POLL_US : 0)) {
        if (!cancelled && clock_ns() > leave_ns) {
            for (uint32_t i = from; i < to; i++)
                if (!ended[i])
                    question_cancel(&questions[i]);
            cancelled = true;
        }
        for (uint32_t i = from; i < to; i++) {
            struct buf text cleanup(buf_fini) = {};
            if (ended[i] || !question_ended(&questions[i]))
                continue;
            ended[i] = true;
            left--;
            if (take_response(v, i, &questions[i], &text) == 0)
                said[i] = json_loads((const char *)text.p, 0, NULL);
            responses += said[i] != NULL;
            if (said[i] && is_leader(said[i]))
                leave_ns = min(leave_ns, clock_ns() + GRACE_MS * NS_PER_MS);
        }
    }
    return responses;
}

int cluster_view_poll_voters(struct cluster_view *v, uint64_t deadline_ns)
{
    json_t *said[MASTERS_MAX] = {NULL};
    uint32_t requested = v->known;
    v->voters.checked_ns = clock_ns();
    v->voters.leader = 0;
    v->voters.responses = query_some(v, 0, requested, deadline_ns, said);
    take_all(&v->voters, said, requested);
    for (uint32_t i = 0; i < v->voters.count && v->voters.responses; i++)
        if (!v->voters.members[i].responded && v->voters.count > 1 && *v->voters.members[i].client_address)
            (void)cluster_view_add(v, v->voters.members[i].client_address);
    if (v->voters.responses && v->known > requested) {
        v->voters.responses += query_some(v, requested, v->known, deadline_ns, said);
        take_all(&v->voters, said, v->known);
    }
    int error = v->list[0].journal.error;
    for (uint32_t i = 0; i < v->known; i++)
        json_decref(said[i]);
    return v->voters.responses ? 0 : error < 0 ? error : -CV_BAD_MESSAGE;
}

int cluster_view_fail_voters(struct cli *cli, const struct cluster_view *v, int r)
{
    const struct journal_says *m = &v->list[0].journal;
    char dir[4096];
    bool local = cli_is_local(cli, dir, sizeof(dir));
    for (uint32_t i = 0; i < v->known; i++)
        if (v->list[i].journal.there)
            return cli_fail(cli, v->list[i].journal.error,
                            local ? "cv local up starts what is down"
                                  : release_hint(cli, "master") ?: "on that host: systemctl status cv-journal, journalctl -u cv-journal -n 20",
                            "no journal answers (master %s: %s)", v->list[i].address, v->list[i].journal.reason);
    return cli_fail(cli, r == -CV_DEADLINE ? -CV_UNREACHABLE : r, cli_start_hint(cli), "no master answers (%s%s%s)",
                    v->list[0].address, *m->reason ? ": " : "", m->reason);
}

/* ---- names ------------------------------------------------------------------------------------------------------ */

int raft_view_resolve(const struct raft_view *v, const char *name, const struct raft_view_member **ret,
                      uint64_t *ret_id)
{
    const struct raft_view_member *found = NULL;
    size_t n = strlen(name);
    bool hex = n >= 4 && n <= 16 && strspn(name, "0123456789abcdefABCDEF") == n;
    *ret_id = hex && n == 16 ? strtoull(name, NULL, 16) : 0;
    for (uint32_t i = 0; i < v->count; i++) {
        const struct raft_view_member *m = &v->members[i];
        char id[17];
        bool is = (hex && strncasecmp(raft_node_text(m->id, id), name, n) == 0) || strcmp(m->address, name) == 0 ||
                  strcmp(m->client_address, name) == 0 || address_has_host(text_of(m->address), text_of(name));
        if (is && found)
            return -ENOTUNIQ;
        if (is)
            found = m;
    }
    if (!found)
        return -ENOENT;
    *ret = found;
    *ret_id = found->id;
    return 0;
}

int raft_view_fail_name(struct cli *cli, int r, const char *name)
{
    cli_say(cli, "cv %s: '%s' %s\n  try: cv raft status lists the members\n", cli->command->name, name,
            r == -ENOTUNIQ ? "names more than one member" : "is no member");
    return CLI_FAILED;
}
