/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the rights of an attachment's inodes before and after a change (meta_restriction.h). */
#include "meta/access/meta_restriction.h"

#include "meta/access/meta_acl.h"

#define READ_OR_SEARCH 05u

/* Returns the permission bits of an inode of this type for which the store has no mode. */
static uint32_t default_mode(const struct run *u, const struct meta_inode *i)
{
    return attachment_owner_mode(&registry_find(&u->m->attachments, i->attachment)->owner, 0, S_ISDIR(i->mode));
}

/* Can the old owner or group no longer read or search? Root loses nothing. */
static bool shuts_out_owner(const struct meta_inode *old, const struct meta_inode *changed)
{
    const uint32_t denied = READ_OR_SEARCH & ~acl_narrowed_mode(changed);
    return (old->uid && changed->uid != old->uid && old->mode >> 6 & denied) ||
           (old->gid && changed->gid != old->gid && old->mode >> 3 & denied);
}

int restriction_check(const struct run *u, const struct meta_inode *old, const struct meta_inode *changed)
{
    const struct registry_row *k = old->attachment ? registry_find(&u->m->attachments, old->attachment) : NULL;
    if (!k || !read_only(u, old->attachment) || old->id == k->attachment.inode)
        return 0;
    /* After an earlier change the imported mode is unknown. Assume the default, so that a wider mode can be undone. */
    const uint32_t imported = old->flags & INODE_LOCAL_ATTRS ? default_mode(u, old) : 0777;
    const bool narrows = acl_narrowed_mode(old) & imported & ~acl_narrowed_mode(changed);
    return narrows || shuts_out_owner(old, changed) ? -CV_READ_ONLY_MOUNT : 0;
}

void restriction_inherit(const struct meta_inode *old, struct meta_inode *i)
{
    const bool has_other_owner = i->uid != old->uid || i->gid != old->gid;
    if (!(i->mode & 0777 & ~acl_narrowed_mode(old)) && !(has_other_owner && !(acl_narrowed_mode(old) & S_IROTH)))
        return;
    i->mode &= S_IFMT | old->mode;
    i->uid = old->uid;
    i->gid = old->gid;
    i->acl = old->acl;
    i->flags |= INODE_LOCAL_ATTRS;
}

bool restriction_is_on_top(const struct run *u, const struct meta_inode *top)
{
    return default_mode(u, top) & 0555 & ~acl_narrowed_mode(top);
}
