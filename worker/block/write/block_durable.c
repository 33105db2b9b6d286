/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Records how much of each written block is on disk, and recovers written blocks after a crash. The row of a dirty
 * block has a length up to which everything is on disk. That length is taken when no write is under way, and written to
 * the row when an fdatasync that began later has ended. What was acknowledged beyond it is in the page cache. When the
 * process is killed nothing is lost, and the file says how long the block is. A power cut leaves some pages, or holes
 * that read as zeros. So the next start truncates the block to the row's length. The master knows how long the block
 * was. When a request brings that length, the difference is marked as lost (*torn*). Reading it gives an error, never
 * zeros.
 *
 * A torn range can be truncated away, or rewritten from its start or up to its end. A write into its middle is refused.
 * A failed sync marks the unsynced bytes as torn at once, and the next start acts as after a power cut. So does a start
 * after ext4 or XFS was mounted again. Of the gaps below the synced length (block_gaps.h), the store tracks whole
 * missing chunks, and the four newest within chunks. In other gaps and in overwritten bytes, a page may be as it was at
 * the last fsync. If a worker has died and the power fails before it restarts, the writes of its last second count as
 * lost, even if the kernel had written them.
 */
#include "worker/block/write/block_durable.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/bytes.h"
#include "worker/block/space/block_drop.h"
#include "worker/block/state/block_commit.h"
#include "worker/block/state/block_size.h"
#include "worker/block/state/block_state.h"
#include "worker/block/write/block_change.h"
#include "worker/block/write/block_flow.h"
#include "worker/block/write/block_interrupted.h"

/* ---- saving ---- */

struct saving {
    struct block *block; /* the list holds a reference to the block */
    uint32_t length, in_file, truncations;
    struct block_stretches torn, filled;
};

struct savings {
    struct saving *items;
    size_t count, capacity;
};

/* List the blocks of f whose index rows are out of date, and take a reference to each. Lock held. */
static int find_unsaved(struct block_file *f, struct savings *list)
{
    list_for_each (e, &f->blocks) {
        struct block *b = list_entry(e, struct block, of_file);
        if (!b->unsaved)
            continue;
        if (array_reserve(&list->items, &list->capacity, list->count + 1, 16) < 0)
            return -ENOMEM;
        list->items[list->count++].block = b;
        b->refs++;
    }
    return 0;
}

/* Capture the block's acknowledged state. New writers wait until the running ones have ended. Lock held. Returns
 * whether there is something to save. */
static bool capture_block(struct block_store *s, const struct block_file *f, bool patient, struct saving *it,
                          bool *ret_all)
{
    struct block *b = it->block;
    if (patient) {
        block_claim(s, b);
    } else if (!block_try_claim(s, b)) {
        *ret_all = false;
        return false;
    }
    while (b->writers)
        pthread_cond_wait(&s->changed, &s->lock);
    bool some = b->unsaved && b->file == f;
    *it = (struct saving){
        .block = b, .length = b->length, .truncations = b->truncations, .torn = b->torn, .filled = b->filled};
    it->in_file = some ? block_bytes_below(b, f->least_size) : 0;
    block_unclaim(s, b);
    return some;
}

/* Fill the list with the blocks that are to be saved. */
static int capture_unsaved(struct block_store *s, struct block_file *f, bool patient, struct savings *list,
                           bool *ret_all)
{
    pthread_mutex_lock(&s->lock);
    block_flow_syncing(s, f, patient);
    int r = find_unsaved(f, list);
    size_t found = list->count;
    list->count = 0;
    for (size_t i = 0; i < found; i++) {
        struct saving it = list->items[i];
        if (r == 0 && capture_block(s, f, patient, &it, ret_all))
            list->items[list->count++] = it;
        else
            block_unhold_locked(s, it.block);
    }
    pthread_mutex_unlock(&s->lock);
    return r;
}

/* Record the synced length of a claimed block in its row. A block that was truncated during the sync is saved next
 * time. */
static int save(struct block_store *s, struct block_file *f, const struct saving *it, bool *ret_all)
{
    struct block *b = it->block;
    pthread_mutex_lock(&s->lock);
    bool here = b->exists && b->file == f && block_dirty(b), same = here && b->truncations == it->truncations;
    struct block_change x = block_change_none(b);
    x.row = true;
    x.durable = max(x.durable, it->length);
    x.in_file = it->in_file;
    x.mended = it->torn;
    if (memcmp(&x.filled, &it->filled, sizeof(x.filled)) == 0)
        x.filled = (struct block_stretches){};
    *ret_all &= same || !here;
    pthread_mutex_unlock(&s->lock);
    return same ? block_change(s, b, &x) : 0;
}

int block_durable_save(struct block_store *s, struct block_file *f, bool patient, bool *ret_all)
{
    struct savings list = {};
    *ret_all = true;
    block_size_check(s, f);
    int r = capture_unsaved(s, f, patient, &list, ret_all);
    if (r == 0)
        r = patient ? block_file_sync(s, f) : block_file_sync_changes(s, f);
    for (size_t i = 0; i < list.count; i++) {
        struct block *b = list.items[i].block;
        pthread_mutex_lock(&s->lock);
        bool mine = true;
        if (patient)
            block_claim(s, b);
        else
            mine = block_try_claim(s, b);
        pthread_mutex_unlock(&s->lock);
        *ret_all &= mine;
        if (mine && r == 0)
            r = save(s, f, &list.items[i], ret_all);
        pthread_mutex_lock(&s->lock);
        if (mine)
            block_unclaim(s, b);
        block_unhold_locked(s, b);
        pthread_mutex_unlock(&s->lock);
    }
    free(list.items);
    return r;
}

/* ---- at start ---- */

/* After a power cut, mark the holes that were being written (`filled`) as lost: they may be holes again. */
static int tear(struct block_store *s, const struct block_row_key *at, struct block_row_block *row,
                const struct block_stretches *filled)
{
    struct block_row_key key = *at;
    struct block_row_torn torn = {};
    struct block_batch *batch cleanup(block_batch_free_p) = block_batch_new();
    int r = batch ? 0 : -ENOMEM;
    key.p[0] = BLOCK_ROW_TORN;
    if (r == 0 && row->flags & BLOCK_FLAG_TORN)
        r = block_index_get(s->index, &key, false, &torn, sizeof(torn));
    if (r < 0)
        return r;
    struct block_stretches all = torn.torn;
    for (int i = 0; i < BLOCK_STRETCHES; i++)
        block_stretches_force(&all, filled->at[i].from, filled->at[i].to);
    torn.torn = all;
    row->flags |= BLOCK_FLAG_TORN;
    block_batch_put(batch, &key, &torn, sizeof(torn));
    block_batch_put(batch, at, row, sizeof(*row));
    return block_store_commit(s, batch, false); /* the end of the recovery syncs the index */
}

/* Find the offset at which the file's next block after `index` begins. UINT64_MAX: there is none. */
static int find_next_block(struct block_store *s, const struct block_file *f, uint32_t index, uint64_t *ret)
{
    struct block_row_key prefix = block_key_u64(BLOCK_ROW_BLOCK, f->key);
    struct block_row_key key = block_key_block(BLOCK_ROW_BLOCK, f->key, index + 1);
    struct block_iter *i cleanup(block_iter_free_p) = NULL;
    int r = index < UINT32_MAX ? block_iter_new(s->index, &prefix, &key, &i) : 0;
    *ret = UINT64_MAX;
    while (r >= 0 && i && (r = block_iter_next(i, &key)) == 1) {
        struct block_row_block row;
        r = block_iter_row(i, &row, sizeof(row));
        if (r == 0 && row.file_id == f->id) {
            *ret = (uint64_t)get_be32(key.p + 9) << f->shift;
            break;
        }
    }
    return r;
}

/* After a power cut, cut a block that was being written back to its synced length. This clears the file up to the next
 * block that has a row, because the blocks between may have lost their rows and kept their bytes. */
static int truncate_to_durable(struct block_store *s, uint64_t inode, uint32_t index,
                               const struct block_row_writing *writing)
{
    struct block_row_key key = block_key_block(BLOCK_ROW_BLOCK, inode, index);
    struct block_row_block row;
    struct block_file *f;
    int r = block_index_get(s->index, &key, false, &row, sizeof(row));
    if (r < 0 || row.flags & BLOCK_FLAG_PACKED || row.block_version == row.base_version || !row.file_id)
        return r == -ENOENT ? 0 : r;
    r = block_file_hold(s, BLOCK_FILE_BACKING, inode, &f);
    if (r < 0)
        return r;
    if (f->exists && f->id == row.file_id && !f->lost) {
        struct block_stretches filled = writing->filled;
        r = block_stretches_any(&filled) ? tear(s, &key, &row, &filled) : 0;
        uint64_t next;
        if (r == 0)
            r = find_next_block(s, f, index, &next);
        if (r == 0)
            r = block_file_use(s, f);
        if (r == 0) {
            r = block_drop_truncate_range(s, f, ((uint64_t)index << f->shift) + row.length, next);
            if (r == 0)
                r = block_file_sync(s, f);
            block_file_unuse(s, f);
        }
    }
    block_file_unhold(s, f);
    return r == -ENOENT ? 0 : r; /* a reader will find the file missing */
}

int block_durable_each_writing(struct block_store *s, bool same_boot, struct block_cursor *at,
                               block_writing_visit *visit)
{
    struct block_row_key prefix = block_key_plain(BLOCK_ROW_WRITING), key;
    struct block_row_key from = block_key_block(BLOCK_ROW_WRITING, at->inode, at->index);
    struct block_iter *i cleanup(block_iter_free_p) = NULL;
    int r = block_iter_new(s->index, &prefix, &from, &i);
    while (r >= 0 && (r = block_iter_next(i, &key)) == 1) {
        struct block_row_writing row;
        r = block_iter_row(i, &row, sizeof(row));
        if (r < 0 || (row.boot == s->disk_boot) != same_boot)
            continue;
        *at = (struct block_cursor){get_be64(key.p + 1), get_be32(key.p + 9), true};
        r = visit(s, at->inode, at->index, &row);
    }
    return r;
}

static int interrupt(struct block_store *s, uint64_t inode, uint32_t index, const struct block_row_writing *writing)
{
    int r = truncate_to_durable(s, inode, index, writing);
    return r < 0 ? r : block_interrupted_add(s, inode, index);
}

int block_durable_recover(struct block_store *s)
{
    int r = block_durable_each_writing(s, false, &(struct block_cursor){}, interrupt);
    return r == 0 && s->interrupted_count ? block_store_sync_index(s) : r;
}

/* Load a block that the killed process was writing, and queue it for a sync if needed. Loading takes the block's length
 * from the file's size. */
static int resume_block(struct block_store *s, uint64_t inode, uint32_t index, const struct block_row_writing *writing)
{
    struct block *b;
    int r = block_hold(s, inode, index, &b);
    if (r < 0)
        return r;
    pthread_mutex_lock(&s->lock);
    if (block_dirty(b) && b->file && !b->packed) {
        b->watched = true;
        b->filled = writing->filled;
        b->unsaved |= block_unsaved(b);
        block_note_open(s, b);
        if (b->unsaved)
            block_store_unsynced(s, b->file);
    }
    block_unhold_locked(s, b);
    pthread_mutex_unlock(&s->lock);
    return 0;
}

int block_durable_resume(struct block_store *s, struct block_cursor *at)
{
    return block_durable_each_writing(s, true, at, resume_block);
}
