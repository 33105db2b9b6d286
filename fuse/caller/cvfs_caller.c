/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Determines the user in whose name a request goes to the master. The kernel has checked the request's permissions, and
 * knows more than the master does: capabilities, user namespaces, id maps, and the groups of processes that we cannot
 * see. So we notify the master that the kernel has checked, if it accepts that. The user then only matters for owners,
 * set-id bits, the trash and the records of who did what.
 */
#include <fcntl.h>

#include "fuse/cvfs_internal.h"
#include "wire/meta_flags.h"

#define FATTR_CLEARS_SETID (1u << 11) /* FATTR_KILL_SUIDGID */
#define OPEN_CLEARS_SETID  1u         /* FUSE_OPEN_KILL_SUIDGID, in the second word of fuse_open_in */

/* Returns whether the caller's ids may come from the cache. A process may have changed its user a moment ago, but
 * for most requests it is harmless to miss that. */
static bool may_be_earlier_user(const struct cvfs_request *r)
{
    switch (r->in->opcode) {
    case FUSE_OPEN: return !(((const struct fuse_open_in *)r->arg)->flags & (O_ACCMODE | O_TRUNC));
    case FUSE_SETATTR:
    case FUSE_UNLINK:
    case FUSE_RMDIR:
    case FUSE_RENAME:
    case FUSE_RENAME2:
    case FUSE_SETXATTR:
    case FUSE_LISTXATTR:
    case FUSE_FALLOCATE:
    case FUSE_IOCTL: return false;
    default: return true;
    }
}

/* Returns whether the kernel says that a truncation must clear set-id bits. /proc cannot say: it shows root for a
 * thread of the NFS server, whichever user it serves. */
static bool truncates_without_privilege(const struct cvfs_request *r)
{
    const uint32_t both = FATTR_SIZE | FATTR_CLEARS_SETID, *words = r->arg;
    return (r->in->opcode == FUSE_SETATTR && (words[0] & both) == both) ||
           (r->in->opcode == FUSE_OPEN && words[1] & OPEN_CLEARS_SETID);
}

void cvfs_fill_caller(struct cvfs_request *r)
{
    const struct fuse_in_header *in = r->in;
    struct curvine_caller *c = &r->caller;
    const bool is_unnamed = in->uid == CVFS_NO_ID && r->fs->features & CVFS_ALLOW_IDMAP;
    *c = (struct curvine_caller){.uid = in->uid, .gid = in->gid, .pid = in->pid, .groups = r->groups};
    if (r->as_root)
        c->uid = c->gid = 0;
    if (c->uid == 0) /* root needs no groups */
        return;
    c->group_count =
        cvfs_groups_of(&r->fs->groups, in->pid, &c->uid, &c->gid, is_unnamed && !may_be_earlier_user(r), r->groups);
    if (c->uid == 0 && truncates_without_privilege(r))
        c->uid = c->gid = CVFS_NOBODY;
    if (c->uid == 0) {
        c->group_count = 0;
    } else if (r->fs->features & CVFS_CITES_KERNEL) {
        c->group_count = min(c->group_count + 1, (uint32_t)CVFS_GROUPS_MAX);
        memmove(r->groups + 1, r->groups, (c->group_count - 1) * sizeof(*r->groups));
        r->groups[0] = GROUP_KERNEL_CHECKED;
    }
}
