/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Detects that another program has truncated a backing file.
 *
 * The store checks the size at a write, at a sync, when it checksums, and after a short read. If the file is too short,
 * the rest of its open chunks is marked as lost (torn), and its checksummed chunks are verified again. Writes continue
 * once the index has recorded that. A file that is only cached has CRCs for all its chunks, and a fill that finds it
 * shorter has them verified again.
 */
#include "worker/block/state/block_size.h"

#include <unistd.h>

#include "base/bytes.h"
#include "base/log.h"
#include "worker/block/state/block_commit.h"
#include "worker/block/state/block_space.h"
#include "worker/block/state/block_trust.h"

/* Uses lseek, which needs no I/O. After an fstat(2), newer kernels would give the next write a fine-grained time, and
 * journal that. */
uint64_t block_size_of(const struct block_file *f)
{
    const off_t size = lseek(f->fd, 0, SEEK_END);
    return size < 0 ? f->least_size : (uint64_t)size;
}

/* Mark the bytes of these open chunks from `from` on as lost (torn). Lock held. */
static void tear(struct block_store *s, struct block *b, uint64_t chunks, uint32_t from)
{
    chunks &= from < b->length ? bits_touched(from, b->length - from, BLOCK_CHUNK_BYTES) : 0;
    if (!chunks || !block_dirty(b))
        return;
    for (uint64_t left = chunks; left; left &= left - 1) {
        const uint32_t start = (uint32_t)__builtin_ctzll(left) * BLOCK_CHUNK_BYTES;
        block_stretches_force(&b->torn, max(from, start), min(b->length, start + BLOCK_CHUNK_BYTES));
        s->stats.damaged_chunks++;
    }
    b->truncations++;
    b->unsaved = true;
    block_store_unsynced(s, b->file);
    block_trust_announce(s, b);
}

/* Mark the truncated parts of the file's resident blocks as lost. Returns false if we have changed the size ourselves,
 * or another thread has marked them already. *ret_kept: the size of the intact part. */
static bool tear_resident(struct block_store *s, struct block_file *f, uint64_t *ret_kept)
{
    pthread_mutex_lock(&s->lock);
    while (f->tearing)
        pthread_cond_wait(&s->changed, &s->lock);
    const uint64_t size = block_size_of(f);
    const bool is_short = size < f->least_size;
    if (is_short) {
        *ret_kept = size;
        f->tearing = true;
        list_for_each (e, &f->blocks) {
            struct block *b = list_entry(e, struct block, of_file);
            tear(s, b, b->open | b->opening, block_bytes_below(b, *ret_kept));
        }
        block_trust_doubt_file(s, f);
        f->losses++;
        f->least_size = size;
    }
    pthread_mutex_unlock(&s->lock);
    return is_short;
}

static int load_block(struct block_store *s, struct block_file *f, uint32_t index, uint64_t size, bool tears)
{
    struct block *b;
    int r = block_hold(s, f->key, index, &b);
    if (r < 0)
        return r;
    pthread_mutex_lock(&s->lock);
    if (tears && b->file == f && !b->truncations) /* a block that was in memory has been marked already */
        tear(s, b, b->open, block_bytes_below(b, size));
    block_unhold_locked(s, b);
    pthread_mutex_unlock(&s->lock);
    return 0;
}

/* Load the blocks that lie beyond the file's size. Loading a block raises least_size, the size below which the file
 * counts as truncated by another program. */
static int load_beyond(struct block_store *s, struct block_file *f, uint64_t size, bool tears)
{
    struct block_row_key prefix = block_key_u64(BLOCK_ROW_BLOCK, f->key);
    struct block_row_key key = block_key_block(BLOCK_ROW_BLOCK, f->key, (uint32_t)(size >> f->shift));
    struct block_iter *i cleanup(block_iter_free_p) = NULL;
    int r = block_iter_new(s->index, &prefix, &key, &i);
    while (r >= 0 && (r = block_iter_next(i, &key)) == 1)
        r = load_block(s, f, get_be32(key.p + prefix.n), size, tears);
    return r;
}

void block_size_check(struct block_store *s, struct block_file *f)
{
    const uint64_t least = f->least_size;
    uint64_t kept = 0;
    if ((block_size_of(f) >= least && !f->tearing) || !tear_resident(s, f, &kept))
        return;
    log_warn(-CV_DATA_DAMAGED, "the data file of inode %llu in '%s' has shrunk to %llu bytes",
             (unsigned long long)f->key, s->options.dirs[0].path, (unsigned long long)block_size_of(f));
    const int r = load_beyond(s, f, kept, true);
    if (r < 0)
        (void)block_store_fail(s, r, "marking the blocks of a file that has shrunk");
    pthread_mutex_lock(&s->lock);
    f->doubts++;
    f->tearing = false;
    pthread_cond_broadcast(&s->changed);
    pthread_mutex_unlock(&s->lock);
}

/* ---- before writes ---- */

/* Returns whether the block's index row records all its lost (torn) ranges. Lock held. */
static bool row_has_all_torn(const struct block *b)
{
    for (const struct block_stretch *t = b->torn.at; t < b->torn.at + BLOCK_STRETCHES && t->to; t++) {
        struct block_stretch saved;
        if (!block_stretches_find(&b->mended, t->from, t->to, &saved) || saved.from > t->from || saved.to < t->to)
            return false;
    }
    return true;
}

/* Returns whether the index has not recorded a loss yet. After a crash, only the file's short size would then reveal
 * the loss, so no write may extend the file. Lock held. */
static bool size_is_needed(const struct block_file *f)
{
    list_for_each (e, &f->blocks) {
        const struct block *b = list_entry(e, struct block, of_file);
        if (block_dirty(b) && b->unsaved && !row_has_all_torn(b))
            return true;
    }
    return f->tearing;
}

int block_size_before_write(struct block_store *s, struct block_file *f)
{
    int r = f->knows_size ? 0 : load_beyond(s, f, block_size_of(f), false);
    if (r < 0)
        return r;
    if (f->least_size || f->tearing)
        block_size_check(s, f);
    f->knows_size = true;
    if (!f->losses && !f->is_shortened)
        return 0;
    pthread_mutex_lock(&s->lock);
    while (f->is_shortened)
        pthread_cond_wait(&s->changed, &s->lock);
    r = f->losses && size_is_needed(f) ? -EAGAIN : 0;
    pthread_mutex_unlock(&s->lock);
    return r;
}

/* Write bytes to the data file. A full disk keeps its errno, by which block_write() knows that an eviction helps. */
static int write_to_file(struct block_store *s, struct block_file *f, const void *p, uint32_t n, uint64_t at)
{
    const int r = block_io_write(f->fd, p, n, at);
    const int judged = r < 0 ? block_space_write_error(s, r, "write of a data file") : 0;
    return r == -ENOSPC || r == -EDQUOT ? r : judged;
}

int block_size_write(struct block_store *s, struct block_file *f, const void *p, uint32_t n, uint64_t at)
{
    const int r = block_size_before_write(s, f) ?: write_to_file(s, f, p, n, at);
    pthread_mutex_lock(&s->lock);
    block_file_reaches(f, r == 0 ? at + n : 0);
    pthread_mutex_unlock(&s->lock);
    return r;
}

/* Returns whether a chunk that is verified, or being verified, reaches beyond `size`. Such a chunk is in a hole, or was
 * truncated. Lock held. */
static bool trusts_beyond(const struct block_file *f, uint64_t size)
{
    list_for_each (e, &f->blocks) {
        const struct block *b = list_entry(e, struct block, of_file);
        const uint32_t below = block_bytes_below(b, size);
        if (below < b->length && (b->checked | b->checking) >> (below / BLOCK_CHUNK_BYTES))
            return true;
    }
    return false;
}

/* If a file without written data has become shorter, have all its chunks verified again. This must happen before a fill
 * extends the file and so hides the truncation. Lock held. */
static void doubt_if_truncated(struct block_store *s, struct block_file *f)
{
    const uint64_t size = block_size_of(f);
    if (f->filled_size ? size < f->filled_size : trusts_beyond(f, size))
        block_trust_doubt_file(s, f);
    f->filled_size = size;
}

int block_size_fill(struct block_store *s, struct block_file *f, const void *p, uint32_t n, uint64_t at)
{
    pthread_mutex_lock(&s->lock);
    const bool is_written = f->written;
    if (!is_written)
        doubt_if_truncated(s, f);
    pthread_mutex_unlock(&s->lock);
    const int r = (is_written ? block_size_before_write(s, f) : 0) ?: write_to_file(s, f, p, n, at);
    pthread_mutex_lock(&s->lock);
    f->filled_size = is_written || r < 0 ? 0 : max(f->filled_size, at + n);
    pthread_mutex_unlock(&s->lock);
    return r == -EAGAIN ? -CV_BUSY : r == -ENOSPC || r == -EDQUOT ? -CV_NO_SPACE : r;
}
