/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Handles rename(2) in the namespace, with RENAME_NOREPLACE, RENAME_EXCHANGE and RENAME_WHITEOUT. The checks come in
 * the order of Linux (do_renameat2, vfs_rename), so that a call with two faults gets the same error. Up to four inodes
 * change: the moved one, the replaced (or exchanged) one, and both directories; an inode with two of these roles is put
 * once.
 */
#include <dirent.h>

#include "meta/step/meta_quota.h"
#include "meta/op/meta_op.h"
#include "meta/step/meta_step.h"
#include "meta/step/meta_vacant.h"
#include "meta/writeback/writeback.h"
#include "meta/step/meta_trash.h"
#include "meta/writeback/task/writeback_first.h"
#include "wire/meta_flags.h"
#include "wire/rename.h"

enum { NOREPLACE = 1, EXCHANGE = 2, WHITEOUT = 4 };

struct rename {
    struct run *u;
    const struct msg_rename *msg;
    struct meta_inode parent, new_parent_store, moved, other;
    struct meta_inode *new_parent; /* points to `parent` if the directory stays the same */
    char *moved_at, *other_at;     /* buffers for the ufs_at of `moved` and `other` */
    bool has_other, exchange;
    bool is_last; /* the old directory has no other visible name */
};

/* Returns whether the bucket checks RENAME_NOREPLACE, although the target exists in the namespace. That is so with --rw
 * once an earlier attempt has begun this rename in the bucket (writeback_first.c). The bucket can decide, because a
 * target file appears there before it appears in the namespace. */
static bool bucket_decides(const struct rename *n)
{
    return writeback_goes_first(n->u, n->parent.attachment) && writeback_has_intent(&n->moved) &&
           S_ISREG(n->moved.mode) && S_ISREG(n->other.mode) && n->moved.id != n->other.id;
}

static int read_names(struct rename *n)
{
    struct run *u = n->u;
    const struct msg_rename *msg = n->msg;
    int r = read_directory(u, msg->parent, &n->parent), e = 0;
    if (msg->new_parent == msg->parent)
        n->new_parent = &n->parent;
    else
        e = read_directory(u, msg->new_parent, &n->new_parent_store);
    if (r < 0 || e < 0)
        return r < 0 ? r : e;
    if (n->parent.attachment != n->new_parent->attachment)
        return -EXDEV;
    if (read_only(u, n->parent.attachment))
        return -CV_READ_ONLY_MOUNT;
    r = read_old_name(u, &n->parent, msg->name, &n->moved);
    e = read_old_name(u, n->new_parent, msg->new_name, &n->other);
    n->has_other = e == 0;
    if (r < 0)
        return r;
    if (e < 0 && e != -ENOENT)
        return e;
    if (e == -ENOENT && msg->new_name.n == 0)
        return e;
    if (n->has_other && msg->flags & NOREPLACE && !bucket_decides(n))
        return -EEXIST;
    return !n->has_other && n->exchange ? -ENOENT : 0;
}

/* Checks the condition RENAME_IF_SAME. With --rw it is not supported, because the bucket has changed before the rename
 * runs here. */
static int check_condition(const struct rename *n)
{
    if (!(n->msg->flags & RENAME_IF_SAME))
        return 0;
    if (writeback_goes_first(n->u, n->parent.attachment))
        return -EOPNOTSUPP;
    return n->has_other && n->other.id == n->msg->if_inode && n->other.change == n->msg->if_version ? 0 : -CV_CONFLICT;
}

/* A directory must not move below itself. */
static int check_loops(struct rename *n)
{
    struct run *u = n->u;
    int r;
    if (n->new_parent == &n->parent)
        return 0;
    if (S_ISDIR(n->moved.mode) && (r = is_above(u, n->moved.id, n->new_parent)) != 0)
        return r < 0 ? r : -EINVAL;
    if (n->has_other && S_ISDIR(n->other.mode) && (r = is_above(u, n->other.id, &n->parent)) != 0)
        return r < 0 ? r : n->exchange ? -EINVAL : -ENOTEMPTY;
    return 0;
}

/* Neither the top of an attachment nor a directory above it may move, because the attachment's row stores its path. */
static int check_attachments(struct rename *n)
{
    struct run *u = n->u;
    int r = 0;
    if (n->moved.attachment != n->parent.attachment || (n->has_other && n->other.attachment != n->parent.attachment))
        return -EBUSY;
    if (n->parent.attachment || !u->m->attachments.count)
        return 0;
    if (S_ISDIR(n->moved.mode))
        r = is_above_attachment(u, n->moved.id);
    if (r == 0 && n->exchange && S_ISDIR(n->other.mode))
        r = is_above_attachment(u, n->other.id);
    return r > 0 ? -EBUSY : r;
}

static bool leaves_staging(const struct rename *n)
{
    return n->moved.flags & ~n->new_parent->flags & INODE_STAGED;
}

/* Only a plain file may leave the hidden directory for unpublished files (STAGING_NAME), and nothing may enter it. With
 * --rw that file may not replace another, since it has no key yet. */
static int check_staging(const struct rename *n)
{
    if (!leaves_staging(n))
        return (n->moved.flags ^ n->new_parent->flags) & INODE_STAGED ||
                       (n->exchange && (n->moved.flags ^ n->other.flags) & INODE_STAGED)
                   ? -EXDEV
                   : 0;
    bool replaces_first = n->has_other && writeback_goes_first(n->u, n->parent.attachment);
    return S_ISREG(n->moved.mode) && n->moved.nlink == 1 && !n->exchange && !replaces_first &&
                   !writeback_has_intent(&n->moved)
               ? 0
               : -EXDEV;
}

static int check_rights(struct rename *n)
{
    const struct meta_caller *c = &n->u->q->caller;
    bool is_dir = S_ISDIR(n->moved.mode), elsewhere = n->new_parent != &n->parent;
    int r = may_delete(c, &n->parent, &n->moved, is_dir);
    if (r < 0)
        return r;
    if (n->has_other)
        r = may_delete(c, n->new_parent, &n->other, n->exchange ? S_ISDIR(n->other.mode) : is_dir);
    else if (n->new_parent->nlink == 0)
        r = -ENOENT;
    else
        r = may(c, n->new_parent, MAY_WRITE | MAY_EXEC);
    if (r == 0 && elsewhere && is_dir) /* the moved directory's ".." changes */
        r = may(c, &n->moved, MAY_WRITE);
    if (r == 0 && elsewhere && n->exchange && S_ISDIR(n->other.mode))
        r = may(c, &n->other, MAY_WRITE);
    return r;
}

static int check_target(struct rename *n)
{
    bool is_dir = S_ISDIR(n->moved.mode), other_dir = n->has_other && S_ISDIR(n->other.mode);
    int r =
        !n->exchange && other_dir ? vacant_check_empty(n->u, &n->other) ?: require_listing(n->u, &n->other, true) : 0;
    if (r == -ENOTEMPTY)
        return writeback_first_not_empty(n->u, &n->other);
    if (r < 0)
        return r;
    if (n->new_parent == &n->parent)
        return 0;
    if (is_dir && !other_dir && n->new_parent->nlink >= META_NLINK_MAX)
        return -EMLINK;
    return n->exchange && other_dir && !is_dir && n->parent.nlink >= META_NLINK_MAX ? -EMLINK : 0;
}

static int check_quotas(struct rename *n)
{
    int r = quota_check_move(n->u, &n->moved, &n->parent, n->new_parent, n->has_other ? &n->other : NULL);
    if (r == 0 && n->exchange)
        r = quota_check_move(n->u, &n->other, n->new_parent, &n->parent, &n->moved);
    return r == 0 && n->msg->flags & WHITEOUT ? quota_check_new(n->u, &n->parent) : r;
}

static int check_keys(struct rename *n)
{
    int r = writeback_check_move(n->u, &n->moved, n->new_parent, n->msg->new_name);
    return r == 0 && n->exchange ? writeback_check_move(n->u, &n->other, &n->parent, n->msg->name) : r;
}

/* Has the client sync a file that replaces another, if a power cut could still lose its data (wire/rename.h). The
 * journals have inline content, and the bucket has a saved file. A logged or replayed rename has happened already. */
static int check_synced(const struct rename *n)
{
    const struct run *u = n->u;
    const struct meta_inode *i = &n->moved;
    if (!(n->msg->head.flags & OP_UNSYNCED) || !n->has_other || n->exchange || !S_ISREG(i->mode) ||
        was_acknowledged(u) || writeback_goes_first(u, i->attachment))
        return 0;
    const bool is_saved = writeback_is_on(u, i->attachment) && !(i->flags & INODE_DIRTY);
    const bool is_being_written = handle_of(&u->m->sessions, i->id, u->q->caller.session, true);
    return is_being_written || (i->flags & INODE_HAS_EXTENTS && !is_saved) ? -RENAME_SYNC_FIRST : 0;
}

static int clear_vacant(struct rename *n)
{
    const int r = vacant_revive(n->u, &n->parent) ?: vacant_clear_name(n->u, n->new_parent, n->msg->new_name);
    return r == 0 && n->has_other && !n->exchange ? vacant_drop_names(n->u, &n->other) : r;
}

/* Stores the full key in the ufs_at of each inode that moves, since a key relative to the old parent would be wrong
 * under the new one. */
static int pin_origins(struct rename *n)
{
    int r = writeback_read_leaving(n->u, &n->moved, n->moved_at);
    if (r == 0 && n->has_other)
        r = writeback_read_leaving(n->u, &n->other, n->other_at);
    if (r < 0 || n->new_parent == &n->parent)
        return r;
    r = origin_pin(n->u, &n->moved, n->moved_at);
    return r == 0 && n->exchange ? origin_pin(n->u, &n->other, n->other_at) : r;
}

static void move_to(struct run *u, struct meta_inode *i, const struct meta_inode *from, const struct meta_inode *to)
{
    i->ctime_ns = inode_time(u);
    if (from->id != to->id)
        notice_inode(u, i);
    if (i->parent == from->id)
        i->parent = to->id;
    quota_follow(u, i, to);
}

/* Creates a whiteout at the old name: the character device 0, 0, with which overlayfs hides a name of a lower layer. */
static void put_whiteout(struct rename *n)
{
    struct meta_inode i;
    put_new_node(n->u, &n->parent, &(struct new_node){.name = n->msg->name, .mode = S_IFCHR}, &i);
    put_op(n->u, REDO_mknod, i.id, n->parent.id, 0);
    n->u->result.other = 0; /* reset the field, in which a rename's result names the replaced inode */
}

static int rename_put(struct rename *n)
{
    struct run *u = n->u;
    const struct msg_rename *msg = n->msg;
    bool is_dir = S_ISDIR(n->moved.mode), other_dir = n->has_other && S_ISDIR(n->other.mode);
    uint64_t replaced = n->has_other && !n->exchange ? n->other.id : 0;
    int left = LINK_LEFT;
    notify_removal(u, &n->moved,
                   (struct meta_removal){replaced ? META_REPLACED : META_RENAMED, n->parent.id, n->new_parent->id,
                                         msg->name, msg->new_name});
    if (n->exchange)
        notify_removal(u, &n->other,
                       (struct meta_removal){META_RENAMED, n->new_parent->id, n->parent.id, msg->new_name, msg->name});
    /* Report the replaced inode separately if it is a directory, which the rename's own report omits, or if that report
     * was suppressed for an unpublished file. */
    else if (replaced && (other_dir || leaves_staging(n)))
        notify_removal(
            u, &n->other,
            (struct meta_removal){other_dir ? META_IMPLIED : META_REPLACED, n->new_parent->id, .name = msg->new_name});
    if (leaves_staging(n)) {
        n->moved.flags &= ~(uint32_t)INODE_STAGED;
        writeback_made(u, &n->moved, msg->new_name);
        writeback_finalize(u, &n->moved, FINALIZER_PUBLISH, 0);
    }
    writeback_left(u, &n->moved, msg->new_name);
    if (n->has_other) {
        writeback_replaces(&n->moved, &n->other);
        writeback_left(u, &n->other, n->exchange ? msg->name : TEXT(""));
        writeback_name_taken(&n->other);
    }
    move_to(u, &n->moved, &n->parent, n->new_parent);
    if (n->exchange) {
        writeback_replaces(&n->other, &n->moved);
        writeback_name_taken(&n->moved);
        move_to(u, &n->other, n->new_parent, &n->parent);
        directory_changed(u, &n->parent, 0, other_dir - is_dir);
        directory_changed(u, n->new_parent, 0, is_dir - other_dir);
        put_name(u, n->parent.id, msg->name, n->other.id, (uint8_t)IFTODT(n->other.mode));
        put_inode(u, &n->other);
    } else {
        directory_changed(u, &n->parent, -1, -is_dir);
        directory_changed(u, n->new_parent, n->has_other ? 0 : 1, is_dir - other_dir);
        put_name(u, n->parent.id, msg->name, 0, 0);
        if (n->is_last)
            writeback_emptied(u, &n->parent);
        if (n->has_other)
            left = trash_drop_replaced(u, &n->other, n->new_parent->id, msg->new_name);
    }
    put_name(u, n->new_parent->id, msg->new_name, n->moved.id, (uint8_t)IFTODT(n->moved.mode));
    notice_name_removed(u, n->parent.id, msg->name, n->moved.id);
    if (n->has_other)
        notice_name_removed(u, n->new_parent->id, msg->new_name, n->other.id);
    put_inode(u, &n->moved);
    put_inode(u, &n->parent);
    if (n->new_parent != &n->parent)
        put_inode(u, n->new_parent);
    put_op(u, REDO_rename, n->moved.id, n->new_parent->id, replaced);
    if (replaced)
        put_op(u, other_dir ? REDO_rmdir : REDO_unlink, replaced, n->new_parent->id, (uint64_t)left);
    if (msg->flags & WHITEOUT)
        put_whiteout(n);
    return 0;
}

int op_rename(struct run *u)
{
    struct msg_rename_response *a = &u->q->response.rename;
    char moved_at[META_ORIGIN_KEY_MAX], other_at[META_ORIGIN_KEY_MAX];
    struct rename n = {.u = u, .msg = &u->q->message.rename, .moved_at = moved_at, .other_at = other_at};
    n.new_parent = &n.new_parent_store;
    n.exchange = n.msg->flags & EXCHANGE;
    bool known = n.msg->flags == RENAME_IF_SAME || !(n.msg->flags & ~(uint32_t)(NOREPLACE | EXCHANGE | WHITEOUT));
    if (!known || (n.exchange && n.msg->flags != EXCHANGE))
        return -EINVAL;
    int r = read_names(&n);
    if (r == 0)
        r = check_condition(&n);
    if (r == 0)
        r = check_loops(&n);
    if (r < 0)
        return r;
    bool same = n.has_other && n.moved.id == n.other.id; /* two names of one inode: nothing happens */
    if (!same && (r = check_rights(&n)) == 0)
        r = check_target(&n);
    if (!same && r == 0)
        r = check_attachments(&n);
    if (!same && r == 0)
        r = check_staging(&n);
    if (!same && r == 0)
        r = check_quotas(&n) ?: check_keys(&n) ?: check_synced(&n);
    if (!same && r == 0)
        r = clear_vacant(&n) ?: pin_origins(&n);
    if (!same && r == 0 && n.new_parent != &n.parent)
        r = vacant_is_last(u, &n.parent, &n.moved, &n.is_last);
    if (!same && r == 0 && writeback_goes_first(u, n.parent.attachment)) /* a bucket cannot exchange keys */
        r = n.msg->flags & (EXCHANGE | WHITEOUT)
                ? -EINVAL
                : writeback_first_rename(u, &n.moved, n.new_parent, n.msg->new_name, n.has_other ? &n.other : NULL,
                                         n.msg->flags & NOREPLACE);
    if (r < 0 || u->dry)
        return r;
    if (!same) {
        r = put_reserve(u, 6 + DROP_LINK_ROWS + NEW_NODE_ROWS + TRASH_ROWS,
                        TRASH_BYTES + 6 * PUT_INODE_BYTES + 4 * PUT_NAME_BYTES);
        if (r == 0 && n.msg->flags & WHITEOUT)
            r = ids_left(u, 1);
        if (r < 0)
            return r;
        rename_put(&n);
    }
    u->result.inode = n.moved.id;
    attr_fill(u, &a->attr, &n.moved);
    if (n.has_other && !same) {
        u->result.other = n.other.id;
        attr_fill(u, &a->replaced, &n.other);
    }
    attr_fill(u, &a->parent, &n.parent);
    attr_fill(u, &a->new_parent, n.new_parent);
    return 0;
}
