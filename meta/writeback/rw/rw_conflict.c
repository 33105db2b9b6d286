/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Resolves write conflicts with --rw, in favour of the other program's object in the bucket. If a close has failed with
 * a conflict, the file stays for max_staleness, like any outdated file, and the user can still rename it or upload it.
 * After that time the file loses its name, and the next lookup finds the other program's object. So later writes are
 * conditional on an object that programs could read. Shells and many programs ignore the result of close, so the file
 * goes to the trash, where it stays until a user restores or purges it.
 *
 * If no program has got the error, the file stays blocked until the user decides.
 */
#include "meta/step/meta_step.h"
#include "meta/step/meta_trash.h"
#include "meta/writeback/rw/rw_plan.h"

/* A job may rewrite a small file more often than max_staleness, so the expiry counts from the first failed close. */
uint64_t rw_conflict_expiry_ns(const struct writeback_item *t)
{
    const struct meta_inode *i = &t->inode;
    const uint64_t staleness_ns = max_staleness_ns(t->u, i->attachment);
    if (!(i->writeback_flags & MARK_CONFLICT_REPORTED) || i->writeback_flags & MARK_OVERWRITE ||
        t->row.error != CV_SYNC_CONFLICT || staleness_ns == UINT64_MAX)
        return UINT64_MAX;
    const uint64_t reported_ns = fresh_at(&t->u->m->conflicts, i->id);
    const bool counts_writes = i->size >= WRITEBACK_LARGE_BYTES || reported_ns < i->writeback_since_ns;
    return max(reported_ns, counts_writes ? (uint64_t)i->ctime_ns : 0) + staleness_ns;
}

/*
 * Is no work pending on the item's keys? A file with a second key, such as a staging key, still has an object that
 * write-back must delete.
 */
static bool is_at_rest(const struct writeback_item *t)
{
    return t->path.n && !t->row.step && !t->row.intent && !t->below_intent && !t->row.obsolete_key.n &&
           (!t->at.key.n || text_equal(t->at.key, t->path)) && t->u->now_ns >= t->row.late_until_ns;
}

int rw_conflict_has_expired(struct writeback_item *t, struct meta_inode *ret_parent)
{
    struct meta_dentry d;
    if (t->u->now_ns < rw_conflict_expiry_ns(t) || !is_at_rest(t))
        return 0;
    int r = writeback_may_be_written(t);
    if (r != 0)
        return min(r, 0);
    r = read_name(t->u, t->inode.parent, writeback_name_of(&t->inode), &d)
            ?: read_inode(t->u, t->inode.parent, ret_parent);
    return r == 0 ? d.child == t->inode.id : r == -ENOENT ? 0 : r;
}

/* Moves a file to the trash. It forgets its object, so that neither its purge nor its return touches that key. */
static void keep_in_trash(struct run *u, struct meta_inode *parent, struct text name, struct meta_inode *i)
{
    put_name(u, parent->id, name, 0, 0);
    notice_name_removed(u, parent->id, name, i->id);
    writeback_forget_object(i);
    trash_keep_conflicted(u, i, parent->id, name);
    put_op(u, REDO_unlink, i->id, parent->id, LINK_ORPHAN);
    parent->entries--;
}

/* Removes the name of a file whose conflict has expired. The inode gives up its key, so its purge deletes no object. */
int rw_conflict_drop(struct writeback_item *t, struct meta_inode *parent)
{
    struct run *u = t->u;
    const struct text name = writeback_name_of(&t->inode);
    const bool is_only_copy = writeback_is_unsaved(t);
    int r = writeback_item_reserve_bytes(u, 2 + DROP_LINK_ROWS + TRASH_ROWS,
                                         2 * PUT_INODE_BYTES + PUT_NAME_BYTES + TRASH_BYTES)
                ?: put_reserve_ops(u, 2);
    if (r < 0)
        return r;
    writeback_unclaim(u, &t->inode, t->path);
    writeback_item_put(t, 0, true);
    if (is_only_copy)
        keep_in_trash(u, parent, name, &t->inode);
    else
        drop_imported(u, parent, name, &t->inode);
    directory_changed(u, parent, 0, 0);
    put_inode(u, parent);
    fresh_forget(&u->m->listed, parent->id);
    return 0;
}
