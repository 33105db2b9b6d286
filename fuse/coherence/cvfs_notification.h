/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Writes a notification to the kernel.
 *
 * FUSE has no notification that sets a file's size. But FUSE_NOTIFY_STORE raises the size before it copies its data
 * (fuse_notify_store() in fs/fuse). So we store the last byte from an address that cannot be read: the size rises, no
 * page changes, and the write gives EFAULT.
 */
#pragma once

#include <errno.h>
#include <stdbool.h>
#include <string.h>
#include <sys/uio.h>

#include "fuse/cvfs_proto.h"

/* Writes a notification to the FUSE device. p begins with a fuse_out_header. The bytes that its length counts beyond n
 * cannot be read. Errors: errno. */
static inline int cvfs_notification_write(int device_fd, void *p, size_t n)
{
    struct fuse_out_header head;
    if (n < sizeof(head))
        return -EINVAL;
    memcpy(&head, p, sizeof(head));
    const bool lacks_data = head.len > n;
    const struct iovec iov[] = {{p, n}, {NULL, head.len - n}};
    return writev(device_fd, iov, 1 + lacks_data) >= 0 || (lacks_data && errno == EFAULT) ? 0 : -errno;
}
