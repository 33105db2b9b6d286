/* SPDX-License-Identifier: Apache-2.0 */
#include "fuse/supervisor/cvfs_relay.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <sys/socket.h>

#include "base/cleanup.h"
#include "base/thread.h"
#include "fuse/cvfs_notification.h"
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

static void *relay_main(void *arg)
{
    struct relay *r = arg;
    struct cvfs_relayed answer = {.tid = (uint32_t)gettid()};
    char packet[SUPERVISOR_RELAY_BYTES];
    for (ssize_t n; (n = TEMP_FAILURE_RETRY(recv(r->socket_fd, packet, sizeof(packet), 0))) > 0;) {
        answer.result = cvfs_notification_write(r->device_fd, packet, (size_t)n);
        (void)send(r->socket_fd, &answer, sizeof(answer), MSG_NOSIGNAL);
    }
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
