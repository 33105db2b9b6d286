/* SPDX-License-Identifier: Apache-2.0 */
/* cv node ok-to-stop checks whether stopping some nodes would cost the quorum or make files unreadable. cv node
 * maintain makes the same check, and then marks the nodes as being in maintenance. The check counts other nodes in
 * maintenance as stopped, since they may stop at any moment. It does the same with slow or failing nodes. */
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/error.h"
#include "cli/node/node_set.h"
#include "cli/rpc/frozen_copies.h"
#include "wire/operate.h"

#define FILES_NAMED 10
#define DEFAULT_MS  (3600 * 1000ull)

struct verdict {
    uint32_t voters, voters_left, masters_left, workers_left;
    bool stops_voter, stops_worker;
    /* The files and bytes that would become unreadable, and the first such inodes. */
    uint64_t files, bytes, named[FILES_NAMED];
};

static bool loses_quorum(const struct verdict *v)
{
    return v->stops_voter && (v->voters_left <= v->voters / 2 || !v->masters_left);
}

static bool is_ok(const struct verdict *v)
{
    return !loses_quorum(v) && !v->files && (v->workers_left || !v->stops_worker);
}

static bool remains(const struct set_node *n)
{
    return n->up && !n->sick && !n->chosen && !n->absent;
}

static void count_nodes(const struct node_set *s, struct verdict *v)
{
    node_set_for_each (n, s) {
        const struct raft_view_member *m = n->role == NODE_VOTER ? raft_view_find(&s->view.voters, n->id) : NULL;
        const bool left = remains(n), votes = m && m->voter;
        v->voters += votes;
        v->voters_left += votes && left;
        v->masters_left += votes && left && m->responded;
        v->workers_left += n->role == NODE_WORKER && left;
        v->stops_voter |= votes && n->chosen;
        v->stops_worker |= n->role == NODE_WORKER && n->chosen && n->up;
    }
}

static void add_file(struct verdict *v, uint64_t inode)
{
    if (v->files++ < FILES_NAMED)
        v->named[v->files - 1] = inode;
}

struct frozen_count {
    struct frozen_search search;
    const struct node_set *set;
    struct verdict *verdict;
};

static bool counts_as_stopped(struct frozen_search *s, uint64_t worker)
{
    node_set_for_each (n, container_of(s, struct frozen_count, search)->set)
        if (n->role == NODE_WORKER && n->id == worker)
            return !remains(n);
    return false;
}

static int add_frozen(struct frozen_search *s, const struct frozen_copy *files, unsigned count)
{
    struct verdict *v = container_of(s, struct frozen_count, search)->verdict;
    for (const struct frozen_copy *f = files; f < files + count; f++)
        if (!f->is_elsewhere && frozen_copy_is_sole(s, f)) {
            add_file(v, f->inode);
            v->bytes += min(f->bytes, f->size);
        }
    return 0;
}

static int count_frozen(const struct node_set *s, bool force, struct verdict *v)
{
    struct frozen_count c = {{s->cv, &s->map, NULL, counts_as_stopped, add_frozen}, s, v};
    const int r = frozen_search_run(&c.search);
    if (r == 0 || r == -CV_CANCELLED || !force)
        return r;
    cli_say(s->cli, "cannot tell whether frozen files stay readable: %s\n", cv_error_text(r));
    return 0;
}

static int count_files(const struct node_set *s, struct verdict *v)
{
    struct buf stopped cleanup(buf_fini) = {}, body cleanup(buf_fini) = {};
    struct msg_stop_check_response page = {};
    uint64_t last = 0;
    node_set_for_each (n, s) {
        uint8_t id[sizeof(n->id)];
        put_le64(id, n->id);
        if (n->role == NODE_WORKER && !remains(n) && buf_append(&stopped, id, sizeof(id)) < 0)
            return -ENOMEM;
    }
    do {
        const struct msg_stop_check m = {cli_head(), {(char *)stopped.p, (uint32_t)stopped.n}, page.inode, page.index};
        int r = cli_query(s->cv, MSG_stop_check, &m, &body, &page);
        if (r < 0)
            return r;
        rec_for_each (drain_block, b, &page.unreadable) {
            if (b.inode != last)
                add_file(v, b.inode);
            v->bytes += b.length;
            last = b.inode;
        }
    } while (page.inode);
    return 0;
}

static int check_stop(struct node_set *s, char **names, bool force, struct verdict *ret)
{
    int status = *names ? node_set_refresh(s) : cli_usage(s->cli, "which host? cv node list shows them");
    for (; status == CLI_OK && *names; names++)
        if (!node_set_choose(s, *names))
            status = cli_fail(s->cli, -ENOENT, "cv node list", "find a node named '%s'", *names);
    if (status != CLI_OK)
        return status;
    *ret = (struct verdict){};
    count_nodes(s, ret);
    int r = ret->stops_worker ? count_files(s, ret) ?: count_frozen(s, force, ret) : 0;
    return r < 0 ? cli_fail(s->cli, r, NULL, "look for the replicas") : CLI_OK;
}

static void explain(const struct node_set *s, const struct verdict *v)
{
    if (loses_quorum(v))
        cli_say(s->cli, "the cluster would stop: %u of %u voters would be left, %u of them with a master\n",
                v->voters_left, v->voters, v->masters_left);
    if (v->stops_worker && !v->workers_left)
        cli_say(s->cli, "no worker would be left\n");
    if (v->files)
        cli_say(s->cli, "files would be unreadable\n  try: cv node drain HOST; for files of a bucket: cv sync flush\n");
    node_set_for_each (n, s)
        if (n->role != NODE_GATEWAY && !n->chosen && !remains(n))
            cli_say(s->cli, "  " TEXT_FMT " is %s\n", TEXT_ARG(n->address),
                    n->absent ? "in maintenance"
                    : n->sick ? "slow or failing: see cv health"
                              : "down or behind");
}

static int print_verdict(const struct node_set *s, const struct verdict *v)
{
    static const struct out_column columns[] = {{"ok_to_stop", OUT_BOOL},         {"keeps_quorum", OUT_BOOL},
                                                {"voters_left", OUT_NUMBER},      {"workers_left", OUT_NUMBER},
                                                {"unreadable_files", OUT_NUMBER}, {"unreadable_bytes", OUT_SIZE}};
    static const struct out_column file_columns[] = {{"path", OUT_TEXT}};
    struct out *o = out_record(columns, array_size(columns)), *files cleanup(out_free_p) = out_table(file_columns, 1);
    char path[PATH_MAX];
    out_number(o, is_ok(v));
    out_colour(o, is_ok(v) ? OUT_GOOD : OUT_BAD);
    out_number(o, !loses_quorum(v));
    out_number(o, v->voters_left);
    out_number(o, v->workers_left);
    out_number(o, v->files);
    out_number(o, v->bytes);
    for (uint64_t i = 0; i < min(v->files, (uint64_t)FILES_NAMED); i++) {
        if (cli_path_of(s->cv, v->named[i], path, sizeof(path)) < 0)
            snprintf(path, sizeof(path), "inode %" PRIu64, v->named[i]);
        out_text(files, path);
    }
    if (v->files || s->cli->form >= OUT_AS_JSON)
        out_nest(o, "examples", take(files));
    int status = cli_print(s->cli, o);
    if (status != CLI_OK || is_ok(v))
        return status;
    explain(s, v);
    return CLI_DEGRADED;
}

int cmd_node_ok_to_stop(struct cli *cli, int argc, char **argv)
{
    struct node_set s cleanup(node_set_fini) = {cli};
    struct verdict v = {};
    return check_stop(&s, argv, false, &v) ?: print_verdict(&s, &v);
}

int cmd_node_maintain(struct cli *cli, int argc, char **argv)
{
    struct node_set s cleanup(node_set_fini) = {cli};
    struct verdict v = {};
    uint64_t ms = cli_number(cli, "for", DEFAULT_MS), until_ns = 0;
    const bool force = cli_flag(cli, "force");
    int r = -CV_CONFLICT;
    while (r == -CV_CONFLICT) {
        int status = check_stop(&s, argv, force, &v);
        if (status != CLI_OK || (!is_ok(&v) && !force))
            return status ?: print_verdict(&s, &v);
        until_ns = s.view.leader->response.wall_ns + ms * NS_PER_MS;
        r = node_set_store(&s, until_ns);
    }
    if (r == 0 && !is_ok(&v))
        explain(&s, &v);
    return r < 0 ? cli_fail(cli, r, NULL, "begin the maintenance") : node_set_print(&s, until_ns);
}
