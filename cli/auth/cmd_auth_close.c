/* SPDX-License-Identifier: Apache-2.0 */
/* cv auth close, cv auth open and cv auth init control whether connections to the cluster need a key. The masters store
 * this access mode in a record. Daemons learn the mode when they check in, store it, and end the connections that it
 * does not allow. Clients reconnect by themselves, and keep their sessions. */
#include "auth/auth_ring.h"
#include "base/clock.h"
#include "base/error.h"
#include "cli/auth/auth_leader.h"
#include "cli/auth/cluster_key.h"
#include "cli/daemons/host.h"
#include "cli/rpc/backup_plan.h"
#include "cli/rpc/cluster_view.h"
#include "cli/rpc/records.h"
#include "cli/rpc/process_list.h"
#include "client/rpc/client_query.h"

#define NOTICE_MS 5000 /* the time that a program needs to notice a new key file and reconnect */
#define OBEY_MS   15000
#define AGAIN_US  200000

/* The processes that closing the cluster would lock out. */
struct victims {
    struct out *table;
    uint32_t count, daemons;
};

static void victims_fini(struct victims *v)
{
    out_free(v->table);
}

static void add_victim(struct victims *v, struct text program, struct text host, uint32_t pid, const char *why)
{
    out_text_of(v->table, program);
    out_text_of(v->table, host);
    out_number_if(v->table, pid, pid);
    out_text(v->table, why);
    v->count++;
}

static bool is_daemon(const struct rec_process *p)
{
    return p->role != RPC_FUSE && p->role != PROCESS_GATEWAY;
}

/* Returns whether a keyless connection belongs to a daemon. Matches by host and pid, because a daemon has more
 * connections than the one for its check-ins. */
static bool is_of_daemon(const struct process_list *process_list, const struct rec_stranger *s)
{
    for (const struct rec_process *p = process_list->processes; p < process_list->processes + process_list->count; p++)
        if (is_daemon(p) && !p->proved && p->pid == s->pid && text_equal(p->host, s->host))
            return true;
    return false;
}

static void add_strangers(struct victims *v, const struct msg_auth_status_response *a,
                          const struct process_list *process_list)
{
    char here[HOST_NAME_MAX + 1] = "";
    uint32_t at = 0;
    (void)gethostname(here, sizeof(here) - 1);
    rec_for_each (stranger, s, &a->strangers) {
        uint32_t earlier = at++;
        bool listed =
            is_of_daemon(process_list, &s) || (s.pid == (uint32_t)getpid() && text_equal(s.host, text_of(here)));
        rec_for_each (stranger, other, &a->strangers)
            if (earlier && earlier--)
                listed |= other.pid == s.pid && text_equal(other.host, s.host);
        if (!listed && (!s.outsider || a->feature_level >= ACCESS_LEVEL_OUTSIDERS))
            add_victim(v, s.program, s.host, s.pid, s.old ? "is too old for keys" : "has no key");
    }
    v->count += a->more;
}

static void add_daemons(struct victims *v, const struct process_list *process_list, const struct raft_view *journals)
{
    uint32_t before = v->count;
    char program[32];
    for (const struct rec_process *p = process_list->processes; p < process_list->processes + process_list->count;
         p++) {
        snprintf(program, sizeof(program), "cv-%s", process_role_name(p->role));
        if (is_daemon(p) && !p->proved)
            add_victim(v, text_of(program), p->host, p->pid,
                       p->state == PROCESS_PRESENT ? "has no cluster key" : "does not check in");
    }
    for (const struct raft_view_member *m = journals->members; m < journals->members + journals->count; m++) {
        bool journal = false;
        for (const struct rec_process *p = process_list->processes; p < process_list->processes + process_list->count;
             p++)
            journal |= p->role == RPC_JOURNAL && p->id == m->id;
        if (!journal)
            add_victim(v, TEXT("cv-journal"), text_of(m->address), 0, "does not check in");
        if (!m->journal_only && !m->responded)
            add_victim(v, TEXT("cv-master"), text_of(*m->client_address ? m->client_address : m->address), 0,
                       "does not answer");
    }
    v->daemons = v->count - before;
}

static int search_for_victims(struct cli *cli, struct auth_leader *l, struct cluster_view *view, struct victims *v,
                              bool *ret_complete)
{
    static const struct out_column columns[] = {
        {"program", OUT_TEXT}, {"host", OUT_TEXT}, {"pid", OUT_NUMBER}, {"why", OUT_TEXT}};
    struct process_list process_list cleanup(process_list_fini) = {};
    int status = auth_leader_query(cli, l);
    if (status != CLI_OK)
        return status;
    int r = process_list_fetch(&process_list, l->cv);
    r = r ? r : cluster_view_poll_voters(view, clock_ns() + NOTICE_MS * NS_PER_MS);
    if (r < 0)
        return cli_fail(cli, r, "cv cluster status", "find out who would be locked out");
    out_free(v->table);
    *v = (struct victims){.table = out_table(columns, array_size(columns))};
    add_daemons(v, &process_list, &view->voters);
    add_strangers(v, &l->status, &process_list);
    *ret_complete = process_list.complete;
    return CLI_OK;
}

/* Finds the processes that closing would lock out. Retries for a while, because a process needs a moment to use a
 * new key, and a new leader has not met all processes yet. */
static int find_victims(struct cli *cli, struct auth_leader *l, bool patient, struct victims *v)
{
    struct cluster_view view cleanup(cluster_view_fini) = {};
    uint64_t until_ms = clock_ms() + cli_timeout_ms(cli, 2 * NOTICE_MS) / 2;
    bool complete = false;
    int status = cluster_view_open(cli, &view);
    while (status == CLI_OK && (status = search_for_victims(cli, l, &view, v, &complete)) == CLI_OK &&
           (!complete || (v->count && patient)) && clock_ms() < until_ms)
        usleep(AGAIN_US);
    return status;
}

/* Creates a cluster key if neither the leader nor this host has one. Fails if this is not a master's host, since no
 * master would read the key. */
static int make_key_if_none(struct cli *cli, const struct auth_leader *l)
{
    char path[PATH_MAX], dir[PATH_MAX];
    const struct config *config;
    int status = cluster_key_path(cli, path);
    if (status != CLI_OK || l->status.issuer.n || access(path, F_OK) == 0)
        return status;
    if (cli->masters || cli_config(cli, &config) < 0 || config_text(config, "master", "dir", dir, sizeof(dir)) < 0 ||
        access(dir, F_OK) < 0)
        return cli_fail(cli, -CV_NO_CLUSTER_KEY, "run this on a master's host", "close the cluster");
    return cluster_key_make(cli, path, ACCESS_UNSET, false);
}

static bool lags(const struct rec_process *p, void *mode)
{
    return is_daemon(p) && p->access != *(const enum access_mode *)mode;
}

/* Returns whether a daemon has yet to check in again. The new mode may have ended the connection that a daemon
 * checks in on. */
static bool is_any_reconnecting(const struct process_list *process_list)
{
    for (const struct rec_process *p = process_list->processes; p < process_list->processes + process_list->count; p++)
        if (is_daemon(p) && p->state == PROCESS_NO_CHECK_IN)
            return true;
    return false;
}

static int set_mode(struct cli *cli, struct curvine *cv, enum access_mode mode)
{
    struct process_list process_list cleanup(process_list_fini) = {};
    const char value = (char)mode;
    const struct msg_record_put put = {
        .kind = RECORD_ACCESS, .key = TEXT(ACCESS_KEY), .value = {&value, 1}, .note = text_of(access_mode_name(mode))};
    int r = cli_record_put(cv, put, NULL), status = CLI_OK;
    if (r < 0)
        return cli_fail(cli, r, auth_hint(r), "change the access to the cluster");
    uint64_t deadline_ns = clock_ns() + cli_timeout_ms(cli, 2 * OBEY_MS) / 2 * NS_PER_MS;
    do
        r = process_list_wait(&process_list, cv, deadline_ns, lags, &mode);
    while (r == 0 && is_any_reconnecting(&process_list) && clock_ns() < deadline_ns);
    if (r < 0)
        return cli_fail(cli, r, "cv cluster status", "it is decided; wait for the daemons");
    for (const struct rec_process *p = process_list.processes; p < process_list.processes + process_list.count; p++)
        if (lags(p, &mode)) {
            cli_say(cli, "the %s on " TEXT_FMT " has not confirmed it, and will when it checks in\n",
                    process_role_name(p->role), TEXT_ARG(p->host));
            status = CLI_DEGRADED;
        }
    return status;
}

static bool has_secret(const struct rec_attachment *a)
{
    rec_for_each (attachment_param, p, &a->params)
        if (text_equal(p.value, TEXT("***")))
            return true;
    return false;
}

/* Encrypts the attachments' secrets that are still in plain text, by sending an update without changes for each. */
static int encrypt_attachments(struct cli *cli, struct curvine *cv)
{
    struct buf list cleanup(buf_fini) = {}, body cleanup(buf_fini) = {};
    struct msg_attachment_list_response all;
    int r = cli_attachment_list(cv, &list, &all), status = CLI_OK;
    if (r < 0)
        return cli_fail(cli, r, "cv auth close", "encrypt the keys of buckets");
    rec_for_each (attachment, a, &all.attachments) {
        const struct msg_attachment_update m = {.head = cli_head(), .attachment = a.attachment};
        struct msg_attachment_update_response response;
        if (!has_secret(&a))
            continue;
        body.n = 0;
        r = client_query(cv, MSG_attachment_update, msg_attachment_update_desc(), &m, 0, &body);
        r = r ? r : msg_attachment_update_response_decode(body.p, body.n, &response);
        if (r == 0 && !response.error)
            continue;
        cli_fail(cli, r ? r : -(int)response.error, "when its bucket answers: cv auth close",
                 "encrypt the keys of :" TEXT_FMT, TEXT_ARG(a.path));
        status = CLI_DEGRADED;
    }
    if ((r = backup_plan_encrypt(cv)) < 0)
        status = cli_fail(cli, r, "cv auth close", "encrypt the keys of the backups' bucket");
    return status;
}

static int print_access(struct cli *cli, enum access_mode mode, struct victims *v)
{
    static const struct out_column columns[] = {{"access", OUT_TEXT}};
    struct out *o = out_record(columns, array_size(columns));
    out_text(o, access_mode_name(mode));
    if (v && (v->count || cli->form > OUT_WIDE))
        out_nest(o, "locked_out", take(v->table));
    return cli_print(cli, o);
}

static int refuse(struct cli *cli, enum access_mode now, struct victims *v)
{
    print_access(cli, now, v);
    cli_say(cli, "cv auth close: %u would be locked out, so the access is as it was\n", v->count);
    if (v->daemons)
        cli_say(cli, "  try: copy cluster.key beside curvine.yaml on each host with a daemon (root:curvine, mode 640); "
                     "it needs no restart\n");
    if (v->count > v->daemons)
        cli_say(cli, "  try: cv auth add hosts --file client.key, and copy that beside curvine.yaml on the hosts of "
                     "clients; upgrade old ones\n");
    return CLI_FAILED;
}

int cmd_auth_close(struct cli *cli, int argc, char **argv)
{
    struct auth_leader l cleanup(auth_leader_fini) = {};
    struct victims v cleanup(victims_fini) = {};
    const struct flag *tls = cli_flag(cli, "tls no-tls");
    enum access_mode mode = !tls ? ACCESS_UNSET : flag_is(tls, "tls") ? ACCESS_TLS : ACCESS_CLOSED;
    const bool dry_run = cli_flag(cli, "dry-run"), force = cli_flag(cli, "force");
    int status = auth_leader_query(cli, &l);
    if (status == CLI_OK && !dry_run)
        status = make_key_if_none(cli, &l);
    if (status != CLI_OK || (status = find_victims(cli, &l, !dry_run, &v)) != CLI_OK)
        return status;
    enum access_mode now = l.status.access;
    if (v.count && now == ACCESS_OPEN && (dry_run || !force))
        return refuse(cli, now, &v);
    if (dry_run)
        return print_access(cli, now, &v);
    if (!l.status.issuer.n)
        return cli_fail(cli, -CV_NO_CLUSTER_KEY, "give it to the leader at least", "close the cluster");
    mode = mode ? mode : max(now, (enum access_mode)ACCESS_CLOSED);
    if ((status = set_mode(cli, l.cv, mode)) != CLI_OK && status != CLI_DEGRADED)
        return status;
    (void)cluster_key_note_mode(cli, l.status.issuer, mode);
    int encrypted = encrypt_attachments(cli, l.cv), printed = print_access(cli, mode, &v);
    return printed != CLI_OK ? printed : encrypted != CLI_OK ? encrypted : status;
}

int cmd_auth_open(struct cli *cli, int argc, char **argv)
{
    struct auth_leader l cleanup(auth_leader_fini) = {};
    int status = auth_leader_query(cli, &l);
    if (status == CLI_OK)
        status = set_mode(cli, l.cv, ACCESS_OPEN);
    if (status == CLI_OK || status == CLI_DEGRADED)
        (void)cluster_key_note_mode(cli, l.status.issuer, ACCESS_OPEN);
    return status == CLI_OK ? print_access(cli, ACCESS_OPEN, NULL) : status;
}

/* Returns the words that tell the user when to run cv auth close, or NULL if that is not needed. The line "closed" in a
 * key file does not close a cluster that has already run open. */
static const char *when_to_close(struct cli *cli)
{
    struct host_daemon daemons[HOST_DAEMONS];
    const char *when = NULL;
    if (host_inspect(cli, daemons) != CLI_OK)
        return NULL;
    for (size_t i = 0; i < HOST_DAEMONS; i++) {
        if (daemons[i].state == HOST_RUNNING)
            return "then, since the cluster runs already:";
        if (daemons[i].state == HOST_STOPPED || daemons[i].state == HOST_HIDDEN)
            when = "then, if the cluster has run before, start it and type:";
    }
    return when;
}

int cmd_auth_init(struct cli *cli, int argc, char **argv)
{
    const enum access_mode mode = cli_flag(cli, "tls")      ? ACCESS_TLS
                                  : cli_flag(cli, "closed") ? ACCESS_CLOSED
                                                            : ACCESS_UNSET;
    const bool adds = cli_flag(cli, "add");
    char path[PATH_MAX];
    int status = cluster_key_path(cli, path);
    if (status != CLI_OK || (status = cluster_key_make(cli, path, mode, adds)) != CLI_OK)
        return status;
    const char *when = adds ? "then rotate each client key, and type:" : mode ? when_to_close(cli) : "then:";
    cli_say(cli, "next: copy it beside curvine.yaml on each host with a daemon\n");
    if (when)
        cli_say(cli, "      %s cv auth close%s\n", when, mode == ACCESS_TLS ? " --tls" : "");
    return CLI_OK;
}
