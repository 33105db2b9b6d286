/* SPDX-License-Identifier: Apache-2.0 */
/* cv local up, down and status manage a cluster on this machine. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/file.h"
#include "base/printable.h"
#include "cli/daemons/local.h"
#include "cli/host/process.h"
#include "cli/local/local_down.h"
#include "cli/mount/mount.h"
#include "cli/rpc/unsaved.h"

static int find_dir(struct cli *cli, char *dir, size_t size)
{
    int r = config_local_dir(cli->dir, dir, size);
    if (r == -ENAMETOOLONG)
        return cli_fail(cli, r, "unix sockets live in it, whose names are short: choose --dir of at most 80 bytes",
                        "directory");
    return r < 0 ? cli_fail(cli, r, "say which: --dir DIR", "directory") : CLI_OK;
}

/* ---- up --------------------------------------------------------------------------------------------------------- */

int cmd_local_up(struct cli *cli, int argc, char **argv)
{
    const uint64_t capacity = cli_number(cli, "capacity", 0);
    const unsigned masters = (unsigned)cli_number(cli, "masters", 0), workers = (unsigned)cli_number(cli, "workers", 0);
    const bool gateway = cli_flag(cli, "gateway");
    static char dir[4096]; /* static, because cli->dir borrows it */
    int status = find_dir(cli, dir, sizeof(dir));
    if (status != CLI_OK)
        return status;
    bool there = config_local_is_set_up(dir);
    if (capacity && (status = local_check_capacity(cli, dir, capacity)) != CLI_OK)
        return status;
    if (there && masters && masters != local_masters(dir))
        return cli_usage(cli, "the cluster in '%s' is there, with %u: choose another --dir", dir, local_masters(dir));
    if (there && workers && workers != local_workers(dir))
        return cli_usage(cli, "the cluster in '%s' is there, with %u: choose another --dir", dir, local_workers(dir));
    status = local_up(cli, dir, (struct local_size){max(masters, 1u), max(workers, 1u), capacity}, gateway);
    status = status ?: mounts_restore(cli, dir, !cli_flag(cli, "mounts"));
    if (status != CLI_OK)
        return status;
    cli_say(cli, "\nTry it:    cv fs put FILE :/ && cv fs ls\n"
                 "Attach:    cv mount file:///SOME/DIR :/data     (or s3://BUCKET, see cv help mount)\n"
                 "Mount:     cv mount :/ /SOME/EMPTY/DIR\n"
                 "See it:    cv cluster status\n"
                 "Stop it:   cv local down\n");
    return gateway ? local_show_gateway(cli, dir) : CLI_OK;
}

/* ---- down ------------------------------------------------------------------------------------------------------- */

static int unmount_all(struct cli *cli, const char *dir, enum unmount_how how)
{
    const int status = local_unmount_all(cli, dir, how);
    if (status != CLI_OK)
        cli_say(
            cli,
            "cv local down: nothing was stopped\n  try: cv local down --force (programs that use the mounts fail)\n");
    return status;
}

/* Stops the daemons of a local cluster whose directory was deleted. It removes the mounts only if the configuration is
 * gone too, because a directory that still has one may belong to an installed cluster. */
static int stop_deleted(struct cli *cli, const char *dir, enum unmount_how how)
{
    char config[LOCAL_DIR_MAX + 32];
    unsigned stopped = 0;
    local_config(dir, 1, config, sizeof(config));
    int status = access(config, F_OK) < 0 ? unmount_all(cli, dir, how) : CLI_OK;
    status =
        status ?: local_stop_leftovers(cli, dir, clock_ns() + cli_timeout_ms(cli, LOCAL_DOWN_MS) * NS_PER_MS, &stopped);
    return status != CLI_OK || stopped ? status
                                       : cli_fail(cli, -ENOENT, "which one? --dir DIR", "no cluster in '%s'", dir);
}

int cmd_local_down(struct cli *cli, int argc, char **argv)
{
    const enum unmount_how how = cli_flag(cli, "force") ? UNMOUNT_FORCE : UNMOUNT_NORMAL;
    static char dir[4096]; /* static, because cli->dir borrows it */
    int status = find_dir(cli, dir, sizeof(dir));
    if (status != CLI_OK)
        return status;
    if (!config_local_is_set_up(dir))
        return stop_deleted(cli, dir, how);
    status = unmount_all(cli, dir, how);
    if (status != CLI_OK)
        return status;
    struct local_daemon daemons[LOCAL_DAEMONS_MAX];
    unsigned n = local_daemons(dir, daemons), running = 0;
    for (unsigned i = 0; i < n; i++)
        running += local_pid(dir, &daemons[i]) != 0;
    cli->dir = dir;
    if (running)
        cli_say_unsaved(cli, ":/", "keep the cluster's directory; to save them: cv local up, then cv sync flush");
    return local_stop(cli, dir);
}

/* ---- status ----------------------------------------------------------------------------------------------------- */

/* Reads a process's resident bytes and uptime from /proc. */
static bool process_facts(pid_t pid, uint64_t *rss, uint64_t *uptime_ms)
{
    char path[64];
    struct buf text cleanup(buf_fini) = {};
    unsigned long long pages = 0, start = 0;
    snprintf(path, sizeof(path), "/proc/%d/stat", (int)pid);
    const char *p = file_read_whole(path, 4096, &text) == 0 ? strrchr((const char *)text.p, ')') : NULL;
    /* The fields after the name are: 3 state ... 22 start, 23 size, 24 resident pages. */
    if (!p ||
        sscanf(p + 1, " %*c %*d %*d %*d %*d %*d %*u %*u %*u %*u %*u %*u %*u %*d %*d %*d %*d %*d %*d %llu %*u %llu",
               &start, &pages) != 2)
        return false;
    *rss = pages * (uint64_t)sysconf(_SC_PAGESIZE);
    uint64_t began_ms = start * 1000 / (uint64_t)sysconf(_SC_CLK_TCK), now_ms = clock_ms();
    *uptime_ms = now_ms > began_ms ? now_ms - began_ms : 0;
    return true;
}

static void add_process(struct out *o, const char *name, pid_t pid)
{
    uint64_t rss, uptime_ms;
    out_text(o, name);
    out_text(o, pid ? "running" : "stopped");
    out_colour(o, pid ? OUT_GOOD : OUT_BAD);
    if (pid && process_facts(pid, &rss, &uptime_ms)) {
        out_number(o, (uint64_t)pid);
        out_number(o, uptime_ms);
        out_number(o, rss);
        return;
    }
    for (int i = 0; i < 3; i++)
        out_text(o, NULL);
}

static int add_mount(const struct host_mount *m, pid_t pid, void *arg)
{
    char name[4200];
    snprintf(name, sizeof(name), "cv-fuse %s", m->point);
    add_process(arg, name, pid);
    out_text(arg, NULL);
    return 0;
}

int cmd_local_status(struct cli *cli, int argc, char **argv)
{
    static const struct out_column columns[] = {
        {"daemon", OUT_TEXT},     {"state", OUT_TEXT},  {"pid", OUT_NUMBER},
        {"uptime", OUT_DURATION}, {"memory", OUT_SIZE}, {"log", OUT_TEXT},
    };
    char dir[4096], log[4200];
    int status = find_dir(cli, dir, sizeof(dir));
    if (status != CLI_OK)
        return status;
    if (!config_local_is_set_up(dir))
        return cli_fail(cli, -ENOENT, "make one: cv local up", "no cluster in '%s'", dir);
    struct out *o = out_table(columns, array_size(columns));
    struct local_daemon daemons[LOCAL_DAEMONS_MAX];
    unsigned running = 0, all = local_daemons(dir, daemons);
    for (const struct local_daemon *d = daemons; d < daemons + all; d++) {
        pid_t pid = local_pid(dir, d);
        char name[32];
        snprintf(name, sizeof(name), "cv-%.23s", d->name);
        add_process(o, name, pid);
        running += pid != 0;
        snprintf(log, sizeof(log), "%s/log/%.23s.log", dir, d->name);
        out_text(o, log);
    }
    local_each_mount(dir, add_mount, o);
    status = cli_print(cli, o);
    if (status == CLI_OK && running < all) {
        cli_say(cli, "\n  try: cv local up\n");
        status = running ? CLI_DEGRADED : CLI_UNREACHABLE;
    }
    return status;
}
