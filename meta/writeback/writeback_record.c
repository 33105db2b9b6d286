/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tracks the headers of a PUT that the store has not received yet (writeback_record.h). Until the store has them, an
 * append may drop Content-Encoding, as a rewrite does.
 */
#include "meta/writeback/writeback_record.h"

#include "attachment/object_record.h"

/* The head of a record row that matches no content. A record's row begins with a version and the inode's `change`, and
 * a real `change` is never 0. */
static const uint8_t lapsed_head[1 + sizeof(uint64_t)] = {META_ROW_VERSION};

static struct text record_key(const struct meta_inode *i, uint8_t key[META_KEY_MAX])
{
    return key_of(key, meta_key_xattr(i->id, TEXT(OBJECT_XATTR), key));
}

/* Reads the inode's record, even one that describes older content. Returns whether there is a row. */
static int read_any_record(struct run *u, const struct meta_inode *i, struct text *ret)
{
    uint8_t key[META_KEY_MAX];
    struct text row;
    *ret = TEXT("");
    int r = i->xattr_count ? read_row(u, META_TABLE_xattr, record_key(i, key), &row) : -ENOENT;
    if (r < 0)
        return r == -ENOENT ? 0 : r;
    if (row.n < sizeof(lapsed_head) || row.p[0] != META_ROW_VERSION)
        return -CV_BAD_FORMAT;
    *ret = (struct text){row.p + sizeof(lapsed_head), row.n - (uint32_t)sizeof(lapsed_head)};
    return 1;
}

static bool may_owe(const struct run *u, const struct meta_inode *i)
{
    return origin_is_bucket(u, i->attachment) && writeback_has_ledger(u, i->attachment);
}

int writeback_record_draft_read(struct run *u, const struct meta_inode *draft)
{
    struct meta_writeback_row row;
    struct text record;
    if (!may_owe(u, draft))
        return 0;
    int r = draft->writeback_due_ns ? writeback_row_read(u, draft, &row) : 0;
    if (r < 0 || (r = origin_record_read(u, draft, &record)) < 0)
        return r;
    return record.n > 0;
}

void writeback_record_owe(struct run *u, const struct meta_inode *i)
{
    struct meta_writeback_row row;
    if (!may_owe(u, i) || !i->writeback_due_ns || writeback_row_read(u, i, &row) < 0)
        return;
    row.headers = HEADERS_OWED;
    writeback_row_put(u, i, &row);
}

/*
 * This omits Content-Encoding if the file was uploaded to a staging key to free a full cache. The worker would assume
 * that the bytes it copies from there still have the old record's encoding, but they may be entirely new content.
 */
int writeback_record_headers_read(const struct writeback_item *t, struct buf *out)
{
    struct text record = {};
    const bool spilled = t->inode.writeback_flags & MARK_SPILLS && writeback_is_staging_key(t->at.key);
    int r = t->row.headers ? read_any_record(t->u, &t->inode, &record) : 0;
    return r < 0 || !record.n ? min(r, 0) : object_record_inherit(record, !spilled, out);
}

void writeback_record_step_begin(struct writeback_item *t, bool lasts)
{
    if (t->row.headers)
        t->row.headers = lasts ? HEADERS_IN_STEP : HEADERS_OWED;
}

void writeback_record_step_done(struct writeback_item *t)
{
    if (t->row.headers == HEADERS_IN_STEP)
        t->row.headers = 0;
}

int writeback_record_pass(const struct writeback_item *from, struct writeback_item *to, bool put)
{
    struct run *u = to->u;
    struct buf row cleanup(buf_fini) = {};
    uint8_t key[META_KEY_MAX];
    struct text record;
    const int had = read_any_record(u, &to->inode, &record);
    int r = had < 0 ? had : read_any_record(u, &from->inode, &record);
    if (r < 0 || !put)
        return min(r, 0);
    r = buf_append(&row, lapsed_head, sizeof(lapsed_head)) ?: buf_append(&row, record.p, record.n);
    if (r < 0 || (r = writeback_item_reserve_bytes(u, 1, PUT_NAME_BYTES + row.n)) < 0)
        return r;
    put_row(u, META_TABLE_xattr, record_key(&to->inode, key), key_of(row.p, (uint32_t)row.n));
    to->inode.xattr_count += !had;
    to->inode.xattr_name_bytes += had ? 0 : sizeof(OBJECT_XATTR);
    to->inode.ufs_flags = from->inode.ufs_flags;
    to->row.headers = HEADERS_OWED;
    writeback_row_put(u, &to->inode, &to->row);
    put_inode_without_notice(u, &to->inode);
    put_op(u, REDO_writeback, to->inode.id, 0, 0);
    return 0;
}
