/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Implements fallocate(2), SEEK_DATA and SEEK_HOLE for written blocks.
 *
 * The store accounts space (the charge) in whole chunks. So an allocated chunk is an open one in which nothing was
 * written yet, and its row keeps the allocation over a restart. The file system below gets the same request, so the
 * disk allocates it, too. A chunk that is punched as a whole becomes absent and is no longer charged. When part of a
 * chunk is punched, the file system gets the pages back, and the charge stays. The charge also stays for a chunk that
 * has content in the under file system: if it became absent, it would be fetched again.
 *
 * All of this happens in place, also in files whose descriptors clients have: they read zeros there.
 */
#include "base/hash.h"
#include "worker/block/write/block_change.h"
#include "worker/block/read/block_check.h"
#include "worker/block/state/block_commit.h"
#include "worker/block/write/block_durable.h"
#include "worker/block/state/block_size.h"
#include "worker/block/state/block_space.h"
#include "worker/block/state/block_state.h"
#include "worker/block/write/block_unpack.h"

/* Chunks with content in the under file system. */
static uint64_t based_chunks(const struct block *b)
{
    return bits_run(0, block_chunk_count(b->base_length));
}

/* Returns the chunks whose bytes all lie in [offset, end). */
static uint64_t whole_chunks(const struct block *b, uint32_t offset, uint32_t end)
{
    uint32_t first = (offset + BLOCK_CHUNK_BYTES - 1) / BLOCK_CHUNK_BYTES;
    uint32_t last = end >= b->length ? block_chunk_count(end) : end / BLOCK_CHUNK_BYTES;
    return last > first ? bits_run(first, last - first) : 0;
}

/* Returns the chunks that lose their CRCs through this fallocate(2), but keep some of their bytes. Lock held. */
static uint64_t staying_chunks(const struct block *b, enum block_space how, uint32_t offset, uint32_t end)
{
    if (how != BLOCK_ALLOCATE)
        return block_change_partly(b, offset, end);
    return (block_chunks_of(offset, end) & ~b->written) | (end > b->length ? block_change_short_tail(b, b->length) : 0);
}

/* Plan the change. Chunks lose their CRCs on disk before their first byte changes, and an allocation opens its chunks.
 * Lock held. Errors: as block_change_keeps_rest(). */
static int plan(const struct block *b, enum block_space how, uint32_t offset, uint32_t end, struct block_change *x)
{
    uint64_t chunks = block_chunks_of(offset, end);
    *x = block_change_none(b);
    x->opened = how == BLOCK_ALLOCATE ? chunks & ~b->written : chunks & (~b->open | b->damaged);
    if (how == BLOCK_PUNCH)
        x->opened &= b->present | based_chunks(b);
    if (how == BLOCK_ALLOCATE && x->opened & based_chunks(b) & (~b->present | b->damaged))
        return -ENODATA;
    if (end > b->length) {
        x->opened |= block_change_short_tail(b, b->length);
        x->length = end;
    }
    block_change_cover(b, x->length, x);
    x->sync = (x->opened & b->present) != 0;
    x->watch = true;
    return how == BLOCK_ALLOCATE ? 0 : block_change_keeps_rest(b, offset, end);
}

/* Remove punched chunks from the block. Their zeros are synced first, because a later write to an absent chunk does not
 * clear its old bytes. */
static int give_chunks_back(struct block_store *s, struct block *b, uint64_t chunks)
{
    pthread_mutex_lock(&s->lock);
    struct block_change x = block_change_none(b);
    x.gone = chunks & b->present;
    pthread_mutex_unlock(&s->lock);
    if (!x.gone)
        return 0;
    /* Record the length now: without its last chunk, only the row tells the next start how long the block is. */
    x.row = x.durable < x.length;
    x.durable = x.length;
    int r = block_file_sync(s, b->file);
    return r < 0 ? r : block_change(s, b, &x);
}

static int change_on_disk(struct block_store *s, const struct block *b, enum block_space how, uint32_t offset,
                          uint32_t end)
{
    const struct block_file *f = b->file;
    const uint64_t at = block_place_of(b, offset), n = end - offset;
    const int r = how == BLOCK_ALLOCATE ? block_io_allocate(f->fd, at, n)
                  : how == BLOCK_ZERO   ? block_io_zero(f->fd, at, n)
                                        : block_io_punch(f->fd, at, n);
    return r < 0 && r != -EOPNOTSUPP ? block_space_write_error(s, r, "fallocate of a data file") : r;
}

/* Allocate, zero or punch the range. The block is claimed and has no writers, and its file is in use. */
static int change(struct block_store *s, struct block *b, enum block_space how, uint32_t offset, uint32_t end,
                  struct block_change *x)
{
    uint64_t fresh = x->opened & ~b->present;
    uint64_t whole = how == BLOCK_PUNCH ? whole_chunks(b, offset, end) : 0;
    int r = block_size_before_write(s, b->file) ?: block_change(s, b, x);
    if (r < 0)
        return r;
    r = change_on_disk(s, b, how, offset, whole && end == b->length ? block_chunk_count(end) * BLOCK_CHUNK_BYTES : end);
    if (r < 0) {
        int gone = give_chunks_back(s, b, fresh); /* nothing was written to the newly opened chunks */
        return gone < 0 && r == -CV_NO_SPACE ? gone : r;
    }
    pthread_mutex_lock(&s->lock);
    if (how != BLOCK_ALLOCATE)
        b->unsaved |= block_stretches_sub(&b->torn, offset, end);
    b->recent = true;
    b->calm = 0;
    block_store_unsynced(s, b->file);
    pthread_mutex_unlock(&s->lock);
    return give_chunks_back(s, b, whole & ~based_chunks(b));
}

static int change_claimed(struct block_store *s, struct block *b, const struct block_key *key, uint64_t epoch,
                          enum block_space how, uint32_t offset, uint32_t end)
{
    struct block_change x;
    pthread_mutex_lock(&s->lock);
    while (b->writers)
        pthread_cond_wait(&s->changed, &s->lock);
    if (how == BLOCK_PUNCH)
        end = min(end, b->length);
    bool nothing = how == BLOCK_PUNCH && end <= offset;
    int r = block_write_allowed(b, key, epoch, offset, nothing ? offset + 1 : end);
    uint64_t staying = r == 0 && !nothing ? staying_chunks(b, how, offset, end) : 0;
    pthread_mutex_unlock(&s->lock);
    if (r == 0)
        r = block_check_before_change(s, b, staying);
    if (r < 0 || nothing)
        return r;
    pthread_mutex_lock(&s->lock);
    r = plan(b, how, offset, end, &x);
    pthread_mutex_unlock(&s->lock);
    if (r == 0)
        r = block_change_reserve(s, b, &x); /* reserving may evict, so it comes before the file is in use */
    if (r < 0)
        return r;
    struct block_file *f = b->file;
    block_change_join_writers(s, f);
    r = block_file_use(s, f);
    if (r == 0) {
        r = change(s, b, how, offset, end, &x);
        block_file_unuse(s, f);
    }
    if (r < 0)
        block_change_unreserve(s, &x);
    block_change_leave_writers(s, f);
    return r == -ENOENT ? -CV_DATA_DAMAGED : r;
}

/* One attempt of block_space_change(). Errors: -EAGAIN sync the file first. */
static int change_once(struct block_store *s, const struct block_key *key, uint64_t epoch, enum block_space how,
                       uint32_t offset, uint32_t n)
{
    struct block *b;
    int r = block_store_check(s);
    if (r == 0)
        r = n && offset <= UINT32_MAX - n ? block_hold(s, key->inode, key->index, &b) : -EINVAL;
    if (r < 0)
        return r;
    r = block_change_claim(s, b, offset, offset + n) ?: block_unpack_to_write(s, b, epoch);
    if (r == 0)
        r = change_claimed(s, b, key, epoch, how, offset, offset + n);
    block_give_back(s, b);
    /* An allocation must survive a power cut, so sync it. */
    return r == 0 && how != BLOCK_PUNCH ? block_write_sync(s, key->inode) : r;
}

int block_space_change(struct block_store *s, const struct block_key *key, uint64_t epoch, enum block_space how,
                       uint32_t offset, uint32_t n)
{
    int r = change_once(s, key, epoch, how, offset, n);
    if (r == -EAGAIN)
        r = block_write_sync(s, key->inode) ?: change_once(s, key, epoch, how, offset, n);
    return r == -EAGAIN ? -CV_BUSY : r;
}

/* ---- finding ---- */

static int find(const struct block *b, uint32_t length, uint32_t offset, uint32_t *ret_data, uint32_t *ret_hole,
                uint32_t *ret_holes)
{
    const struct block_file *f = b->file;
    uint64_t start = (uint64_t)b->index << f->shift, data, hole, used = 0;
    int r = block_io_data(f->fd, start + min(offset, length), start + length, &data, &hole);
    if (r == 0 && ret_holes)
        r = block_io_allocated(f->fd, start, length, &used);
    if (r < 0)
        return r;
    *ret_data = (uint32_t)(data - start);
    *ret_hole = (uint32_t)(hole - start);
    if (ret_holes)
        *ret_holes = length - (uint32_t)used;
    return 0;
}

/* Do the CRCs say that [from, to) of a chunk is zeros? */
static bool has_crcs_of_zeros(struct block_store *s, const struct block_key *key, uint32_t from, uint32_t to)
{
    static const uint8_t zeros[BLOCK_PAGE];
    uint32_t crc[BLOCK_CHUNK_UNITS], length, wanted = 0;
    const int r = block_read_crcs(s, key, from / BLOCK_CHUNK_BYTES, true, crc, &length);
    for (uint32_t at = 0; at < BLOCK_UNIT_BYTES; at += BLOCK_PAGE)
        wanted = crc32c(wanted, zeros, BLOCK_PAGE);
    for (uint32_t unit = from / BLOCK_UNIT_BYTES; r == 0 && unit * BLOCK_UNIT_BYTES < to; unit++)
        if (crc[unit % BLOCK_CHUNK_UNITS] != wanted)
            return false;
    return r == 0;
}

/* Check that a hole is real. A checksummed chunk that was truncated looks like a hole once the file has grown again.
 * Errors: -EOPNOTSUPP only a read can tell. */
static int check_hole(struct block_store *s, struct block *b, const struct block_key *key, uint32_t from, uint32_t end)
{
    for (uint32_t to; from < end; from = to) {
        const uint32_t chunk = from / BLOCK_CHUNK_BYTES;
        to = min(end, (chunk + 1) * BLOCK_CHUNK_BYTES);
        pthread_mutex_lock(&s->lock);
        const bool is_unchecked = (b->present & ~b->open & ~b->checked) >> chunk & 1;
        pthread_mutex_unlock(&s->lock);
        if (is_unchecked && !has_crcs_of_zeros(s, key, from, to) && block_read_verify(s, key, chunk) < 0)
            return -EOPNOTSUPP;
    }
    return 0;
}

int block_space_find(struct block_store *s, const struct block_key *key, uint32_t length, uint32_t offset,
                     uint32_t *ret_data, uint32_t *ret_hole, uint32_t *ret_holes)
{
    struct block *b;
    int r = block_store_check(s);
    if (r == 0)
        r = block_hold(s, key->inode, key->index, &b);
    if (r < 0)
        return r;
    pthread_mutex_lock(&s->lock);
    struct block_file *f = b->file;
    r = b->lost                                                         ? -CV_DATA_DAMAGED
        : block_bundled(b)                                              ? -EOPNOTSUPP
        : !b->exists || b->version != key->version || !f || b->packed   ? -ENODATA
        : b->base_length || b->filling || block_stretches_any(&b->torn) ? -EOPNOTSUPP
                                                                        : 0;
    if (r == 0)
        f->refs++;
    pthread_mutex_unlock(&s->lock);
    if (r == 0) {
        r = block_file_use(s, f);
        if (r == 0) {
            r = find(b, length, offset, ret_data, ret_hole, ret_holes);
            block_size_check(s, f);
            /* In a file that another program has truncated, only a read can distinguish holes from lost data. */
            r = f->losses ? -EOPNOTSUPP : r;
            r = r ?: check_hole(s, b, key, offset, *ret_data);
            block_file_unuse(s, f);
        }
        block_file_unhold(s, f);
    }
    block_unhold(s, b);
    return r == -ENOENT ? -CV_DATA_DAMAGED : r;
}
