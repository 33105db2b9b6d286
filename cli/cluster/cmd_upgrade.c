/* SPDX-License-Identifier: Apache-2.0 */
/* cv upgrade status and cv upgrade finish show and raise the feature level. New packages are installed one member at
 * a time, and write only what the old ones can read. When all members run them, the level is raised permanently. cv
 * queries the masters beside all members of the log: those of the configuration, and others at the address that the
 * log has for them. A journal-only member reads no records, so it is skipped. The leader knows the versions of
 * workers, journals and mounts (cli/rpc/process_list.h). Masters and workers must know a level before it is raised.
 * Other processes are named, but do not block it. */
#include <inttypes.h>
#include <limits.h>
#include <pwd.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/error.h"
#include "cli/auth/auth_leader.h"
#include "cli/rpc/cluster_view.h"
#include "cli/rpc/connect.h"
#include "cli/rpc/process_list.h"
#include "client/rpc/client_query.h"
#include "wire/access.h"

#define PATIENCE_MS  2000
#define POLL_MS      10000
#define FINISH_MS    10000
#define AGAIN_US     100000
#define NAMED_MAX    8
#define VERSION_SIZE 64

struct upgrade {
    struct cli *cli;
    struct cluster_view view;
    uint32_t level, newest; /* the committed feature level, and the highest that any member knows */
    struct curvine *cv;
    struct process_list process_list;
    char version[VERSION_SIZE]; /* the newest release that any daemon runs */
    uint32_t behind;            /* masters and workers that do not know the newest level, or do not respond */
    uint32_t left;              /* all processes that are not up to date, including those in `behind` */
    char who[NAMED_MAX * 200];  /* the names of the first processes that are not up to date */
    json_t *hosts;              /* the hosts of those processes, as the keys of a JSON object */
};

static void upgrade_end(struct upgrade *u)
{
    json_decref(u->hosts);
    process_list_fini(&u->process_list);
    curvine_close(u->cv);
    cluster_view_fini(&u->view);
}

/* Returns the response of the master beside a journal, or NULL if that master has not responded. */
static const struct master_says *master_beside(const struct upgrade *u, uint64_t journal)
{
    for (uint32_t i = 0; i < u->view.count; i++) {
        const struct master_says *m = &u->view.list[i];
        if (m->error < 0)
            continue;
        rec_for_each (node_info, n, &m->response.nodes)
            if (n.node == journal && text_equal(n.role, TEXT("journal")))
                return m;
    }
    return NULL;
}

/* Returns the highest feature level that a master supports. A master that predates feature levels reports none, and
 * counts as level 1. */
static uint32_t supported_level(const struct master_says *m)
{
    return max(m->response.feature_level_max, 1u);
}

static void note_left(struct upgrade *u, struct text host, const char *words)
{
    char *printable cleanup(freep) = out_printable(words), name[256];
    size_t at = strlen(u->who);
    if (u->left++ <= NAMED_MAX)
        snprintf(u->who + at, sizeof(u->who) - at, "%s%s", at ? "; " : "",
                 u->left <= NAMED_MAX && printable ? printable : "and more");
    snprintf(name, sizeof(name), TEXT_FMT, TEXT_ARG(host));
    json_object_set_new(u->hosts, name, json_null());
}

static struct text host_of(const char *address)
{
    const char *port = strrchr(address, ':');
    return port ? (struct text){address, (uint32_t)(port - address)} : text_of(address);
}

static void note_behind(struct upgrade *u, const struct raft_view_member *m, const struct master_says *says)
{
    const char *name = *m->client_address ? m->client_address : m->address;
    char words[400];
    if (says)
        snprintf(words, sizeof(words), "%s knows up to level %u", name, supported_level(says));
    else
        snprintf(words, sizeof(words), "%s does not answer", name);
    note_left(u, host_of(name), words);
    u->behind++;
}

static int compare_version(struct text version, const char *other)
{
    char text[VERSION_SIZE];
    snprintf(text, sizeof(text), TEXT_FMT, TEXT_ARG(version));
    return strverscmp(text, other);
}

/* Returns why a process is not up to date, or NULL if it is, or if the upgrade does not wait for it. */
static const char *why_outdated(const struct upgrade *u, const struct rec_process *p)
{
    if (p->state == PROCESS_OUT)
        return NULL;
    if (!p->feature_level)
        return p->state == PROCESS_SILENT ? "does not answer" : "does not check in (it may just have died)";
    return p->feature_level < u->newest || compare_version(p->version, u->version) < 0 ? "has an older version" : NULL;
}

static bool journal_is_in_contact(const struct upgrade *u, const struct raft_view_member *m)
{
    for (uint32_t i = 0; i < u->process_list.count; i++)
        if (u->process_list.processes[i].role == RPC_JOURNAL && u->process_list.processes[i].id == m->id)
            return true;
    return false;
}

/* Lists the journals that do not check in with the leader as not up to date, since their versions are unknown. Waits
 * a while first, because a journal may need a moment to find a new leader. */
static int check_journals(struct upgrade *u, uint64_t deadline_ns)
{
    char words[400];
    for (const struct raft_view_member *m = u->view.voters.members; m < u->view.voters.members + u->view.voters.count;
         m++) {
        while (!journal_is_in_contact(u, m) && !u->process_list.complete && clock_ns() < deadline_ns) {
            usleep(AGAIN_US);
            int r = process_list_fetch(&u->process_list, u->cv);
            if (r < 0)
                return r;
        }
        snprintf(words, sizeof(words), "the journal at %s does not check in (down, or no cluster.masters)", m->address);
        if (!journal_is_in_contact(u, m))
            note_left(u, host_of(m->address), words);
    }
    return 0;
}

static int check_processes(struct upgrade *u)
{
    char words[400];
    int status = cli_connect(u->cli, &u->cv);
    if (status != CLI_OK)
        return status;
    uint64_t deadline_ns = clock_ns() + cli_timeout_ms(u->cli, POLL_MS) * NS_PER_MS / 2;
    int r = process_list_wait(&u->process_list, u->cv, deadline_ns, NULL, NULL);
    if (r == 0)
        r = check_journals(u, deadline_ns);
    if (r < 0)
        return cli_fail(u->cli, r, NULL, "ask for workers and mounts");
    const struct rec_process *first = u->process_list.processes, *end = first + u->process_list.count;
    for (const struct rec_process *p = first; p < end; p++)
        if (p->role != RPC_FUSE && compare_version(p->version, u->version) > 0)
            snprintf(u->version, sizeof(u->version), TEXT_FMT, TEXT_ARG(p->version));
    for (const struct rec_process *p = first; p < end; p++) {
        const char *lack = why_outdated(u, p);
        if (!lack)
            continue;
        snprintf(words, sizeof(words), "the %s on " TEXT_FMT " %s", process_role_name(p->role), TEXT_ARG(p->host),
                 lack);
        note_left(u, p->host, words);
        u->behind += p->role == RPC_WORKER && p->feature_level < u->newest;
    }
    return CLI_OK;
}

/* Queries all masters and processes. Returns CLI_OK if there is a leader, and otherwise reports the failure. */
static int survey_cluster(struct cli *cli, struct upgrade *u)
{
    *u = (struct upgrade){.cli = cli, .hosts = json_object()};
    int status = cluster_view_poll(cli, PATIENCE_MS, &u->view);
    if (status != CLI_OK)
        return status;
    int r = cluster_view_poll_voters(&u->view, clock_ns() + cli_timeout_ms(cli, POLL_MS) * NS_PER_MS);
    if (r < 0 || !u->view.leader || !u->view.voters.leader)
        return cli_fail(cli, r < 0 ? r : -CV_UNREACHABLE, "cv cluster status", "find the leader");
    cluster_view_widen(cli, &u->view);
    if (!u->view.leader)
        return cli_fail(cli, -CV_UNREACHABLE, "cv cluster status", "find the leader");
    u->level = max(u->view.leader->response.feature_level, 1u);
    for (uint32_t i = 0; i < u->view.count; i++)
        if (u->view.list[i].error == 0)
            u->newest = max(u->newest, supported_level(&u->view.list[i]));
    for (uint32_t i = 0; i < u->view.voters.count; i++) {
        const struct raft_view_member *m = &u->view.voters.members[i];
        const struct master_says *says = master_beside(u, m->id);
        if (!m->journal_only && (!says || supported_level(says) < u->newest))
            note_behind(u, m, says);
    }
    return check_processes(u);
}

/* ---- status ----------------------------------------------------------------------------------------------------- */

static struct out *members(const struct upgrade *u)
{
    static const struct out_column columns[] = {
        {"address", OUT_TEXT}, {"node", OUT_TEXT}, {"version", OUT_TEXT}, {"knows", OUT_NUMBER}, {"state", OUT_TEXT}};
    struct out *o = out_table(columns, array_size(columns));
    for (uint32_t i = 0; i < u->view.voters.count; i++) {
        const struct raft_view_member *m = &u->view.voters.members[i];
        const struct master_says *says = master_beside(u, m->id);
        struct rec_node_info self;
        bool known = says && master_self(says, &self);
        out_text(o, *m->client_address ? m->client_address : m->address);
        out_id(o, m->id);
        if (known)
            out_text_of(o, self.version);
        else
            out_text(o, NULL);
        if (says)
            out_number(o, supported_level(says));
        else
            out_text(o, NULL);
        const char *state = m->journal_only                     ? "journal only: reads no records"
                            : !says                             ? "does not answer"
                            : supported_level(says) < u->newest ? "behind"
                                                                : "ok";
        out_text(o, state);
        out_colour(o, m->journal_only || (says && supported_level(says) == u->newest) ? OUT_GOOD : OUT_BAD);
    }
    return o;
}

static struct out *processes(const struct upgrade *u)
{
    static const struct out_column columns[] = {{"role", OUT_TEXT},    {"host", OUT_TEXT},    {"name", OUT_TEXT},
                                                {"version", OUT_TEXT}, {"knows", OUT_NUMBER}, {"state", OUT_TEXT}};
    struct out *o = out_table(columns, array_size(columns));
    for (uint32_t i = 0; i < u->process_list.count; i++) {
        const struct rec_process *p = &u->process_list.processes[i];
        const char *lack = why_outdated(u, p);
        if (p->role == RPC_MASTER && !lack) /* an up-to-date master is already counted among the members */
            continue;
        out_text(o, process_role_name(p->role));
        out_text_of(o, p->host);
        out_text_of(o, p->name);
        out_text_of(o, p->version);
        if (p->feature_level)
            out_number(o, p->feature_level);
        else
            out_text(o, NULL);
        out_text(o, lack ? lack : p->state == PROCESS_OUT ? "out: not waited for" : "ok");
        out_colour(o, lack ? OUT_BAD : OUT_GOOD);
    }
    return o;
}

static void add_hosts(struct out *o, json_t *hosts)
{
    struct buf shown cleanup(buf_fini) = {};
    json_t *list = json_array();
    for (void *i = json_object_iter(hosts); i; i = json_object_iter_next(hosts, i)) {
        (void)buf_printf(&shown, "%s%s", shown.n ? ", " : "", json_object_iter_key(i));
        json_array_append_new(list, json_string(json_object_iter_key(i)));
    }
    out_json(o, shown.n && buf_append(&shown, "", 1) == 0 ? (const char *)shown.p : "none", list);
}

static int print(const struct upgrade *u, const char *status, const char *action)
{
    static const struct out_column columns[] = {{"status", OUT_TEXT},
                                                {"action", OUT_TEXT},
                                                {"feature_level", OUT_NUMBER},
                                                {"newest", OUT_NUMBER},
                                                {"hosts_left", OUT_JSON}};
    struct out *o = out_record(columns, array_size(columns));
    out_text(o, status);
    out_colour(o, action ? OUT_WARN : OUT_GOOD);
    out_text(o, action ? cli_typed(u->cli, action) : NULL);
    out_number(o, u->level);
    out_number(o, u->newest);
    add_hosts(o, u->hosts);
    out_nest(o, "members", members(u));
    out_nest(o, "processes", processes(u));
    return cli_print(u->cli, o);
}

int cmd_upgrade_status(struct cli *cli, int argc, char **argv)
{
    struct upgrade u cleanup(upgrade_end) = {.cli = cli};
    char action[sizeof(u.who) + 100];
    int status = survey_cluster(cli, &u);
    if (status != CLI_OK)
        return status;
    if (u.level >= u.newest && !u.left)
        return print(&u, "OK: nothing to finish", NULL);
    if (!u.behind && u.level < u.newest)
        return print(&u, "all members know what is new", "enable it for good: cv upgrade finish");
    snprintf(action, sizeof(action), "install the new version there and restart: %s", u.who);
    return print(&u, "under way", action);
}

/* ---- finish ----------------------------------------------------------------------------------------------------- */

static int raise_level(struct upgrade *u)
{
    struct buf body cleanup(buf_fini) = {};
    struct msg_upgrade m = {.head = cli_head(), .level = u->newest};
    struct msg_upgrade_response response;
    int r = client_query(u->cv, MSG_upgrade, msg_upgrade_desc(), &m, cli_timeout_ms(u->cli, FINISH_MS), &body);
    if (r == 0)
        r = msg_upgrade_response_decode(body.p, body.n, &response);
    if (r < 0)
        return cli_fail(u->cli, r, r == -EPERM ? "as root, or as the user the masters run as" : NULL,
                        "raise the feature level to %u", u->newest);
    u->level = response.level;
    return CLI_OK;
}

static void say_outsider(struct cli *cli, const struct rec_stranger *s)
{
    char here[HOST_NAME_MAX + 1] = "";
    (void)gethostname(here, sizeof(here) - 1);
    const struct passwd *user = text_equal(s->host, text_of(here)) ? getpwuid(s->uid) : NULL;
    cli_say(cli, "  %s%suid %u on " TEXT_FMT ": " TEXT_FMT ", pid %u\n", user ? user->pw_name : "", user ? ", " : "",
            s->uid, TEXT_ARG(s->host), TEXT_ARG(s->program), s->pid);
}

/* Names the programs of local accounts that ACCESS_LEVEL_OUTSIDERS would lock out. The leader knows them all: without
 * a key, a client of a closed cluster reaches only the master of its own host. */
static int check_local_accounts(struct upgrade *u)
{
    struct auth_leader l cleanup(auth_leader_fini) = {};
    uint32_t count = 0, last_pid = 0;
    if (u->level >= ACCESS_LEVEL_OUTSIDERS || u->newest < ACCESS_LEVEL_OUTSIDERS ||
        u->view.leader->response.access <= ACCESS_OPEN)
        return CLI_OK;
    const int status = auth_leader_query(u->cli, &l);
    if (status != CLI_OK)
        return status;
    rec_for_each (stranger, s, &l.status.strangers) {
        if (!s.outsider || (count && s.pid == last_pid))
            continue;
        if (!count++)
            cli_say(u->cli,
                    "cv upgrade finish: these accounts have no key, and lose access at the new feature level:\n");
        say_outsider(u->cli, &s);
        last_pid = s.pid;
    }
    if (!count || cli_flag(u->cli, "force"))
        return CLI_OK;
    cli_say(u->cli, "  try: there, usermod -aG curvine-users NAME (or the group in cluster.local_group), and start the "
                    "program again after a new login; or add --force. Nothing was changed\n");
    return CLI_FAILED;
}

int cmd_upgrade_finish(struct cli *cli, int argc, char **argv)
{
    struct upgrade u cleanup(upgrade_end) = {.cli = cli};
    char done[100];
    int status = survey_cluster(cli, &u);
    if (status != CLI_OK)
        return status;
    if (u.behind && u.level < u.newest) {
        cli_say(cli,
                "cv upgrade: the feature level stays at %u: not all members know level %u: %s\n"
                "  try: install the new version there and restart; a master that is gone: cv raft remove NODE; "
                "a worker that is gone: cv node remove\n",
                u.level, u.newest, u.who);
        return CLI_FAILED;
    }
    if (u.level >= u.newest) {
        snprintf(done, sizeof(done), "feature level %u already, nothing was changed", u.level);
        return print(&u, done, NULL);
    }
    if ((status = check_local_accounts(&u)) != CLI_OK)
        return status;
    if (cli_flag(cli, "dry-run")) {
        snprintf(done, sizeof(done), "would raise the feature level from %u to %u; nothing was changed", u.level,
                 u.newest);
        return print(&u, done, NULL);
    }
    uint32_t before = u.level;
    status = raise_level(&u);
    if (status != CLI_OK)
        return status;
    snprintf(done, sizeof(done), "raised the feature level from %u to %u", before, u.level);
    return print(&u, done, NULL);
}
