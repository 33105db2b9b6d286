/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the stored blocks, and sums up what cannot be evicted. */
#include "base/bytes.h"
#include "worker/block/state/block_commit.h"
#include "worker/block/state/block_state.h"

int block_store_list(struct block_store *s, struct block_cursor *cursor, struct block_info *out, int max)
{
    const bool one_file = cursor->one_file;
    struct block_row_key prefix =
        one_file ? block_key_u64(BLOCK_ROW_BLOCK, cursor->inode) : block_key_plain(BLOCK_ROW_BLOCK);
    struct block_row_key from = block_key_block(BLOCK_ROW_BLOCK, cursor->inode, cursor->index), key;
    struct block_iter *i cleanup(block_iter_free_p) = NULL;
    int n = 0, r = block_iter_new(s->index, &prefix, &from, &i);
    while (r >= 0 && n < max && (r = block_iter_next(i, &key)) == 1) {
        struct block_row_block row;
        uint64_t inode = get_be64(key.p + 1);
        uint32_t index = get_be32(key.p + 9);
        if (cursor->started && inode == cursor->inode && index == cursor->index)
            continue;
        r = block_iter_row(i, &row, sizeof(row));
        if (r < 0)
            break;
        *cursor = (struct block_cursor){inode, index, true, one_file};
        if (row.file_id == 0)
            continue; /* skip a block without data, whose row keeps only an epoch */
        out[n++] = (struct block_info){
            .inode = inode,
            .index = index,
            .version = row.block_version,
            .base_version = row.base_version,
            .epoch = row.epoch,
            .attachment = row.attachment,
            .length = row.length,
            .dirty = row.block_version != row.base_version,
            .packed = row.flags & BLOCK_FLAG_PACKED,
            .pinned = row.flags & BLOCK_FLAG_PINNED,
            .lost = row.flags & BLOCK_FLAG_LOST,
        };
    }
    return r < 0 ? block_store_index_error(s, r) : n;
}

/* Add the disk space of the block's written chunks, which are newer than its base version, to *bytes. */
static int dirty_bytes(struct block_store *s, const struct block_info *b, uint64_t *bytes)
{
    struct block_row_key prefix = block_key_block(BLOCK_ROW_CHUNK, b->inode, b->index), key;
    struct block_iter *i cleanup(block_iter_free_p) = NULL;
    struct block_row_chunk row;
    if (b->packed) {
        *bytes += block_bundled_bytes(b->length);
        return 0;
    }
    pthread_mutex_lock(&s->lock);
    const struct block *resident = block_find(s, b->inode, b->index);
    bool known = resident && !resident->loading;
    *bytes += known ? block_charge(resident, resident->written) : 0;
    pthread_mutex_unlock(&s->lock);
    if (known)
        return 0;
    int r = block_iter_new(s->index, &prefix, NULL, &i);
    while (r >= 0 && (r = block_iter_next(i, &key)) == 1) {
        r = block_iter_row(i, &row, sizeof(row));
        if (r >= 0 && row.block_version != b->base_version)
            *bytes += block_pages_charge(s->dir.identity.page_shift, row.pages);
    }
    return r;
}

int block_store_unevictable(struct block_store *s, struct block_cursor *cursor, int max, struct block_unevictable *sum)
{
    struct block_info page[256];
    int n = block_store_list(s, cursor, page, min(max, (int)array_size(page))), r = 0;
    for (int k = 0; k < n && r >= 0; k++) {
        const uint64_t before = sum->dirty;
        if (page[k].dirty)
            r = dirty_bytes(s, &page[k], &sum->dirty);
        sum->pinned += page[k].pinned ? page[k].length - min(sum->dirty - before, (uint64_t)page[k].length) : 0;
        if (r >= 0 && sum->dirty > before && sum->each_dirty &&
            sum->each_dirty(sum, page[k].attachment, sum->dirty - before) < 0)
            return -ENOMEM;
    }
    return r < 0 ? block_store_index_error(s, r) : n;
}
