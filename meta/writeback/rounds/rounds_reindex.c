/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Enters the claims of earlier leaders into the index (rounds_index.h), a page at a time. The queue comes first. The orphans follow,
 * since a file that was removed while it is open leaves the queue and keeps its claim. A page that stops halfway is done again.
 */
#include "base/bound.h"
#include "meta/writeback/rounds/rounds_plan.h"
#include "meta/writeback/rounds/rounds_index.h"

#define PAGE_MAX 128u

static int enter_key(struct run *u, const struct meta_inode *i, struct text key, bool put)
{
    uint64_t holder;
    if (!key.n || !memchr(key.p, '/', key.n))
        return 0;
    int r =
        writeback_number_read(u, i->attachment, KEYSPACE_CLAIM, writeback_claim_place(key, S_ISDIR(i->mode)), &holder);
    if (r < 0 || !holder || !put || (r = writeback_item_reserve(u, 0)) < 0)
        return r;
    rounds_index_put(u, i, key, true);
    put_op(u, REDO_writeback, i->id, 0, 0);
    return 0;
}

/* It stops at the first missing row, whose need may move the texts of `row`. */
static int enter_inode(struct run *u, uint32_t attachment, uint64_t inode, bool put)
{
    struct meta_inode i;
    struct meta_writeback_row row = {0};
    int r = read_inode(u, inode, &i);
    if (r < 0 || i.attachment != attachment)
        return r;
    if (i.ufs_at.n && i.ufs_at.p[0] == '/')
        r = enter_key(u, &i, writeback_object_of(&i).key, put);
    if (r == 0 && i.writeback_due_ns)
        r = writeback_row_read(u, &i, &row);
    if (r == 0)
        r = enter_key(u, &i, row.obsolete_key, put);
    return r == 0 && row.step ? enter_key(u, &i, row.key, put) : r;
}

int writeback_reindex(struct run *u, uint32_t attachment, bool put)
{
    struct writeback_place page[PAGE_MAX];
    struct registry_row *counters = registry_find(&u->m->counter_rows, attachment);
    const uint64_t orphans = counters->indexed & INDEXED_QUEUE, from = counters->indexed - orphans;
    const uint32_t most = (uint32_t)min(bound(writeback_page), (uint64_t)PAGE_MAX), mark = texts_mark(u);
    const int count =
        orphans ? writeback_orphans_read(u, from, most, page)
                : writeback_keyspace_read(u, attachment, KEYSPACE_ITEM, (struct writeback_place){0, from}, most, page);
    int missing = min(count, 0);
    for (int n = 0; n < count; n++) {
        int r = enter_inode(u, attachment, page[n].b, put);
        texts_release(u, mark);
        if (r == -CV_NOT_PREPARED)
            missing = r;
        else if (r < 0 && r != -ENOENT && r != -CV_BAD_FORMAT)
            return r;
    }
    if (missing || !put)
        return missing;
    if (count > 0 && count == (int)most)
        counters->indexed = orphans + page[count - 1].b + 1;
    else
        counters->indexed = orphans ? INDEXED_ALL : INDEXED_QUEUE;
    return 0;
}
