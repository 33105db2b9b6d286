/* SPDX-License-Identifier: Apache-2.0 */
/* Operations on one inode: getattr, access, readlink, statfs, setattr, and updates of atime. */
#include "meta/lease/meta_catalog.h"
#include "meta/step/meta_quota.h"
#include "meta/access/meta_restriction.h"
#include "meta/access/meta_subtree.h"
#include "meta/op/meta_op.h"
#include "meta/step/meta_content.h"
#include "meta/step/meta_date.h"
#include "meta/step/meta_link_copies.h"
#include "meta/step/meta_step.h"
#include "meta/step/meta_vacant.h"
#include "meta/writeback/writeback.h"
#include "wire/meta_flags.h"
#include "wire/objects.h"

#define PROTECTIONS ((uint32_t)(INODE_IMMUTABLE | INODE_APPEND))

int op_getattr(struct run *u)
{
    struct msg_getattr_response *a = &u->q->response.getattr;
    struct meta_inode i;
    int r = read_target(u, u->q->message.getattr.inode, &i);
    if (r == 0)
        r = require_times(u, &i) ?: require_date(u, &i);
    if (r < 0)
        return r;
    attr_fill(u, &a->attr, &i);
    a->lease_ms = lease_ms(u);
    return 0;
}

int op_access(struct run *u)
{
    const struct msg_access *msg = &u->q->message.access;
    struct meta_inode i;
    if (msg->mask & ~7u)
        return -EINVAL;
    int r = read_target(u, msg->inode, &i);
    if (r < 0)
        return r;
    bool special = !S_ISREG(i.mode) && !S_ISDIR(i.mode) && !S_ISLNK(i.mode);
    if (msg->mask & MAY_WRITE && !special && read_only(u, i.attachment))
        return -CV_READ_ONLY_MOUNT;
    if (msg->mask & MAY_WRITE && !special && u->q->rights.read_only)
        return -CV_KEY_TOO_WEAK;
    return may(&u->q->caller, &i, (int)msg->mask);
}

int op_readlink(struct run *u)
{
    struct meta_inode i;
    int r = read_target(u, u->q->message.readlink.inode, &i);
    if (r == 0 && !S_ISLNK(i.mode))
        r = -EINVAL;
    if (r == 0)
        u->q->response.readlink.target = i.target;
    return r;
}

/* Reports a huge capacity for an attachment whose write-back frees cache space. Such an attachment has no limit, but
 * statfs(2) cannot say so, and programs refuse to write more than it offers. */
static int store_statfs(struct run *u, uint64_t inode, struct msg_statfs_response *a)
{
    const uint64_t unlimited_bytes = 1ull << 50;
    struct meta_inode i;
    uint64_t unsaved;
    int r = inode && u->m->counter_rows.count ? read_inode(u, inode, &i) : -ENOENT;
    if (r < 0 || !writeback_makes_space(u, i.attachment, &unsaved))
        return r == -ENOENT ? 0 : r;
    a->total_bytes = unlimited_bytes;
    a->free_bytes = unlimited_bytes - min(unsaved, unlimited_bytes / 2);
    return 0;
}

int op_statfs(struct run *u)
{
    struct msg_statfs_response *a = &u->q->response.statfs;
    a->inodes = u->m->state.inodes;
    a->free_inodes = META_ID_LIMIT - u->m->id_limit;
    a->name_max = META_NAME_MAX;
    return store_statfs(u, u->q->message.statfs.inode, a) ?: quota_statfs(u, u->q->message.statfs.inode, a);
}

/* --- setattr ----------------------------------------------------------------------------------------------------- */

static int check_size(struct run *u, const struct msg_setattr *msg, const struct meta_inode *i)
{
    if (S_ISDIR(i->mode))
        return -EISDIR;
    if (!S_ISREG(i->mode))
        return -EINVAL;
    if (read_only(u, i->attachment))
        return -CV_READ_ONLY_MOUNT;
    if (msg->size >> block_shift_of(i) >= UINT32_MAX) /* blocks have numbers of 32 bits */
        return -EFBIG;
    if (msg->size > i->size && exceeds_object(writeback_attr_flags(u, i->attachment), msg->size))
        return -EFBIG;
    /* A handle that is open for writing may truncate, whatever the mode has become (ftruncate(2)). */
    return write_handle(u, msg->handle, i->id) ? 0 : may(&u->q->caller, i, MAY_WRITE);
}

static int check_owner(const struct meta_caller *c, const struct msg_setattr *msg, const struct meta_inode *i)
{
    bool owner = c->uid == i->uid;
    if (is_privileged(c))
        return 0;
    if (msg->valid & SETATTR_UID && !(owner && msg->uid == i->uid))
        return -EPERM;
    if (msg->valid & SETATTR_GID && !(owner && (msg->gid == i->gid || in_group(c, msg->gid))))
        return -EPERM;
    return msg->valid & SETATTR_MODE && !owner ? -EPERM : 0;
}

static int check_times(const struct meta_caller *c, const struct msg_setattr *msg, const struct meta_inode *i)
{
    uint32_t v = msg->valid;
    bool given = (v & SETATTR_ATIME && !(v & SETATTR_ATIME_NOW)) || (v & SETATTR_MTIME && !(v & SETATTR_MTIME_NOW));
    if (!(v & (SETATTR_ATIME | SETATTR_MTIME)) || is_privileged(c) || c->uid == i->uid)
        return 0;
    if (given)
        return -EPERM;
    return v & SETATTR_SIZE ? 0 : may(c, i, MAY_WRITE); /* any writer may set the current time */
}

/* Checks a setattr against the flags of chattr(1). An append-only inode allows only "touch". */
static int check_protection(const struct run *u, const struct msg_setattr *msg, const struct meta_inode *i)
{
    const uint32_t touch = SETATTR_ATIME | SETATTR_MTIME | SETATTR_ATIME_NOW | SETATTR_MTIME_NOW;
    uint32_t others = msg->valid & ~(uint32_t)SETATTR_FLAGS;
    if (others && is_protected(i) && (others != touch || i->flags & INODE_IMMUTABLE))
        return -EPERM;
    if (!(msg->valid & SETATTR_FLAGS))
        return 0;
    if (msg->flags & ~PROTECTIONS || (!S_ISREG(i->mode) && !S_ISDIR(i->mode)))
        return -EOPNOTSUPP;
    if (!is_root(&u->q->caller) && (u->q->caller.uid != i->uid || msg->flags != (i->flags & PROTECTIONS)))
        return -EPERM;
    return 0;
}

static void set_owner(struct run *u, const struct msg_setattr *msg, struct meta_inode *i)
{
    if (msg->valid & SETATTR_UID)
        i->uid = msg->uid;
    if (msg->valid & SETATTR_GID)
        i->gid = msg->gid;
    if (S_ISDIR(i->mode))
        return;
    i->mode &= ~(uint32_t)S_ISUID; /* even root's chown clears the bit, as in Linux */
    if (i->mode & S_IXGRP || (!is_privileged(&u->q->caller) && !in_group(&u->q->caller, i->gid)))
        i->mode &= ~(uint32_t)S_ISGID;
}

static void set_mode(struct run *u, uint32_t mode, struct meta_inode *i)
{
    i->mode = (i->mode & S_IFMT) | (mode & 07777);
    if (!is_privileged(&u->q->caller) && !in_group(&u->q->caller, i->gid))
        i->mode &= ~(uint32_t)S_ISGID;
}

static void set_rights(struct run *u, const struct msg_setattr *msg, struct meta_inode *i)
{
    if (msg->valid & (SETATTR_UID | SETATTR_GID))
        set_owner(u, msg, i);
    if (msg->valid & SETATTR_MODE)
        set_mode(u, msg->mode, i);
}

static int check_restriction(struct run *u, const struct msg_setattr *msg, const struct meta_inode *i)
{
    struct meta_inode changed = *i;
    set_rights(u, msg, &changed);
    return restriction_check(u, i, &changed);
}

static void set_times(struct run *u, const struct msg_setattr *msg, struct meta_inode *i)
{
    if (msg->valid & SETATTR_ATIME)
        i->atime_ns = msg->valid & SETATTR_ATIME_NOW ? inode_time(u) : (int64_t)msg->atime_ns;
    if (msg->valid & SETATTR_MTIME)
        i->mtime_ns = msg->valid & SETATTR_MTIME_NOW ? inode_time(u) : (int64_t)msg->mtime_ns;
}

/* Returns the changed attributes as enum writeback_change, or 0 if the request only repeats the old values. The mode
 * can change without being set, since a new owner clears set-id bits. */
static uint32_t changes_of(uint32_t valid, const struct meta_inode *i, const struct meta_inode *old)
{
    if (i->mode == old->mode && i->uid == old->uid && i->gid == old->gid &&
        (!(valid & SETATTR_MTIME) || i->mtime_ns == old->mtime_ns))
        return 0;
    return (valid & SETATTR_MODE || i->mode != old->mode ? WRITEBACK_SET_MODE : 0) |
           (valid & SETATTR_UID ? WRITEBACK_SET_UID : 0) | (valid & SETATTR_GID ? WRITEBACK_SET_GID : 0) |
           (valid & SETATTR_MTIME ? WRITEBACK_SET_TIME : 0);
}

/* Copy the remaining inline content for the response, before its row changes. */
static int keep_inline(struct run *u, const struct truncation *c)
{
    u->q->data.n = 0;
    return c->inlined.n ? buf_append(&u->q->data, c->inlined.p, min((uint64_t)c->inlined.n, c->size)) : 0;
}

/* Fill in the layout of the block that has the new end. */
static int fill_size_response(struct run *u, const struct meta_inode *i, const struct truncation *c,
                              struct rec_layout *l)
{
    layout_head(u, i, true, l);
    l->first_block = c->boundary;
    if (c->inlined.n) {
        l->inline_data = key_of(u->q->data.p, (uint32_t)u->q->data.n);
        return 0;
    }
    int r = c->has_boundary ? extent_append(u, c->boundary, &c->extent, 0) : 0;
    l->extents = wire_list_of(&u->q->data, c->has_boundary);
    return r;
}

/* ---- atime ---- */

static bool atime_moves(const struct run *u, const struct meta_inode *i, int64_t atime_ns, bool strict)
{
    return !read_only(u, i->attachment) && read_moves_atime(times_of(i), atime_ns, strict);
}

/* Reads an inode whose atime is to be updated. It returns -ESTALE for a read-only key, which updates no atime. */
static int read_accessed(struct run *u, uint64_t inode, struct meta_inode *ret)
{
    int r = u->q->rights.read_only ? -ESTALE : subtree_check_inode(u, inode);
    return r < 0 ? r : read_target(u, inode, ret);
}

int op_accessed(struct run *u)
{
    const struct msg_accessed *msg = &u->q->message.accessed;
    struct meta_inode i;
    uint32_t count = 0, mark = texts_mark(u);
    int missing = 0;
    if (msg->times.count > ACCESSED_MAX)
        return -E2BIG;
    rec_for_each (access_time, t, &msg->times) {
        int r = read_accessed(u, t.inode, &i);
        if (r == -CV_NOT_PREPARED)
            missing = r;
        else if (r < 0 && r != -ESTALE)
            return r;
        count += r == 0 && atime_moves(u, &i, (int64_t)min(t.atime_ns, date_of(u)), msg->strict);
        texts_release(u, mark);
    }
    if (missing || u->dry || !count)
        return missing;
    int r = put_reserve(u, count, (uint64_t)count * PUT_INODE_BYTES);
    r = r ? r : put_reserve_ops(u, count);
    if (r < 0)
        return r;
    struct catalog_atimes news = {};
    rec_for_each (access_time, t, &msg->times) {
        int64_t atime_ns = (int64_t)min(t.atime_ns, date_of(u));
        if (read_accessed(u, t.inode, &i) == 0 && atime_moves(u, &i, atime_ns, msg->strict)) {
            i.atime_ns = atime_ns;
            put_inode(u, &i);
            put_op(u, REDO_setattr, i.id, SETATTR_ATIME, 0);
            catalog_atimes_add(u, &news, &i);
        }
        texts_release(u, mark);
    }
    catalog_atimes_send(u, &news);
    return 0;
}

int op_setattr(struct run *u)
{
    const struct msg_setattr *msg = &u->q->message.setattr;
    struct msg_setattr_response *a = &u->q->response.setattr;
    const struct meta_caller *c = &u->q->caller;
    uint32_t v = msg->valid;
    struct meta_inode i;
    struct truncation truncation = {};
    if (v & ~(uint32_t)SETATTR_ALL)
        return -EINVAL;
    int r = read_target(u, msg->inode, &i);
    if (r == 0 && v & SETATTR_SIZE)
        r = check_size(u, msg, &i) ?: link_copies_check_change(u, &i);
    if (r == 0)
        r = check_protection(u, msg, &i);
    if (r == 0)
        r = check_owner(c, msg, &i) ?: check_restriction(u, msg, &i);
    if (r == 0)
        r = check_times(c, msg, &i);
    if (r == 0 && v & SETATTR_SIZE)
        r = quota_check_size(u, &i, msg->size);
    if (r == 0 && v & SETATTR_SIZE)
        r = truncation_read(u, &i, msg->size, &truncation);
    if (r == 0 && v)
        r = vacant_revive(u, &i);
    if (r < 0)
        return r;
    int capability = truncation.capability ? 0 : v & (SETATTR_UID | SETATTR_GID) ? read_capability(u, &i) : -ENOENT;
    if (capability < 0 && capability != -ENOENT)
        return capability;
    if (u->dry)
        return 0;
    if (v) {
        r = truncation_reserve(u, &truncation, 2, PUT_INODE_BYTES + PUT_NAME_BYTES);
        r = r ? r : keep_inline(u, &truncation);
        if (r < 0)
            return r;
        const struct meta_inode old = i;
        if (v & SETATTR_SIZE)
            truncation_put(u, &i, &truncation, msg->handle);
        set_rights(u, msg, &i);
        if (v & SETATTR_FLAGS)
            i.flags = (i.flags & ~PROTECTIONS) | msg->flags;
        set_times(u, msg, &i);
        const uint32_t settable = SETATTR_UID | SETATTR_GID | SETATTR_MODE | SETATTR_MTIME;
        const uint32_t changes = v & settable ? changes_of(v, &i, &old) : 0;
        const bool stays_local = v & settable && !writeback_is_on(u, i.attachment);
        if ((changes || stays_local || v & SETATTR_FLAGS) && i.attachment)
            i.flags |= INODE_LOCAL_ATTRS;
        if (changes)
            writeback_attributes(u, &i, changes);
        if (capability == 0 && !truncation.capability)
            put_no_capability(u, &i);
        i.ctime_ns = inode_time(u);
        put_inode(u, &i);
        put_op(u, REDO_setattr, i.id, v, 0);
    }
    u->result.inode = i.id;
    attr_fill(u, &a->attr, &i);
    a->lease_ms = u->m->options.lease_ms;
    return v & SETATTR_SIZE ? fill_size_response(u, &i, &truncation, &a->layout) : 0;
}
