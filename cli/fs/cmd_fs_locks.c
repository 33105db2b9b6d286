/* SPDX-License-Identifier: Apache-2.0 */
/* cv fs locks lists the holders of a file's locks, and the waiters. */
#include <limits.h>

#include "cli/rpc/connect.h"
#include "client/rpc/client_query.h"
#include "lock/lock_table.h"

static const struct out_column columns[] = {
    {"state", OUT_TEXT},   {"kind", OUT_TEXT},        {"type", OUT_TEXT},
    {"first", OUT_NUMBER}, {"last", OUT_NUMBER},      {"host", OUT_TEXT},
    {"pid", OUT_NUMBER},   {"mount_point", OUT_TEXT}, {"session", OUT_TEXT, .wide = true},
};

static void add_entry(struct out *o, const struct rec_lock_entry *e)
{
    out_text(o, e->waits ? "waits" : "holds");
    out_text(o, e->lock.flock ? "flock" : "fcntl");
    out_text(o, e->lock.type == LOCK_EXCLUSIVE ? "write" : "read");
    out_number(o, e->lock.first);
    if (e->lock.last == LOCK_END)
        out_text(o, NULL);
    else
        out_number(o, e->lock.last);
    out_text_of(o, e->host);
    out_number(o, e->lock.pid);
    out_text_of(o, e->mount_point);
    out_id(o, e->session);
}

int cmd_fs_locks(struct cli *cli, int argc, char **argv)
{
    struct curvine *cv cleanup(curvine_closep) = NULL;
    struct buf body cleanup(buf_fini) = {};
    struct msg_locks_list m = {.head = cli_head()};
    struct msg_locks_list_response a;
    char path[PATH_MAX];
    if (argc != 1)
        return cli_usage(cli, "expected one path");
    int status = cli_any_path(cli, argv[0], path, sizeof(path));
    if (status == CLI_OK)
        status = cli_connect(cli, &cv);
    if (status != CLI_OK)
        return status;
    int r = curvine_resolve(cv, path, CURVINE_FOLLOW, &m.inode, NULL);
    if (r == 0)
        r = client_query(cv, MSG_locks_list, msg_locks_list_desc(), &m, 0, &body);
    if (r == 0)
        r = msg_locks_list_response_decode(body.p, body.n, &a);
    if (r != 0)
        return cli_fail_path(cli, r, "list the locks of", path);
    struct out *o = out_table(columns, array_size(columns));
    rec_for_each (lock_entry, e, &a.entries)
        add_entry(o, &e);
    status = cli_print(cli, o);
    if (a.more)
        cli_say(cli, "%llu more are not shown\n", (unsigned long long)a.more);
    if (a.unreported)
        cli_say(cli, "the leader is new and grants no lock yet; clients that must tell theirs or time out: %u\n",
                a.unreported);
    return status;
}
