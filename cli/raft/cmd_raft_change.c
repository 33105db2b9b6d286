/* SPDX-License-Identifier: Apache-2.0 */
/* cv raft add, promote, demote, remove, replace and set-addr change the members of the journals' Raft group. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/printable.h"
#include "cli/daemons/host.h"
#include "cli/raft/raft_change.h"
#include "cli/rpc/cluster_view.h"
#include "cli/rpc/connect.h"
#include "rpc/rpc_client.h"
#include "base/syntax/address.h"

#define CHANGE_MS   30000
#define CATCH_UP_MS 600000
#define STARTING_MS 3000

/* The flags that these commands share. */
struct change_request {
    struct raft_change change;
    bool journal_only, learner, force;
    const char *clients, *node;
    char on_timeout[200];
};

static void change_request_end(struct change_request *w)
{
    raft_change_end(&w->change);
}

/* Reads the flags, and checks for count arguments. `which` is the message if some are missing. */
static int read_request(struct cli *cli, struct change_request *w, int argc, int count, const char *which)
{
    w->change.dry_run = cli_flag(cli, "dry-run");
    w->journal_only = cli_flag(cli, "journal-only");
    w->learner = cli_flag(cli, "learner");
    w->force = cli_flag(cli, "force");
    w->clients = cli_value(cli, "clients");
    w->node = cli_value(cli, "node");
    return argc == count ? CLI_OK : cli_usage(cli, "%s", argc > count ? "too many arguments: see below" : which);
}

/* ---- addresses -------------------------------------------------------------------------------------------------- */

static int check_address(struct cli *cli, const char *address)
{
    if (!address_is_complete(address) || strlen(address) >= RAFT_VIEW_ADDRESS)
        return cli_usage(cli, "'%s': expected host:port of a cv-journal, e.g. node4:8996 or [fd00::4]:8996", address);
    return CLI_OK;
}

/* Formats the client address of the master beside the journal at `address`. That is --clients, or else the journal's
 * host with the default port. It is "" for a journal-only member. */
static void clients_of(const struct change_request *w, const char *address, char *out, size_t size)
{
    if (w->journal_only)
        snprintf(out, size, "%s", "");
    else if (w->clients)
        snprintf(out, size, "%s", w->clients);
    else
        snprintf(out, size, "%.*s:%d", (int)(strrchr(address, ':') - address), address, MASTER_PORT);
}

/* ---- finding a new journal's node id: the leader's journal contacts its address --------------------------------- */

static int identify(struct change_request *w, const char *address, uint64_t *ret)
{
    struct raft_change *c = &w->change;
    struct cli *cli = c->cli;
    if (w->node) {
        *ret = strtoull(w->node, NULL, 16);
        return strlen(w->node) == 16 && *ret ? CLI_OK : cli_usage(cli, "--node %s: expected 16 hex digits", w->node);
    }
    struct buf text cleanup(buf_fini) = {};
    struct msg_raft_admin m = {.head = cli_head(), .command = TEXT("identify"), .address = text_of(address)};
    uint64_t until = min(c->deadline_ns, clock_ns() + STARTING_MS * NS_PER_MS);
    int r;
    while ((r = cluster_view_query_journal(&c->view, c->view.voters.leader_master, &m, clock_ns() + 10 * NS_PER_S,
                                           &text)) < 0 &&
           (r == -ECONNREFUSED || r == -CV_CLOSED) && clock_ns() < until) {
        buf_fini(&text);
        text = (struct buf){};
        usleep(100000); /* the journal may be starting */
    }
    if (r < 0) {
        const char *words = text.n > 1 ? (const char *)text.p : "";
        bool more = *words && strcmp(words, cv_error_text(r)) != 0;
        (void)cli_fail(cli, r,
                       "on that host: cv-journal join --cluster UUID (cv raft status shows it), systemctl start "
                       "cv-journal; is the port open to the leader?",
                       "no journal to add at %s%s%s", address, more ? ": " : "", more ? words : "");
        return CLI_FAILED; /* not CLI_UNREACHABLE, since the cluster responds */
    }
    json_t *said = json_loads((const char *)text.p, 0, NULL);
    const char *node = json_string_value(json_object_get(said, "node"));
    *ret = node ? strtoull(node, NULL, 16) : 0;
    json_decref(said);
    return *ret ? CLI_OK : cli_fail(cli, -CV_BAD_MESSAGE, NULL, "ask who is at %s", address);
}

/* Checks that other hosts can reach the masters. A master that listens only on loopback could become a leader that
 * the new host cannot reach. */
static int check_reached(struct cli *cli, const char *address)
{
    struct cluster_view m cleanup(cluster_view_fini) = {.count = 0};
    struct rec_node_info self;
    char at[300];
    int status = host_is_loopback(address) ? CLI_OK : cluster_view_glance(cli, &m);
    for (uint32_t i = 0; status == CLI_OK && i < m.count; i++) {
        if (m.list[i].error || !master_self(&m.list[i], &self))
            continue;
        snprintf(at, sizeof(at), TEXT_FMT, TEXT_ARG(self.address));
        if (host_is_loopback(at))
            status = cli_fail(cli, -EADDRNOTAVAIL,
                              "on that host: cv cluster init --listen ::, then systemctl restart cv-master cv-worker",
                              "the master at %s can be reached only from its own host; add %s", at, address);
    }
    return status;
}

/* Plans the steps that make the journal at address a member, and then a voter. */
static int plan_add(struct change_request *w, const char *address)
{
    struct raft_change *c = &w->change;
    uint64_t node;
    char text[17], old[17];
    int status = check_address(c->cli, address);
    if (status == CLI_OK && !w->journal_only)
        status = check_reached(c->cli, address);
    if (status == CLI_OK)
        status = identify(w, address, &node);
    if (status != CLI_OK)
        return status;
    raft_node_text(node, text);
    for (uint32_t i = 0; i < c->view.voters.count; i++) {
        const struct raft_view_member *m = &c->view.voters.members[i];
        if (m->id == node && m->journal_only != w->journal_only)
            return cli_fail(c->cli, -EEXIST, "remove it first, or add it as it is", "%s is a member already, %s", text,
                            m->journal_only ? "journal-only" : "with a namespace");
    }
    struct raft_step *s = raft_change_step(c, STEP_ADD, node);
    snprintf(s->address, sizeof(s->address), "%s", address);
    clients_of(w, address, s->client_address, sizeof(s->client_address));
    s->flags = w->journal_only ? LINK_ADMIN_JOURNAL_ONLY : 0;
    raft_change_step(c, STEP_CATCH_UP, node);
    if (!w->learner)
        raft_change_step(c, STEP_PROMOTE, node);
    snprintf(w->on_timeout, sizeof(w->on_timeout),
             "it stays a learner; later: cv raft promote %s; or undo: cv raft remove %s", SHELL(text),
             raft_node_text(node, old));
    c->on_timeout = w->on_timeout;
    return CLI_OK;
}

/* Plans the steps that demote or remove a member. A change that the leader's journal would refuse is refused here,
 * before any step such as a leadership transfer. */
static int plan_remove(struct change_request *w, uint64_t node, enum raft_step_kind kind)
{
    struct raft_change *c = &w->change;
    const struct raft_view_member *m = raft_view_find(&c->view.voters, node);
    uint32_t full = raft_view_voters(&c->view.voters, true);
    const struct raft_view_member *other = c->count ? raft_view_find(&c->view.voters, c->steps[0].node) : NULL;
    /* 1 if earlier steps of this command add a full voter, as in cv raft replace. */
    uint32_t added = c->count && !w->journal_only && !w->learner && !(other && other->voter);
    if (m && m->voter && !m->journal_only && full + added == 1)
        return cli_fail(c->cli, -EPERM, "cv raft add HOST:PORT first",
                        "%s is the last full voter: no other member has the namespace", m->address);
    if (m && m->voter && !m->journal_only && full + added == 2 && !w->force)
        return cli_fail(c->cli, -EPERM, "cv raft add HOST:PORT first, or use --force",
                        "%s is one of two full voters: if the other is lost, everything is lost", m->address);
    if (c->view.voters.leader == node && m && full > 1)
        raft_change_step(c, STEP_HAND_OVER, node); /* transfer the leadership first, to avoid an election */
    raft_change_step(c, kind, node)->flags = w->force ? LINK_ADMIN_FORCE : 0;
    return CLI_OK;
}

/* Resolves an argument to a member's id. With gone_is_fine, an id or address of no member also gives CLI_OK, and *ret
 * may then be 0. */
static int name_member(struct change_request *w, const char *name, bool gone_is_fine, uint64_t *ret)
{
    const struct raft_view_member *m;
    int r = raft_view_resolve(&w->change.view.voters, name, &m, ret);
    if (r == 0 || (r == -ENOENT && gone_is_fine && (*ret || strchr(name, ':'))))
        return CLI_OK;
    return raft_view_fail_name(w->change.cli, r, name);
}

/* Runs the change, and checks the member's client address. Clients are redirected to the leader's client address. So
 * a wrong one is reported now, while it is easy to correct, rather than when that member leads. */
static int run_and_check(struct change_request *w, const struct raft_step *s)
{
    struct raft_change *c = &w->change;
    char node[17];
    uint64_t there = 0;
    int status = raft_change_run(c);
    if (status != CLI_OK || c->dry_run || !*s->client_address)
        return status;
    int r = cluster_view_who_serves(&c->view, s->client_address, clock_ns() + STARTING_MS * NS_PER_MS, &there);
    if (r == 0 && there == s->node)
        return status;
    raft_node_text(s->node, node);
    cli_say(c->cli,
            "cv %s: clients will look for the master beside %s at %s, and %s\n"
            "  try: start cv-master there; if it serves elsewhere: cv raft set-addr %s %s --clients HOST:PORT\n",
            c->cli->command->name, node, s->client_address, r == 0 ? "another one is there" : "none answers there now",
            SHELL(node), SHELL(s->address));
    return status;
}

/* ---- the commands ----------------------------------------------------------------------------------------------- */

int cmd_raft_add(struct cli *cli, int argc, char **argv)
{
    struct change_request w cleanup(change_request_end) = {.force = false};
    int status = read_request(cli, &w, argc, 1, "the address of which journal?");
    if (status != CLI_OK)
        return status;
    const char *address = argv[0];
    status = check_address(cli, address);
    if (status == CLI_OK)
        status = raft_change_begin(&w.change, cli, CATCH_UP_MS);
    if (status == CLI_OK)
        status = plan_add(&w, address);
    if (status != CLI_OK)
        return status;
    /* Refuse an address that a member with another id already has, since two members must not share one. That member's
     * machine has come back with an empty log. */
    for (uint32_t i = 0; i < w.change.view.voters.count; i++) {
        const struct raft_view_member *m = &w.change.view.voters.members[i];
        char old[17], now[17], hint[100];
        if (strcmp(m->address, address) != 0 || m->id == w.change.steps[0].node)
            continue;
        snprintf(hint, sizeof(hint), "cv raft replace %s %s", raft_node_text(m->id, old), SHELL(address));
        return cli_fail(cli, -EEXIST, hint, "%s is the address of member %s, but node %s answers there", address, old,
                        raft_node_text(w.change.steps[0].node, now));
    }
    return run_and_check(&w, &w.change.steps[0]);
}

int cmd_raft_replace(struct cli *cli, int argc, char **argv)
{
    struct change_request w cleanup(change_request_end) = {.force = false};
    int status = read_request(cli, &w, argc, 2, "which member, and the address of the journal in its place?");
    if (status != CLI_OK)
        return status;
    char **names = argv;
    uint64_t old = 0;
    status = check_address(cli, names[1]);
    if (status == CLI_OK)
        status = raft_change_begin(&w.change, cli, CATCH_UP_MS);
    if (status == CLI_OK)
        status = name_member(&w, names[0], true, &old);
    const struct raft_view_member *m = status == CLI_OK ? raft_view_find(&w.change.view.voters, old) : NULL;
    if (m && m->journal_only)
        w.journal_only = true; /* a journal-only member is replaced by a journal-only one */
    if (status == CLI_OK)
        status = plan_add(&w, names[1]);
    if (status != CLI_OK)
        return status;
    if (old == w.change.steps[0].node)
        return cli_fail(cli, -EINVAL, "a machine that came back empty has a new id: cv-journal rejoin there",
                        "the journal at %s is that member, not a new one", names[1]);
    if (old)
        status = plan_remove(&w, old, STEP_REMOVE);
    return status == CLI_OK ? run_and_check(&w, &w.change.steps[0]) : status;
}

/* Promotes, demotes or removes one member. */
static int change_one(struct cli *cli, int argc, char **argv, enum raft_step_kind kind)
{
    struct change_request w cleanup(change_request_end) = {.force = false};
    uint64_t node = 0;
    int status = read_request(cli, &w, argc, 1, "which member?");
    if (status != CLI_OK)
        return status;
    status = raft_change_begin(&w.change, cli, kind == STEP_PROMOTE ? CATCH_UP_MS : CHANGE_MS);
    if (status == CLI_OK)
        status = name_member(&w, argv[0], kind == STEP_REMOVE, &node);
    if (status != CLI_OK)
        return status;
    if (kind == STEP_PROMOTE) {
        const struct raft_view_member *m = raft_view_find(&w.change.view.voters, node);
        if (m && !m->voter)
            raft_change_step(&w.change, STEP_CATCH_UP, node);
        raft_change_step(&w.change, STEP_PROMOTE, node);
    } else {
        status = plan_remove(&w, node, kind);
    }
    return status == CLI_OK ? raft_change_run(&w.change) : status;
}

int cmd_raft_promote(struct cli *cli, int argc, char **argv)
{
    return change_one(cli, argc, argv, STEP_PROMOTE);
}

int cmd_raft_demote(struct cli *cli, int argc, char **argv)
{
    return change_one(cli, argc, argv, STEP_DEMOTE);
}

int cmd_raft_remove(struct cli *cli, int argc, char **argv)
{
    return change_one(cli, argc, argv, STEP_REMOVE);
}

/* When a journal moves to another host name, moves its master's client address too, if both had the same host name. */
static void follow_journal(const struct raft_view_member *m, struct raft_step *s)
{
    const char *port = m ? strrchr(m->client_address, ':') : NULL;
    if (port && strncmp(m->address, m->client_address, (size_t)(port + 1 - m->client_address)) == 0 &&
        strncmp(m->address, s->address, (size_t)(port + 1 - m->client_address)) != 0)
        snprintf(s->client_address, sizeof(s->client_address), "%.*s%s", (int)(strrchr(s->address, ':') - s->address),
                 s->address, port);
}

int cmd_raft_set_addr(struct cli *cli, int argc, char **argv)
{
    struct change_request w cleanup(change_request_end) = {.force = false};
    uint64_t node = 0;
    int status = read_request(cli, &w, argc, 2, "which member, and its address?");
    if (status != CLI_OK)
        return status;
    char **names = argv;
    status = check_address(cli, names[1]);
    if (status == CLI_OK)
        status = raft_change_begin(&w.change, cli, CHANGE_MS);
    if (status == CLI_OK)
        status = name_member(&w, names[0], false, &node);
    if (status != CLI_OK)
        return status;
    struct raft_step *s = raft_change_step(&w.change, STEP_SET_ADDRESS, node);
    snprintf(s->address, sizeof(s->address), "%s", names[1]);
    if (w.clients)
        snprintf(s->client_address, sizeof(s->client_address), "%s", w.clients);
    else
        follow_journal(raft_view_find(&w.change.view.voters, node), s);
    return run_and_check(&w, s);
}
