/* SPDX-License-Identifier: Apache-2.0 */
/* Queries all masters and journals, and builds the table of nodes and the list of problems (cluster_survey.h). */
#include "cli/cluster/cluster_survey.h"

#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "base/bound.h"
#include "base/clock.h"
#include "base/disk/disk_error.h"
#include "base/error.h"
#include "base/printable.h"
#include "cli/cluster/cluster_pods.h"
#include "cli/cluster/cluster_problems.h"
#include "cli/cluster/open_ports.h"
#include "cli/daemons/host.h"
#include "cli/release.h"
#include "cli/rpc/connect.h"
#include "wire/access.h"

#define PATIENCE_MS 2000 /* the wait for a leader; a failover takes about a second */
#define AGAIN_MS    100
#define JOURNALS_MS 2000
#define SILENT_MS   3000

void cluster_survey_end(struct cluster_survey *l)
{
    cluster_view_fini(&l->view);
    out_free(take(l->unhealthy));
    free(take(l->problems));
}

#define found(l, code, subject, ...) cluster_problem_add(l, code, subject, "", __VA_ARGS__)

bool cluster_survey_find(const struct cluster_survey *l, const char *role, uint64_t node, struct rec_node_info *ret)
{
    if (!l->view.leader)
        return false;
    rec_for_each (node_info, n, &l->view.leader->response.nodes)
        if ((!node || n.node == node) && text_equal(n.role, text_of(role))) {
            if (ret)
                *ret = n;
            return true;
        }
    return false;
}

const char *cluster_survey_age(const struct cluster_survey *l, const char *role, char out[64])
{
    struct rec_node_info n;
    char age[32];
    if (!cluster_survey_find(l, role, 0, &n))
        return NULL;
    const uint64_t now_ns = max(l->view.leader->response.wall_ns, n.started_ns);
    snprintf(out, 64, "%s ago", out_format_duration((now_ns - n.started_ns) / NS_PER_MS, age, sizeof(age)));
    return n.started_ns ? out : "none yet";
}

static bool is_absent(const struct cluster_survey *l, uint64_t node)
{
    return node && cluster_problem_raised(l, HEALTH_IN_MAINTENANCE) &&
           cluster_survey_find(l, "maintenance", node, NULL);
}

/* Returns the id of the Raft voter beside a master, or 0. The configuration may spell the master's address differently.
 * So if nothing matches and exactly one full voter has not responded, that voter is returned. */
static uint64_t voter_of(const struct cluster_survey *l, const struct master_says *m)
{
    const struct raft_view *v = &l->view.voters;
    uint64_t silent = 0, count = 0;
    for (const struct raft_view_member *k = v->members; k < v->members + v->count; k++) {
        if (k->id == m->journal.node || strcmp(k->client_address, m->address) == 0)
            return k->id;
        if (!k->responded && !k->journal_only && ++count)
            silent = k->id;
    }
    return count == 1 ? silent : 0;
}

/* Adds the problem of a daemon that is down, with the command that starts it in this installation. */
static void found_down(struct cluster_survey *l, enum health_code code, const char *program, const char *address,
                       uint64_t node)
{
    char dir[4096];
    if (is_absent(l, node))
        return;
    if (cli_is_local(l->cli, dir, sizeof(dir)))
        found(l, code, text_of(address), "start it: cv local up%s", code == HEALTH_GATEWAY_DOWN ? " --gateway" : "");
    else if (strncmp(address, "unix:", 5) == 0)
        found(l, code, text_of(address), "start it: systemctl start %s, and look at its log", program);
    else
        found(l, code, text_of(address), "start it on %s: systemctl start %s, and look at its log", address, program);
}

/* ---- rows ------------------------------------------------------------------------------------------------------- */

/* Adds one row. term and behind are UINT64_MAX if they are unknown or do not apply. */
static void add_row(struct out *o, const struct rec_node_info *n, uint64_t term, uint64_t behind, bool well)
{
    uint64_t now = clock_wall_ns();
    out_text_of(o, n->role);
    out_id(o, n->node);
    out_text_of(o, well && n->draining ? TEXT("draining") : n->state);
    out_colour(o, well ? OUT_GOOD : OUT_BAD);
    out_text_of(o, n->address);
    out_number_if(o, term != UINT64_MAX, term);
    out_number_if(o, behind != UINT64_MAX, behind);
    out_text_of(o, n->version);
    out_number_if(o, n->started_ns && now > n->started_ns, (now - n->started_ns) / NS_PER_MS);
    out_number_if(o, n->capacity, n->capacity);
    out_number_if(o, n->capacity, n->used);
    out_number_if(o, text_equal(n->role, TEXT("worker")) && cluster_worker_counted(n), n->dirty);
    out_text_of(o, n->detail);
}

/* Adds a node to the table of all nodes, and if it has a problem, to that of unhealthy ones. Add the node's problems
 * first. `subject` is the name under which they list the node. */
static void add_node(struct cluster_survey *l, const struct rec_node_info *n, struct text subject, uint64_t term,
                     uint64_t behind, bool well)
{
    struct cluster_count *count = text_equal(n->role, TEXT("master"))    ? &l->master_count
                                  : text_equal(n->role, TEXT("journal")) ? &l->journal_count
                                  : text_equal(n->role, TEXT("gateway")) ? &l->gateway_count
                                                                         : &l->worker_count;
    count->all++;
    count->up += well;
    add_row(l->table, n, term, behind, well);
    if (well && !cluster_problem_names(l, subject))
        return;
    add_row(l->unhealthy, n, term, behind, well);
    l->unhealthy_count++;
}

struct text cluster_survey_address(const struct cluster_survey *l, const struct master_says *m, struct text said)
{
    static const struct text all[] = {{"0.0.0.0:", 8}, {"[::]:", 5}};
    bool everywhere = false;
    for (size_t i = 0; i < array_size(all); i++)
        everywhere |= said.n > all[i].n && memcmp(said.p, all[i].p, all[i].n) == 0;
    if (!everywhere)
        return said;
    rec_for_each (node_info, n, &m->response.nodes) {
        const struct raft_view_member *journal =
            text_equal(n.role, TEXT("journal")) ? raft_view_find(&l->view.voters, n.node) : NULL;
        if (journal && *journal->client_address)
            return text_of(journal->client_address);
    }
    return strncmp(m->address, "unix:", 5) == 0 ? said : text_of(m->address);
}

/* Returns whether the master's journal is not a member, and so follows no leader. It was removed, or belongs to an
 * abandoned incarnation. */
static bool is_outside(const struct cluster_survey *l, const struct master_says *m)
{
    const struct raft_view *v = &l->view.voters;
    return v->leader && m->journal.error == 0 && m->journal.node && !raft_view_find(v, m->journal.node);
}

#define JOURNAL_ADDRESS_SIZE 300

/* Returns the address of the journal beside this master, assuming the default port. */
static const char *journal_address(const struct master_says *m, char out[JOURNAL_ADDRESS_SIZE])
{
    const char *colon = strrchr(m->address, ':');
    char host[HOST_NAME_MAX + 1] = "";
    gethostname(host, sizeof(host) - 1);
    if (strncmp(m->address, "unix:", 5) == 0)
        snprintf(out, JOURNAL_ADDRESS_SIZE, "%s:8996", host);
    else
        snprintf(out, JOURNAL_ADDRESS_SIZE, "%.*s:8996", colon ? min((int)(colon - m->address), 255) : 255, m->address);
    return out;
}

/* Reports that two incarnations of the cluster are serving. That happens when the hosts that cv-journal
 * force-new-cluster gave up as lost come back. */
static void found_two(struct cluster_survey *l)
{
    const struct master_says *leader = l->view.leader, *other = l->view.given_up;
    char detail[600], journal[JOURNAL_ADDRESS_SIZE];
    snprintf(detail, sizeof(detail), ": incarnation %" PRIu32 " at %s counts, %" PRIu32 " at %s was given up",
             leader->response.incarnation, leader->address, other->response.incarnation, other->address);
    cluster_problem_add(
        l, HEALTH_TWO_CLUSTERS, text_of(other->address), detail,
        "on each host of the one given up: systemctl stop cv-master cv-journal; cv-journal rejoin --incarnation "
        "%" PRIu32 "; cv-master rejoin; systemctl start cv-journal cv-master; then here: cv raft add %s",
        leader->response.incarnation, SHELL(journal_address(other, journal)));
}

static void found_left(struct cluster_survey *l, const struct master_says *m)
{
    char journal[JOURNAL_ADDRESS_SIZE];
    found(
        l, HEALTH_MASTER_LEFT_BEHIND, text_of(m->address),
        "on the host of %s: systemctl stop cv-master cv-journal; cv-journal rejoin; cv-master rejoin; systemctl start "
        "cv-journal cv-master; then here: cv raft add %s",
        m->address, SHELL(journal_address(m, journal)));
}

static void found_outside(struct cluster_survey *l, const struct master_says *m)
{
    char incarnation[40] = "", journal[JOURNAL_ADDRESS_SIZE];
    if (l->view.voters.incarnation > 1)
        snprintf(incarnation, sizeof(incarnation), " --incarnation %" PRIu32, l->view.voters.incarnation);
    found(l, HEALTH_MASTER_NOT_MEMBER, text_of(m->address),
          "take %s out of cluster.masters, or add it: cv raft add %s; if it was a member before, first stop it and run "
          "cv-journal rejoin%s and cv-master rejoin there",
          m->address, SHELL(journal_address(m, journal)), incarnation);
}

/* Reports a damaged master. Advises replacing it only if the others would still have a majority and a master. */
static void found_damaged(struct cluster_survey *l, const struct master_says *m, struct text address)
{
    const struct raft_view *v = &l->view.voters;
    const struct raft_view_member *k = raft_view_find(v, m->journal.node);
    if (k && v->leader && v->leader != k->id && raft_view_voters(v, false) >= 3)
        found(l, HEALTH_MASTER_DAMAGED, text_of(m->address),
              "look at the disk on the host of " TEXT_FMT
              " (dmesg); if all other masters are healthy, there: systemctl stop cv-master cv-journal; cv-journal "
              "rejoin; cv-master rejoin; "
              "systemctl start cv-journal cv-master; then here: cv raft replace %016" PRIx64 " %s",
              TEXT_ARG(address), k->id, SHELL(k->address));
    else
        found(l, HEALTH_MASTER_DAMAGED, text_of(m->address), "look at the disk on the host of " TEXT_FMT " (dmesg); %s",
              TEXT_ARG(address),
              v->count > 1 ? "keep its data until two other voters are healthy and one of them leads"
                           : "no other master has these names, so see: cv help restore");
}

/* Returns what a command that formats a directory needs in this cluster. Without it, the daemon would wait for a
 * key. */
static const char *open_flag(const struct cluster_survey *l)
{
    return l->view.leader && l->view.leader->response.access <= ACCESS_OPEN ? " --open" : "";
}

/* Reports a master that does not respond. If the masters of all voters have responded, this master is no member, and
 * the advice is to join it or to drop it from the configuration. That happens after a restore or a removal. */
static void found_master_down(struct cluster_survey *l, const struct master_says *m)
{
    const struct raft_view *v = &l->view.voters;
    char journal[JOURNAL_ADDRESS_SIZE];
    bool is_member = !v->leader || voter_of(l, m);
    for (uint32_t i = 0; i < v->count; i++)
        is_member |= !v->members[i].responded && !v->members[i].journal_only;
    if (is_member)
        return found_down(l, HEALTH_MASTER_DOWN, "cv-master", m->address, voter_of(l, m));
    found(l, HEALTH_MASTER_DOWN, text_of(m->address),
          "%s is no member: take it out of cluster.masters, or there, with empty directories: runuser -u curvine -- "
          "cv-journal join --cluster %s --incarnation %" PRIu32
          "%s; runuser -u curvine -- cv-master format --cluster %s%s; systemctl enable --now curvine.target cv-journal "
          "cv-master; then here: cv raft add %s",
          m->address, SHELL(v->cluster), max(v->incarnation, 1u), open_flag(l), SHELL(v->cluster), open_flag(l),
          SHELL(journal_address(m, journal)));
}

static void add_master(struct cluster_survey *l, const struct master_says *m)
{
    const struct master_says *leader = l->view.leader;
    struct rec_node_info n;
    if (!master_self(m, &n)) {
        n = (struct rec_node_info){.role = TEXT("master"), .state = TEXT("down"), .address = text_of(m->address)};
        n.detail = text_of(*m->reason ? m->reason : cv_error_text(m->error));
        add_node(l, &n, n.address, UINT64_MAX, UINT64_MAX, false);
        found_master_down(l, m);
        return;
    }
    n.address = cluster_survey_address(l, m, n.address);
    uint64_t committed = leader ? leader->response.committed : m->response.committed;
    uint64_t behind = committed > m->response.applied ? committed - m->response.applied : 0;
    bool outside = is_outside(l, m),
         well = !outside && (text_equal(n.state, TEXT("leading")) || text_equal(n.state, TEXT("following")));
    bool left = text_equal(n.state, TEXT("left behind"));
    if (outside && !left)
        n.state = TEXT("outside");
    if (text_equal(n.state, TEXT("detached")))
        found_down(l, HEALTH_MASTER_NO_JOURNAL, "cv-journal", m->address, voter_of(l, m));
    else if (left)
        found_left(l, m);
    else if (outside)
        found_outside(l, m);
    else if (text_equal(n.state, TEXT("disk full")))
        found(l, HEALTH_DISK_NEARLY_FULL, text_of(m->address), "make room on the host of " TEXT_FMT ": " TEXT_FMT,
              TEXT_ARG(n.address), TEXT_ARG(n.detail));
    else if (text_equal(n.state, TEXT("damaged")))
        found_damaged(l, m, n.address);
    else if (text_equal(n.state, TEXT("disk slow")))
        found(l, HEALTH_MASTER_DISK_SLOW, text_of(m->address),
              "on the host of " TEXT_FMT ", " TEXT_FMT "; there: dmesg, iostat -x 1, cv doctor disks",
              TEXT_ARG(n.address), TEXT_ARG(n.detail));
    else if (behind > bound(health_lag))
        found(l, HEALTH_MASTER_BEHIND, text_of(m->address), "it catches up by itself; watch: cv node list");
    add_node(l, &n, text_of(m->address), m->response.term, behind, well);
}

/* Adds a member's row from the journals' status. */
static void add_journal(struct cluster_survey *l, const struct raft_view_member *m)
{
    const struct raft_view *v = &l->view.voters;
    bool leads = m->id == v->leader,
         silent = m->followed && (m->last_contact_ago_ms < 0 || m->last_contact_ago_ms > SILENT_MS);
    bool known = m->responded || m->followed;
    char detail[256];
    struct rec_node_info n = {.node = m->id,
                              .role = TEXT("journal"),
                              .address = text_of(m->address),
                              .state = text_of(leads                      ? "leader"
                                               : silent                   ? "down"
                                               : m->responded && *m->role ? m->role
                                               : known                    ? "follower"
                                                                          : "unknown")};
    snprintf(detail, sizeof(detail), "%s%s%s", m->voter ? "" : "learner", m->journal_only ? "journal only" : "",
             m->reason);
    n.detail = text_of(detail);
    if (raft_view_disk_is_slow(m))
        found(l, HEALTH_JOURNAL_DISK_SLOW, n.address,
              "a write has waited %" PRIu64 " s for the disk of %s; there: dmesg, iostat -x 1, cv doctor disks",
              m->disk_wait_ms / 1000, m->address);
    else if (silent && !is_absent(l, m->id) && *m->error && strcmp(m->error, "ECONNREFUSED") != 0)
        found(l, HEALTH_JOURNAL_NOT_VOTING, text_of(m->address), "see why, and what to type: cv raft status");
    else if (silent || !known)
        found_down(l, HEALTH_JOURNAL_DOWN, "cv-journal", m->address, m->id);
    else if (m->voter && m->followed && m->lag > bound(health_lag))
        found(l, HEALTH_JOURNAL_BEHIND, n.address,
              "%s lacks %" PRIu64 " entries and catches up by itself; watch: cv raft status", m->address, m->lag);
    /* Report a Raft learner however few entries it lacks. It may lack only a few, and yet need a whole snapshot to
     * catch up. */
    else if (!m->voter && m->followed && m->lag && !m->caught_up)
        found(l, HEALTH_JOURNAL_BEHIND, n.address,
              "the learner %s lacks %" PRIu64 " entries; if that lasts, look at its log; watch: cv raft status",
              m->address, m->lag);
    uint64_t term = m->responded ? m->term : leads || (m->followed && !silent) ? v->term : UINT64_MAX;
    add_node(l, &n, n.address, term, m->followed ? m->lag : UINT64_MAX, known && !silent);
}

static bool is_replaced(const struct cluster_survey *l, const struct rec_node_info *worker)
{
    rec_for_each (node_info, n, &l->view.leader->response.nodes)
        if (text_equal(n.state, TEXT("up")) && text_equal(n.address, worker->address) &&
            text_equal(n.role, worker->role))
            return true;
    return false;
}

static void found_node_down(struct cluster_survey *l, const struct rec_node_info *n)
{
    const enum health_code code = text_equal(n->state, TEXT("out")) ? HEALTH_WORKER_OUT : HEALTH_WORKER_DOWN;
    char address[256];
    snprintf(address, sizeof(address), TEXT_FMT, TEXT_ARG(n->address));
    if (text_equal(n->role, TEXT("gateway")))
        found_down(l, HEALTH_GATEWAY_DOWN, "cv-gateway", address, n->node);
    else if (l->view.leader && is_replaced(l, n))
        found(l, code, n->address, "a new worker runs at %s; remove the old one: cv node remove %016" PRIx64, address,
              n->node);
    else
        found_down(l, code, "cv-worker", address, n->node);
}

static bool has_expired(const struct cluster_survey *l, const struct master_says *m, uint64_t node)
{
    if (cluster_problem_raised(l, HEALTH_CERTIFICATE_EXPIRED))
        rec_for_each (node_info, n, &m->response.nodes)
            if (n.node == node && text_equal(n.state, TEXT("CERTIFICATE_EXPIRED")))
                return true;
    return false;
}

/* Reports members whose stored client address does not reach them. If no address works, this host is outside the
 * cluster's network. */
static void check_client_addresses(struct cluster_survey *l)
{
    const struct raft_view *v = &l->view.voters;
    const struct master_says *wrong[RAFT_VIEW_MEMBERS] = {};
    struct rec_node_info self;
    bool any_right = false;
    for (uint32_t i = 0; v->count > 1 && i < l->view.count; i++) {
        const struct master_says *m = &l->view.list[i];
        const struct raft_view_member *k = m->error == 0 ? raft_view_find(v, m->journal.node) : NULL;
        uint64_t there = m->journal.node;
        if (!k || !k->responded || !*k->client_address)
            continue;
        int r =
            strcmp(k->client_address, m->address) == 0
                ? 0
                : cluster_view_who_serves(&l->view, k->client_address, clock_ns() + JOURNALS_MS * NS_PER_MS, &there);
        any_right |= r == 0 && there == k->id;
        wrong[k - v->members] = r == 0 && there == k->id ? NULL : m;
    }
    for (uint32_t i = 0; any_right && i < v->count; i++) {
        const struct raft_view_member *k = &v->members[i];
        if (!wrong[i] || !master_self(wrong[i], &self))
            continue;
        const char *port = memrchr(self.address.p, ':', self.address.n), *host_end = strrchr(k->address, ':');
        char right[300];
        snprintf(right, sizeof(right), "%s", wrong[i]->address);
        if (strncmp(right, "unix:", 5) == 0 && port && host_end)
            snprintf(right, sizeof(right), "%.*s%.*s", (int)(host_end - k->address), k->address,
                     (int)(self.address.p + self.address.n - port), port);
        found(l, HEALTH_MASTER_ADDRESS_WRONG, text_of(wrong[i]->address),
              "it does not answer at %s: cv raft set-addr %016" PRIx64 " %s --clients %s", k->client_address, k->id,
              SHELL(k->address), SHELL(right));
    }
}

/* Extracts the error from a worker's report "PATH: TEXT". Returns the negative errno that has this text, or 0. */
static int errno_at_end(struct text detail)
{
    char end[128];
    for (int error = 1; error <= EHWPOISON; error++) {
        const size_t n = (size_t)snprintf(end, sizeof(end), ": %s", cv_error_text(error));
        if (n <= detail.n && memcmp(detail.p + detail.n - n, end, n) == 0)
            return -error;
    }
    return 0;
}

/* Reports a problem of a worker's disk. Advises replacing the disk only after an error of the device itself. */
static void found_worker_trouble(struct cluster_survey *l, const struct rec_node_info *n)
{
    const int error = errno_at_end(n->detail);
    const bool is_condemned = disk_error_condemns(error);
    if ((is_condemned || error == -ENOENT) && !n->capacity && !release_find(l->cli, NULL)) /* a pod formats its disks */
        found(l, HEALTH_WORKER_TROUBLE, n->address,
              "on " TEXT_FMT ": " TEXT_FMT "; no other disk is left. %s format the new one with "
              "cv cluster init --cluster-id %s%s, then there: systemctl restart cv-worker",
              TEXT_ARG(n->address), TEXT_ARG(n->detail),
              is_condemned ? "Repair it, or replace it and" : "Mount it again. Only if the disk is lost,",
              SHELL(*l->view.voters.cluster ? l->view.voters.cluster : "ID"), open_flag(l));
    else
        found(l, HEALTH_WORKER_TROUBLE, n->address,
              "on " TEXT_FMT ": " TEXT_FMT "; %s, then there: systemctl restart cv-worker", TEXT_ARG(n->address),
              TEXT_ARG(n->detail),
              is_condemned ? "repair or replace that disk" : "keep the data and remove that cause");
}

static void add_others(struct cluster_survey *l, const struct master_says *m, struct text role)
{
    rec_for_each (node_info, n, &m->response.nodes) {
        bool well = text_equal(n.state, TEXT("up")) || text_equal(n.state, TEXT("leader")) ||
                    text_equal(n.state, TEXT("follower"));
        if (!text_equal(n.role, role))
            continue;
        if (text_equal(n.state, TEXT("detached")))
            found_down(l, HEALTH_JOURNAL_DOWN, "cv-journal", m->address, n.node);
        else if (!well)
            found_node_down(l, &n);
        else if (n.detail.n)
            found_worker_trouble(l, &n);
        if (well && has_expired(l, m, n.node)) {
            n.state = TEXT("expired");
            well = false;
        } else if (well && is_absent(l, n.node)) {
            n.state = TEXT("maintenance");
        }
        add_node(l, &n, n.address, text_equal(role, TEXT("journal")) ? m->response.term : UINT64_MAX, UINT64_MAX, well);
    }
}

static void make_table(struct cluster_survey *l)
{
    static const struct out_column columns[] = {
        {"role", OUT_TEXT},
        {"node", OUT_TEXT},
        {"state", OUT_TEXT},
        {"address", OUT_TEXT},
        {"term", OUT_NUMBER},
        {"behind", OUT_NUMBER},
        {"version", OUT_TEXT},
        {"up", OUT_DURATION},
        {"capacity", OUT_SIZE, .wide = true},
        {"used", OUT_SIZE, .wide = true},
        {"dirty", OUT_SIZE, .wide = true, .heading = "unsaved"},
        {"detail", OUT_TEXT, .wide = true},
    };
    const struct cluster_view *m = &l->view;
    l->table = out_table(columns, array_size(columns));
    l->unhealthy = out_table(columns, array_size(columns));
    if (m->leader)
        cluster_problems_of_leader(l);
    if (!m->leader && !cluster_view_any_left(m))
        found(l, HEALTH_NO_LEADER, TEXT(""), "a majority of the journals must run, and a master beside one of them: %s",
              cli_leaderless_hint(l->cli));
    if (m->given_up)
        found_two(l);
    for (uint32_t i = 0; i < m->count; i++)
        add_master(l, &m->list[i]);
    for (uint32_t i = 0; i < l->view.voters.count; i++)
        add_journal(l, &l->view.voters.members[i]);
    for (uint32_t i = 0; !l->view.voters.count && i < m->count; i++)
        if (m->list[i].error == 0)
            add_others(l, &m->list[i], TEXT("journal"));
    if (m->leader) {
        add_others(l, m->leader, TEXT("worker"));
        add_others(l, m->leader, TEXT("gateway"));
        check_client_addresses(l);
    }
    if (m->leader && raft_view_voters(&l->view.voters, false) == 2)
        found(l, HEALTH_TWO_VOTERS, TEXT(""), "cv raft add HOST:PORT (a third vote may be --journal-only)");
    if (m->leader && m->leader->response.open_undeclared && open_ports_any(m, &l->view.voters))
        found(l, HEALTH_OPEN_TO_NETWORK, TEXT(""), "cv auth close; if it is open on purpose: cv auth open");
}

/* ---- querying --------------------------------------------------------------------------------------------------- */

/* Returns whether the cluster's state is still incomplete: a new leader has not loaded its metadata yet, or a worker
 * has yet to report its data. */
static bool is_settling(const struct cluster_view *v)
{
    if (!v->leader)
        return false;
    rec_for_each (node_info, n, &v->leader->response.nodes)
        if (text_equal(n.role, TEXT("worker")) && text_equal(n.state, TEXT("up")) && !cluster_worker_counted(&n))
            return true;
    return !cluster_view_serves(v);
}

int cluster_survey(struct cli *cli, struct cluster_survey *ret)
{
    *ret = (struct cluster_survey){.cli = cli};
    uint64_t until_ms = clock_ms() + min(cli_timeout_ms(cli, PATIENCE_MS), (uint32_t)PATIENCE_MS);
    int status = cluster_view_poll(cli, PATIENCE_MS, &ret->view);
    while (status == CLI_OK && is_settling(&ret->view) && clock_ms() < until_ms) {
        usleep(AGAIN_MS * 1000);
        status = cluster_view_poll(cli, PATIENCE_MS, &ret->view);
    }
    if (status != CLI_OK)
        return status;
    if (!ret->view.responses) {
        /* On a host with installed daemons, say which is missing and how to start it. Elsewhere, give a general
         * hint. */
        const struct master_says *m = &ret->view.list[0];
        struct host_daemon here[HOST_DAEMONS];
        bool advise = host_inspect(cli, here) == CLI_OK && host_is_one(cli, here);
        status = cli_fail(cli, -CV_UNREACHABLE, advise ? NULL : cli_start_hint(cli), "no master answers (%s: %s)",
                          m->address, *m->reason ? m->reason : cv_error_text(m->error));
        if (advise)
            host_advise(cli, here);
        return status;
    }
    (void)cluster_view_poll_voters(&ret->view, clock_ns() + cli_timeout_ms(cli, JOURNALS_MS) * NS_PER_MS);
    make_table(ret);
    cluster_pods_advise(ret);
    cluster_problems_sort(ret);
    if (ret->error == 0)
        return CLI_OK;
    ret->table = out_free(ret->table);
    return cli_fail(cli, ret->error, NULL, "list the problems");
}
