/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Removes chunks and blocks from the block store: first from memory, then from the index (synced), then from the disk.
 * A *pending row* in the index tells the next start after a crash what still has to be punched.
 */
#include "worker/block/space/block_drop.h"

#include "base/bytes.h"
#include "worker/block/space/block_retire.h"
#include "worker/block/space/block_sweep.h"
#include "worker/block/state/block_commit.h"
#include "worker/block/state/block_size.h"
#include "worker/block/state/block_space.h"
#include "worker/block/state/block_state.h"
#include "worker/block/state/block_trust.h"

/* Erase a range that could not be punched. The index no longer has the range, so a later write beside it would turn its
 * old bytes into content again. An exported file is never overwritten with zeros: its readers notice a hole, but would
 * believe zeros. If erasing fails, the store stops, and its next start erases the range. */
static int erase_otherwise(struct block_store *s, struct block_file *f, uint64_t from, uint64_t to, int refusal)
{
    pthread_mutex_lock(&s->lock);
    const bool may_write = !block_file_exported(s, f);
    pthread_mutex_unlock(&s->lock);
    const int r = disk_error_condemns(refusal) ? refusal : block_io_erase(f->fd, from, to, may_write);
    return r < 0 ? block_store_fail(s, r, "giving back space") : 0;
}

static int punch_range(struct block_store *s, struct block_file *f, uint64_t from, uint64_t to)
{
    const int r = block_io_punch(f->fd, from, to - from);
    return r < 0 ? erase_otherwise(s, f, from, to, r) : 0;
}

/* Punch each range of consecutive chunks in the mask. */
static int punch(struct block_store *s, struct block_file *f, uint32_t index, uint64_t chunks)
{
    uint64_t start = (uint64_t)index << f->shift;
    while (chunks) {
        uint32_t first = (uint32_t)__builtin_ctzll(chunks);
        uint64_t run = ~(chunks >> first);
        uint32_t n = run ? (uint32_t)__builtin_ctzll(run) : 64 - first;
        n = min(n, 64 - first);
        const uint64_t from = start + (uint64_t)first * BLOCK_CHUNK_BYTES;
        int r = punch_range(s, f, from, from + (uint64_t)n * BLOCK_CHUNK_BYTES);
        if (r < 0)
            return r;
        chunks &= ~bits_run(first, n);
    }
    return 0;
}

int block_drop_punch(struct block_store *s, struct block_file *f, uint32_t index, uint64_t chunks)
{
    if (!chunks)
        return 0;
    int r = block_file_use(s, f);
    if (r < 0)
        return r == -ENOENT || block_io_lost(r) ? 0 : block_store_fail(s, r, "giving back space");
    r = punch(s, f, index, chunks);
    block_file_unuse(s, f);
    return r;
}

/* Open the block's file before a drop changes anything, so that a failure to open it is harmless. The caller passes
 * *ret to block_file_unuse(). *ret is NULL if there is nothing to punch. */
static int use_before_drop(struct block_store *s, struct block *b, bool punch_exported, struct block_file **ret)
{
    pthread_mutex_lock(&s->lock);
    struct block_file *f = b->file;
    const bool punches = f && !b->packed && b->present && (punch_exported || !block_file_exported(s, f));
    pthread_mutex_unlock(&s->lock);
    const int r = punches ? block_file_use(s, f) : -ENOENT;
    *ret = r == 0 ? f : NULL;
    return r == -ENOENT || block_io_lost(r) ? 0 : r;
}

/* Truncate the file at `from`, unless it has data beyond `to`, or a fill may add such data. */
static int shorten(struct block_store *s, struct block_file *f, uint64_t from, uint64_t to)
{
    pthread_mutex_lock(&s->lock);
    while (f->is_shortened)
        pthread_cond_wait(&s->changed, &s->lock);
    const uint64_t size = block_size_of(f);
    bool truncates = size > from && size <= to;
    list_for_each (e, &f->blocks)
        truncates &= !list_entry(e, struct block, of_file)->filling;
    if (truncates)
        f->least_size = min((uint64_t)f->least_size, from);
    f->is_shortened = truncates;
    pthread_mutex_unlock(&s->lock);
    if (!truncates)
        return 0;
    int r = block_io_truncate(f->fd, from);
    if (r < 0)
        r = erase_otherwise(s, f, from, size, r);
    pthread_mutex_lock(&s->lock);
    f->is_shortened = false;
    pthread_cond_broadcast(&s->changed);
    pthread_mutex_unlock(&s->lock);
    return r;
}

int block_drop_truncate_range(struct block_store *s, struct block_file *f, uint64_t from, uint64_t to)
{
    int r = from < to && to != UINT64_MAX ? punch_range(s, f, from, to) : 0;
    if (r == 0)
        r = shorten(s, f, from, to);
    pthread_mutex_lock(&s->lock);
    f->changes++;
    pthread_mutex_unlock(&s->lock);
    return r;
}

int block_drop_truncate(struct block_store *s, struct block_file *f, uint32_t index, uint32_t length)
{
    uint64_t start = (uint64_t)index << f->shift;
    return block_drop_truncate_range(s, f, start + length, start + (1ull << f->shift));
}

void block_drop_put_pending(struct block_batch *batch, const struct block *b, uint32_t truncated_length)
{
    struct block_row_key key = block_key_block(BLOCK_ROW_PENDING, b->inode, b->index);
    struct block_row_pending row = {.truncated_length = truncated_length};
    block_batch_put(batch, &key, &row, sizeof(row));
}

static void leave_memory(struct block *b, uint64_t chunks)
{
    b->present &= ~chunks;
    b->open &= ~chunks;
    b->checked &= ~chunks;
    b->written &= ~chunks;
    b->doubt &= ~chunks;
    b->damaged &= ~chunks;
    block_heat_reset(&b->heat, chunks);
}

static void forget_written(struct block *b)
{
    b->durable = b->in_file = 0;
    b->truncations++;
    b->watched = false;
    b->torn = b->mended = b->filled = b->gaps = (struct block_stretches){};
    b->blank = 0;
}

/* Add the deletion of the chunks' rows to the batch, and of the block's rows when nothing is left. Lock held. */
static void put_drop(struct block_store *s, struct block_batch *batch, struct block *b, uint64_t chunks, bool last,
                     bool forget)
{
    if (b->packed) {
        block_drop_put_packed(s, batch, b);
    } else {
        for (uint64_t left = chunks; left; left &= left - 1) {
            struct block_row_key key = block_key_chunk(b->inode, b->index, (uint8_t)__builtin_ctzll(left));
            block_batch_delete(batch, &key);
        }
        block_add_charge(s, batch, b->attachment, -(int64_t)block_charge(b, chunks));
        if (!b->file || !b->file->retired)
            block_drop_put_pending(batch, b, BLOCK_NOT_TRUNCATED);
    }
    if (!last)
        return;
    block_put_writing_end(batch, b);
    struct block_row_key key = block_key_block(BLOCK_ROW_TORN, b->inode, b->index);
    block_batch_delete(batch, &key);
    key = block_key_block(BLOCK_ROW_LINEAGE, b->inode, b->index);
    if (b->epoch)
        block_batch_delete(batch, &key);
    key = block_key_block(BLOCK_ROW_BLOCK, b->inode, b->index);
    if (b->epoch && !forget) {
        struct block copy = *b;
        copy.packed = false;
        copy.file = NULL;
        block_put_row(s, batch, &copy);
    } else {
        block_batch_delete(batch, &key);
    }
}

void block_drop_put_settled(struct block_batch *batch, const struct block *b)
{
    struct block_row_key key = block_key_block(BLOCK_ROW_PENDING, b->inode, b->index);
    block_batch_delete(batch, &key);
}

int block_drop_settled(struct block_store *s, struct block *b)
{
    struct block_batch *batch cleanup(block_batch_free_p) = block_batch_new();
    if (!batch)
        return 0; /* the pending row stays for the next start */
    block_drop_put_settled(batch, b);
    return block_store_commit(s, batch, false);
}

static int drop_opened(struct block_store *s, struct block *b, uint64_t chunks, bool punch_exported)
{
    assert(b->busy);
    struct block_batch *batch cleanup(block_batch_free_p) = block_batch_new();
    if (!batch)
        return -ENOMEM;
    pthread_mutex_lock(&s->lock);
    struct block_file *f = b->file;
    bool packed = b->packed;
    chunks &= b->present;
    if (!f || !chunks) {
        pthread_mutex_unlock(&s->lock);
        return 0;
    }
    if (!packed && !punch_exported && block_file_exported(s, f)) {
        pthread_mutex_unlock(&s->lock);
        return block_retire(s, f, b);
    }
    if (!packed && b->readers) { /* a punch would give the running reads zeros */
        pthread_mutex_unlock(&s->lock);
        return -CV_BUSY;
    }
    bool last = !(b->present & ~chunks) && !b->filling && !block_dirty(b);
    uint64_t bytes = block_charge(b, chunks);
    f->refs++;
    put_drop(s, batch, b, chunks, last, false);
    if (punch_exported)
        /* Make clients open the block again, so that none reads the hole by its descriptor. */
        block_trust_announce(s, b);
    leave_memory(b, chunks);
    block_count_heat(s, b);
    if (last) {
        b->exists = b->epoch != 0;
        b->packed = b->unsaved = false;
        block_attach(s, b, NULL);
    }
    pthread_mutex_unlock(&s->lock);

    int r = block_store_commit(s, batch, !packed);
    if (r == 0 && !packed)
        r = block_drop_punch(s, f, b->index, chunks);
    if (r == 0 && !packed) {
        pthread_mutex_lock(&s->lock);
        block_space_free(s, bytes);
        bool settled = !b->filling;
        pthread_mutex_unlock(&s->lock);
        if (settled)
            r = block_drop_settled(s, b);
        if (r == 0 && last)
            r = block_file_reap(s, f);
    }
    block_file_unhold(s, f);
    return r;
}

static int drop(struct block_store *s, struct block *b, uint64_t chunks, bool punch_exported)
{
    struct block_file *f;
    const int r = use_before_drop(s, b, punch_exported, &f) ?: drop_opened(s, b, chunks, punch_exported);
    if (f)
        block_file_unuse(s, f);
    return r;
}

int block_drop(struct block_store *s, struct block *b, uint64_t chunks)
{
    return drop(s, b, chunks, false);
}

int block_drop_for_writer(struct block_store *s, struct block *b)
{
    int r = drop(s, b, ~0ull, false);
    return r == -CV_BUSY ? drop(s, b, ~0ull, true) : r;
}

static int drop_all_opened(struct block_store *s, struct block *b)
{
    assert(b->busy && !b->filling);
    struct block_batch *batch cleanup(block_batch_free_p) = block_batch_new();
    if (!batch)
        return -ENOMEM;
    pthread_mutex_lock(&s->lock);
    struct block_file *f = b->file;
    bool packed = b->packed;
    if (!packed && b->readers) {
        pthread_mutex_unlock(&s->lock);
        return -CV_BUSY;
    }
    uint64_t chunks = b->present, bytes = block_charge(b, chunks);
    if (f)
        f->refs++;
    if (b->exists)
        put_drop(s, batch, b, chunks, true, true);
    block_trust_announce(s, b); /* make clients open the block again, so that none reads the hole by its descriptor */
    leave_memory(b, ~0ull);
    forget_written(b);
    b->exists = b->packed = b->unsaved = b->pinned = false;
    b->lost = f && f->lost;
    b->epoch = 0;
    block_attach(s, b, NULL);
    pthread_mutex_unlock(&s->lock);

    int r = block_batch_count(batch) ? block_store_commit(s, batch, true) : 0;
    if (r == 0 && f && !packed) {
        r = block_drop_punch(s, f, b->index, chunks);
        pthread_mutex_lock(&s->lock);
        block_space_free(s, bytes);
        pthread_mutex_unlock(&s->lock);
    }
    if (r == 0 && f && !packed)
        r = block_drop_settled(s, b);
    if (r == 0 && f && !packed)
        r = block_file_reap(s, f);
    if (f)
        block_file_unhold(s, f);
    return r;
}

int block_drop_all(struct block_store *s, struct block *b)
{
    struct block_file *f;
    const int r = use_before_drop(s, b, true, &f) ?: drop_all_opened(s, b);
    if (f)
        block_file_unuse(s, f);
    return r;
}

/* Add the deletion of the block's rows to the batch, and clear its state in memory. Lock held. */
static void put_forgotten(struct block_store *s, struct block_batch *batch, struct block *b)
{
    if (b->packed || b->exists) {
        if (b->file && !b->packed)
            b->file->condemned += block_charge(b, b->present);
        put_drop(s, batch, b, b->present, true, true);
    }
    leave_memory(b, ~0ull);
    forget_written(b);
    b->exists = b->packed = b->unsaved = b->pinned = false;
    b->lost = b->file && b->file->lost;
    b->epoch = 0;
    block_attach(s, b, NULL);
}

int block_forget(struct block_store *s, struct block *b)
{
    assert(b->busy && !b->filling);
    struct block_batch *batch cleanup(block_batch_free_p) = block_batch_new();
    if (!batch)
        return -ENOMEM;
    pthread_mutex_lock(&s->lock);
    put_forgotten(s, batch, b);
    pthread_mutex_unlock(&s->lock);
    return block_batch_count(batch) ? block_store_commit(s, batch, false) : 0;
}

/* Check that the inode has only its first block. Errors: -EAGAIN the inode has a block after the first. */
static int check_one_block(struct block_store *s, uint64_t inode)
{
    struct block_row_key prefix = block_key_u64(BLOCK_ROW_BLOCK, inode), key;
    struct block_row_key from = block_key_block(BLOCK_ROW_BLOCK, inode, 1);
    struct block_iter *i cleanup(block_iter_free_p) = NULL;
    int r = block_iter_new(s->index, &prefix, &from, &i);
    if (r == 0)
        r = block_iter_next(i, &key);
    return r > 0 ? -EAGAIN : block_store_index_error(s, r);
}

/* Drop a block together with its file. The file is unlinked first, so a crash leaves only rows in the index, and the
 * master repeats the removal. The caller has claimed the block and the file. */
static int drop_with_file(struct block_store *s, struct block *b, struct block_file *f)
{
    struct block_row_key key = block_key_file(f->key, s->dir.identity.directory_id);
    struct block_batch *batch cleanup(block_batch_free_p) = block_batch_new();
    int r = batch ? check_one_block(s, f->key) : -ENOMEM;
    if (r == 0)
        r = block_file_unlink_names(s, f);
    if (r < 0)
        return r;
    pthread_mutex_lock(&s->lock);
    /* With this flag, put_drop() adds no pending row, and the file stays in memory until its row is deleted. */
    f->retired = true;
    put_forgotten(s, batch, b);
    pthread_mutex_unlock(&s->lock);
    block_batch_delete(batch, &key);
    r = block_store_commit(s, batch, false);
    pthread_mutex_lock(&s->lock);
    block_file_gone(s, f);
    block_space_free(s, f->condemned);
    f->condemned = 0;
    pthread_mutex_unlock(&s->lock);
    return r;
}

int block_drop_deleted(struct block_store *s, struct block_file *f)
{
    struct block *b;
    int r = block_take(s, f->key, 0, &b);
    if (r < 0)
        return r;
    pthread_mutex_lock(&s->lock);
    block_file_claim(s, f);
    bool simple = b->file == f && !b->filling && !b->writers && !f->lost && !block_file_exported(s, f);
    pthread_mutex_unlock(&s->lock);
    r = simple ? drop_with_file(s, b, f) : -EAGAIN;
    pthread_mutex_lock(&s->lock);
    block_file_unclaim(s, f);
    pthread_mutex_unlock(&s->lock);
    block_give_back(s, b);
    return r;
}

/* Complete a truncation before the block is loaded, because loading takes the block's length from the file. */
static int recover_truncation(struct block_store *s, struct block_file *f, uint32_t index, uint32_t truncated_length)
{
    if (truncated_length == BLOCK_NOT_TRUNCATED)
        return 0;
    int r = block_file_use(s, f);
    if (r < 0)
        return r == -ENOENT ? 0 : r;
    r = block_drop_truncate(s, f, index, truncated_length);
    block_file_unuse(s, f);
    return r;
}

static int recover_one(struct block_store *s, uint64_t inode, uint32_t index, uint32_t truncated_length)
{
    struct block *b;
    struct block_file *f;
    int r = block_file_hold(s, BLOCK_FILE_BACKING, inode, &f);
    if (r < 0)
        return r;
    if (f->exists)
        r = recover_truncation(s, f, index, truncated_length);
    if (r == 0 && f->exists)
        r = block_take(s, inode, index, &b);
    if (r == 0 && f->exists) {
        uint64_t all = bits_run(0, 1u << (f->shift - 20));
        if (!block_file_exported(s, f))
            r = block_drop_punch(s, f, index, all & ~b->present);
        bool nothing = !b->file;
        block_give_back(s, b);
        if (r == 0 && nothing)
            r = block_file_reap(s, f);
    }
    block_file_unhold(s, f);
    return r;
}

int block_drop_recover(struct block_store *s)
{
    struct block_row_key prefix = block_key_plain(BLOCK_ROW_PENDING), key;
    struct block_batch *done cleanup(block_batch_free_p) = block_batch_new();
    if (!done)
        return -ENOMEM;
    struct block_iter *i cleanup(block_iter_free_p) = NULL;
    int r = block_iter_new(s->index, &prefix, NULL, &i);
    while (r >= 0 && (r = block_iter_next(i, &key)) == 1) {
        struct block_row_pending row;
        r = block_iter_row(i, &row, sizeof(row));
        if (r == 0)
            r = recover_one(s, get_be64(key.p + 1), get_be32(key.p + 9), row.truncated_length);
        block_batch_delete(done, &key);
    }
    if (r == 0 && block_batch_count(done))
        r = block_store_commit_cleanup(s, done, true);
    return r;
}

void block_drop_put_packed(struct block_store *s, struct block_batch *batch, const struct block *b)
{
    assert(b->packed);
    struct block_row_key attachment = block_key_u32(BLOCK_ROW_ATTACHMENT, b->attachment);
    struct block_row_key dead = block_key_u64(BLOCK_ROW_DEAD, b->file->key);
    int64_t bytes = block_bundled(b) ? block_bundled_bytes(b->length) : block_packed_bytes(b->length);
    block_batch_add(batch, &attachment, -bytes);
    if (block_bundled(b))
        block_sweep_put(s, batch, b->file->key, b->entry_offset, (uint32_t)bytes, b->inode);
    else
        block_batch_add(batch, &dead, bytes);
}
