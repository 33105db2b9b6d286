/* SPDX-License-Identifier: Apache-2.0 */
/* Links a file to the one that it has replaced, so that its object inherits headers and attributes. */
#include "meta/writeback/writeback_overwrite.h"

#include "meta/writeback/writeback_record.h"

/* --- links --- */

/* Reads the row with the inode's predecessor and successor. A damaged row has neither. */
static int read_links(struct run *u, const struct meta_inode *i, struct meta_writeback_row *ret)
{
    int r = i->writeback_due_ns ? writeback_row_read(u, i, ret) : -ENOENT;
    if (r < 0)
        *ret = (struct meta_writeback_row){};
    return r == -ENOENT || r == -CV_BAD_FORMAT ? 0 : r;
}

int writeback_successor_read(struct run *u, uint64_t inode, uint64_t successor, struct writeback_successor *ret)
{
    struct meta_inode i;
    struct meta_writeback_row row;
    const uint32_t mark = texts_mark(u);
    *ret = (struct writeback_successor){};
    int r = successor ? read_inode(u, successor, &i) : -ENOENT;
    if (r == 0)
        r = read_links(u, &i, &row);
    if (r == 0 && row.predecessor == inode && (writeback_has_name(&i) || row.successor))
        *ret = (struct writeback_successor){.id = i.id,
                                            .is_open = i.nlink && writeback_has_writers(u, &i),
                                            .inherits_now = writeback_step_inherits(&i, row.step, row.key) &&
                                                            (row.running || u->now_ns < row.fence_until_ns)};
    texts_release(u, mark);
    return r == -ENOENT || r == -CV_BAD_FORMAT ? 0 : r;
}

int writeback_predecessor_read(const struct writeback_item *t, struct writeback_item *ret)
{
    if (!t->row.predecessor || writeback_obsolete_is_original(t))
        return 0;
    int r = writeback_item_read(ret, t->u, t->row.predecessor);
    return r == 0 ? ret->row.successor == t->inode.id : r == -ENOENT || r == -CV_BAD_FORMAT ? 0 : r;
}

int writeback_overwrite_read(struct run *u, const struct meta_inode *replaced, const struct meta_inode *draft)
{
    struct meta_writeback_row row;
    struct writeback_successor earlier;
    if (!S_ISREG(replaced->mode) || !writeback_has_ledger(u, replaced->attachment) || !writeback_has_place(u, replaced))
        return 0;
    int r = read_links(u, draft, &row);
    if (r < 0 || (r = read_links(u, replaced, &row)) < 0 ||
        (r = writeback_successor_read(u, replaced->id, row.successor, &earlier)) < 0)
        return r;
    return !earlier.id &&
           (replaced->ufs_at.n || row.predecessor || row.step || row.headers || writeback_keeps_name(replaced));
}

void writeback_overwrite_put(struct run *u, const struct meta_inode *replaced, const struct meta_inode *draft)
{
    struct meta_writeback_row row;
    assert(replaced->writeback_due_ns && draft->writeback_due_ns);
    if (writeback_row_read(u, replaced, &row) == 0) {
        row.successor = draft->id;
        writeback_row_put(u, replaced, &row);
    }
    if (writeback_row_read(u, draft, &row) == 0) {
        row.predecessor = replaced->id;
        writeback_row_put(u, draft, &row);
    }
}

int writeback_overwrite_check_record(struct run *u, const struct meta_inode *i)
{
    struct meta_writeback_row row;
    struct writeback_successor next;
    if (!i->nlink || !origin_is_bucket(u, i->attachment))
        return 0;
    int r = read_links(u, i, &row);
    if (r < 0 || (r = writeback_successor_read(u, i->id, row.successor, &next)) < 0)
        return r;
    return next.id ? -CV_DIRTY : 0;
}

/* --- the original --- */

struct rec_writeback_object writeback_original_of(const struct writeback_item *t)
{
    if (writeback_obsolete_is_original(t))
        return writeback_item_obsolete(t);
    return t->row.predecessor ? (struct rec_writeback_object){} : t->at;
}

bool writeback_step_inherits(const struct meta_inode *i, uint8_t step, struct text key)
{
    return step && step != WRITEBACK_DELETE &&
           !(writeback_is_staging_key(key) && (i->ufs_at.n || i->writeback_flags & MARK_SPILLS));
}

bool writeback_step_lasts(const struct writeback_item *t)
{
    return writeback_step_inherits(&t->inode, t->row.step, t->row.key) ||
           (t->row.step == WRITEBACK_UPLOAD && !t->row.predecessor && !(t->inode.writeback_flags & MARK_SPILLS));
}

/* --- leaving --- */

int writeback_leave_chain(struct run *u, uint64_t inode, bool put)
{
    struct writeback_item before, t, after;
    int r = writeback_item_read(&t, u, inode);
    const int has_predecessor = r < 0 ? r : writeback_predecessor_read(&t, &before);
    r = has_predecessor < 0 ? has_predecessor : writeback_item_read(&after, u, t.row.successor);
    if (r == 0 && writeback_record_must_pass(&t, &after))
        return writeback_record_pass(&t, &after, put);
    if (r < 0 || !put || (r = writeback_item_reserve_bytes(u, 1, META_WRITEBACK_MAX)) < 0)
        return r;
    assert(after.row.predecessor == inode);
    if (has_predecessor) {
        before.row.successor = after.inode.id;
        writeback_row_put(u, &before.inode, &before.row);
    }
    after.row.predecessor = has_predecessor ? before.inode.id : 0;
    writeback_row_put(u, &after.inode, &after.row);
    t.row.predecessor = t.row.successor = 0;
    writeback_row_put(u, &t.inode, &t.row);
    put_op(u, REDO_writeback, inode, 0, 0);
    return 0;
}
