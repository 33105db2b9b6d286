/* SPDX-License-Identifier: Apache-2.0 */
/* The handlers for inodes: attributes, symlink targets, extended attributes, and statfs. */
#include <errno.h>
#include <linux/limits.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/text.h"
#include "fuse/ops/cvfs_ops.h"

static void begin(struct cvfs_request *r, enum curvine_op op)
{
    r->q.op = op;
    r->q.inode = cvfs_inode_of(r->fs, r->in->nodeid);
}

static void respond_with_error(struct cvfs_request *r)
{
    cvfs_reply_error(r, r->q.result);
}

static struct curvine_file *file_of(struct cvfs_request *r, uint64_t number)
{
    struct cvfs_handle *h = cvfs_handle_get(&r->fs->handles, number);
    if (h) {
        cvfs_node_returned(&r->fs->nodes, h->inode, atomic_exchange(&h->truncator, 0));
        cvfs_node_returned(&r->fs->nodes, h->inode, r->in->pid);
        if (r->q.op == CURVINE_SETATTR && r->q.valid & CURVINE_SET_SIZE)
            h->closer.truncated = true;
    }
    return h ? h->file : NULL;
}

/* ---- attributes ------------------------------------------------------------------------------------------------- */

static void got_attr(struct cvfs_request *r)
{
    if (r->q.result < 0) {
        cvfs_reply_error(r, r->q.result);
        return;
    }
    cvfs_node_note_mode(&r->fs->nodes, &r->q.attr);
    cvfs_reply_attr(r, &r->q.attr);
}

/* Responds to the GETATTR by which a read finds the file's end. The kernel may ignore this response. So if we are late
 * in raising the kernel's size of the file, the response first waits for the invalidation of pages that raises it. */
static void got_attr_of_open_file(struct cvfs_request *r)
{
    const struct cvfs_eof *e = cvfs_node_lock(&r->fs->nodes, r->q.inode);
    const bool is_late = e && e->size_is_late;
    cvfs_node_unlock(&r->fs->nodes, r->q.inode);
    if (is_late && r->q.result >= 0)
        cvfs_forget_pages(r, r->q.attr.size, got_attr);
    else
        got_attr(r);
}

void cvfs_op_getattr(struct cvfs_request *r)
{
    const struct fuse_getattr_in *in = r->arg;
    begin(r, CURVINE_GETATTR);
    cvfs_node_refreshed(&r->fs->nodes, r->q.inode, r->in->pid);
    if (in->getattr_flags & FUSE_GETATTR_FH)
        r->q.file = file_of(r, in->fh);
    cvfs_submit_or_view(r, r->q.file ? got_attr_of_open_file : got_attr);
}

static void got_statx(struct cvfs_request *r)
{
    if (r->q.result < 0) {
        cvfs_reply_error(r, r->q.result);
        return;
    }
    cvfs_node_note_mode(&r->fs->nodes, &r->q.attr);
    cvfs_reply_statx(r, &r->q.attr);
}

void cvfs_op_statx(struct cvfs_request *r)
{
    const struct cvfs_statx_in *in = r->arg;
    begin(r, CURVINE_GETATTR);
    if (in->getattr_flags & FUSE_GETATTR_FH)
        r->q.file = file_of(r, in->fh);
    cvfs_submit_or_view(r, got_statx);
}

static void changed_attr(struct cvfs_request *r)
{
    if (r->q.valid & CURVINE_SET_SIZE)
        cvfs_node_truncated(&r->fs->nodes, r->q.inode, r->in->pid, r->q.result < 0 ? NULL : &r->q.attr);
    /* Forbid caching, since the kernel takes a SETATTR's response even if it is outdated. */
    if (cvfs_notify_received_since(r->fs, r->q.inode, r->start_ns))
        r->q.lease_ms = 0;
    if (r->q.result == 0)
        cvfs_touch(r->fs, r->q.attr.inode);
    if (r->q.result == 0 && S_ISREG(r->q.attr.mode))
        cvfs_node_updated(&r->fs->nodes, r->q.inode);
    if (r->q.result == 0 && r->q.valid & CURVINE_SET_ATIME)
        cvfs_atime_forget(&r->fs->atimes, r->q.attr.inode);
    got_attr(r);
}

/* Submits a SETATTR. The bits of `valid` are those of FUSE. The master clears set-id bits when the size changes. */
static void set_attr(struct cvfs_request *r, uint32_t valid, void (*done)(struct cvfs_request *))
{
    const struct fuse_setattr_in *in = r->arg;
    const uint32_t known = CURVINE_SET_MODE | CURVINE_SET_UID | CURVINE_SET_GID | CURVINE_SET_SIZE | CURVINE_SET_ATIME |
                           CURVINE_SET_MTIME | CURVINE_SET_ATIME_NOW | CURVINE_SET_MTIME_NOW;
    begin(r, CURVINE_SETATTR);
    r->q.valid = valid & known;
    r->q.mode = in->mode;
    r->q.uid = in->uid;
    r->q.gid = in->gid;
    r->q.size = in->size;
    r->q.atime_ns = ns_of_timespec((int64_t)in->atime, in->atimensec);
    r->q.mtime_ns = ns_of_timespec((int64_t)in->mtime, in->mtimensec);
    if (in->valid & CVFS_FATTR_FH)
        r->q.file = file_of(r, in->fh);
    if (r->q.valid & CURVINE_SET_SIZE)
        cvfs_node_truncating(&r->fs->nodes, r->q.inode, r->in->unique);
    cvfs_submit(r, done);
}

/* Retries a refused chmod if it only clears set-id bits: as root, or else without the mode if it also truncates. A
 * commit or another writer may have cleared those bits already. */
static void retry_if_clears_setid(struct cvfs_request *r)
{
    const struct fuse_setattr_in *in = r->arg;
    const uint32_t mode = r->q.attr.mode;
    if (r->q.result < 0 || !S_ISREG(mode) || in->mode != cvfs_without_setid(mode))
        return cvfs_reply_error(r, -EPERM);
    r->as_root = r->q.valid == CURVINE_SET_MODE;
    if (!r->as_root && !(in->valid & CURVINE_SET_SIZE))
        return cvfs_reply_error(r, -EPERM);
    set_attr(r, r->as_root ? CURVINE_SET_MODE : in->valid & ~(uint32_t)CURVINE_SET_MODE, changed_attr);
}

/* Handles the result of a SETATTR. Before Linux 5.11, the kernel clears set-id bits by a chmod in the name of the
 * writer, who need not own the file. */
static void tried_attr(struct cvfs_request *r)
{
    if (r->q.result != -EPERM || !(r->q.valid & CURVINE_SET_MODE) || r->fs->features & CVFS_HANDLE_KILLPRIV_V2)
        return changed_attr(r);
    if (r->q.valid & CURVINE_SET_SIZE)
        cvfs_node_truncated(&r->fs->nodes, r->q.inode, r->in->pid, NULL);
    begin(r, CURVINE_GETATTR);
    cvfs_submit(r, retry_if_clears_setid);
}

void cvfs_op_setattr(struct cvfs_request *r)
{
    cvfs_node_caller_has_lock(&r->fs->nodes, cvfs_inode_of(r->fs, r->in->nodeid));
    set_attr(r, ((const struct fuse_setattr_in *)r->arg)->valid, tried_attr);
}

void cvfs_op_access(struct cvfs_request *r)
{
    begin(r, CURVINE_ACCESS);
    r->q.mode = ((const struct fuse_access_in *)r->arg)->mask;
    cvfs_submit(r, respond_with_error);
}

static void got_target(struct cvfs_request *r)
{
    if (r->q.result < 0)
        cvfs_reply_error(r, r->q.result);
    else
        cvfs_reply_data(r, r->q.data.p, r->q.data.n);
}

void cvfs_op_readlink(struct cvfs_request *r)
{
    begin(r, CURVINE_READLINK);
    cvfs_submit(r, got_target);
}

/* ---- extended attributes ---------------------------------------------------------------------------------------- */

static bool begins_with(const struct cvfs_request *r, const char *prefix)
{
    return strncmp(r->a.p, prefix, strlen(prefix)) == 0;
}

static bool is_acl(const struct cvfs_request *r)
{
    return r->fs->features & FUSE_POSIX_ACL && begins_with(r, "system.posix_acl_");
}

/* Returns whether the attribute is in system.* and no ACL. Those are refused without a request, since ls queries them
 * for each file. */
static bool is_unsupported_xattr(const struct cvfs_request *r)
{
    return begins_with(r, "system.") && !is_acl(r);
}

static void got_value(struct cvfs_request *r)
{
    uint32_t size = ((const struct fuse_getxattr_in *)r->arg)->size;
    if (r->q.result < 0) {
        cvfs_reply_error(r, r->q.result);
    } else if (size == 0) { /* the caller queries the length */
        struct fuse_getxattr_out out = {.size = r->q.data.n};
        cvfs_reply_data(r, &out, sizeof(out));
    } else if (r->q.data.n > size) {
        cvfs_reply_error(r, -ERANGE);
    } else {
        cvfs_reply_data(r, r->q.data.p, r->q.data.n);
    }
}

/* Returns whether the attribute is in security.*, whose absence is cached, since the kernel and ls query it for each
 * file. Others are fetched each time, so that another host's change shows at once. */
static bool is_security_xattr(const struct cvfs_request *r)
{
    return begins_with(r, "security.");
}

void cvfs_op_getxattr(struct cvfs_request *r)
{
    if (is_unsupported_xattr(r)) {
        cvfs_reply_error(r, -EOPNOTSUPP);
        return;
    }
    begin(r, CURVINE_GETXATTR);
    if ((is_security_xattr(r) && cvfs_plain_is(&r->fs->plain, r->q.inode, r->start_ns)) ||
        (is_acl(r) && cvfs_plain_lacks_acl(&r->fs->plain, r->q.inode, r->start_ns))) {
        cvfs_reply_error(r, -ENODATA);
        return;
    }
    r->q.name = r->a;
    cvfs_submit(r, got_value);
}

void cvfs_op_listxattr(struct cvfs_request *r)
{
    begin(r, CURVINE_LISTXATTR);
    cvfs_submit(r, got_value);
}

/* Forgets that the inode has no extended attributes. Call before and after a SETXATTR: during it, the inode may or may
 * not have some. */
static void forget_plain(struct cvfs_request *r)
{
    cvfs_touch(r->fs, r->q.inode);
    cvfs_plain_set(&r->fs->plain, r->q.inode, 0);
}

static void xattr_set(struct cvfs_request *r)
{
    forget_plain(r);
    cvfs_reply_error(r, r->q.result);
}

void cvfs_op_setxattr(struct cvfs_request *r)
{
    const struct fuse_setxattr_in *in = r->arg; /* only the first two fields are valid: SETXATTR_EXT is not in use */
    if (is_unsupported_xattr(r) || in->size > r->b.n) {
        cvfs_reply_error(r, is_unsupported_xattr(r) ? -EOPNOTSUPP : -EINVAL);
        return;
    }
    begin(r, CURVINE_SETXATTR);
    forget_plain(r);
    r->q.name = r->a;
    r->q.value = (struct curvine_text){r->b.p, in->size};
    r->q.flags = in->flags;
    cvfs_submit(r, xattr_set);
}

void cvfs_op_removexattr(struct cvfs_request *r)
{
    if (strcmp(r->a.p, CVFS_PROBE_XATTR) == 0)
        return cvfs_reply_error(r, -ENODATA);
    if (is_unsupported_xattr(r)) {
        cvfs_reply_error(r, -EOPNOTSUPP);
        return;
    }
    begin(r, CURVINE_REMOVEXATTR);
    /* Remove security.capability as root. The kernel removes it itself before a write, perhaps by a descriptor that
     * outlived the permission. From any other caller the kernel demands CAP_SETFCAP. */
    r->as_root = strcmp(r->a.p, "security.capability") == 0;
    r->q.name = r->a;
    cvfs_submit(r, respond_with_error);
}

/* ---- the file system -------------------------------------------------------------------------------------------- */

static void got_statfs(struct cvfs_request *r)
{
    const struct curvine_statfs *s = &r->q.statfs;
    enum { UNIT = 4096 };
    if (r->q.result < 0) {
        cvfs_reply_error(r, r->q.result);
        return;
    }
    struct fuse_statfs_out out = {
        .st =
            {
                .blocks = s->total_bytes / UNIT,
                .bfree = s->free_bytes / UNIT,
                .bavail = s->free_bytes / UNIT,
                .files = s->inodes + s->free_inodes,
                .ffree = s->free_inodes,
                .bsize = UNIT,
                .frsize = UNIT,
                .namelen = s->name_max ? s->name_max : NAME_MAX,
            },
    };
    cvfs_reply_data(r, &out, sizeof(out));
}

void cvfs_op_statfs(struct cvfs_request *r)
{
    begin(r, CURVINE_STATFS);
    cvfs_submit(r, got_statfs);
}
