/* SPDX-License-Identifier: Apache-2.0 */
/* Starts the process cv-mlock, and asks it to lock files: see cvfs_mlock.h. */
#include "fuse/mlock/cvfs_mlock.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <spawn.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/wait.h>

#include "base/cleanup.h"
#include "base/clock.h"
#include "io/net.h"

/* An open waits this long for its turn, and as long again for its lock. A large file gets another second for each
 * GiB. */
#define WAIT_MS 2000

static int spawn(struct cvfs_mlock *m)
{
    static char program[] = CVFS_MLOCK_PROGRAM;
    posix_spawn_file_actions_t actions;
    char path[48];
    int ends[2];
    pid_t pid;
    /* Open the state file anew, so that the process does not share our flock. */
    snprintf(path, sizeof(path), "/proc/self/fd/%d", m->state_fd);
    int state cleanup(closep) = open(path, O_RDWR | O_CLOEXEC);
    if (state < 0 || socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) < 0)
        return -errno;
    int ours cleanup(closep) = ends[0], theirs cleanup(closep) = ends[1];
    posix_spawn_file_actions_init(&actions);
    const int r = posix_spawn_file_actions_adddup2(&actions, theirs, CVFS_MLOCK_SOCKET)
                      ?: posix_spawn_file_actions_adddup2(&actions, state, CVFS_MLOCK_STATE)
                      ?: posix_spawn(&pid, "/proc/self/exe", &actions, NULL, (char *[]){program, NULL}, environ);
    posix_spawn_file_actions_destroy(&actions);
    if (r)
        return -r;
    (void)TEMP_FAILURE_RETRY(waitpid(pid, NULL, 0));
    m->fd = take_fd(ours);
    return 0;
}

/* After a failure we leave the process, which keeps its locks. The next call starts another. */
static int query(struct cvfs_mlock *m, struct cvfs_mlock_call *c)
{
    struct msghdr message = {.msg_iov = &(struct iovec){&c->order, sizeof(c->order)}, .msg_iovlen = 1};
    union net_control control;
    int32_t result = m->fd < 0 ? spawn(m) : 0;
    if (result < 0)
        return result;
    struct pollfd response = {.fd = m->fd, .events = POLLIN};
    const uint64_t began_ns = clock_ns();
    net_put_fds(&message, &control, &c->fd, 1);
    const bool is_sent = sendmsg(m->fd, &message, MSG_NOSIGNAL) >= 0;
    const bool responds = is_sent && TEMP_FAILURE_RETRY(poll(&response, 1, WAIT_MS + (int)(c->order.bytes >> 20))) > 0;
    struct cvfs_mlock_response a;
    if (responds && recv(m->fd, &a, sizeof(a), 0) == sizeof(a)) {
        c->until_ns = began_ns + a.took_ns + CVFS_MLOCK_HOLD_MS * NS_PER_MS / 2;
        return (int)a.result;
    }
    m->fd = close_fd(m->fd);
    return is_sent && !responds ? -ETIMEDOUT : -ECHILD;
}

static void run(struct thread_task *task)
{
    struct cvfs_mlock_call *c = container_of(task, struct cvfs_mlock_call, task);
    const int r = clock_ns() < c->posted_ns + WAIT_MS * NS_PER_MS ? query(c->mlock, c) : -ETIMEDOUT;
    c->done(c, r == -ECHILD ? query(c->mlock, c) : r);
}

void cvfs_mlock_call(struct cvfs_mlock *m, struct cvfs_mlock_call *call)
{
    call->mlock = m;
    call->posted_ns = clock_ns();
    thread_pool_post(&m->pool, &call->task, run);
}

/* The supervisor and all daemons share one open state file, so its flock lasts as long as the mount is served. */
int cvfs_mlock_start(struct cvfs_mlock *m, int state_fd)
{
    *m = (struct cvfs_mlock){.state_fd = state_fd, .fd = -1};
    const int r = flock(state_fd, LOCK_SH) < 0 ? -errno : thread_pool_init(&m->pool, "mlock", 1, 0);
    m->has_pool = r == 0;
    return r;
}

void cvfs_mlock_stop(struct cvfs_mlock *m)
{
    if (!m->has_pool)
        return;
    thread_pool_fini(&m->pool);
    m->fd = close_fd(m->fd);
    m->has_pool = false;
}
