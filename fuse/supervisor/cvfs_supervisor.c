/* SPDX-License-Identifier: Apache-2.0 */
/* The supervisor's event loop: it starts, watches and replaces daemons. See cvfs_supervisor.h. */
#include "base/old_glibc.h"
#include "conf/program.h"
#include "fuse/supervisor/cvfs_supervisor.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <systemd/sd-daemon.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "conf/daemon.h"
#include "fuse/supervisor/cvfs_child.h"
#include "fuse/supervisor/cvfs_expire.h"
#include "fuse/supervisor/cvfs_relay.h"
#include "fuse/supervisor/cvfs_sentry.h"
#include "fuse/daemon/cvfs_report.h"
#include "io/net.h"

#define TICK_MS       1000
#define CRASHES_MS    60000
#define CANDIDATE_S   20 /* seconds that a new daemon gets for its check */
#define VISITOR_S     2  /* seconds for the first message on a new connection */
#define STILL_RUNNING (-1)

struct supervisor {
    const struct cvfs_supervisor_options *o;
    int status;              /* the exit status */
    int fds[SUPERVISOR_FDS]; /* the descriptors of the mount */
    int given_fd;            /* a descriptor of /dev/fuse from another program, until a daemon has taken it */
    bool served;             /* a daemon has served the mount, so the state can be continued */
    bool stopping, leave_sent;
    enum supervisor_end end; /* how the last daemon ended */
    struct cvfs_child daemon, candidate;
    struct cvfs_sentry *sentry;
    int signal_fd, listen_fd, report_fd;
    int visitor_fd, requester_fd; /* a connection that has sent nothing yet; one that waits for a restart */
    int program_fd;               /* the program of the last daemon that served */
    char program[PATH_MAX];
    unsigned absent_s, visitor_s, crashes;
    uint64_t crashes_since_ms;
    uint64_t expired_ms; /* the lease end for which we last dropped the kernel's pages, so we drop them once */
};

static bool has_mount(const struct supervisor *s)
{
    return s->fds[SUPERVISOR_DEVICE] >= 0;
}

static void notify_child(const struct cvfs_child *c, enum supervisor_type type)
{
    if (c->fd >= 0)
        /* Errors are ignored: the next receive finds a dead daemon. */
        (void)supervisor_send(c->fd, type, 0, NULL, NULL, 0);
}

static void respond_to_requester(struct supervisor *s, int result, const char *text)
{
    if (s->requester_fd >= 0)
        (void)supervisor_send(s->requester_fd, SUPERVISOR_RESTARTED, result, text, NULL, 0);
    s->requester_fd = close_fd(s->requester_fd);
}

static void refuse_restart(struct supervisor *s, int result, const char *why)
{
    log_warn(0, "no restart: %s", why);
    respond_to_requester(s, result, why);
    cvfs_child_dismiss(&s->candidate);
}

/* ---- the end of the mount ---- */

static void end_connection(struct supervisor *s)
{
    if (s->fds[SUPERVISOR_ABORT] >= 0 && write(s->fds[SUPERVISOR_ABORT], "1", 1) < 0)
        log_warn(-errno, "end the kernel's connection");
    s->sentry = cvfs_sentry_free(s->sentry);
    s->fds[SUPERVISOR_ABORT] = close_fd(s->fds[SUPERVISOR_ABORT]);
    s->fds[SUPERVISOR_DEVICE] = close_fd(s->fds[SUPERVISOR_DEVICE]);
}

static void send_finish(struct supervisor *s, int fd)
{
    (void)supervisor_send(fd, SUPERVISOR_FINISH, 0, NULL, s->fds, 1);
    s->fds[SUPERVISOR_STATE] = close_fd(s->fds[SUPERVISOR_STATE]);
    s->served = false;
}

/* Ends the mount after its daemons have failed. The mount point stays, and gives errors: those are better than files
 * that are written into the directory below it. We start a last daemon, which outlives us and sends the remaining
 * changes. If we do not start the daemons, but they connect to our socket, the next one to connect sends the changes,
 * and the one after it mounts anew. */
static void give_up(struct supervisor *s)
{
    struct cvfs_child last;
    end_connection(s);
    respond_to_requester(s, -ENOTCONN, "the mount has ended");
    cvfs_child_dismiss(&s->candidate);
    if (!s->o->socket || s->stopping)
        s->status = DAEMON_FAILED;
    if (s->o->socket || s->fds[SUPERVISOR_STATE] < 0)
        return;
    int r = cvfs_child_start(s->program_fd, s->o->argv, -1, &last);
    if (r < 0) {
        log_error(r, "start a daemon for the last changes");
        return;
    }
    send_finish(s, last.fd);
    close(last.fd);
    close(last.program_fd);
}

/* ---- daemons ---- */

static void assign_mount(struct supervisor *s, struct cvfs_child c)
{
    s->daemon = c;
    s->daemon.silent_s = 0;
    s->leave_sent = false;
    if (has_mount(s))
        (void)supervisor_send(c.fd, SUPERVISOR_RESUME, (int)s->end, NULL, s->fds, SUPERVISOR_FDS);
    else if (s->given_fd >= 0)
        (void)supervisor_send(c.fd, SUPERVISOR_MOUNT, 0, NULL, &s->given_fd, 1);
    else
        notify_child(&c, SUPERVISOR_MOUNT);
    if (s->stopping)
        notify_child(&c, SUPERVISOR_STOP);
}

/* Starts a daemon. If memory or processes are lacking, the next tick tries again. */
static void start_daemon(struct supervisor *s)
{
    struct cvfs_child c;
    int r = cvfs_child_start(s->program_fd, s->o->argv, s->report_fd, &c);
    if (r == 0)
        return assign_mount(s, c);
    log_error(r, "start the daemon");
    if (!has_mount(s))
        s->status = DAEMON_FAILED;
}

static bool crashes_too_often(struct supervisor *s)
{
    if (!s->crashes || clock_ms() - s->crashes_since_ms > CRASHES_MS) {
        s->crashes = 0;
        s->crashes_since_ms = clock_ms();
    }
    return ++s->crashes > s->o->options->crashes_max;
}

static void log_crash(pid_t pid, int status)
{
    if (!pid)
        log_error(0, "the daemon has ended without handing over");
    else if (WIFSIGNALED(status))
        log_error(0, "the daemon (pid %d) has ended by signal %s", (int)pid, sigabbrev_np(WTERMSIG(status)));
    else
        log_error(0, "the daemon (pid %d) has ended with status %d", (int)pid, WEXITSTATUS(status));
}

static void daemon_has_ended(struct supervisor *s)
{
    const struct cvfs_child was = s->daemon;
    int status;
    enum supervisor_end end = cvfs_child_reap(&s->daemon, &status);
    if (s->served && has_mount(s) && was.pid && !was.ready && WIFEXITED(status) &&
        WEXITSTATUS(status) == DAEMON_USAGE) {
        log_warn(
            0, "the daemon does not accept the configuration: trying again each second, until fuse.absence_ms is over");
        return;
    }
    s->end = end;
    if (WIFEXITED(status) && (was.stopping || (was.pid && s->fds[SUPERVISOR_STATE] < 0))) {
        s->status = WEXITSTATUS(status);
        return;
    }
    if (!was.pid && !has_mount(s)) /* the daemon never mounted, or its mount is dead */
        return;
    if (s->end != SUPERVISOR_LEFT)
        log_crash(was.pid, status);
    if (was.stopping || !s->served)
        return give_up(s);
    if (s->end != SUPERVISOR_LEFT && crashes_too_often(s)) {
        log_error(0, "the daemon has crashed %u times within a minute (fuse.crashes_max): the mount is dead",
                  s->crashes);
        return give_up(s);
    }
    if (s->candidate.approved) {
        assign_mount(s, s->candidate);
        s->candidate = CVFS_NO_CHILD;
        return;
    }
    if (s->candidate.fd >= 0 || s->requester_fd >= 0)
        refuse_restart(s, -ECHILD, "a daemon has crashed meanwhile, and the former program serves on; see its log");
    if (!s->o->socket)
        start_daemon(s);
}

static void daemon_is_ready(struct supervisor *s)
{
    char pid[16];
    if (!s->served && !s->o->socket)
        sd_notify(0, "READY=1");
    s->served = s->daemon.ready = true;
    if (s->daemon.program_fd >= 0) {
        close(s->program_fd);
        s->program_fd = take_fd(s->daemon.program_fd);
    }
    snprintf(pid, sizeof(pid), "%d", (int)s->daemon.pid);
    respond_to_requester(s, 0, pid);
}

static void hold_mount(struct supervisor *s, struct supervisor_message *m)
{
    for (unsigned i = 0; i < SUPERVISOR_FDS; i++) {
        close_fd(s->fds[i]);
        s->fds[i] = take_fd(m->fds[i]);
    }
    s->given_fd = close_fd(s->given_fd);
    s->sentry = cvfs_sentry_free(s->sentry);
    int r = s->fds[SUPERVISOR_ABORT] < 0 ? 0 : cvfs_sentry_new(s->fds[SUPERVISOR_ABORT], s->o->argv, &s->sentry);
    if (r < 0)
        log_warn(r, "start cv-sentry, ignoring; if the mount hangs after cv-fuse was killed, use umount -f");
}

static void receive_from_daemon(struct supervisor *s)
{
    struct supervisor_message m cleanup(supervisor_message_fini);
    int r = supervisor_receive(s->daemon.fd, &m);
    if (r == -CV_CLOSED)
        return daemon_has_ended(s);
    s->daemon.silent_s = s->absent_s = 0;
    switch (r < 0 ? 0 : m.type) {
    case SUPERVISOR_MOUNTED:
        if (!s->served)
            hold_mount(s, &m);
        break;
    case SUPERVISOR_RELAY:
        r = cvfs_relay_start(take_fd(m.fds[0]), s->fds[SUPERVISOR_DEVICE]);
        if (r < 0 && s->daemon.pid) { /* kill the daemon: without this thread the kernel would show old data */
            log_error(r, "start a thread for the daemon's notifications");
            kill(s->daemon.pid, SIGKILL);
        }
        break;
    case SUPERVISOR_READY: daemon_is_ready(s); break;
    case SUPERVISOR_LEAVING: s->daemon.leaving = true; break;
    case SUPERVISOR_STAYS:
        s->leave_sent = false;
        refuse_restart(s, m.value, m.text);
        break;
    case SUPERVISOR_STOPPING:
        s->daemon.stopping = true;
        sd_notify(0, "STOPPING=1");
        break;
    case SUPERVISOR_LINGERS: s->status = m.value; break;
    default: break;
    }
}

/* ---- planned restarts ---- */

static void check_candidate(struct supervisor *s, struct cvfs_child c)
{
    s->candidate = c;
    (void)supervisor_send(c.fd, SUPERVISOR_CHECK, 0, NULL, s->fds, 1);
}

/* Handles a message of the new daemon that is to take over the mount. Once it has passed its check, the old daemon is
 * told to leave, and may do so even if the new one dies. The supervisor then starts the former program again. */
static void receive_from_candidate(struct supervisor *s)
{
    struct supervisor_message m cleanup(supervisor_message_fini);
    if (supervisor_receive(s->candidate.fd, &m) < 0)
        return refuse_restart(s, -ECHILD, "the new program has ended before it could take over; see the mount's log");
    if (m.type != SUPERVISOR_CHECKED)
        return;
    if (m.value < 0)
        return refuse_restart(s, m.value, m.text);
    s->candidate.approved = s->leave_sent = true;
    notify_child(&s->daemon, SUPERVISOR_LEAVE);
}

static bool may_restart(const struct supervisor *s)
{
    return s->daemon.ready && !s->daemon.stopping && !s->stopping && !s->leave_sent && s->candidate.fd < 0 &&
           s->requester_fd < 0;
}

static void restart(struct supervisor *s, int requester_fd, const char *program)
{
    char why[PATH_MAX + 64];
    struct cvfs_child c;
    if (s->o->socket || !may_restart(s)) {
        (void)supervisor_send(
            requester_fd, SUPERVISOR_RESTARTED, s->o->socket ? -EOPNOTSUPP : -CV_BUSY,
            s->o->socket ? "its daemons are started by somebody else" : "a daemon is starting or ending", NULL, 0);
        close(requester_fd);
        return;
    }
    s->requester_fd = requester_fd;
    int fd cleanup(closep) = open(program, O_PATH | O_CLOEXEC);
    int r = fd < 0 ? -errno : cvfs_child_start(fd, s->o->argv, s->report_fd, &c);
    if (r == 0)
        return check_candidate(s, c);
    snprintf(why, sizeof(why), "cannot run '%s': %s", program, strerror(-r));
    refuse_restart(s, r, why);
}

static void accept_daemon(struct supervisor *s, int fd)
{
    struct cvfs_child c = CVFS_NO_CHILD;
    c.fd = fd;
    if (s->daemon.fd < 0 && (has_mount(s) || s->fds[SUPERVISOR_STATE] < 0))
        return assign_mount(s, c);
    if (may_restart(s))
        return check_candidate(s, c);
    if (s->daemon.fd < 0)
        send_finish(s, fd);
    close(fd);
}

static void receive_from_visitor(struct supervisor *s)
{
    struct supervisor_message m cleanup(supervisor_message_fini);
    int fd = take_fd(s->visitor_fd);
    int r = supervisor_receive(fd, &m);
    if (r == 0 && m.type == SUPERVISOR_RESTART)
        restart(s, fd, m.text[0] ? m.text : s->program);
    else if (r == 0 && m.type == SUPERVISOR_HELLO && s->o->socket)
        accept_daemon(s, fd);
    else
        close(fd);
}

/* Accepts only root and our own user: a process that gets the device can read and change everything in the mount. */
static void accept_visitor(struct supervisor *s)
{
    struct net_credentials peer;
    int fd cleanup(closep) = accept4(s->listen_fd, NULL, NULL, SOCK_CLOEXEC);
    if (fd < 0 || net_credentials(fd, &peer) < 0)
        return;
    if (peer.uid != 0 && peer.uid != geteuid()) {
        (void)supervisor_send(fd, SUPERVISOR_RESTARTED, -EPERM, "it is another user's mount", NULL, 0);
        return;
    }
    s->visitor_fd = take_fd(fd);
    s->visitor_s = 0;
}

/* ---- signals and time ---- */

static void receive_signal(struct supervisor *s)
{
    struct signalfd_siginfo info;
    if (read(s->signal_fd, &info, sizeof(info)) != sizeof(info))
        return;
    if (info.ssi_signo == SIGHUP)
        return notify_child(&s->daemon, SUPERVISOR_RELOAD);
    if (!program_obeys(info.ssi_pid))
        return;
    bool again = s->stopping;
    s->stopping = true;
    if (again || s->daemon.fd < 0) { /* a second signal ends a drain that hangs */
        cvfs_child_dismiss(&s->daemon);
        bool lost = has_mount(s);
        give_up(s);
        s->status = again || lost ? DAEMON_FAILED : DAEMON_OK;
        return;
    }
    log_info("stopping: signal %s", sigabbrev_np((int)info.ssi_signo));
    notify_child(&s->daemon, SUPERVISOR_STOP);
}

/* Reaps orphaned processes. Process 1 of a container inherits the sentry (cvfs_sentry.h) of each mount, and the probes
 * (cvfs_probe.h) of each daemon. */
static void reap_orphans(const struct supervisor *s)
{
    for (siginfo_t ended = {}; waitid(P_ALL, 0, &ended, WEXITED | WNOHANG | WNOWAIT) == 0; ended.si_pid = 0) {
        if (!ended.si_pid || ended.si_pid == s->daemon.pid || ended.si_pid == s->candidate.pid)
            return;
        (void)waitpid(ended.si_pid, NULL, WNOHANG);
    }
}

/* Checks the timeouts. Ticks are counted, not seconds, so that a frozen host or container does not count against the
 * daemon. */
static void tick(struct supervisor *s)
{
    struct cvfs_child *d = &s->daemon;
    unsigned absence_s = (unsigned)(s->o->options->absence_ms / TICK_MS);
    reap_orphans(s);
    if (s->visitor_fd >= 0 && ++s->visitor_s > VISITOR_S)
        s->visitor_fd = close_fd(s->visitor_fd);
    if (s->candidate.fd >= 0 && !s->candidate.approved && ++s->candidate.silent_s > CANDIDATE_S)
        refuse_restart(s, -CV_DEADLINE, "the new program does not answer");
    if (!has_mount(s))
        return;
    unsigned away_s = d->fd < 0 ? ++s->absent_s : ++d->silent_s;
    if (away_s > absence_s) {
        log_error(0, "no daemon has answered for %u s (fuse.absence_ms): the mount is dead", absence_s);
        give_up(s);
    } else if (d->pid && !d->hung && away_s > absence_s / 2) {
        log_error(0, "the daemon (pid %d) has not answered for %u s: killing it", (int)d->pid, absence_s / 2);
        d->hung = true;
        kill(d->pid, SIGKILL);
    } else if (d->fd < 0 && !s->o->socket) {
        start_daemon(s);
    }
}

/* Drops the kernel's pages if the daemon's lease is ending. Returns when to check again. */
static uint64_t watch_lease(struct supervisor *s, uint64_t now_ms)
{
    const uint64_t due_ms = s->served && has_mount(s) ? cvfs_expire_due_ms(s->fds[SUPERVISOR_STATE]) : UINT64_MAX;
    if (due_ms > now_ms)
        return due_ms;
    int r = due_ms == s->expired_ms ? 0 : cvfs_expire_pages(s->fds[SUPERVISOR_STATE], s->fds[SUPERVISOR_DEVICE]);
    if (r < 0)
        log_warn(r, "drop the pages of open files");
    s->expired_ms = due_ms;
    return UINT64_MAX;
}

/* The event loop. It handles one event at a time, because each may close the descriptors of the others. */
static void run(struct supervisor *s)
{
    uint64_t watchdog_us = 0, tick_ms = clock_ms() + TICK_MS;
    bool watched = sd_watchdog_enabled(0, &watchdog_us) > 0;
    while (s->status == STILL_RUNNING) {
        static void (*const handlers[])(struct supervisor *) = {
            receive_signal, receive_from_daemon, receive_from_candidate, receive_from_visitor, accept_visitor};
        struct pollfd fds[] = {{s->signal_fd, POLLIN},
                               {s->daemon.fd, POLLIN},
                               {s->candidate.fd, POLLIN},
                               {s->visitor_fd, POLLIN},
                               {s->visitor_fd < 0 ? s->listen_fd : -1, POLLIN}};
        uint64_t now_ms = clock_ms();
        if (now_ms >= tick_ms) {
            tick_ms = now_ms + TICK_MS;
            if (watched)
                sd_notify(0, "WATCHDOG=1");
            tick(s);
            continue;
        }
        size_t i = 0;
        const uint64_t lease_ms = watch_lease(s, now_ms);
        if (poll(fds, array_size(fds), (int)(min(tick_ms, lease_ms) - now_ms)) <= 0)
            continue;
        while (!fds[i].revents)
            i++;
        handlers[i](s);
    }
}

/* ---- beginning ---- */

/* Finds our program's path as it was started, with its symlinks: an upgrade may point those elsewhere. */
static void find_program(struct supervisor *s)
{
    const char *started = (const char *)getauxval(AT_EXECFN);
    if (started && strncmp(started, "/proc/", 6) != 0 && strncmp(started, "/dev/fd/", 8) != 0)
        snprintf(s->program, sizeof(s->program), "%s", started);
    else if (readlink("/proc/self/exe", s->program, sizeof(s->program) - 1) < 0)
        s->program[0] = '\0';
    s->program_fd = open("/proc/self/exe", O_PATH | O_CLOEXEC);
}

/* Listens at a unix socket. An existing socket that nobody listens at is a former supervisor's, and is removed. */
static int listen_at(const char *path)
{
    struct stat st;
    int other = supervisor_connect(path);
    if (other == -ECONNREFUSED && lstat(path, &st) == 0 && S_ISSOCK(st.st_mode))
        unlink(path);
    close_fd(other);
    return supervisor_listen(path);
}

static int open_descriptors(struct supervisor *s)
{
    char name[64];
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, SIGTERM);
    sigaddset(&set, SIGINT);
    sigaddset(&set, SIGHUP);
    signal(SIGCHLD, SIG_DFL);
    s->signal_fd = signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
    if (s->signal_fd < 0)
        return log_error(-errno, "start");
    if (s->o->socket) {
        s->listen_fd = listen_at(s->o->socket);
        return s->listen_fd < 0 ? log_error(s->listen_fd, "listen at '%s'", s->o->socket) : 0;
    }
    find_program(s);
    if (s->program_fd < 0)
        return log_error(-errno, "open /proc/self/exe");
    snprintf(name, sizeof(name), SUPERVISOR_SOCKET, (int)getpid());
    s->listen_fd = supervisor_listen(name);
    if (s->listen_fd < 0)
        log_warn(s->listen_fd, "open the socket for cv mount restart, ignoring");
    s->report_fd = cvfs_report_listen();
    return 0;
}

int cvfs_supervise(const struct cvfs_supervisor_options *o)
{
    struct supervisor s = {.o = o,
                           .status = STILL_RUNNING,
                           .fds = {-1, -1, -1},
                           .given_fd = o->given_fd,
                           .daemon = CVFS_NO_CHILD,
                           .candidate = CVFS_NO_CHILD,
                           .signal_fd = -1,
                           .listen_fd = -1,
                           .report_fd = -1,
                           .visitor_fd = -1,
                           .requester_fd = -1,
                           .program_fd = -1};
    if (open_descriptors(&s) < 0)
        return DAEMON_FAILED;
    if (o->socket) {
        log_info("waiting for daemons at '%s'", o->socket);
        sd_notify(0, "READY=1");
    } else {
        start_daemon(&s);
    }
    run(&s);
    end_connection(&s);
    respond_to_requester(&s, -ENOTCONN, "the mount has ended");
    cvfs_child_dismiss(&s.candidate);
    if (o->socket)
        unlink(o->socket);
    return s.status;
}
