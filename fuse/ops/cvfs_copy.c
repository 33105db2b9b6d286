/* SPDX-License-Identifier: Apache-2.0 */
/* Copies pieces of a worker's files: see cvfs_copy.h. */
#include "fuse/ops/cvfs_copy.h"

#include <errno.h>
#include <stdbool.h>
#include <string.h>
#include <unistd.h>

#include "base/disk/hole.h"
#include "fuse/cvfs_mapped.h"

int cvfs_copy(void *to, const struct curvine_piece *p)
{
    if (p->fd >= 0)
        return pread(p->fd, to, p->n, (off_t)p->fd_offset) == (ssize_t)p->n &&
                       !hole_was_read(p->fd, p->fd_offset, to, p->n)
                   ? 0
                   : -EIO;
    if (p->p)
        memcpy(to, p->p, p->n);
    else
        memset(to, 0, p->n);
    return 0;
}

static int find_hole(const void *arg)
{
    const struct curvine_piece *p = arg;
    return hole_was_read(p->fd, p->fd_offset, p->p, p->n);
}

bool cvfs_copy_finds_hole(const struct curvine_piece *p)
{
    return cvfs_mapped_try(find_hole, p) != 0;
}
