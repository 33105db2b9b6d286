/* SPDX-License-Identifier: Apache-2.0 */
/* Removes, truncates and pins what the store has of an inode. */
#include <sys/stat.h>

#include "base/bytes.h"
#include "worker/block/space/block_drop.h"
#include "worker/block/state/block_commit.h"
#include "worker/block/state/block_state.h"

/* Call visit() for each block of an inode, under the block's exclusive lock. */
static int each_block(struct block_store *s, uint64_t inode, int (*visit)(struct block_store *, struct block *, void *),
                      void *arg)
{
    struct block_row_key prefix = block_key_u64(BLOCK_ROW_BLOCK, inode), key;
    struct block_iter *i cleanup(block_iter_free_p) = NULL;
    int r = block_iter_new(s->index, &prefix, NULL, &i);
    while (r >= 0 && (r = block_iter_next(i, &key)) == 1) {
        struct block *b;
        r = block_take(s, inode, get_be32(key.p + 9), &b);
        if (r < 0)
            break;
        r = visit(s, b, arg);
        block_give_back(s, b);
    }
    return block_store_index_error(s, r);
}

/* ---- removal ---- */

static int remove_all(struct block_store *s, struct block *b, void *arg)
{
    pthread_mutex_lock(&s->lock);
    bool busy = b->filling || b->writers;
    pthread_mutex_unlock(&s->lock);
    return busy ? -CV_BUSY : block_forget(s, b);
}

static int remove_clean(struct block_store *s, struct block *b, void *arg)
{
    pthread_mutex_lock(&s->lock);
    bool keep = !b->exists || b->lost || b->pinned || block_dirty(b);
    bool busy = b->filling || b->writers || (b->readers && b->file && !b->packed && !block_file_exported(s, b->file));
    pthread_mutex_unlock(&s->lock);
    return keep ? 0 : busy ? -CV_BUSY : block_drop(s, b, ~0ull);
}

int block_store_drop_clean(struct block_store *s, uint64_t inode, uint32_t index)
{
    struct block *b;
    int r = block_store_check(s);
    if (r == 0)
        r = block_take(s, inode, index, &b);
    if (r < 0)
        return r;
    r = remove_clean(s, b, NULL);
    block_give_back(s, b);
    return r;
}

/* Prepare the removal of a file that is marked as lost: its space will be freed when it is unlinked, and the mark is
 * cleared. */
static int forget_lost(struct block_store *s, struct block_file *f)
{
    char name[BLOCK_NAME_MAX];
    struct stat st = {};
    struct block_batch *batch cleanup(block_batch_free_p) = block_batch_new();
    if (!batch)
        return -ENOMEM;
    block_dir_name(BLOCK_FILE_BACKING, f->id, name);
    (void)fstatat(s->dir.fd, name, &st, 0);
    struct block_row_key used = block_key_u32(BLOCK_ROW_USED, s->dir.identity.directory_id);
    block_batch_add(batch, &used, -(int64_t)st.st_blocks * 512);
    int r = block_store_commit(s, batch, false);
    pthread_mutex_lock(&s->lock);
    f->condemned += (uint64_t)st.st_blocks * 512;
    f->lost = false;
    list_for_each_safe (e, &s->lru) {
        struct block *b = list_entry(e, struct block, lru);
        if (b->inode != f->key || !b->lost)
            continue;
        b->lost = false;
        b->refs++; /* take a reference and drop it, which frees the block if it is idle */
        block_unhold_locked(s, b);
    }
    pthread_mutex_unlock(&s->lock);
    return r;
}

/* Delete the index rows that record unfinished fills, punches and truncations of this inode. */
static int forget_pending(struct block_store *s, uint64_t inode)
{
    struct block_row_key prefix = block_key_u64(BLOCK_ROW_PENDING, inode), key;
    struct block_batch *batch cleanup(block_batch_free_p) = block_batch_new();
    struct block_iter *i cleanup(block_iter_free_p) = NULL;
    int r = batch ? block_iter_new(s->index, &prefix, NULL, &i) : -ENOMEM;
    while (r >= 0 && (r = block_iter_next(i, &key)) == 1)
        block_batch_delete(batch, &key);
    if (r == 0 && block_batch_count(batch))
        r = block_store_commit(s, batch, false);
    return r;
}

static int remove_in_steps(struct block_store *s, struct block_file *f, enum block_remove_what what)
{
    int r = each_block(s, f->key, remove_all, NULL);
    if (r == 0 && f->exists && f->lost)
        r = forget_lost(s, f);
    if (r == 0 && f->exists)
        r = what == BLOCK_REMOVE_DELETED ? block_file_reap_deleted(s, f) : block_file_reap(s, f);
    return r < 0 ? r : forget_pending(s, f->key);
}

int block_store_remove(struct block_store *s, uint64_t inode, enum block_remove_what what)
{
    struct block_file *f;
    int r = block_store_check(s);
    if (r == 0 && what == BLOCK_REMOVE_CLEAN)
        return each_block(s, inode, remove_clean, NULL);
    if (r == 0)
        r = block_file_hold(s, BLOCK_FILE_BACKING, inode, &f); /* f sums up the bytes that its unlink frees */
    if (r < 0)
        return r;
    r = what == BLOCK_REMOVE_DELETED && f->exists ? block_drop_deleted(s, f) : -EAGAIN;
    if (r == -EAGAIN)
        r = remove_in_steps(s, f, what);
    block_file_unhold(s, f);
    return r;
}

struct truncation {
    uint64_t size, epoch;
    uint8_t shift;
};

static int truncate_block(struct block_store *s, struct block *b, void *arg)
{
    const struct truncation *c = arg;
    pthread_mutex_lock(&s->lock);
    const uint8_t shift = b->file && !b->packed ? b->file->shift : c->shift; /* the file may be new */
    bool behind = b->exists && (uint64_t)b->index << shift >= c->size && b->epoch <= c->epoch;
    bool busy = b->filling || b->writers;
    pthread_mutex_unlock(&s->lock);
    return !behind ? 0 : busy ? -CV_BUSY : block_drop_all(s, b);
}

int block_store_truncate(struct block_store *s, uint64_t inode, uint64_t size, uint64_t epoch)
{
    struct block_file *f;
    int r = block_store_check(s);
    if (r == 0)
        r = block_file_hold(s, BLOCK_FILE_BACKING, inode, &f); /* without a file, only a packed block 0 can exist */
    if (r < 0)
        return r;
    pthread_mutex_lock(&s->lock);
    const bool exists = f->exists, lost = exists && f->lost;
    struct truncation c = {.size = size, .epoch = epoch, .shift = exists ? f->shift : 26};
    pthread_mutex_unlock(&s->lock);
    r = lost ? 0 : each_block(s, inode, truncate_block, &c);
    const uint32_t inside = (uint32_t)(size & ((1u << c.shift) - 1));
    if (r == 0 && exists && !lost && inside && size >> c.shift <= UINT32_MAX)
        r = block_write_truncate(s, inode, (uint32_t)(size >> c.shift), epoch, inside);
    block_file_unhold(s, f);
    return lost && size == 0 ? block_store_remove(s, inode, BLOCK_REMOVE_ALL) : r;
}

/* Take the block's exclusive lock if it still has this version and epoch, and no fill or write is under way. */
static int take_if_unchanged(struct block_store *s, const struct block_key *key, uint64_t epoch, struct block **ret)
{
    struct block *b;
    int r = block_store_check(s);
    if (r == 0)
        r = block_take(s, key->inode, key->index, &b);
    if (r < 0)
        return r;
    pthread_mutex_lock(&s->lock);
    if (!b->exists || b->version != key->version || b->epoch != epoch)
        r = -ESTALE;
    else if (b->filling || b->writers)
        r = -CV_BUSY;
    pthread_mutex_unlock(&s->lock);
    if (r == 0)
        *ret = b;
    else
        block_give_back(s, b);
    return r;
}

int block_store_forget(struct block_store *s, const struct block_key *key, uint64_t epoch)
{
    struct block *b;
    int r = take_if_unchanged(s, key, epoch, &b);
    if (r < 0)
        return r;
    r = block_drop_all(s, b);
    block_give_back(s, b);
    return r;
}

/* Flag a claimed block as lost. */
static int mark_lost(struct block_store *s, struct block *b)
{
    pthread_mutex_lock(&s->lock);
    b->lost = true;
    pthread_mutex_unlock(&s->lock);
    return block_edit_row(s, b, true);
}

int block_store_give_up(struct block_store *s, const struct block_key *key, uint64_t epoch)
{
    struct block *b;
    int r = take_if_unchanged(s, key, epoch, &b);
    if (r < 0)
        return r;
    r = block_dirty(b) ? mark_lost(s, b) : block_drop_all(s, b);
    block_give_back(s, b);
    return r;
}

/* ---- pins ---- */

static int set_pin(struct block_store *s, struct block *b, void *arg)
{
    bool pinned = *(bool *)arg;
    struct block_row_key key = block_key_block(BLOCK_ROW_BLOCK, b->inode, b->index);
    struct block_row_block row;
    struct block_batch *batch cleanup(block_batch_free_p) = block_batch_new();
    if (!batch)
        return -ENOMEM;
    int r = block_index_get(s->index, &key, false, &row, sizeof(row));
    if (r < 0)
        return r == -ENOENT ? 0 : r;
    row.flags = (uint8_t)((row.flags & ~BLOCK_FLAG_PINNED) | (pinned ? BLOCK_FLAG_PINNED : 0));
    block_batch_put(batch, &key, &row, sizeof(row));
    r = block_store_commit(s, batch, false);
    pthread_mutex_lock(&s->lock);
    if (r == 0) {
        b->pinned = pinned;
        s->clean_news++;
    }
    pthread_mutex_unlock(&s->lock);
    return r;
}

int block_store_pin(struct block_store *s, uint64_t inode, bool pinned)
{
    return each_block(s, inode, set_pin, &pinned);
}
