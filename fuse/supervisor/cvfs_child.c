/* SPDX-License-Identifier: Apache-2.0 */
/* Starts and reaps the supervisor's daemons: see cvfs_child.h. */
#include "fuse/supervisor/cvfs_child.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>

#include "base/cleanup.h"

extern char **environ;

enum { FREE_FD = SUPERVISOR_REPORT_FD + 1, CANNOT_RUN = 127 };

/* The environment without systemd's variables: only the supervisor talks to the service manager. */
static char **environment(void)
{
    size_t count = 0, n = 0;
    while (environ[count])
        count++;
    char **list = calloc(count + 1, sizeof(*list));
    for (size_t i = 0; list && i < count; i++)
        if (strncmp(environ[i], "NOTIFY_SOCKET=", 14) != 0 && strncmp(environ[i], "WATCHDOG_", 9) != 0)
            list[n++] = environ[i];
    return list;
}

/* Executes the daemon, after fork(2) in a process with threads, so it makes only system calls. Blocked signals stay
 * blocked, so none is lost before the daemon reads them. */
static void become_daemon(int program_fd, char **argv, char **env, int link_fd, int report_fd)
{
    static char name[] = SUPERVISOR_DAEMON;
    program_fd = fcntl(program_fd, F_DUPFD_CLOEXEC, FREE_FD);
    link_fd = fcntl(link_fd, F_DUPFD_CLOEXEC, FREE_FD);
    report_fd = report_fd < 0 ? -1 : fcntl(report_fd, F_DUPFD_CLOEXEC, FREE_FD);
    close(SUPERVISOR_REPORT_FD);
    argv[0] = name;
    if (dup2(link_fd, SUPERVISOR_LINK_FD) >= 0 && (report_fd < 0 || dup2(report_fd, SUPERVISOR_REPORT_FD) >= 0))
        fexecve(program_fd, argv, env);
    _exit(CANNOT_RUN);
}

int cvfs_child_start(int program_fd, char **argv, int report_fd, struct cvfs_child *ret)
{
    int ends[2];
    char **env cleanup(freep) = environment();
    if (!env)
        return -ENOMEM;
    int program cleanup(closep) = fcntl(program_fd, F_DUPFD_CLOEXEC, 0);
    if (program < 0 || socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) < 0)
        return -errno;
    int ours cleanup(closep) = ends[0], theirs cleanup(closep) = ends[1];
    pid_t pid = fork();
    if (pid == 0)
        become_daemon(program, argv, env, theirs, report_fd);
    if (pid < 0)
        return -errno;
    *ret = (struct cvfs_child){.fd = take_fd(ours), .program_fd = take_fd(program), .pid = pid};
    return 0;
}

enum supervisor_end cvfs_child_reap(struct cvfs_child *c, int *ret_status)
{
    int status = 0;
    if (c->pid)
        (void)TEMP_FAILURE_RETRY(waitpid(c->pid, &status, 0));
    bool killed = WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL && !c->hung;
    enum supervisor_end end = c->leaving ? SUPERVISOR_LEFT : killed ? SUPERVISOR_KILLED : SUPERVISOR_FAULT;
    close_fd(c->fd);
    close_fd(c->program_fd);
    *c = CVFS_NO_CHILD;
    *ret_status = status;
    return end;
}

void cvfs_child_dismiss(struct cvfs_child *c)
{
    int status;
    if (c->pid)
        kill(c->pid, SIGKILL);
    cvfs_child_reap(c, &status);
}
