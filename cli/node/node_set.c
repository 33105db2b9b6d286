/* SPDX-License-Identifier: Apache-2.0 */
/* Selects nodes by id, address or host, and puts them in maintenance (node_set.h). */
#include "cli/node/node_set.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/bound.h"
#include "base/clock.h"
#include "base/error.h"
#include "cli/rpc/records.h"
#include "wire/operate.h"
#include "wire/worker_map.h"
#include "base/syntax/address.h"

#define POLL_MS 5000
#define MAP_MS  3000
#define STEP_MS 20

void node_set_fini(struct node_set *s)
{
    free(s->nodes);
    buf_fini(&s->record);
    process_list_fini(&s->process_list);
    cluster_map_fini(&s->map);
    cluster_view_fini(&s->view);
    curvine_close(s->cv);
    *s = (struct node_set){s->cli};
}

static uint64_t now_ns(const struct node_set *s)
{
    return s->view.leader->response.wall_ns;
}

static void add(struct node_set *s, struct set_node n)
{
    for (uint32_t i = 0; !n.host.n && i < s->process_list.count; i++)
        if (s->process_list.processes[i].id == n.id && n.role == NODE_VOTER)
            n.host = s->process_list.processes[i].host;
    rec_for_each (absence, a, &s->absences)
        n.absent |= a.node == n.id && a.until_ns > now_ns(s);
    s->nodes[s->count++] = n;
}

/* Returns whether the leader reports the worker as failing, slow, or having network trouble. */
static bool is_unreliable(const struct node_set *s, uint64_t worker)
{
    rec_for_each (node_info, n, &s->view.leader->response.nodes)
        if (n.node == worker && (text_equal(n.state, TEXT("WORKER_FAILING")) ||
                                 text_equal(n.state, TEXT("WORKER_SLOW")) || text_equal(n.state, TEXT("LINK_TROUBLE"))))
            return true;
    return false;
}

static bool has_slow_master(const struct node_set *s, uint64_t voter)
{
    struct rec_node_info self;
    for (const struct master_says *m = s->view.list; m < s->view.list + s->view.count; m++)
        if (m->journal.node == voter && master_self(m, &self) && text_equal(self.state, TEXT("disk slow")))
            return true;
    return false;
}

static int add_all(struct node_set *s)
{
    const struct raft_view *v = &s->view.voters;
    const struct wire_list *listed = &s->view.leader->response.nodes;
    if (!(s->nodes = calloc((size_t)v->count + s->map.count + listed->count, sizeof(*s->nodes))))
        return -ENOMEM;
    for (const struct raft_view_member *m = v->members; m < v->members + v->count; m++)
        add(s, (struct set_node){m->id, NODE_VOTER, .address = text_of(m->address),
                                 .up = m->id == v->leader || (m->followed && !raft_view_silent(v, m) && !*m->error &&
                                                              m->lag <= bound(health_lag)),
                                 .sick = raft_view_disk_is_slow(m) || has_slow_master(s, m->id)});
    for (const struct rec_worker *w = s->map.workers; w < s->map.workers + s->map.count; w++)
        add(s, (struct set_node){w->worker, NODE_WORKER, w->host, w->address, w->up && !w->awaited,
                                 .sick = w->up && is_unreliable(s, w->worker)});
    rec_for_each (node_info, n, listed)
        if (text_equal(n.role, TEXT("gateway")))
            add(s,
                (struct set_node){n.node, NODE_GATEWAY, .address = n.address, .up = text_equal(n.state, TEXT("up"))});
    return 0;
}

static int read_absences(struct node_set *s)
{
    struct rec_record record = {.revision = RECORD_ABSENT};
    struct rec_maintenance all = {};
    int r = cli_record_get(s->cv, RECORD_NODE, TEXT(MAINTENANCE_KEY), &s->record, &record);
    r = r == -ENOENT ? 0 : r ?: rec_maintenance_decode(record.value.p, record.value.n, &all);
    s->absences = all.nodes;
    s->revision = record.revision;
    return r;
}

static bool is_never_awaited(const struct rec_process *p, void *arg)
{
    return false;
}

int node_set_refresh(struct node_set *s)
{
    node_set_fini(s);
    int status = cli_connect(s->cli, &s->cv);
    if (status != CLI_OK)
        return status;
    int r = read_absences(s);
    r = r ?: process_list_wait(&s->process_list, s->cv, clock_ns() + POLL_MS * NS_PER_MS, is_never_awaited, NULL);
    r = r ?: cli_worker_space(s->cli, s->cv, &s->map);
    if (r == 0 && (status = cluster_view_poll(s->cli, POLL_MS, &s->view)) != CLI_OK)
        return status;
    r = r ?: cluster_view_poll_voters(&s->view, clock_ns() + POLL_MS * NS_PER_MS);
    if (r == 0 && !s->view.leader)
        cluster_view_widen(s->cli, &s->view);
    r = r ?: s->view.leader && s->view.voters.leader ? add_all(s) : -CV_NOT_LEADER;
    return r < 0 ? cli_fail(s->cli, r, r == -EPERM ? "as root, or as the user the masters run as" : NULL,
                            "list the nodes")
                 : CLI_OK;
}

static bool is_at(const struct set_node *n, struct text host)
{
    return host.n && (text_equal(n->host, host) || address_has_host(n->address, host));
}

/* Returns whether the name refers to the master beside this voter. Such a name selects the voter, since a master and
 * its journal are stopped together. */
static bool has_master(const struct node_set *s, const struct set_node *voter, const char *name)
{
    const struct raft_view_member *member = raft_view_find(&s->view.voters, voter->id);
    char id[17];
    for (const struct master_says *m = s->view.list; member && m < s->view.list + s->view.count; m++) {
        bool named = strcmp(m->address, name) == 0, beside = false;
        if (m->error)
            continue;
        rec_for_each (node_info, n, &m->response.nodes) {
            beside |= text_equal(n.role, TEXT("journal")) && n.node == voter->id;
            named |= text_equal(n.role, TEXT("master")) &&
                     (text_equal(n.address, text_of(name)) || strcmp(raft_node_text(n.node, id), name) == 0);
        }
        if (named && beside)
            return true;
    }
    return member && *name && strcmp(member->client_address, name) == 0;
}

uint32_t node_set_choose(struct node_set *s, const char *name)
{
    /* The host name that a matching node reports; one host's nodes may have addresses in different networks. */
    struct text host = {};
    uint32_t count = 0;
    char id[17];
    node_set_for_each (n, s)
        host = n->host.n && is_at(n, text_of(name)) ? n->host : host;
    node_set_for_each (n, s)
        if (is_at(n, text_of(name)) || is_at(n, host) || text_equal(n->address, text_of(name)) ||
            strcmp(raft_node_text(n->id, id), name) == 0 || has_master(s, n, name)) {
            n->chosen = name;
            count++;
        }
    return count;
}

static bool keeps_absence(const struct node_set *s, const struct rec_absence *a)
{
    node_set_for_each (n, s)
        if (n->id == a->node)
            return !n->chosen && n->absent;
    return false;
}

static bool map_lags(const struct node_set *s, bool absent)
{
    struct cluster_map map cleanup(cluster_map_fini) = {};
    if (cluster_map_get(s->cv, &map) < 0)
        return false;
    for (const struct rec_worker *w = map.workers; w < map.workers + map.count; w++)
        node_set_for_each (n, s)
            if (n->chosen && n->id == w->worker && !w->draining && absent == !(w->avoid & WORKER_AVOID_LEAVING))
                return true;
    return false;
}

/* Waits until the map of workers shows the maintenance, because a drain chooses its targets by that map. The leader
 * copies the maintenance record to the map at its next tick. */
static void await_map(const struct node_set *s, bool absent)
{
    for (const uint64_t end_ms = clock_ms() + MAP_MS; clock_ms() < end_ms && map_lags(s, absent);)
        usleep(STEP_MS * 1000);
}

int node_set_store(const struct node_set *s, uint64_t until_ns)
{
    struct buf list cleanup(buf_fini) = {}, value cleanup(buf_fini) = {}, note cleanup(buf_fini) = {};
    uint32_t count = 0;
    int r = buf_printf(&note, "%s", until_ns ? "maintain" : "resume");
    rec_for_each (absence, a, &s->absences)
        if (keeps_absence(s, &a) && ++count)
            r = r ?: rec_absence_append(&list, &a);
    node_set_for_each (n, s) {
        if (n->chosen && until_ns && ++count)
            r = r ?: rec_absence_append(&list, &(struct rec_absence){n->id, text_of(n->chosen), until_ns});
        if (n->chosen)
            r = r ?: buf_printf(&note, " " TEXT_FMT, TEXT_ARG(n->address));
    }
    r = r ?: rec_maintenance_encode(&(struct rec_maintenance){wire_list_of(&list, count)}, &value);
    const struct msg_record_put put = {.kind = RECORD_NODE,
                                       .key = TEXT(MAINTENANCE_KEY),
                                       .value = {(char *)value.p, (uint32_t)value.n},
                                       .if_revision = s->revision,
                                       .note = {(char *)note.p, (uint32_t)note.n}};
    r = r ?: cli_record_put(s->cv, put, NULL);
    if (r == 0)
        await_map(s, until_ns != 0);
    return r;
}

int node_set_print(const struct node_set *s, uint64_t until_ns)
{
    static const char *const roles[] = {"journal", "worker", "gateway"};
    static const struct out_column columns[] = {
        {"role", OUT_TEXT}, {"node", OUT_TEXT}, {"address", OUT_TEXT}, {"maintenance_until", OUT_TIME}};
    struct out *o = out_table(columns, array_size(columns));
    node_set_for_each (n, s)
        if (n->chosen) {
            out_text(o, roles[n->role]);
            out_id(o, n->id);
            out_text_of(o, n->address);
            out_number_if(o, until_ns, until_ns);
        }
    return cli_print(s->cli, o);
}
