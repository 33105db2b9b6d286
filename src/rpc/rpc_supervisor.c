/* SPDX-License-Identifier: Apache-2.0 */
/* Sends and receives the messages of a mount's supervisor (rpc_supervisor.h). */
#include "rpc/rpc_supervisor.h"

#include <errno.h>
#include <stdbool.h>
#include <stddef.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "io/net.h"

#define HEAD_BYTES offsetof(struct supervisor_message, text)
#define BACKLOG    16

int supervisor_send(int fd, enum supervisor_type type, int value, const char *text, const int *fds, unsigned count)
{
    int32_t head[] = {(int32_t)type, value};
    size_t text_max = sizeof(((struct supervisor_message *)NULL)->text) - 1;
    struct iovec iov[] = {{head, sizeof(head)}, {(void *)(uintptr_t)text, text ? strnlen(text, text_max) : 0}};
    struct msghdr message = {.msg_iov = iov, .msg_iovlen = array_size(iov)};
    union net_control control;
    unsigned n = 0;
    while (n < count && fds[n] >= 0)
        n++;
    if (n)
        net_put_fds(&message, &control, fds, n);
    return TEMP_FAILURE_RETRY(sendmsg(fd, &message, MSG_NOSIGNAL | MSG_DONTWAIT)) < 0 ? -errno : 0;
}

int supervisor_receive(int fd, struct supervisor_message *ret)
{
    struct iovec iov = {ret, HEAD_BYTES + sizeof(ret->text) - 1};
    struct msghdr message = {.msg_iov = &iov, .msg_iovlen = 1};
    union net_control control;
    for (unsigned i = 0; i < SUPERVISOR_FDS; i++)
        ret->fds[i] = -1;
    net_fd_prepare(&message, &control);
    ssize_t n;
    do /* retry after a reset: a peer that exits with unread messages causes one, but what it sent is still there */
        n = recvmsg(fd, &message, MSG_CMSG_CLOEXEC);
    while (n < 0 && (errno == EINTR || errno == ECONNRESET));
    if (n < 0)
        return -errno;
    int r = net_take_fds(&message, ret->fds, SUPERVISOR_FDS);
    if (r < 0 || (size_t)n < HEAD_BYTES)
        return r < 0 ? r : -CV_CLOSED;
    ret->text[(size_t)n - HEAD_BYTES] = '\0';
    return 0;
}

void supervisor_message_fini(struct supervisor_message *m)
{
    for (unsigned i = 0; i < SUPERVISOR_FDS; i++)
        m->fds[i] = close_fd(m->fds[i]);
}

static int open_socket(const char *name, bool listens)
{
    struct sockaddr_un a = {.sun_family = AF_UNIX};
    size_t n = strlen(name);
    if (n >= sizeof(a.sun_path))
        return -ENAMETOOLONG;
    memcpy(a.sun_path, name, n);
    if (name[0] == '@')
        a.sun_path[0] = '\0';
    socklen_t length = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + n);
    int fd cleanup(closep) = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);
    if (fd < 0 || (listens ? bind(fd, (struct sockaddr *)&a, length) < 0 || listen(fd, BACKLOG) < 0
                           : connect(fd, (struct sockaddr *)&a, length) < 0))
        return -errno;
    return take_fd(fd);
}

int supervisor_connect(const char *name)
{
    return open_socket(name, false);
}

int supervisor_listen(const char *name)
{
    return open_socket(name, true);
}
