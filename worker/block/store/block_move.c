/* SPDX-License-Identifier: Apache-2.0 */
/* A block store's part in moving a block between volumes: records which copy is valid, and drops the other. */
#include "worker/block/store/block_move.h"

#include "base/bytes.h"
#include "base/clock.h"
#include "worker/block/space/block_drop.h"
#include "worker/block/space/block_retire.h"
#include "worker/block/state/block_commit.h"
#include "worker/block/state/block_trust.h"

int block_move_find(struct block_store *s, uint64_t inode, uint32_t index, struct block_found *ret)
{
    struct block_row_key key = block_key_block(BLOCK_ROW_ROLE, inode, index);
    struct block_row_role row = {.role = BLOCK_HOME};
    struct block *b;
    int r = block_index_get(s->index, &key, false, &row, sizeof(row));
    if (r < 0 && r != -ENOENT)
        return block_store_index_error(s, r);
    r = block_hold(s, inode, index, &b);
    if (r < 0)
        return r;
    pthread_mutex_lock(&s->lock);
    *ret = (struct block_found){
        .version = b->exists ? b->version : 0,
        .epoch = b->epoch,
        .chunks = (uint32_t)__builtin_popcountll(b->present | b->filling),
        .length = b->length,
        .role = (enum block_role)row.role,
        .bundled = block_bundled(b),
        .known = b->exists || b->filling || b->lost,
        .written = block_dirty(b) || b->lost,
    };
    block_unhold_locked(s, b);
    pthread_mutex_unlock(&s->lock);
    return 0;
}

static void announce(struct block_store *s, uint64_t inode, uint32_t index)
{
    block_trust_announce(s, &(struct block){.inode = inode, .index = index});
}

int block_move_set_role(struct block_store *s, uint64_t inode, uint32_t index, enum block_role role)
{
    struct block_row_key key = block_key_block(BLOCK_ROW_ROLE, inode, index);
    struct block_row_role row = {.role = (uint8_t)role, .since_s = (uint32_t)(clock_wall_ns() / NS_PER_S)};
    struct block_batch *batch cleanup(block_batch_free_p) = block_batch_new();
    if (!batch)
        return -ENOMEM;
    if (role == BLOCK_HOME)
        block_batch_delete(batch, &key);
    else
        block_batch_put(batch, &key, &row, sizeof(row));
    if (role == BLOCK_LEFT)
        announce(s, inode, index);
    return block_store_commit(s, batch, false);
}

int block_move_list(struct block_store *s, struct block_cursor *cursor, struct block_moving *out, int max)
{
    struct block_row_key prefix = block_key_plain(BLOCK_ROW_ROLE), key;
    struct block_row_key from = block_key_block(BLOCK_ROW_ROLE, cursor->inode, cursor->index);
    struct block_iter *i cleanup(block_iter_free_p) = NULL;
    int n = 0, r = block_iter_new(s->index, &prefix, &from, &i);
    while (r >= 0 && n < max && (r = block_iter_next(i, &key)) == 1) {
        const struct block_cursor at = {get_be64(key.p + 1), get_be32(key.p + 9), true};
        struct block_row_role row;
        if (cursor->started && at.inode == cursor->inode && at.index == cursor->index)
            continue;
        r = block_iter_row(i, &row, sizeof(row));
        if (r < 0)
            break;
        *cursor = at;
        out[n++] = (struct block_moving){at.inode, at.index, row.since_s, (enum block_role)row.role};
    }
    return r < 0 ? block_store_index_error(s, r) : n;
}

int block_move_drop(struct block_store *s, uint64_t inode, uint32_t index, bool even_exported)
{
    struct block *b;
    int r = block_store_check(s);
    if (r == 0)
        r = block_take(s, inode, index, &b);
    if (r < 0)
        return r;
    pthread_mutex_lock(&s->lock);
    struct block_file *f = b->packed ? NULL : b->file;
    if (b->filling || b->writers || (f && !even_exported && block_file_exported(s, f)))
        r = -CV_BUSY;
    bool maybe_mapped = f && block_file_exported(s, f) && f->exported != s->boot && !b->pinned && !block_dirty(b);
    pthread_mutex_unlock(&s->lock);
    if (r == 0 && maybe_mapped) /* the kernel must not see a hole in a mapped file, so the whole file is dropped */
        r = block_retire(s, f, b);
    if (r == 0) /* a packed block needs no sync: its bytes stay until the deletion of its row is on disk */
        r = b->packed ? block_forget(s, b) : block_drop_all(s, b);
    block_give_back(s, b);
    return r < 0 ? r : block_move_set_role(s, inode, index, BLOCK_HOME);
}

bool block_move_each_written(struct block_store *s, block_written_visit *visit, void *arg)
{
    pthread_mutex_lock(&s->lock);
    list_for_each (e, &s->lru) {
        const struct block *b = list_entry(e, struct block, lru);
        if (!b->loading && block_dirty(b))
            visit(arg, b->inode, b->index, b->epoch, b->length);
    }
    bool all = s->unloaded.round <= s->rounds.ended && s->unloaded.open == s->unloaded.open_checksummed &&
               !s->unloaded.inherited;
    pthread_mutex_unlock(&s->lock);
    return all;
}
