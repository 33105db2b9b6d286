/* SPDX-License-Identifier: Apache-2.0 */
/* Unmounts and stops a local cluster (local_down.h). */
#include "cli/local/local_down.h"

#include <errno.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/printable.h"
#include "cli/daemons/local.h"
#include "cli/host/process.h"

struct leaving {
    struct cli *cli;
    enum unmount_how how;
    int status;
};

static int unmount_one(const struct host_mount *m, pid_t pid, void *arg)
{
    struct leaving *l = arg;
    l->status = unmount_here(l->cli, m->point, m, l->how);
    if (l->status == CLI_OK)
        print_text(stderr, "%-8s unmounted\n", m->point);
    return l->status == CLI_OK ? 1 : -EBUSY; /* the list of mounts has changed, so the caller starts again */
}

int local_unmount_all(struct cli *cli, const char *dir, enum unmount_how how)
{
    struct leaving l = {.cli = cli, .how = how};
    char point[4096];
    pid_t pid;
    while (local_each_mount(dir, unmount_one, &l) == 1)
        ;
    while (l.status == CLI_OK && (pid = local_hidden_mount(dir, point, sizeof(point))))
        l.status = unmount_elsewhere(cli, point, pid, how);
    return l.status;
}

int local_stop(struct cli *cli, const char *dir)
{
    const uint64_t until = clock_ns() + cli_timeout_ms(cli, LOCAL_DOWN_MS) * NS_PER_MS;
    struct local_daemon daemons[LOCAL_DAEMONS_MAX];
    unsigned n = local_daemons(dir, daemons);
    while (n-- > 0) {
        const struct local_daemon *d = &daemons[n];
        pid_t pid = local_pid(dir, d);
        int r = pid ? process_stop(pid, until) : 0;
        if (r < 0)
            return cli_fail(cli, r, "it is still stopping; see its log, or kill it: nothing acknowledged is lost",
                            "stop %s (pid %d)", d->program, (int)pid);
        fprintf(stderr, pid ? "%-10s stopped\n" : "%-10s did not run\n", d->name);
    }
    return CLI_OK;
}
