/* SPDX-License-Identifier: Apache-2.0 */
/* cv free --names: the masters forget the imported files of a tree. Directories stay, since programs may be in them. */
#include <sys/stat.h>

#include "base/error.h"
#include "cli/jobs/job_order.h"
#include "cli/progress/interrupt.h"
#include "cli/rpc/connect.h"
#include "client/rpc/client_query.h"
#include "client/tree/tree_walk.h"
#include "wire/meta_flags.h"

#define FORGET_MS 600000 /* the timeout for one directory with millions of names */

struct forgetting {
    struct cli *cli;
    struct curvine *cv;
    unsigned long long names;
};

int free_names_check(struct job_order *o, struct curvine *cv)
{
    char path[JOB_PATH_SIZE] = "";
    for (struct text paths = o->spec.paths; job_paths_next(&paths, path) > 0;) {
        struct curvine_attr attr;
        const int r = curvine_stat(cv, path, 0, &attr);
        if (r < 0)
            return cli_fail_path(o->cli, r, "free", path);
        if (!S_ISDIR(attr.mode) || !(attr.flags & ATTR_READ_ONLY))
            return cli_usage(o->cli, "':%s' is no directory of a read-only attachment: leave out --names", path);
    }
    return CLI_OK;
}

static int forget_files(const struct tree_entry *e, void *arg)
{
    struct forgetting *f = arg;
    if (interrupted())
        return -ECANCELED;
    if (!S_ISDIR(e->attr.mode) || !(e->attr.flags & ATTR_READ_ONLY))
        return 0;
    const struct msg_compare m = {.head = cli_head(), .inode = e->attr.inode, .flags = COMPARE_FORGET | COMPARE_KNOWN};
    struct buf body cleanup(buf_fini) = {};
    struct msg_compare_response a;
    int r = client_query(f->cv, MSG_compare, msg_compare_desc(), &m, cli_timeout_ms(f->cli, FORGET_MS), &body);
    if (r < 0 || (r = msg_compare_response_decode(body.p, body.n, &a)) < 0)
        return tree_is_gone(r) ? 0 : r;
    f->names += a.gone;
    return 0;
}

int free_names(struct job_order *o, struct curvine *cv)
{
    struct forgetting f = {o->cli, cv};
    char path[JOB_PATH_SIZE] = "", where[JOB_PATH_SIZE];
    int r = 0;
    if (o->pinned_bytes)
        return cli_fail(o->cli, -EBUSY, "cv unpin -r PATH", "forget names, since some of the files are pinned");
    client_disable_store_queries(cv);
    for (struct text paths = o->spec.paths; r == 0 && job_paths_next(&paths, path) > 0;)
        r = tree_walk(cv, path, TREE_BEFORE, UINT32_MAX, forget_files, &f, where, sizeof(where));
    if (o->cli->form < OUT_AS_JSON)
        cli_say(o->cli, "forgot %llu %s\n", f.names, f.names == 1 ? "name" : "names");
    return r < 0 ? cli_fail_path(o->cli, r, "forget the names in", where) : CLI_OK;
}
