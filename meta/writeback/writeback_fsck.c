/* SPDX-License-Identifier: Apache-2.0 */
/* The checks and repairs of cv fsck for the write-back rows. */
#include "meta/writeback/writeback_fsck.h"

#include "meta/writeback/writeback_item.h"

#define COUNTED_MAX 128

/* Reads the inode that a row belongs to. Only its numeric fields stay valid. An inode that is gone or unreadable gets
 * mode 0. */
static int read_owner(struct run *u, uint64_t id, struct meta_inode *ret)
{
    const uint32_t mark = texts_mark(u);
    int r = id && id < META_ID_LIMIT ? read_inode(u, id, ret) : -ENOENT;
    texts_release(u, mark);
    if (r != -ENOENT && r != -CV_BAD_FORMAT && r != -CV_FORMAT_TOO_NEW)
        return r;
    *ret = (struct meta_inode){};
    return 0;
}

/* --- from an inode to its rows ----------------------------------------------------------------------------------- */

/* Returns a bit for each keyspace in which the inode's row is missing or unreadable. */
static int read_missing(struct run *u, const struct meta_inode *i)
{
    const enum writeback_keyspace last = i->writeback_flags & MARK_SPREADING ? KEYSPACE_MOVE : KEYSPACE_DUE;
    int missing = 0;
    for (enum writeback_keyspace keyspace = KEYSPACE_ITEM; keyspace <= last; keyspace++) {
        const struct writeback_place place = {keyspace == KEYSPACE_DUE ? i->writeback_due_ns : 0, i->id};
        struct meta_writeback_row row;
        struct text value;
        int r = writeback_value_read(u, i->attachment, keyspace, place, &value);
        if (r < 0 && r != -ENOENT)
            return r;
        if (r < 0 || (keyspace == KEYSPACE_ITEM && meta_writeback_decode(value, &row) < 0))
            missing |= 1 << keyspace;
    }
    return missing;
}

int writeback_fsck_is_forgotten(struct run *u, const struct meta_inode *i)
{
    int missing = i->writeback_due_ns && writeback_is_on(u, i->attachment) ? read_missing(u, i) : 0;
    return min(missing, 1);
}

int writeback_fsck_requeue(struct run *u, struct meta_inode *i)
{
    const struct meta_inode before = *i;
    int missing = read_missing(u, i), r = min(missing, 0);
    if (r < 0 || u->dry || (r = writeback_item_reserve(u, 0)) < 0)
        return r;
    if (missing & 1 << KEYSPACE_ITEM) {
        i->writeback_flags &= ~(uint32_t)(MARK_BUSY | MARK_BLOCKED | MARK_INTENT);
        writeback_row_put(u, i, &(struct meta_writeback_row){});
    }
    if (missing & 1 << KEYSPACE_MOVE)
        writeback_move_begin(u, i);
    i->writeback_due_ns++; /* a new due time makes writeback_account() write a new queue row */
    writeback_account(u, &before, i);
    put_inode_without_notice(u, i);
    put_op(u, REDO_writeback, i->id, 0, 0);
    return 0;
}

/* --- from a row to its inode ------------------------------------------------------------------------------------- */

int writeback_fsck_is_leftover(struct run *u, struct text key, struct text value, uint64_t *ret_inode)
{
    const uint32_t attachment = get_be32(key.p + 1);
    const uint8_t keyspace = (uint8_t)key.p[WRITEBACK_ATTACHMENT_PREFIX];
    struct meta_inode i;
    if (!writeback_is_on(u, attachment) || keyspace > KEYSPACE_TARGET || writeback_counters(u, attachment).converting)
        return 0;
    *ret_inode = get_be64(key.p + WRITEBACK_KEYSPACE_PREFIX + 8);
    if ((keyspace == KEYSPACE_CLAIM || keyspace >= KEYSPACE_BELOW) && meta_limit_decode(value, ret_inode) < 0)
        *ret_inode = 0;
    int r = read_owner(u, *ret_inode, &i);
    if (r < 0 || i.attachment != attachment)
        return r < 0 ? r : 1;
    switch (keyspace) {
    case KEYSPACE_ITEM: return !i.writeback_due_ns;
    case KEYSPACE_DUE: return i.writeback_due_ns != get_be64(key.p + WRITEBACK_KEYSPACE_PREFIX);
    case KEYSPACE_MOVE: return !(i.writeback_flags & MARK_SPREADING);
    case KEYSPACE_BLOCKER: return !(i.writeback_flags & MARK_BUSY);
    case KEYSPACE_TARGET: return !(i.writeback_flags & MARK_INTENT);
    default: return 0;
    }
}

/* --- the counter row --------------------------------------------------------------------------------------------- */

static uint32_t attachment_of_counters(struct text key)
{
    return (uint32_t)get_be64(key.p + 1);
}

/*
 * Computes the correct counter row, or returns the stored one if the queue is too long. Requests the rows of all inodes
 * before it fails.
 */
static int read_counts(struct run *u, uint32_t attachment, struct meta_writeback_counters *ret)
{
    struct writeback_place items[COUNTED_MAX + 1];
    int count =
            writeback_keyspace_read(u, attachment, KEYSPACE_ITEM, (struct writeback_place){}, COUNTED_MAX + 1, items),
        failure = 0;
    *ret = writeback_counters(u, attachment);
    if (count < 0 || count > COUNTED_MAX)
        return min(count, 0);
    ret->queued = ret->pending = ret->pending_bytes = ret->blocked = ret->moving = ret->spreading = ret->unrecorded = 0;
    for (int k = 0; k < count; k++) {
        struct meta_inode i;
        int r = read_owner(u, items[k].b, &i);
        if (r == 0 && i.attachment == attachment)
            writeback_counters_add(ret, &i, 1);
        failure = failure ? failure : r;
    }
    return failure;
}

int writeback_fsck_is_miscounted(struct run *u, struct text key, struct text value, uint64_t *ret_inode)
{
    const uint32_t attachment = attachment_of_counters(key);
    const struct meta_writeback_counters stored = writeback_counters(u, attachment);
    struct meta_writeback_counters counted;
    uint8_t a[META_COUNTERS_MAX], b[META_COUNTERS_MAX];
    if (!writeback_is_on(u, attachment))
        return 0;
    *ret_inode = registry_find(&u->m->attachments, attachment)->attachment.inode;
    int r = read_counts(u, attachment, &counted);
    if (r < 0)
        return r;
    return !text_equal(key_of(a, meta_writeback_counters_encode(&stored, a)),
                       key_of(b, meta_writeback_counters_encode(&counted, b)));
}

int writeback_fsck_recount(struct run *u, struct text key)
{
    struct meta_writeback_counters counted;
    int r = read_counts(u, attachment_of_counters(key), &counted);
    if (r == 0)
        writeback_counters_put(u, attachment_of_counters(key), &counted);
    return r;
}
