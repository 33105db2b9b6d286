/* SPDX-License-Identifier: Apache-2.0 */
/* Runs each check of cv doctor in a child process. A hung disk blocks a process forever, whatever signal it gets, so cv
 * does not wait for a child that hangs. A thread would not do, because a process with a blocked thread cannot exit. */
#include "cli/doctor/doctor.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"

static const struct row {
    const char *name, *hangs;
    void (*check)(struct doctor *d);
} rows[DOCTOR_CHECKS] = {
#define DOCTOR(name, hangs) {#name, hangs, doctor_check_##name},
#include "cli/doctor/doctor.def"
#undef DOCTOR
};

struct check_process {
    pid_t pid; /* the check's process; 0: the check was not selected */
    int from;
    unsigned findings;
};

const char *doctor_name(enum doctor_check check)
{
    return rows[check].name;
}

/* Runs one check in the child process. Its stderr is discarded, because the findings repeat the errors that cv's shared
 * functions print there. */
static _Noreturn void run(struct cli *cli, const struct row *row, uint32_t deadline_ms, int to)
{
    struct doctor d = {.cli = cli, .to = to, .deadline_ns = clock_ns() + deadline_ms * NS_PER_MS};
    int null = open("/dev/null", O_RDWR | O_CLOEXEC);
    setpgid(0, 0);
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    for (int fd = STDIN_FILENO; null >= 0 && fd <= STDERR_FILENO; fd++)
        dup2(null, fd);
    cli->timeout_ms = deadline_ms / 2; /* leaves time to report a master that does not respond */
    row->check(&d);
    _exit(0);
}

static int start(struct cli *cli, const struct row *row, uint32_t deadline_ms, struct check_process *p)
{
    int ends[2];
    if (pipe2(ends, O_CLOEXEC) < 0)
        return -errno;
    pid_t pid = fork();
    if (pid == 0)
        run(cli, row, deadline_ms, ends[1]);
    int r = pid < 0 ? -errno : 0;
    close(ends[1]);
    if (r < 0) {
        close(ends[0]);
        return r;
    }
    setpgid(pid, pid); /* parent and child both call this, since either may run first */
    *p = (struct check_process){.pid = pid, .from = ends[0]};
    return 0;
}

/* Reads the next finding. Returns 1, 0 at the end, or -ETIME. */
static int next_finding(struct check_process *p, uint64_t deadline_ns, struct doctor_finding *ret)
{
    struct pollfd ready = {.fd = p->from, .events = POLLIN};
    for (;;) {
        uint64_t now = clock_ns();
        int n = poll(&ready, 1, deadline_ns > now ? (int)((deadline_ns - now) / NS_PER_MS) + 1 : 0);
        if (n > 0)
            return read(p->from, ret, sizeof(*ret)) == (ssize_t)sizeof(*ret);
        if (n == 0)
            return -ETIME;
    }
}

/* Kills the child, and reaps it if it has ended. It does not wait, because the child may hang. */
static void end_child(struct check_process *p)
{
    kill(-p->pid, SIGKILL);
    close(p->from);
    waitpid(p->pid, NULL, WNOHANG);
    p->pid = 0;
}

int doctor_run(struct cli *cli, const bool wanted[DOCTOR_CHECKS], uint32_t deadline_ms,
               void (*each)(enum doctor_check check, const struct doctor_finding *f, void *arg), void *arg)
{
    struct check_process patients[DOCTOR_CHECKS] = {};
    uint64_t deadline_ns = clock_ns() + deadline_ms * NS_PER_MS;
    int r = 0;
    for (unsigned i = 0; r == 0 && i < DOCTOR_CHECKS; i++)
        if (wanted[i])
            r = start(cli, &rows[i], deadline_ms, &patients[i]);
    for (unsigned i = 0; i < DOCTOR_CHECKS; i++) {
        struct check_process *p = &patients[i];
        struct doctor_finding f;
        int more = 0;
        if (!p->pid)
            continue;
        for (; r == 0 && (more = next_finding(p, deadline_ns, &f)) > 0; p->findings++)
            each((enum doctor_check)i, &f, arg);
        if (r == 0 && (more < 0 || !p->findings)) {
            f = (struct doctor_finding){.state = DOCTOR_WRONG};
            snprintf(f.found, sizeof(f.found),
                     more < 0 ? "no answer within %u ms" : "the check ended without an answer", deadline_ms);
            snprintf(f.action, sizeof(f.action), "%s", more < 0 ? rows[i].hangs : "");
            each((enum doctor_check)i, &f, arg);
        }
        end_child(p);
    }
    return r;
}
