/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the credential_process of an AWS profile (aws_process.h). */
#include "ufs/s3/aws_process.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <sys/wait.h>

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/os/descriptors.h"

#define OUTPUT_MAX (64u << 10)
#define POLL_MS    50 /* how soon a stop is noticed */

extern char **environ;

struct output {
    int fd; /* the pipe from the child; -1: it has ended */
    struct buf text;
};

/* Starts the command. The child gets its own process group, so that we can kill its children too, and default signal
 * handling. The shell restores the limit of open files, because posix_spawn() cannot set one. */
static int spawn(const char *command, int out, int err, pid_t *ret)
{
    char script[80];
    snprintf(script, sizeof(script), "ulimit -Sn %" PRIu64 "; exec /bin/sh -c \"$1\" sh", descriptors_original_limit());
    const char *const argv[] = {"sh", "-c", script, "sh", command, NULL};
    posix_spawn_file_actions_t files;
    posix_spawnattr_t how;
    sigset_t none, all;
    sigemptyset(&none);
    sigfillset(&all);
    posix_spawn_file_actions_init(&files);
    posix_spawnattr_init(&how);
    posix_spawn_file_actions_addopen(&files, 0, "/dev/null", O_RDONLY, 0);
    posix_spawn_file_actions_adddup2(&files, out, 1);
    posix_spawn_file_actions_adddup2(&files, err, 2);
    posix_spawnattr_setflags(&how, POSIX_SPAWN_SETPGROUP | POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF);
    posix_spawnattr_setpgroup(&how, 0);
    posix_spawnattr_setsigmask(&how, &none);
    posix_spawnattr_setsigdefault(&how, &all);
    int r = -posix_spawn(ret, "/bin/sh", &files, &how, (char **)(uintptr_t)argv, environ);
    posix_spawnattr_destroy(&how);
    posix_spawn_file_actions_destroy(&files);
    return r;
}

static int take_output(struct output *o)
{
    int r = buf_reserve(&o->text, 4096);
    if (r < 0)
        return r;
    ssize_t n = read(o->fd, o->text.p + o->text.n, 4096);
    if (n <= 0)
        o->fd = close_fd(o->fd);
    else
        o->text.n += (size_t)n;
    return o->text.n > OUTPUT_MAX ? -EFBIG : 0;
}

static int read_outputs(struct output *o, uint64_t until_ns, const _Atomic bool *stop)
{
    int r = 0;
    while (r == 0 && (o[0].fd >= 0 || o[1].fd >= 0)) {
        struct pollfd p[2] = {{.fd = o[0].fd, .events = POLLIN}, {.fd = o[1].fd, .events = POLLIN}};
        if (stop && atomic_load(stop))
            return -ECANCELED;
        if (clock_ns() >= until_ns)
            return -ETIMEDOUT;
        if (poll(p, 2, POLL_MS) <= 0)
            continue;
        for (int i = 0; r == 0 && i < 2; i++)
            if (o[i].fd >= 0 && p[i].revents)
                r = take_output(&o[i]);
    }
    return r;
}

/* Waits for the process. A late one is killed with its children. */
static int wait_for_exit(pid_t pid, struct output *o, uint64_t until_ns, const _Atomic bool *stop, int *ret_status)
{
    int r = read_outputs(o, until_ns, stop);
    pid_t ended = 0;
    while (r == 0 && ended == 0) { /* the output has ended, so the process is about to exit */
        ended = waitpid(pid, ret_status, WNOHANG);
        if (ended == 0)
            poll(NULL, 0, 2);
        if (ended == 0 && clock_ns() >= until_ns)
            r = -ETIMEDOUT;
        if (ended == 0 && stop && atomic_load(stop))
            r = -ECANCELED;
    }
    if (r == 0)
        return 0;
    kill(-pid, SIGKILL);
    while (waitpid(pid, ret_status, 0) < 0 && errno == EINTR)
        ;
    return r;
}

/* Returns the last line that is not empty. */
static struct text last_line(const struct buf *b)
{
    const char *p = (const char *)b->p;
    size_t end = b->n;
    while (end && (p[end - 1] == '\n' || p[end - 1] == '\r' || p[end - 1] == ' '))
        end--;
    size_t start = end;
    while (start && p[start - 1] != '\n')
        start--;
    return (struct text){p + start, (uint32_t)min(end - start, (size_t)160)};
}

static int explain_exit(int r, int status, const struct buf *errors, char *why, size_t size)
{
    struct text said = errors->n ? last_line(errors) : TEXT("");
    if (r == 0 && WIFEXITED(status) && WEXITSTATUS(status) == 0)
        return 0;
    if (r == -ETIMEDOUT)
        snprintf(why, size, "it did not end in time");
    else if (r < 0)
        snprintf(why, size, "%s", strerror(-r));
    else if (WIFEXITED(status))
        snprintf(why, size, "it ended with status %d%s" TEXT_FMT, WEXITSTATUS(status), said.n ? ": " : "",
                 TEXT_ARG(said));
    else
        snprintf(why, size, "signal %d ended it", WTERMSIG(status));
    return r < 0 ? r : -EIO;
}

int aws_process_run(const char *command, uint32_t timeout_ms, const _Atomic bool *stop, struct buf *ret, char *why,
                    size_t size)
{
    int out[2], err[2], status = 0;
    pid_t pid;
    if (pipe2(out, O_CLOEXEC) < 0)
        return explain_exit(-errno, 0, &(struct buf){}, why, size);
    if (pipe2(err, O_CLOEXEC) < 0) {
        int r = -errno;
        close(out[0]);
        close(out[1]);
        return explain_exit(r, 0, &(struct buf){}, why, size);
    }
    int r = spawn(command, out[1], err[1], &pid);
    close(out[1]);
    close(err[1]);
    struct output o[2] = {{.fd = out[0]}, {.fd = err[0]}};
    if (r == 0)
        r = wait_for_exit(pid, o, clock_ns() + timeout_ms * NS_PER_MS, stop, &status);
    close_fd(o[0].fd);
    close_fd(o[1].fd);
    r = explain_exit(r, status, &o[1].text, why, size);
    buf_fini(&o[1].text);
    if (r < 0 && o[0].text.p)
        explicit_bzero(o[0].text.p, o[0].text.n);
    if (r < 0)
        buf_fini(&o[0].text);
    else
        *ret = o[0].text;
    return r;
}
