/* SPDX-License-Identifier: Apache-2.0 */
/* Inspects the daemons that are installed on this host, and advises how to start them (host.h). */
#include "cli/daemons/host.h"

#include <errno.h>
#include <pwd.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/error.h"
#include "base/printable.h"
#include "cli/release.h"
#include "conf/data_dirs.h"
#include "conf/dir_lock.h"
#include "conf/program.h"

static enum host_state inspect_dir(const char *dir)
{
    int empty = data_dir_is_empty(dir);
    if (empty)
        return empty < 0 ? HOST_HIDDEN : HOST_UNFORMATTED;
    pid_t holder;
    int r = dir_lock_holder(dir, &holder);
    return r < 0 ? HOST_HIDDEN : r ? HOST_RUNNING : HOST_STOPPED;
}

int host_inspect(struct cli *cli, struct host_daemon ret[HOST_DAEMONS])
{
    const struct config *config;
    struct data_dir dirs[DATA_DIRS];
    if (cli_config(cli, &config) < 0)
        return CLI_USAGE;
    int r = data_dirs_find(config, dirs);
    if (r < 0)
        return cli_fail(cli, r, NULL, "find this host's data directories");
    for (size_t i = 0; i < HOST_DAEMONS; i++) {
        char path[4096];
        ret[i] = (struct host_daemon){.name = dirs[i].section, .program = dirs[i].program};
        memcpy(ret[i].dir, dirs[i].path, sizeof(ret[i].dir));
        program_path(dirs[i].program, path, sizeof(path));
        if (path[0] == '/')
            ret[i].state = inspect_dir(ret[i].dir);
    }
    return CLI_OK;
}

int host_cluster(const struct host_daemon *d, struct uuid *ret)
{
    struct data_dir dir = {.section = d->name, .program = d->program};
    memcpy(dir.path, d->dir, sizeof(dir.path));
    return d->state == HOST_ABSENT || d->state == HOST_UNFORMATTED ? -CV_NOT_FORMATTED : data_dir_cluster(&dir, ret);
}

const struct passwd *host_user(void)
{
    return geteuid() == 0 ? getpwnam(HOST_USER) : NULL;
}

const char *host_state_name(enum host_state state)
{
    static const char *const names[] = {[HOST_ABSENT] = "not installed",
                                        [HOST_UNFORMATTED] = "not formatted",
                                        [HOST_STOPPED] = "formatted, does not run",
                                        [HOST_RUNNING] = "runs",
                                        [HOST_HIDDEN] = "cannot be looked at (be root)"};
    return names[state];
}

bool host_is_one(struct cli *cli, const struct host_daemon daemons[HOST_DAEMONS])
{
    bool any = false;
    char dir[4096];
    for (size_t i = 0; i < HOST_DAEMONS; i++)
        any |= daemons[i].state != HOST_ABSENT;
    return any && !cli->masters && !cli->dir && !cli_is_local(cli, dir, sizeof(dir)) && !release_find(cli, NULL);
}

void host_advise(struct cli *cli, const struct host_daemon daemons[HOST_DAEMONS])
{
    bool unformatted = false, hidden = false, stopped = false, runs = false;
    fprintf(stderr, "  on this host:\n");
    for (size_t i = 0; i < HOST_DAEMONS; i++) {
        enum host_state s = daemons[i].state;
        if (s == HOST_ABSENT)
            continue;
        print_text(stderr, "    %-10s  %s: %s\n", daemons[i].program, daemons[i].dir, host_state_name(s));
        unformatted |= s == HOST_UNFORMATTED;
        stopped |= s == HOST_STOPPED;
        hidden |= s == HOST_HIDDEN;
        runs |= s == HOST_RUNNING;
    }
    if (unformatted && !stopped && !runs && !cli_config_path(cli)) { /* no package has installed a configuration file */
        cli_say(cli,
                "  next: cv local up                    (a cluster of your own, in ~/.curvine)\n"
                "     or: cv cluster init --single      (the daemons of this host, with data in /var/lib/curvine)\n");
    } else if (unformatted && (stopped || runs)) {
        cli_say(cli, "  next: cv cluster init\n");
    } else if (unformatted) {
        cli_say(cli, "  next: cv cluster init --single                (this host alone)\n"
                     "     or: cv cluster init --peers A:8996,B:8996,C:8996   (on the others also --cluster-id ID)\n");
    } else if (stopped) {
        fprintf(stderr, "  next: systemctl enable --now curvine.target");
        for (size_t i = 0; i < HOST_DAEMONS; i++)
            if (daemons[i].state == HOST_STOPPED)
                print_text(stderr, " %s", daemons[i].program);
        print_text(stderr, "\n  if one ends again: journalctl -u %s -n 20\n", daemons[0].program);
    } else if (hidden) {
        cli_say(cli, "  next: sudo cv cluster status\n");
    } else {
        fprintf(stderr, "  next: journalctl -u cv-journal -u cv-master -n 20\n");
    }
}
