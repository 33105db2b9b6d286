/* SPDX-License-Identifier: Apache-2.0 */
/* Handles ioctl(2): gets and sets the immutable and append-only flags of chattr(1). The kernel checks who may change
 * them; the master enforces them. One more call returns the id of the mount's cluster. */
#include <errno.h>
#include <linux/fs.h>

#include "base/os/this_cluster.h"
#include "client/rpc/client_query.h"
#include "fuse/ops/cvfs_ops.h"

/* One of the two pairs of ioctl calls for flags. The argument of each call begins with 32 bits of flags, in the pair's
 * own numbering. */
static const struct dialect {
    uint32_t get, set, immutable, append;
} dialects[] = {
    {FS_IOC_GETFLAGS, FS_IOC_SETFLAGS, FS_IMMUTABLE_FL, FS_APPEND_FL},
    {FS_IOC_FSGETXATTR, FS_IOC_FSSETXATTR, FS_XFLAG_IMMUTABLE, FS_XFLAG_APPEND},
};

static void respond(struct cvfs_request *r)
{
    const struct fuse_ioctl_in *in = r->arg;
    const struct dialect *d = &dialects[r->scratch];
    struct {
        struct fuse_ioctl_out head;
        struct fsxattr value;
    } out = {};
    if (r->q.result < 0)
        return cvfs_reply_error(r, r->q.result);
    if (in->cmd == d->set)
        cvfs_touch(r->fs, r->q.inode);
    out.value.fsx_xflags = (r->q.attr.flags & CURVINE_IMMUTABLE ? d->immutable : 0) |
                           (r->q.attr.flags & CURVINE_APPEND_ONLY ? d->append : 0);
    cvfs_reply_data(r, &out, sizeof(out.head) + min((size_t)in->out_size, sizeof(out.value)));
}

static void set_flags(struct cvfs_request *r, const struct dialect *d)
{
    struct fsxattr value = {};
    size_t bytes = d->set == FS_IOC_FSSETXATTR ? sizeof(value) : sizeof(value.fsx_xflags);
    if (r->b.n < bytes)
        return cvfs_reply_error(r, -EINVAL);
    memcpy(&value, r->b.p, bytes);
    if (value.fsx_xflags & ~(d->immutable | d->append) || value.fsx_projid)
        return cvfs_reply_error(r, -EOPNOTSUPP);
    r->q.op = CURVINE_SETATTR;
    r->q.valid = CURVINE_SET_FLAGS;
    r->q.flags = (value.fsx_xflags & d->immutable ? CURVINE_IMMUTABLE : 0) |
                 (value.fsx_xflags & d->append ? CURVINE_APPEND_ONLY : 0);
    cvfs_submit(r, respond);
}

static void respond_with_cluster(struct cvfs_request *r)
{
    const struct {
        struct fuse_ioctl_out head;
        struct uuid id;
    } out = {.id = client_cluster(r->fs->config.client)};
    cvfs_reply_data(r, &out, sizeof(out));
}

void cvfs_op_ioctl(struct cvfs_request *r)
{
    const struct fuse_ioctl_in *in = r->arg;
    if (in->cmd == CLUSTER_IOCTL)
        return respond_with_cluster(r);
    r->q.op = CURVINE_GETATTR;
    r->q.inode = cvfs_inode_of(r->fs, r->in->nodeid);
    for (r->scratch = 0; r->scratch < array_size(dialects); r->scratch++) {
        if (in->cmd == dialects[r->scratch].get)
            return cvfs_submit(r, respond);
        if (in->cmd == dialects[r->scratch].set)
            return set_flags(r, &dialects[r->scratch]);
    }
    cvfs_reply_error(r, -ENOTTY);
}
