/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Permission checks, as in Linux's virtual file system (path_resolution(7), chmod(2), chown(2), unlink(2)). Root is uid
 * 0 with all capabilities. For other callers with capabilities, see GROUP_KERNEL_CHECKED.
 */
#include "meta/access/meta_acl.h"
#include "wire/meta_flags.h"

static void map_caller(struct meta_caller *c, const struct meta_rights *rights)
{
    if (!id_map_to_cluster(rights->id_map, ID_USER, c->uid, &c->uid))
        c->uid = rights->uid;
    if (!id_map_to_cluster(rights->id_map, ID_GROUP, c->gid, &c->gid))
        c->gid = rights->gid;
    c->id_map = rights->id_map;
    if (!c->id_map.n)
        c->group_count = 0;
}

/* Squashing root also drops its supplementary groups. */
void meta_caller_squash(struct meta_caller *c, const struct meta_rights *rights)
{
    bool all = rights->squash == SQUASH_ALL;
    if (!rights->squash)
        return;
    for (; c->group_count && get_le32(c->groups) == GROUP_KERNEL_CHECKED; c->group_count--)
        c->groups += sizeof(uint32_t);
    if (rights->squash == SQUASH_UNMAPPED)
        return map_caller(c, rights);
    if (all || is_root(c) || in_group(c, 0))
        c->group_count = 0;
    if (all || is_root(c))
        c->uid = rights->uid;
    if (all || c->gid == 0)
        c->gid = rights->gid;
}

int meta_request_squash(struct meta_request *q, uint16_t type)
{
    struct msg_setattr *m = &q->message.setattr;
    meta_caller_squash(&q->caller, &q->rights);
    if (q->rights.squash != SQUASH_UNMAPPED || type != MSG_setattr)
        return 0;
    bool known = (!(m->valid & SETATTR_UID) || id_map_to_cluster(q->rights.id_map, ID_USER, m->uid, &m->uid)) &&
                 (!(m->valid & SETATTR_GID) || id_map_to_cluster(q->rights.id_map, ID_GROUP, m->gid, &m->gid));
    return known ? 0 : -EINVAL;
}

int may(const struct meta_caller *c, const struct meta_inode *i, int mask)
{
    if (mask & MAY_WRITE && i->flags & INODE_IMMUTABLE)
        return -EPERM;
    if (is_privileged(c)) /* a privileged caller may do everything, but executing a file needs an x bit */
        return mask & MAY_EXEC && !S_ISDIR(i->mode) && !(i->mode & 0111) ? -EACCES : 0;
    if (i->acl.n && c->uid != i->uid && i->mode & S_IRWXG) /* Linux ignores an ACL whose mask is empty */
        return acl_allows(c, i, (uint32_t)mask) ? 0 : -EACCES;
    uint32_t bits = c->uid == i->uid ? i->mode >> 6 : in_group(c, i->gid) ? i->mode >> 3 : i->mode;
    return ((uint32_t)mask & ~bits & 7) ? -EACCES : 0;
}

int may_delete(const struct meta_caller *c, const struct meta_inode *parent, const struct meta_inode *victim,
               bool is_dir)
{
    int r = may(c, parent, MAY_WRITE | MAY_EXEC);
    if (r < 0)
        return r;
    if (is_protected(parent) || is_protected(victim))
        return -EPERM;
    if (parent->mode & S_ISVTX && !is_privileged(c) && c->uid != victim->uid && c->uid != parent->uid)
        return -EPERM;
    if (is_dir && !S_ISDIR(victim->mode))
        return -ENOTDIR;
    if (is_dir && victim->id == META_ROOT)
        return -EBUSY;
    return !is_dir && S_ISDIR(victim->mode) ? -EISDIR : 0;
}

/* --- after a write ----------------------------------------------------------------------------------------------- */

uint32_t mode_after_write(const struct meta_caller *c, const struct meta_inode *i)
{
    uint32_t mode = i->mode;
    if (is_root(c) || !S_ISREG(mode))
        return mode;
    mode &= ~(uint32_t)S_ISUID;
    return mode & S_IXGRP ? mode & ~(uint32_t)S_ISGID : mode;
}

static struct text capability_name(void)
{
    return TEXT("security.capability");
}

int read_capability(struct run *u, const struct meta_inode *i)
{
    uint8_t key[META_KEY_MAX];
    struct text value;
    if (!i->xattr_count || !S_ISREG(i->mode))
        return -ENOENT;
    return read_row(u, META_TABLE_xattr, key_of(key, meta_key_xattr(i->id, capability_name(), key)), &value);
}

void put_no_capability(struct run *u, struct meta_inode *i)
{
    uint8_t key[META_KEY_MAX];
    put_no_row(u, META_TABLE_xattr, key_of(key, meta_key_xattr(i->id, capability_name(), key)));
    i->xattr_count--;
    i->xattr_name_bytes -= capability_name().n + 1;
}
