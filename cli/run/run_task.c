/* SPDX-License-Identifier: Apache-2.0 */
/* A task of cv run: finds or forks the agent of its host, runs the command, and waits for the agent's end (run.h). */
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "base/clock.h"
#include "base/os/descriptors.h"
#include "base/error.h"
#include "base/old_glibc.h"
#include "base/printable.h"
#include "cli/host/process.h"
#include "cli/run/run.h"
#include "io/net.h"

enum { CANNOT_RUN = 126, NOT_FOUND = 127, BY_SIGNAL = 128 }; /* exit statuses, as a shell has them */

struct task {
    struct run *run;
    char **command;
    sigset_t mask_before;
    int agent_fd, signal_fd;
    pid_t agent; /* 0: another task has forked it */
    pid_t child; /* 0: the command does not run */
    bool has_ended;
    int status;
};

static void send_message(int fd, enum run_message_kind kind, uint32_t value)
{
    (void)send(fd, &(struct run_message){kind, value}, sizeof(struct run_message), MSG_NOSIGNAL);
}

/* ---- the agent ---- */

/* Opens and locks the cluster's directory. Errors: -EAGAIN an agent has it, or is removing it. */
static int lock_dir(const struct run *run)
{
    char parent[sizeof(run->dir)];
    struct stat st;
    dirname(strcpy(parent, run->dir));
    if (mkdir(parent, 0700) < 0 && errno != EEXIST)
        return -errno;
    (void)mkdir(run->dir, 0700);
    int fd cleanup(closep) = open(run->dir, O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0 || flock(fd, LOCK_EX | LOCK_NB) < 0 || fstat(fd, &st) < 0)
        return errno == ENOENT && access(parent, F_OK) < 0 ? -EAGAIN : -errno;
    return st.st_uid != geteuid() || st.st_mode & (S_IWGRP | S_IWOTH) ? -EPERM : st.st_nlink ? take_fd(fd) : -EAGAIN;
}

/* The agent keeps stderr, its listener and the directory's lock. It closes the other descriptors, such as a
 * launcher's. */
static int become_agent(struct run *run, int listener, int lock_fd)
{
    enum { LISTENER_FD = 3, LOCK_FD, FREE_FD };
    const int null = open("/dev/null", O_RDWR | O_CLOEXEC);
    const int fds[] = {fcntl(listener, F_DUPFD, FREE_FD), fcntl(lock_fd, F_DUPFD, FREE_FD)};
    if (null < 0 || dup2(null, STDIN_FILENO) < 0 || dup2(null, STDOUT_FILENO) < 0 ||
        dup3(fds[0], LISTENER_FD, O_CLOEXEC) < 0 || dup3(fds[1], LOCK_FD, O_CLOEXEC) < 0)
        return cli_fail(run->cli, -errno, NULL, "start this host's cache");
    closefrom(FREE_FD);
    setsid();
    return run_agent(run, LISTENER_FD);
}

static int fork_agent(struct task *t, const struct net_address *address)
{
    int listener cleanup(closep) = -1, lock_fd cleanup(closep) = lock_dir(t->run);
    const int r = lock_fd < 0 ? lock_fd : net_listen(address, 0600, &listener);
    if (r < 0)
        return r;
    if ((t->agent = fork()) == 0)
        _exit(become_agent(t->run, listener, lock_fd));
    return t->agent < 0 ? -errno : 0;
}

static int connect_agent(struct task *t, const struct net_address *address)
{
    int fd cleanup(closep) = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    struct net_credentials peer;
    if (fd < 0 || connect(fd, &address->any, address->n) < 0 || net_credentials(fd, &peer) < 0)
        return -errno;
    if (peer.uid != geteuid())
        return -EPERM;
    t->agent_fd = take_fd(fd);
    send_message(t->agent_fd, RUN_ARRIVED, t->run->launcher.rank);
    return 0;
}

static int find_agent(struct task *t)
{
    struct run *run = t->run;
    struct net_address address;
    struct pollfd signals = {.fd = t->signal_fd, .events = POLLIN};
    int r = net_parse(run->socket, 0, &address);
    while (r == 0 && connect_agent(t, &address) < 0) {
        r = t->agent ? -ECHILD : fork_agent(t, &address);
        if (r == -EAGAIN && clock_ms() < run->start_by_ms && poll(&signals, 1, RUN_POLL_US / 1000) == 0)
            r = 0;
    }
    if (r == -EAGAIN)
        return cli_fail(run->cli, -EBUSY, "wait for that job, or choose another --keep", "another job uses '%s'",
                        run->dir);
    return r < 0 ? cli_fail(run->cli, r, "choose a local directory of yours: --cache DIR", "use '%s'", run->dir)
                 : CLI_OK;
}

/* ---- the command ---- */

static void end(struct task *t, int status)
{
    t->child = 0;
    t->has_ended = true;
    t->status = status;
    send_message(t->agent_fd, RUN_ENDED, (uint32_t)status);
}

static void start_command(struct task *t)
{
    if ((t->child = fork()) < 0)
        return end(t, cli_fail(t->run->cli, -errno, NULL, "start %s", t->command[0]));
    if (t->child > 0)
        return;
    prctl(PR_SET_PDEATHSIG, SIGTERM);
    send_message(t->agent_fd, RUN_STARTED, (uint32_t)getpid());
    signal(SIGPIPE, SIG_DFL);
    sigprocmask(SIG_SETMASK, &t->mask_before, NULL);
    descriptors_restore_limit();
    execvp(t->command[0], t->command);
    const int error = errno;
    print_text(stderr, "cv run: %s: %s\n", t->command[0], strerror(error));
    _exit(error == ENOENT ? NOT_FOUND : CANNOT_RUN);
}

/* Returns whether the command has got this signal by itself. A second one would interrupt its handler, as torchrun's.
 * A terminal, mpirun and torchrun signal our process group, and Slurm all processes of the job. */
static bool has_reached_command(const struct task *t, const struct signalfd_siginfo *info)
{
    const pid_t sender = (pid_t)info->ssi_pid;
    return info->ssi_code == SI_KERNEL || (t->run->launcher.fails_together && sender == getppid()) ||
           process_is_program(sender, "slurmstepd");
}

static void on_signal(struct task *t)
{
    struct signalfd_siginfo info;
    int status;
    if (read(t->signal_fd, &info, sizeof(info)) != sizeof(info))
        return;
    if (t->child && waitpid(t->child, &status, WNOHANG) == t->child)
        end(t, WIFEXITED(status) ? WEXITSTATUS(status) : BY_SIGNAL + WTERMSIG(status));
    if (info.ssi_signo == SIGCHLD)
        return;
    if (t->child && !has_reached_command(t, &info))
        kill(t->child, (int)info.ssi_signo);
    else if (!t->child && !t->has_ended)
        end(t, BY_SIGNAL + (int)info.ssi_signo);
    else if (!t->child && info.ssi_code == SI_KERNEL)
        cli_say(t->run->cli, "cv run: waiting for the other hosts, and for the uploads\n");
}

/* Returns the agent's exit status, or -1 if the agent has gone without one. */
static int follow_agent(struct task *t)
{
    struct pollfd fds[] = {{.fd = t->signal_fd, .events = POLLIN}, {.fd = t->agent_fd, .events = POLLIN}};
    for (struct run_message m;;) {
        if (poll(fds, array_size(fds), -1) > 0 && fds[0].revents)
            on_signal(t);
        if (!fds[1].revents)
            continue;
        if (recv(t->agent_fd, &m, sizeof(m), MSG_WAITALL) != sizeof(m))
            return -1;
        if (m.kind == RUN_DONE)
            return (int)m.value;
        if (m.kind == RUN_READY && !t->has_ended)
            start_command(t);
        if (m.kind == RUN_CANCEL && t->child)
            kill(t->child, SIGTERM);
    }
}

/* Ends the command, which has lost its mounts, and says how to save what it has written. */
static int report_lost_agent(struct task *t)
{
    char parent[sizeof(t->run->dir)];
    if (t->child)
        kill(t->child, SIGTERM);
    cli_say(t->run->cli,
            "cv run: the process that ran this host's cache has gone, so unsaved files were not uploaded\n"
            "  try: repeat the command on all hosts, with --keep %s\n",
            SHELL(dirname(strcpy(parent, t->run->dir))));
    return CLI_FAILED;
}

int run_task(struct run *run, char **command)
{
    static const int taken[] = {SIGCHLD, SIGTERM, SIGINT, SIGHUP, SIGQUIT, SIGUSR1, SIGUSR2};
    struct task t = {.run = run, .command = command, .agent_fd = -1};
    sigset_t set;
    sigemptyset(&set);
    for (size_t i = 0; i < array_size(taken); i++)
        sigaddset(&set, taken[i]);
    signal(SIGCHLD, SIG_DFL);
    sigprocmask(SIG_BLOCK, &set, &t.mask_before); /* the agent and its daemons inherit this */
    int signal_fd cleanup(closep) = t.signal_fd = signalfd(-1, &set, SFD_CLOEXEC);
    int status = signal_fd < 0 ? cli_fail(run->cli, -errno, NULL, "watch for signals") : find_agent(&t);
    if (status != CLI_OK)
        return status;
    status = follow_agent(&t);
    close(t.agent_fd);
    if (status < 0)
        return report_lost_agent(&t);
    if (t.agent)
        waitpid(t.agent, NULL, 0);
    else if (status == CLI_USAGE && !t.has_ended)
        cli_say(run->cli, "cv run: rank %u of a job with these mounts runs on this host already\n", run->launcher.rank);
    else if (status != CLI_OK)
        cli_say(run->cli, "cv run: this host's cache has failed; the task that has started it prints the cause\n");
    return t.status ?: status;
}
