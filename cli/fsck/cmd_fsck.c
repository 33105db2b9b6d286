/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cv fsck checks the cluster's metadata and data for damage. With --repair it repairs and checks again, since one
 * repair may expose further damage.
 *
 * A pass lists up to 100,000 findings. It counts an inode's links only after the master has flushed that inode. In a
 * directory with more than 4,096 entries in the master's memory, it misses an entry that the database lacks. It
 * verifies the totals of cv sync status if at most 128 files are queued, and never those of cv cluster status.
 */
#include <errno.h>

#include "base/error.h"
#include "cli/fsck/fsck.h"
#include "cli/rpc/connect.h"
#include "cli/rpc/repair.h"
#include "client/rpc/client_query.h"

#define PATH_SIZE    4400
#define JOBS_DEFAULT 8
#define ROUNDS_MAX   8

static void pass_fini(struct fsck_pass *p)
{
    cluster_map_fini(&p->map);
    free((void *)p->worker_errors);
    id_counts_fini(&p->seen);
    buf_fini(&p->suspects);
    buf_fini(&p->listed);
    fsck_findings_fini(&p->found);
    *p = (struct fsck_pass){.lock = PTHREAD_MUTEX_INITIALIZER};
}

static int check(struct fsck *k)
{
    struct fsck_pass *p = &k->pass;
    pass_fini(p);
    int r = cli_worker_space(k->cli, k->cv, &p->map);
    if (r == 0 && !(p->worker_errors = calloc(p->map.count + 1, sizeof(*p->worker_errors))))
        r = -ENOMEM;
    r = r < 0 ? r : fsck_lost_read(k);
    if (r < 0 || (r = thread_pool_init(&p->pool, "fsck", k->jobs, 0)) < 0)
        return r;
    progress_start(&p->progress, k->cli, "fsck", stderr);
    r = fsck_walk(k);
    r = r < 0 ? r : fsck_links(k);
    r = r < 0 ? r : fsck_leftover_blocks(k);
    if (r < 0)
        p->error = r;
    thread_pool_fini(&p->pool);
    fsck_findings_sort(&p->found);
    r = r < 0 ? r : fsck_name_findings(k);
    progress_stop(&p->progress);
    return r < 0 ? r : fsck_stopped(k);
}

/* Returns whether another round of repairs is due. Harmless findings get only one round of repairs, because a busy
 * cluster always has some. */
static bool has_plan(const struct fsck *k)
{
    for (size_t i = 0; i < k->pass.found.count; i++) {
        const struct fsck_finding *f = &k->pass.found.list[i];
        if (fsck_plan_of(k, f) && (!k->repaired.count || fsck_kinds[f->row.damage].severity != FSCK_HARMLESS))
            return true;
    }
    return false;
}

static int fail(struct fsck *k, int r)
{
    if (r == -ECANCELED || k->repaired.count)
        cli_say(k->cli, "cv fsck: %s after %zu repairs; none is half done\n",
                r == -ECANCELED ? "interrupted" : "stopped", k->repaired.count);
    if (r == -ECANCELED)
        return CLI_FAILED;
    const char *hint = r == -EPERM                          ? "run it as root, or as the user of the masters"
                       : r == -CV_BAD_FORMAT                ? "the way to it is damaged; check everything: cv fsck"
                       : r == -EIO || r == -CV_BAD_CHECKSUM ? "cv health explain MASTER_DAMAGED"
                                                            : NULL;
    return cli_fail(k->cli, r, hint, "check %s", k->path);
}

static int run(struct fsck *k)
{
    int r = check(k);
    while (r == 0 && k->repair && k->rounds < ROUNDS_MAX && has_plan(k) && fsck_confirm(k)) {
        if ((r = fsck_repair(k)) <= 0)
            break;
        r = check(k);
    }
    r = r < 0 ? r : fsck_stopped(k);
    if (r < 0)
        return fail(k, r);
    r = fsck_lost_update(k);
    if (r < 0)
        cli_say(k->cli, "cv fsck: cannot update the lost files that cv health shows: %s\n", cv_error_text(r));
    int status = fsck_report(k);
    if (k->cli->form < OUT_AS_JSON)
        cli_say_short(k->cli, k->cv);
    return status;
}

static int check_flags(const struct fsck *k, int argc)
{
    if (k->inspect == INSPECT_STORE)
        return cli_usage(k->cli, "--quick reads no data, and --bucket compares data: choose one");
    if ((k->delete_lost || k->yes) && !k->repair)
        return cli_usage(k->cli, "--%s needs --repair", k->delete_lost ? "delete-lost" : "yes");
    if (k->accept_stale && !k->repair)
        return cli_usage(k->cli, "--accept-stale needs --repair");
    if (k->accept_stale && k->delete_lost)
        return cli_usage(k->cli, "--accept-stale saves files that --delete-lost would delete: run it first, by itself");
    return argc > 1 ? cli_usage(k->cli, "expected one path at most") : CLI_OK;
}

int cmd_fsck(struct cli *cli, int argc, char **argv)
{
    char path[PATH_SIZE] = ":/";
    struct fsck k = {
        .cli = cli,
        .path = path,
        .inspect = (cli_flag(cli, "quick") ? 0 : INSPECT_CHECKSUMS) | (cli_flag(cli, "bucket") ? INSPECT_STORE : 0),
        .repair = cli_flag(cli, "repair"),
        .delete_lost = cli_flag(cli, "delete-lost"),
        .accept_stale = cli_flag(cli, "accept-stale"),
        .yes = cli_flag(cli, "yes"),
        .jobs = (unsigned)cli_number(cli, "jobs", JOBS_DEFAULT),
    };
    int status = check_flags(&k, argc);
    if (status != CLI_OK)
        return status;
    status = argc ? cli_any_path(cli, argv[0], path + 1, sizeof(path) - 1) : CLI_OK;
    if (status != CLI_OK || (status = cli_connect(cli, &k.cv)) != CLI_OK)
        return status;
    for (size_t n = strlen(path); n > strlen(":/") && path[n - 1] == '/'; n--)
        path[n - 1] = '\0';
    client_disable_store_queries(k.cv);
    status = run(&k);
    pass_fini(&k.pass);
    fsck_findings_fini(&k.repaired);
    curvine_close(k.cv);
    return status;
}
