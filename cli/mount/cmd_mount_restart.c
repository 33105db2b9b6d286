/* SPDX-License-Identifier: Apache-2.0 */
/* cv mount restart replaces the daemon that serves a mount, by a request to the mount's supervisor process. */
#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/printable.h"
#include "cli/host/mounts.h"
#include "cli/mount/mount.h"
#include "cli/rpc/connect.h"
#include "io/net.h"
#include "rpc/rpc_supervisor.h"

#define RESTART_MS 40000
#define AGAIN_MS   20

struct restarting {
    struct cli *cli;
    const char *program; /* "": the program that the mount was started with */
    struct out *out;
    int status;
};

/* Sends one restart request to the mount's supervisor. Errors: -ECONNREFUSED the mount has no supervisor;
 * -CV_DEADLINE; -CV_CLOSED; errno. */
static int request_once(pid_t pid, const char *program, uint64_t until_ms, struct supervisor_message *ret)
{
    char name[64];
    struct net_credentials peer;
    snprintf(name, sizeof(name), SUPERVISOR_SOCKET, (int)pid);
    int fd cleanup(closep) = supervisor_connect(name);
    if (fd < 0)
        return fd;
    if (net_credentials(fd, &peer) < 0 || peer.pid != pid) /* any process could bind this socket's name */
        return -ECONNREFUSED;
    /* If the send fails, still read the response: the supervisor may have refused us already. */
    (void)supervisor_send(fd, SUPERVISOR_RESTART, 0, program, NULL, 0);
    uint64_t now_ms = clock_ms();
    if (poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, (int)(max(until_ms, now_ms) - now_ms)) <= 0)
        return -CV_DEADLINE;
    int r = supervisor_receive(fd, ret);
    supervisor_message_fini(ret);
    return r;
}

static int request_restart(const struct restarting *t, pid_t pid, struct supervisor_message *ret)
{
    uint64_t until_ms = clock_ms() + cli_timeout_ms(t->cli, RESTART_MS);
    for (;;) {
        int r = request_once(pid, t->program, until_ms, ret);
        if (r < 0 || ret->value != -CV_BUSY || clock_ms() + AGAIN_MS >= until_ms)
            return r;
        nanosleep(&(struct timespec){.tv_nsec = AGAIN_MS * NS_PER_MS}, NULL);
    }
}

static int restart(struct restarting *t, const char *point)
{
    struct supervisor_message m = {};
    pid_t pid = mounts_server(point, NULL, NULL, 0);
    if (!pid)
        return cli_fail(t->cli, -ENOTCONN, "the same cv mount brings it back", "no cv-fuse serves '%s'", point);
    int r = request_restart(t, pid, &m);
    if (r == -ECONNREFUSED) {
        cli_say(t->cli,
                "cv mount restart: the cv-fuse of '%s' (pid %d) has no supervisor here: it may run in a "
                "container\n  try: cv umount %s, and mount it again\n",
                point, (int)pid, SHELL(point));
        return CLI_FAILED;
    }
    if (r < 0)
        return cli_fail(t->cli, r, "see the mount's log; the restart may still happen", "restart '%s'", point);
    if (m.value < 0) {
        print_text(stderr, "cv mount restart: '%s' keeps its daemon: %s (%s)\n", point, m.text, failure_name(m.value));
        return CLI_FAILED;
    }
    out_text(t->out, point);
    out_number(t->out, (uint64_t)pid);
    out_number(t->out, strtoull(m.text, NULL, 10));
    return CLI_OK;
}

/* Restarts the daemon of one mount. Skips bind mounts, which have no cv-fuse of their own, and mounts whose cv-fuse has
 * died. */
static int restart_each(const struct host_mount *m, void *arg)
{
    struct restarting *t = arg;
    if (m->ours && mounts_server(m->point, NULL, NULL, 0))
        t->status = max(t->status, restart(t, m->point));
    return 0;
}

static int restart_directory(struct restarting *t, const char *directory)
{
    char point[PATH_MAX];
    struct host_mount m;
    int r = mounts_absolute(directory, point, sizeof(point));
    if (r == 0)
        r = mounts_find(point, &m);
    if (r < 0 || !m.ours)
        return cli_fail(t->cli, r < 0 ? r : -EINVAL, "cv mount lists what is mounted", "'%s' is not a Curvine mount",
                        directory);
    return restart(t, point);
}

int cmd_mount_restart(struct cli *cli, int argc, char **argv)
{
    static const struct out_column columns[] = {
        {"mount_point", OUT_TEXT}, {"pid", OUT_NUMBER}, {"daemon_pid", OUT_NUMBER}};
    char program[PATH_MAX] = "";
    const bool all = cli_flag(cli, "all");
    for_each_flag (f, cli, "program")
        if (!realpath(f->value, program))
            return cli_fail(cli, -errno, NULL, "--program %s", f->value);
    if (argc != !all)
        return cli_usage(cli, "expected the directory of a mount, or --all");
    struct restarting t = {.cli = cli, .program = program, .out = out_table(columns, array_size(columns))};
    if (all)
        mounts_each(restart_each, &t);
    else
        t.status = restart_directory(&t, argv[0]);
    if (t.status != CLI_OK && !all) {
        out_free(t.out);
        return t.status;
    }
    return max(t.status, cli_print(cli, t.out));
}
