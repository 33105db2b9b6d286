/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Frees the unused pages of bundles, the files that small written files share. When an entry is removed or moves, the
 * same batch adds a *garbage row* to the index. Once that row is on disk and nobody reads the block, the sweep punches
 * the pages, adjacent ones in one call. A bundle is deleted with its last entry.
 */
#include "worker/block/space/block_sweep.h"

#include "base/bytes.h"
#include "worker/block/state/block_commit.h"
#include "worker/block/state/block_space.h"
#include "worker/block/state/block_state.h"

/* The state of freeing the unused pages of one bundle. */
struct sweep {
    struct block_file *file; /* the bundle, held; NULL: none yet */
    bool open, full;         /* open: the sweep has opened the file; full: the bundle gets no more entries */
    bool refused;            /* a punch failed, as on a full disk: the rows stay for the next sweep */
    uint32_t from, to;       /* the range that is still to be punched */
    uint64_t bytes, rows;    /* the bytes that the batch frees, and the rows that it deletes */
};

void block_sweep_put(struct block_store *s, struct block_batch *batch, uint64_t bundle, uint32_t offset, uint32_t bytes,
                     uint64_t inode)
{
    struct block_row_key key = block_key_block(BLOCK_ROW_GARBAGE, bundle, offset);
    struct block_row_garbage row = {.bytes = bytes, .inode = inode};
    block_batch_put(batch, &key, &row, sizeof(row));
    s->garbage_rows++;
}

static int begin_bundle(struct block_store *s, struct sweep *w, uint64_t bundle)
{
    int r = block_file_hold(s, BLOCK_FILE_BUNDLE, bundle, &w->file);
    if (r < 0)
        return r;
    pthread_mutex_lock(&s->lock);
    w->full = !w->file->writers;
    pthread_mutex_unlock(&s->lock);
    r = block_file_use(s, w->file);
    w->open = r == 0;
    return r == -ENOENT || block_io_lost(r) ? 0 : r;
}

static void punch(struct sweep *w)
{
    if (w->open && w->to > w->from && block_io_punch(w->file->fd, w->from, w->to - w->from) < 0)
        w->refused = true;
}

/* Returns whether a reader may still use the inode's old entry in the bundle. A claimed block counts as read, because
 * its state in memory may still point to that entry. */
static bool may_be_read(struct block_store *s, uint64_t inode)
{
    pthread_mutex_lock(&s->lock);
    const struct block *b = block_find(s, inode, 0);
    bool used = b && (b->readers || b->busy);
    pthread_mutex_unlock(&s->lock);
    return used;
}

static int take_row(struct block_store *s, struct sweep *w, struct block_iter *i, const struct block_row_key *key,
                    struct block_batch *batch)
{
    struct block_row_garbage row;
    uint32_t offset = get_be32(key->p + 9);
    int r = block_iter_row(i, &row, sizeof(row));
    if (r < 0 || (row.bytes ? may_be_read(s, row.inode) : !w->full))
        return r;
    /* Sync the bundle before deleting the row that marks it as unfinished. A killed worker may have left it
     * unsynced. */
    if (!row.bytes && w->open)
        r = block_file_sync_changes(s, w->file);
    if (r == 0 && offset != w->to) {
        punch(w);
        w->from = offset;
    }
    w->to = offset + row.bytes;
    w->bytes += row.bytes;
    w->rows++;
    block_batch_delete(batch, key);
    return r;
}

/* Punch the bundle's unused pages, or unlink it if nothing else is left, and then delete the garbage rows. After a
 * crash the rows are still there, so the next sweep repeats the work. */
static int commit(struct block_store *s, struct sweep *w, struct block_batch *batch)
{
    struct block_row_key used = block_key_u32(BLOCK_ROW_USED, s->dir.identity.directory_id);
    struct block_row_key sum = block_key_u64(BLOCK_ROW_BUNDLED, w->file->key);
    uint64_t charged;
    int r = block_index_get_sum(s->index, &sum, &charged);
    if (r < 0)
        return r;
    bool empty = w->full && charged == w->bytes;
    if (empty)
        r = block_file_unlink_names(s, w->file);
    else
        punch(w);
    if (r < 0 || (w->refused && !empty))
        return r;
    if (empty)
        block_batch_delete(batch, &sum);
    else
        block_batch_add(batch, &sum, -(int64_t)w->bytes);
    block_batch_add(batch, &used, -(int64_t)w->bytes);
    r = block_store_commit(s, batch, false);
    if (r < 0)
        return r;
    pthread_mutex_lock(&s->lock);
    if (empty)
        block_file_gone(s, w->file);
    block_space_free(s, w->bytes);
    s->garbage_rows -= w->rows;
    pthread_mutex_unlock(&s->lock);
    return 0;
}

static int end_bundle(struct block_store *s, struct sweep *w, struct block_batch *batch, int r)
{
    if (r == 0 && w->rows)
        r = commit(s, w, batch);
    if (w->open)
        block_file_unuse(s, w->file);
    if (w->file)
        block_file_unhold(s, w->file);
    block_batch_clear(batch);
    *w = (struct sweep){};
    return r;
}

int block_sweep(struct block_store *s)
{
    struct block_row_key prefix = block_key_plain(BLOCK_ROW_GARBAGE), key;
    struct sweep w = {};
    pthread_mutex_lock(&s->lock);
    bool any = s->garbage_rows > (s->bundle.file ? 1 : 0);
    pthread_mutex_unlock(&s->lock);
    if (!any)
        return 0;
    struct block_batch *batch cleanup(block_batch_free_p) = block_batch_new();
    struct block_iter *i cleanup(block_iter_free_p) = NULL;
    int r = batch ? block_iter_new(s->index, &prefix, NULL, &i) : -ENOMEM;
    if (r < 0)
        return r;
    /* Sync after creating the iterator, so that every row that it returns is on disk before we punch. */
    r = block_store_sync_index(s);
    while (r == 0 && (r = block_iter_next(i, &key)) == 1) {
        uint64_t bundle = get_be64(key.p + 1);
        r = w.file && w.file->key != bundle ? end_bundle(s, &w, batch, 0) : 0;
        if (r == 0 && !w.file)
            r = begin_bundle(s, &w, bundle);
        if (r == 0)
            r = take_row(s, &w, i, &key, batch);
    }
    return end_bundle(s, &w, batch, r);
}

int block_sweep_recover(struct block_store *s)
{
    struct block_row_key prefix = block_key_plain(BLOCK_ROW_GARBAGE), key;
    struct block_iter *i cleanup(block_iter_free_p) = NULL;
    char folder[BLOCK_NAME_MAX];
    int r = block_iter_new(s->index, &prefix, NULL, &i);
    while (r >= 0 && (r = block_iter_next(i, &key)) == 1)
        s->garbage_rows++;
    if (r < 0 || !s->garbage_rows)
        return r;
    block_dir_folder(BLOCK_FILE_BUNDLE, 0, folder);
    r = block_io_sync_dir(s->dir.fd, folder); /* after a kill, the name of the last bundle may be unsynced */
    return r == -ENOENT ? 0 : r;
}
