/* SPDX-License-Identifier: Apache-2.0 */
#include "worker/block/state/block_size.h"

#include <unistd.h>

#include "base/bytes.h"
#include "base/log.h"
#include "worker/block/state/block_commit.h"
#include "worker/block/state/block_trust.h"

/* The kernel has it in memory. After fstat(2), newer kernels would give the next write a time of its own, and journal that. */
uint64_t block_size_of(const struct block_file *f)
{
    const off_t size = lseek(f->fd, 0, SEEK_END);
    return size < 0 ? f->least_size : (uint64_t)size;
}

void block_size_tear(struct block_store *s, struct block *b, uint64_t chunks, uint32_t from)
{
    chunks &= from < b->length ? bits_touched(from, b->length - from, BLOCK_CHUNK_BYTES) : 0;
    if (!chunks || !block_dirty(b))
        return;
    for (uint64_t left = chunks; left; left &= left - 1) {
        const uint32_t start = (uint32_t)__builtin_ctzll(left) * BLOCK_CHUNK_BYTES;
        block_stretches_force(&b->torn, max(from, start), min(b->length, start + BLOCK_CHUNK_BYTES));
        s->stats.damaged_chunks++;
    }
    b->cuts++;
    b->unsaved = true;
    block_store_unsynced(s, b->file);
    block_trust_announce(s, b);
}

/* Returns false if we have changed the size ourselves, or another thread was first. *ret_kept: how much is intact. */
static bool tear_resident(struct block_store *s, struct block_file *f, uint64_t *ret_kept)
{
    pthread_mutex_lock(&s->lock);
    while (f->is_resized || f->tearing)
        pthread_cond_wait(&s->changed, &s->lock);
    const uint64_t size = block_size_of(f);
    const bool is_short = size < f->least_size && !f->is_cut;
    if (is_short) {
        *ret_kept = f->padding ? 0 : size; /* writes do not look at a padded file, so the cut may have been anywhere */
        f->tearing = true;
        f->is_cut = f->padding != 0;
        list_for_each (e, &f->blocks) {
            struct block *b = list_entry(e, struct block, of_file);
            block_size_tear(s, b, b->open | b->opening, block_bytes_below(b, *ret_kept));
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
    if (tears && b->file == f && !b->cuts) /* otherwise it was resident */
        block_size_tear(s, b, b->open, block_bytes_below(b, size));
    block_unhold_locked(s, b);
    pthread_mutex_unlock(&s->lock);
    return 0;
}

/* Loading a block raises least_size. */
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
    if ((block_size_of(f) >= least && !f->is_resized && !f->tearing) || !tear_resident(s, f, &kept))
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

int block_size_check_all(struct block_store *s, struct block_file *f)
{
    const int r = f->knows_size || f->padding ? 0 : load_beyond(s, f, block_size_of(f), false);
    if (r < 0)
        return r;
    if (f->least_size || f->tearing)
        block_size_check(s, f);
    f->knows_size = true;
    return 0;
}
