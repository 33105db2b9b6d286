/* SPDX-License-Identifier: Apache-2.0 */
/* cv bench runs the same tests in a directory of the namespace or of any file system. It works in a new subdirectory
 * there. */
#include <fcntl.h>
#include <sys/stat.h>

#include "base/error.h"
#include "cli/bench/bench.h"
#include "cli/host/mounts.h"

enum group { META = 1, SMALL = 2, BIG = 4, RANDOM = 8 };
static const char *const group_names[] = {"meta", "small", "big", "random", NULL};

static int run_tests(struct bench *b, struct bench_target *target)
{
    const struct bench_options *o = &b->o;
    uint64_t blocks = o->big_bytes / o->block_bytes, pages = o->big_bytes / BENCH_PAGE;
    const struct {
        uint32_t groups;
        const char *name;
        const struct bench_steps *steps;
        uint64_t ops, bytes, limit_ms;
    } plan[] = {
        {META, "create", &bench_create, o->files},
        {META, "stat", &bench_stat, o->files},
        {META, "open", &bench_open, o->files},
        {META, "rename", &bench_rename, o->files},
        {META, "delete", &bench_delete, o->files},
        {SMALL, "small write", &bench_create, o->files, o->small_bytes},
        {SMALL, NULL, &bench_forget, o->files},
        {SMALL, "small read", &bench_open, o->files, o->small_bytes},
        {SMALL, NULL, &bench_remove, o->files},
        {BIG | RANDOM, o->groups & BIG ? "big write" : NULL, &bench_write, blocks, o->block_bytes},
        {BIG, NULL, &bench_forget, o->threads},
        {BIG, "big read", &bench_read, blocks, o->block_bytes},
        {RANDOM, NULL, &bench_forget, o->threads},
        {RANDOM, "random read", &bench_random_read, pages, BENCH_PAGE, BENCH_RANDOM_MS},
        {RANDOM, "random write", &bench_random_write, pages, BENCH_PAGE, BENCH_RANDOM_MS},
        {BIG | RANDOM, NULL, &bench_remove, o->threads},
    };
    int r = 0;
    for (uint64_t run = 0; run < o->runs; run++)
        for (size_t i = 0; r == 0 && i < array_size(plan); i++)
            if (plan[i].groups & o->groups)
                r = bench_run(b, &(struct bench_test){plan[i].name, plan[i].steps, target, o->threads, plan[i].ops,
                                                      plan[i].bytes, plan[i].limit_ms});
    if (r < 0)
        (void)target->clear(target); /* a failure here shows when the directory is removed */
    return r;
}

static int conclude(struct bench *b, int r, int removed, const char *dir)
{
    int status = bench_report(b, r, NULL);
    return removed < 0 ? cli_fail(b->cli, removed, NULL, "remove %s, which stays", dir) : status;
}

static int in_namespace(struct bench *b, const char *dir)
{
    struct curvine *cv cleanup(curvine_closep) = NULL;
    struct bench_library library;
    const char *path;
    uint64_t inode;
    int status =
        b->o.direct ? cli_usage(b->cli, "--direct is for local directories") : cli_path(b->cli, b->target, &path);
    if (status != CLI_OK || (status = cli_connect(b->cli, &cv)) != CLI_OK)
        return status;
    path = dir + 1;
    b->through = "library";
    bench_watch_start(b->cli, dir);
    int r = curvine_mkdir(cv, path, 0700);
    if (r < 0)
        return bench_report(b, r, NULL);
    r = curvine_resolve(cv, path, 0, &inode, NULL);
    if (r == 0) {
        bench_library_init(&library, cv, inode);
        r = run_tests(b, &library.target);
    }
    return conclude(b, r, curvine_rmdir(cv, path), dir);
}

/* Finds the mount that holds a directory. */
static bool find_mount(const char *dir, struct host_mount *ret)
{
    char path[PATH_MAX];
    if (!realpath(dir, path))
        return false;
    for (char *slash; (slash = strrchr(path, '/'));) {
        *slash = 0;
        if (mounts_find(*path ? path : "/", ret) == 0)
            return true;
    }
    return false;
}

static int in_directory(struct bench *b, const char *dir)
{
    static struct host_mount mount;
    struct bench_local local;
    bench_watch_start(b->cli, dir);
    if (mkdir(dir, 0700) < 0)
        return bench_report(b, -errno, NULL);
    b->through = find_mount(dir, &mount) ? mount.type : NULL;
    bench_local_init(&local, open(dir, O_DIRECTORY | O_CLOEXEC));
    local.target.open_flags = b->o.direct ? O_DIRECT : 0;
    int r = local.dir_fd < 0 ? -errno : run_tests(b, &local.target);
    closep(&local.dir_fd);
    return conclude(b, r, rmdir(dir) < 0 ? -errno : 0, dir);
}

int cmd_bench(struct cli *cli, int argc, char **argv)
{
    struct bench b;
    char dir[PATH_MAX];
    int status = bench_init(&b, cli, group_names);
    if (status != CLI_OK)
        return status;
    b.target = argv[0];
    if (argc != 1 || !*b.target)
        return cli_usage(cli, "expected one directory: :/PATH of the namespace, or a local one");
    if (strstr(b.target, "://"))
        return cli_usage(cli, "that is a bucket: cv bench ufs URI measures it");
    b.o.big_bytes -= b.o.big_bytes % (b.o.threads * b.o.block_bytes);
    if (!b.o.big_bytes && b.o.groups & (BIG | RANDOM))
        return cli_usage(cli, "--size is less than one --block for each of the --threads");
    if (snprintf(dir, sizeof(dir), "%s%s%s", b.target, b.target[strlen(b.target) - 1] == '/' ? "" : "/", b.scratch) >=
        (int)sizeof(dir))
        return cli_fail(cli, -ENAMETOOLONG, NULL, "%s", b.target);
    return b.target[0] == ':' ? in_namespace(&b, dir) : in_directory(&b, dir);
}
