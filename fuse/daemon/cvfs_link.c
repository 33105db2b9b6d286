/* SPDX-License-Identifier: Apache-2.0 */
/* Sends the supervisor heartbeats, and executes its orders to stop, reload or hand over: see cvfs_link.h. */
#include "fuse/daemon/cvfs_link.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <sys/socket.h>

#include "base/error.h"
#include "base/log.h"
#include "base/thread.h"
#include "client/session/client_resume.h"
#include "rpc/rpc_supervisor.h"

#define ALIVE_MS 500
#define LEAVE_MS 5000

static void send_to_supervisor(const struct cvfs_link *l, enum supervisor_type type)
{
    /* Errors are ignored: the next receive finds a dead supervisor. */
    (void)supervisor_send(l->fd, type, 0, NULL, NULL, 0);
}

int cvfs_link_relay(const struct cvfs_link *l)
{
    int ends[2];
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) < 0)
        return -errno;
    int ours cleanup(closep) = ends[0], theirs cleanup(closep) = ends[1];
    int r = supervisor_send(l->fd, SUPERVISOR_RELAY, 0, NULL, &theirs, 1);
    return r < 0 ? r : take_fd(ours);
}

int cvfs_link_leave(struct cvfs_link *l)
{
    pthread_mutex_lock(&l->lock);
    int r = l->stopping || l->ending ? -CV_STOPPING : cvfs_leave(l->fs, LEAVE_MS);
    if (r == 0) {
        log_info("handing over to the next daemon");
        send_to_supervisor(l, SUPERVISOR_LEAVING);
        client_exit(l->client, DAEMON_OK);
    }
    pthread_mutex_unlock(&l->lock);
    return r;
}

static void end_mount(struct cvfs_link *l)
{
    l->ending = true;
    daemon_stop(l->daemon);
}

static void execute_order(struct cvfs_link *l, uint32_t order)
{
    if (order == SUPERVISOR_STOP) {
        end_mount(l);
    } else if (order == SUPERVISOR_RELOAD) {
        kill(getpid(), SIGHUP);
    } else if (order == SUPERVISOR_LEAVE) {
        int r = cvfs_link_leave(l);
        (void)supervisor_send(l->fd, SUPERVISOR_STAYS, r,
                              r == -CV_STOPPING
                                  ? "the mount is ending"
                                  : "the cluster has not taken all written data within 5 s; see cv health",
                              NULL, 0);
    }
}

/* Ends the mount after the supervisor has died, since without it the next crash could hang the programs. We commit
 * our writes, and leave the mount dead, as if we had been killed too. */
static void lose_supervisor(struct cvfs_link *l)
{
    pthread_mutex_lock(&l->lock);
    if (!l->stopping) {
        cvfs_mount_abandon(l->mount);
        log_error(0, "the supervisor has ended: the mount is dead");
        l->ending = true;
        daemon_fail(l->daemon);
    }
    pthread_mutex_unlock(&l->lock);
}

static void *link_main(void *arg)
{
    struct cvfs_link *l = arg;
    while (!l->over) {
        struct supervisor_message m;
        if (l->healthy(NULL) == 0)
            send_to_supervisor(l, SUPERVISOR_ALIVE);
        if (poll(&(struct pollfd){.fd = l->fd, .events = POLLIN}, 1, ALIVE_MS) <= 0)
            continue;
        if (supervisor_receive(l->fd, &m) < 0) {
            lose_supervisor(l);
            break;
        }
        supervisor_message_fini(&m);
        execute_order(l, m.type);
    }
    return NULL;
}

int cvfs_link_start(struct cvfs_link *l)
{
    int r = thread_spawn("link", 0, link_main, l, &l->thread);
    l->started = r == 0;
    return r;
}

void cvfs_link_stopping(struct cvfs_link *l)
{
    pthread_mutex_lock(&l->lock);
    l->stopping = true;
    send_to_supervisor(l, SUPERVISOR_STOPPING);
    pthread_mutex_unlock(&l->lock);
}

void cvfs_link_stop(struct cvfs_link *l)
{
    if (!l->started)
        return;
    l->over = true;
    shutdown(l->fd, SHUT_RD);
    pthread_join(l->thread, NULL);
    l->started = false;
}
