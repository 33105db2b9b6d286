/* SPDX-License-Identifier: Apache-2.0 */
/* The handlers for fallocate(2), and lseek(2) to data and holes. The kernel writes mapped pages back before it requests
 * either PUNCH_HOLE or ZERO_RANGE, and drops its pages afterwards. */
#include <errno.h>

#include "fuse/ops/cvfs_ops.h"

static struct cvfs_handle *begin(struct cvfs_request *r, enum curvine_op op, uint64_t number)
{
    struct cvfs_handle *h = cvfs_handle_get(&r->fs->handles, number);
    if (!h || !h->file) {
        cvfs_reply_error(r, -EBADF);
        return NULL;
    }
    r->handle = h;
    r->q.op = op;
    r->q.inode = cvfs_inode_of(r->fs, r->in->nodeid);
    r->q.file = h->file;
    return h;
}

static void reply_allocated(struct cvfs_request *r)
{
    cvfs_node_wrote(&r->fs->nodes, r->q.inode, curvine_file_size(r->q.file),
                    (struct cvfs_call){r->in->pid, r->in->unique});
    cvfs_reply_error(r, 0);
}

static void allocated(struct cvfs_request *r)
{
    const uint32_t mode = cvfs_node_mode(&r->fs->nodes, r->q.inode);
    if (r->q.result != 0)
        return cvfs_reply_error(r, r->q.result);
    cvfs_touch(r->fs, r->q.inode);
    if (mode != cvfs_without_setid(mode)) /* the master may have cleared the set-id bits */
        cvfs_forget_attributes(r->fs, r->q.inode);
    cvfs_forget_await_unpaused(r, r->in->pid, reply_allocated);
}

/* Handles fallocate(2). The library's modes have the same numbers. Other modes (collapse, insert) get EOPNOTSUPP, as
 * they do from the kernel itself. */
void cvfs_op_fallocate(struct cvfs_request *r)
{
    const struct fuse_fallocate_in *in = r->arg;
    if (!begin(r, CURVINE_ALLOCATE, in->fh))
        return;
    cvfs_closer_write(&r->handle->closer, r->in->pid, CVFS_WRITES_DATA, in->offset + in->length);
    r->q.flags = in->mode;
    r->q.offset = in->offset;
    r->q.size = in->length;
    cvfs_submit(r, allocated);
}

static void on_seek_done(struct cvfs_request *r)
{
    struct fuse_lseek_out out = {.offset = r->q.offset};
    if (r->q.result < 0)
        cvfs_reply_error(r, r->q.result);
    else
        cvfs_reply_data(r, &out, sizeof(out));
}

/* Handles lseek(2) to data or holes. The library's numbers for whence are the same. */
void cvfs_op_lseek(struct cvfs_request *r)
{
    const struct fuse_lseek_in *in = r->arg;
    if (!begin(r, CURVINE_SEEK, in->fh))
        return;
    r->q.flags = in->whence;
    r->q.offset = in->offset;
    cvfs_submit(r, on_seek_done);
}
