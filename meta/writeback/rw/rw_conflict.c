/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Resolves write conflicts with --rw, in favour of the other program's object in the bucket. If a close has failed with
 * a conflict, the program knows that its write has failed. The file then stays for max_staleness, like any outdated
 * file, and the user can still rename it or upload it. After that time the file loses its name, and the next lookup
 * finds the other program's object. So later writes are conditional on an object that programs could read.
 *
 * If no program has got the error, the file stays blocked until the user decides.
 */
#include "meta/step/meta_step.h"
#include "meta/writeback/rw/rw_plan.h"

/* A job may rewrite a small file more often than max_staleness, so the expiry counts from the first unsaved change. */
uint64_t rw_conflict_expiry_ns(const struct writeback_item *t)
{
    const struct meta_inode *i = &t->inode;
    const uint64_t staleness_ns = max_staleness_ns(t->u, i->attachment);
    if (!(i->writeback_flags & MARK_CONFLICT_REPORTED) || i->writeback_flags & MARK_OVERWRITE ||
        t->row.error != CV_SYNC_CONFLICT || staleness_ns == UINT64_MAX)
        return UINT64_MAX;
    return max(i->writeback_since_ns, i->size < WRITEBACK_LARGE_BYTES ? 0 : (uint64_t)i->ctime_ns) + staleness_ns;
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

/* Removes the name of a file whose conflict has expired. The inode gives up its key, so its purge deletes no object. */
int rw_conflict_drop(struct writeback_item *t, struct meta_inode *parent)
{
    struct run *u = t->u;
    const struct text name = writeback_name_of(&t->inode);
    int r = writeback_item_reserve_bytes(u, 2 + DROP_LINK_ROWS, 2 * PUT_INODE_BYTES + PUT_NAME_BYTES)
                ?: put_reserve_ops(u, 2);
    if (r < 0)
        return r;
    writeback_unclaim(u, &t->inode, t->path);
    writeback_item_put(t, 0, true);
    drop_imported(u, parent, name, &t->inode);
    directory_changed(u, parent, 0, 0);
    put_inode(u, parent);
    fresh_forget(&u->m->listed, parent->id);
    return 0;
}
