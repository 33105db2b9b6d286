/* SPDX-License-Identifier: Apache-2.0 */
/* Probes a FUSE mount from a child process (mount_probe.h). */
#include "base/os/mount_probe.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/cleanup.h"

static int query_figures(const char *point)
{
    struct statfs st;
    return statfs(point, &st);
}

static int query_root(const char *point)
{
    struct statx st;
    return statx(AT_FDCWD, point, AT_STATX_FORCE_SYNC, STATX_BASIC_STATS, &st);
}

/* Calls question() on the mount point in the forked child, which may call only async-signal-safe functions. Closes
 * stdout and stderr first, so that a child that hangs does not hold them open. */
static void run_in_child(int (*question)(const char *), const char *point, int response_fd)
{
    for (int fd = STDOUT_FILENO; fd <= STDERR_FILENO; fd++)
        if (fd != response_fd)
            close(fd);
    int error = question(point) < 0 ? errno : 0;
    if (error == ECONNABORTED) /* the server died while we waited for it */
        error = ENOTCONN;
    ssize_t n = write(response_fd, &error, sizeof(error));
    _exit(n == sizeof(error) ? 0 : 1);
}

static int probe(int (*question)(const char *), const char *point, uint32_t wait_ms)
{
    int pair[2], error = ETIMEDOUT;
    if (pipe2(pair, O_CLOEXEC) < 0)
        return -errno;
    pid_t pid = fork();
    if (pid == 0)
        run_in_child(question, point, pair[1]);
    close(pair[1]);
    struct pollfd p = {.fd = pair[0], .events = POLLIN};
    if (pid < 0)
        error = errno;
    else if (poll(&p, 1, (int)wait_ms) == 1 && read(pair[0], &error, sizeof(error)) != sizeof(error))
        error = EIO;
    close(pair[0]);
    if (pid > 0) {
        /* After a timeout, do not wait for the child, which may hang in the kernel. It exits when the mount's server
         * responds or ends. */
        kill(pid, SIGKILL);
        waitpid(pid, NULL, error == ETIMEDOUT ? WNOHANG : 0);
    }
    return -error;
}

int mount_probe(const char *point, uint32_t wait_ms)
{
    return probe(query_figures, point, wait_ms);
}

int mount_probe_root(const char *point, uint32_t wait_ms)
{
    return probe(query_root, point, wait_ms);
}
