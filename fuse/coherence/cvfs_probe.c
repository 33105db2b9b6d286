/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the probe, a helper process that makes the kernel refresh a file's size, and the daemon's queries to
 * it. cvfs_probe.h says why it is a process. */
#include "fuse/coherence/cvfs_probe.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <time.h>

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/old_glibc.h"

#define WAIT_MS 1000

/* Returns the kernel's size of a file. refreshes: first make the kernel fetch the attributes, by a removexattr(2).
 * That call refreshes them for its permission check under the inode's lock, which keeps writers out. Without the
 * lock, the kernel would ignore attributes that a write has overtaken. */
static int64_t size_of(const char *path, bool refreshes)
{
    char link[32];
    struct statx st;
    int fd cleanup(closep) = open(path, O_PATH | O_NOFOLLOW);
    if (fd < 0)
        return -errno;
    snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
    /* ENODATA comes from the daemon. Any other error, such as EROFS, means that the kernel refused the call. */
    const bool was_refused = refreshes && removexattr(link, CVFS_PROBE_XATTR) < 0 && errno != ENODATA;
    (void)!access(path, F_OK); /* the name works only once, so this failing lookup makes the kernel free it */
    /* After a refusal, refresh by statx. Its result is the daemon's size even if the kernel has ignored that, so the
     * size is read again below. */
    if (was_refused && statx(fd, "", AT_EMPTY_PATH | AT_STATX_FORCE_SYNC, STATX_SIZE, &st) < 0)
        return -errno;
    return statx(fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_SIZE, &st) < 0 ? -errno : (int64_t)st.stx_size;
}

static void on_timer(int signal)
{
}

/* Creates the timer that interrupts a slow call. Without a leader, a call would keep the mount busy until its deadline.
 * SIGTERM makes the daemon cancel it (cvfs_interrupt.c). */
static int make_timer(timer_t *ret)
{
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, SIGTERM);
    sigaction(SIGTERM, &(struct sigaction){.sa_handler = on_timer}, NULL);
    sigprocmask(SIG_UNBLOCK, &set, NULL);
    struct sigevent event = {.sigev_notify = SIGEV_SIGNAL, .sigev_signo = SIGTERM};
    return timer_create(CLOCK_MONOTONIC, &event, ret) < 0 ? -errno : 0;
}

/* Makes the timer fire every period_ms; 0: never. */
static void interrupt_each(timer_t timer, uint64_t period_ms)
{
    const struct timespec period = ns_to_timespec(period_ms * NS_PER_MS);
    timer_settime(timer, 0, &(struct itimerspec){period, period}, NULL);
}

/* The main function of the probe process. It forks, so that its parent need never wait for its end. Its first
 * descriptors are those that came with CVFS_PROBE_ORDER. */
int cvfs_probe_main(const char *point)
{
    struct cvfs_probe_question q;
    char path[PATH_MAX + 1 + sizeof(q.name)];
    timer_t timer;
    prctl(PR_SET_NAME, CVFS_PROBE_PROGRAM);
    if (fchdir(CVFS_PROBE_ROOT) < 0)
        return 0;
    closefrom(CVFS_PROBE_SOCKET + 1);
    if (fork() != 0 || make_timer(&timer) < 0)
        return 0;
    while (TEMP_FAILURE_RETRY(recv(CVFS_PROBE_SOCKET, &q, sizeof(q), 0)) == sizeof(q)) {
        snprintf(path, sizeof(path), ".%s/%.*s", point, CVFS_PROBE_NAME, q.name);
        interrupt_each(timer, WAIT_MS);
        const int64_t size = size_of(path, q.refreshes);
        interrupt_each(timer, 0);
        (void)send(CVFS_PROBE_SOCKET, &size, sizeof(size), MSG_NOSIGNAL);
    }
    return 0;
}

int cvfs_probe_spawn(char *point, const int fds[CVFS_PROBE_FDS])
{
    static char program[] = CVFS_PROBE_PROGRAM;
    posix_spawn_file_actions_t actions;
    pid_t pid = 0;
    int r = 0;
    posix_spawn_file_actions_init(&actions);
    for (int i = 0; r == 0 && i < CVFS_PROBE_FDS; i++)
        r = posix_spawn_file_actions_adddup2(&actions, fds[i], i);
    if (r == 0)
        r = posix_spawn(&pid, "/proc/self/exe", &actions, NULL, (char *[]){program, point, NULL}, environ);
    posix_spawn_file_actions_destroy(&actions);
    if (r == 0)
        (void)TEMP_FAILURE_RETRY(waitpid(pid, NULL, 0));
    return -r;
}

/* Requests a probe process from the supervisor. A supervisor that starts no probe closes the probe's socket. A
 * supervisor of release 0.5 also responds on relay_fd, which we do not read. */
static int order_from_supervisor(int relay_fd, char *point, const int fds[CVFS_PROBE_FDS])
{
    static char word[] = CVFS_PROBE_ORDER;
    enum { FD_BYTES = CVFS_PROBE_FDS * sizeof(int) };
    union {
        char bytes[CMSG_SPACE(FD_BYTES)];
        struct cmsghdr head;
    } control = {};
    struct iovec iov[] = {{word, strlen(word)}, {point, strlen(point) + 1}};
    const struct msghdr message = {
        .msg_iov = iov, .msg_iovlen = array_size(iov), .msg_control = &control, .msg_controllen = sizeof(control)};
    control.head = (struct cmsghdr){.cmsg_len = CMSG_LEN(FD_BYTES), .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS};
    memcpy(control.bytes + CMSG_LEN(0), fds, FD_BYTES);
    shutdown(relay_fd, SHUT_RD);
    return sendmsg(relay_fd, &message, MSG_NOSIGNAL | MSG_DONTWAIT) < 0 ? -errno : 0;
}

static int start(struct cvfs_probe *p, char *point)
{
    int ends[2];
    int root cleanup(closep) = open("/", O_PATH | O_CLOEXEC);
    if (root < 0 || socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) < 0)
        return -errno;
    int ours cleanup(closep) = ends[0], theirs cleanup(closep) = ends[1];
    const int fds[] = {[CVFS_PROBE_SOCKET] = theirs, [CVFS_PROBE_ROOT] = root};
    const bool is_own = !p->relay_fd || p->is_refused || order_from_supervisor(p->relay_fd, point, fds) < 0;
    const int r = is_own ? cvfs_probe_spawn(point, fds) : 0;
    if (r == 0)
        *p = (struct cvfs_probe){.relay_fd = p->relay_fd, .fd = take_fd(ours), .is_own = is_own};
    return r;
}

static int64_t receive(struct cvfs_probe *p, int timeout_ms)
{
    struct pollfd response = {.fd = p->fd, .events = POLLIN};
    int64_t result;
    p->is_busy = TEMP_FAILURE_RETRY(poll(&response, 1, timeout_ms)) <= 0;
    if (p->is_busy)
        return -ETIMEDOUT;
    const bool lives = recv(p->fd, &result, sizeof(result), 0) == sizeof(result);
    p->is_refused = !p->is_own && (lives ? result == -EACCES : !p->has_responded);
    p->has_responded = true;
    if (lives && !p->is_refused)
        return result;
    close_fd(take_fd(p->fd));
    return -ECHILD;
}

bool cvfs_probe_is_busy(struct cvfs_probe *p)
{
    return p->is_busy && receive(p, 0) == -ETIMEDOUT;
}

static int64_t query_probe(struct cvfs_probe *p, char *point, const struct cvfs_probe_question *q)
{
    const int r = p->fd < 0 ? start(p, point) : 0;
    if (r < 0)
        return r;
    if (send(p->fd, q, sizeof(*q), MSG_NOSIGNAL) < 0)
        shutdown(p->fd, SHUT_RDWR);
    return receive(p, WAIT_MS);
}

int64_t cvfs_probe_query(struct cvfs_probe *p, char *point, const struct cvfs_probe_question *q)
{
    if (cvfs_probe_is_busy(p))
        return -EBUSY;
    const int64_t size = query_probe(p, point, q);
    return size == -ECHILD && p->is_refused ? query_probe(p, point, q) : size;
}
