/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the supervisor's threads that write a daemon's cache invalidations to the kernel: see cvfs_relay.h. */
#include "fuse/supervisor/cvfs_relay.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <sys/socket.h>

#include "base/cleanup.h"
#include "base/log.h"
#include "base/thread.h"
#include "fuse/coherence/cvfs_notification.h"
#include "fuse/coherence/cvfs_probe.h"
#include "io/net.h"
#include "rpc/rpc_supervisor.h"

struct relay {
    int socket_fd, device_fd;
};

static void relay_free(struct relay *r)
{
    close_fd(r->socket_fd);
    close_fd(r->device_fd);
    free(r);
}

static void start_probe(char *order, size_t n, const int *fds)
{
    const size_t word = strlen(CVFS_PROBE_ORDER);
    if (n <= word || memcmp(order, CVFS_PROBE_ORDER, word) != 0 || order[n - 1])
        return;
    int r = cvfs_probe_spawn(order + word, fds);
    if (r < 0)
        log_warn(r, "start " CVFS_PROBE_PROGRAM ", leaving that to the daemon");
}

/* Receives and serves one packet of the daemon. Returns false at the end of the socket. */
static bool serve_packet(const struct relay *r)
{
    char packet[SUPERVISOR_RELAY_BYTES];
    struct msghdr message = {.msg_iov = &(struct iovec){packet, sizeof(packet)}, .msg_iovlen = 1};
    union net_control control;
    int fds[CVFS_PROBE_FDS];
    net_fd_prepare(&message, &control);
    const ssize_t n = TEMP_FAILURE_RETRY(recvmsg(r->socket_fd, &message, MSG_CMSG_CLOEXEC));
    if (n <= 0)
        return false;
    const int count = net_take_fds(&message, fds, CVFS_PROBE_FDS);
    if (count == 0) {
        const int32_t result = cvfs_notification_write(r->device_fd, packet, (size_t)n);
        (void)send(r->socket_fd, &result, sizeof(result), MSG_NOSIGNAL);
    } else if (count == CVFS_PROBE_FDS) {
        start_probe(packet, (size_t)n, fds);
    }
    for (int i = 0; i < count; i++)
        close_fd(fds[i]);
    return true;
}

static void *relay_main(void *arg)
{
    struct relay *r = arg;
    while (serve_packet(r))
        ;
    relay_free(r);
    return NULL;
}

int cvfs_relay_start(int socket_fd, int device_fd)
{
    struct relay *r = malloc(sizeof(*r));
    if (!r) {
        close_fd(socket_fd);
        return -ENOMEM;
    }
    *r = (struct relay){socket_fd, fcntl(device_fd, F_DUPFD_CLOEXEC, 0)};
    int error = r->device_fd < 0 ? -errno : thread_spawn("relay", 0, relay_main, r, NULL);
    if (error < 0)
        relay_free(r);
    return error;
}
