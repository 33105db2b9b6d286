/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads blocks from the block store, and reports which of their chunks are present. The fast path uses only the state
 * in memory, under the store's lock. The blocking part loads and verifies a block for it.
 */
#include <fcntl.h>
#include <stdio.h>

#include "worker/block/read/block_check.h"
#include "worker/block/state/block_commit.h"
#include "worker/block/state/block_size.h"
#include "worker/block/state/block_state.h"
#include "worker/block/state/block_trust.h"
#include "worker/block/state/block_use.h"

/* Returns the block's lost (torn) ranges. After a failed sync they include all unsynced bytes, which the next start
 * will mark as lost. Blocks in bundles need no ranges, since they have CRCs. Lock held. */
static struct block_stretches torn_of(const struct block_store *s, const struct block *b)
{
    struct block_stretches torn = b->torn;
    if (!s->sync_failed || b->packed || !block_dirty(b))
        return torn;
    block_stretches_force(&torn, b->durable, b->length);
    for (int i = 0; i < BLOCK_STRETCHES; i++) {
        block_stretches_force(&torn, b->filled.at[i].from, b->filled.at[i].to);
        block_stretches_force(&torn, b->mended.at[i].from, b->mended.at[i].to);
    }
    return torn;
}

int block_presence(struct block_store *s, uint64_t inode, uint32_t index, struct block_presence *ret)
{
    int r = 0;
    pthread_mutex_lock(&s->lock);
    struct block *b = block_find(s, inode, index);
    if (!b || b->loading) {
        r = -CV_NOT_PREPARED;
    } else if (!b->exists && !b->filling) {
        r = b->lost ? -CV_DATA_DAMAGED : -ENODATA;
    } else {
        const struct block_stretches torn = torn_of(s, b);
        *ret = (struct block_presence){
            .version = b->version,
            .epoch = b->epoch,
            .file_id = b->file ? b->file->id : 0,
            .length = b->length,
            .readable = ((b->present & ~b->damaged) | block_zero_chunks(b)) & ~block_stretches_chunks(&torn),
            .torn = block_stretches_chunks(&torn),
            .checksummed = b->present & ~b->open & ~b->damaged,
            .open = b->open,
            .checked = b->checked & b->present & ~b->open & ~b->damaged,
            .watch = block_trust_watches(s) ? b->checked : 0,
            .slot = block_trust_slot(b),
            .generation = block_trust_generation(s, b),
            .filling = b->filling,
            .damaged = b->damaged & b->written,
            .dirty = block_dirty(b),
            .packed = b->packed,
            .pinned = b->pinned,
        };
        b->recent = true;
    }
    pthread_mutex_unlock(&s->lock);
    return r;
}

int block_prepare(struct block_store *s, uint64_t inode, uint32_t index)
{
    struct block *b;
    int r = block_hold(s, inode, index, &b);
    if (r < 0)
        return r;
    struct block_file *f = NULL;
    pthread_mutex_lock(&s->lock);
    if (!b->exists && !b->filling) {
        r = b->lost ? -CV_DATA_DAMAGED : -ENODATA;
    } else if (b->file) {
        f = b->file;
        f->refs++;
    }
    pthread_mutex_unlock(&s->lock);
    if (f) {
        if (block_file_use(s, f) == 0)
            block_file_unuse(s, f);
        block_file_unhold(s, f);
    }
    block_unhold(s, b);
    return r;
}

/* ---- the fast path ---- */

enum verdict { READ_OK, READ_ABSENT, READ_UNCHECKED, READ_DAMAGED };

static enum verdict chunk_verdict(const struct block *b, uint32_t chunk, uint64_t zeros, unsigned flags)
{
    uint64_t bit = 1ull << chunk;
    if (zeros & bit)
        return READ_OK;
    if (b->damaged & bit)
        return b->written & bit ? READ_DAMAGED : READ_ABSENT;
    if (!(b->present & bit))
        return READ_ABSENT;
    if ((b->open | b->checked) & bit)
        return READ_OK;
    return (flags & BLOCK_READ_UNCHECKED) && !(b->doubt & bit) ? READ_OK : READ_UNCHECKED;
}

/* Returns how many bytes from offset may be read now. If none, *ret_why has the reason. */
static uint32_t readable(const struct block_store *s, const struct block *b, uint32_t offset, uint32_t length,
                         unsigned flags, enum verdict *ret_why)
{
    uint64_t zeros = block_zero_chunks(b);
    uint32_t end = offset + min(length, b->length - offset), at = offset;
    const struct block_stretches all_torn = torn_of(s, b);
    struct block_stretch torn;
    *ret_why = READ_OK;
    if (block_stretches_find(&all_torn, offset, end, &torn)) {
        *ret_why = READ_DAMAGED;
        end = torn.from;
    }
    while (at < end) {
        uint32_t chunk = at / BLOCK_CHUNK_BYTES;
        *ret_why = chunk_verdict(b, chunk, zeros, flags);
        if (*ret_why != READ_OK)
            break;
        at = (chunk + 1) * BLOCK_CHUNK_BYTES;
    }
    return min(at, end) - offset;
}

/* The fast path of block_read_begin(): find the readable bytes from the block's state in memory. Lock held. */
static int find_readable(struct block_store *s, const struct block_key *key, uint32_t offset, uint32_t length,
                         unsigned flags, struct block_read *ret)
{
    struct block *b = block_find(s, key->inode, key->index);
    if (!b || b->loading)
        return -CV_NOT_PREPARED;
    if (b->lost)
        return -CV_DATA_DAMAGED;
    if (!b->exists || b->version != key->version)
        return -ENODATA;
    *ret = (struct block_read){.fd = -1};
    if (offset >= b->length)
        return 0;
    enum verdict why;
    uint32_t n = readable(s, b, offset, length, flags, &why);
    if (n == 0 && why != READ_OK)
        return why == READ_ABSENT ? -ENODATA : why == READ_DAMAGED ? -CV_DATA_DAMAGED : -CV_NOT_PREPARED;
    if (!b->file) /* the block has only zeros, and no file to read them from yet */
        return -ENODATA;
    if (b->file->fd < 0)
        return -CV_NOT_PREPARED;
    if (!(flags & BLOCK_READ_UNCOUNTED))
        block_use_read(s, b, offset, n);
    b->readers++;
    b->file->users++;
    *ret = (struct block_read){
        .fd = b->file->fd,
        .fd_offset = block_place_of(b, offset),
        .length = n,
        .doubts = b->file->doubts,
        .block = b,
        .file = b->file,
    };
    return 0;
}

/* Returns whether the range's verified chunks are still in the page cache, and so need no new verification. A reader
 * that checks the CRCs itself always gets true. But its read may load pages that others would take for verified ones,
 * so the page cache is checked once for each chunk that it enters. Lock held, but released during the check. */
static bool is_still_good(struct block_store *s, struct block *b, uint32_t offset, uint32_t n, unsigned flags)
{
    bool checks = flags & BLOCK_READ_UNCHECKED, enters = (offset + n - 1) % BLOCK_CHUNK_BYTES < n;
    uint64_t trusted = b->checked & bits_touched(offset, n, BLOCK_CHUNK_BYTES);
    if (checks ? enters : trusted != 0)
        block_trust_before_read(s, b, offset, n);
    return checks || !(trusted & ~b->checked);
}

int block_read_begin(struct block_store *s, const struct block_key *key, uint32_t offset, uint32_t length,
                     unsigned flags, struct block_read *ret)
{
    if (length == 0)
        return -EINVAL;
    pthread_mutex_lock(&s->lock);
    int r = find_readable(s, key, offset, length, flags, ret);
    bool doubted = r == 0 && ret->length && !is_still_good(s, ret->block, offset, ret->length, flags);
    r = doubted ? -CV_NOT_PREPARED : r;
    s->stats.hits += r == 0;
    pthread_mutex_unlock(&s->lock);
    if (doubted)
        block_read_end(s, ret);
    return r;
}

void block_read_end(struct block_store *s, struct block_read *r)
{
    if (!r->block)
        return;
    pthread_mutex_lock(&s->lock);
    assert(r->block->readers > 0);
    if (--r->block->readers == 0)
        pthread_cond_broadcast(&s->changed);
    r->block->refs++; /* so that block_unhold_locked() frees a block that is empty */
    block_unhold_locked(s, r->block);
    block_file_unuse_locked(s, r->file);
    pthread_mutex_unlock(&s->lock);
    *r = (struct block_read){.fd = -1};
}

bool block_read_seems_untruncated(struct block_store *s, const struct block_read *r)
{
    const struct block_file *f = r->file;
    return !f || f->doubts == r->doubts;
}

/* ---- the blocking part ---- */

bool block_read_is_untruncated(struct block_store *s, const struct block_read *r, bool is_short)
{
    if (!is_short && block_read_seems_untruncated(s, r))
        return true;
    block_size_check(s, r->file);
    return r->file->doubts == r->doubts;
}

static bool is_here(const struct block *b, const struct block_key *key)
{
    return b->exists && b->version == key->version;
}

/* Verify a chunk, in parallel with other readers' chunks of the block. The verifying threads share the block's
 * exclusive lock (claim), which keeps changes out. No new thread joins them while a change waits. Store lock held, but
 * released during the verification. */
static int check_beside_others(struct block_store *s, struct block *b, const struct block_key *key, uint32_t chunk,
                               unsigned flags)
{
    const uint64_t bit = 1ull << chunk;
    while (b->busy && (!b->checking || b->checking & bit || b->claimants))
        pthread_cond_wait(&s->changed, &s->lock);
    if (b->lost || !is_here(b, key) || !b->file || b->file->missing ||
        chunk_verdict(b, chunk, 0, flags) != READ_UNCHECKED)
        return 0;
    b->busy = true;
    b->checking |= bit;
    pthread_mutex_unlock(&s->lock);
    int r = block_check_chunk(s, b, chunk);
    pthread_mutex_lock(&s->lock);
    b->checking &= ~bit;
    if (b->checking)
        pthread_cond_broadcast(&s->changed);
    else
        block_unclaim(s, b);
    return r;
}

/* Drop the block's damaged clean chunks, and report damaged written ones (block_check_settle()). Lock held, but
 * released during that call. */
static int settle_damage(struct block_store *s, struct block *b, const struct block_key *key)
{
    block_claim(s, b);
    const bool here = is_here(b, key);
    if (here && b->file && b->file->missing) {
        b->damaged |= b->present;
        block_trust_withdraw(s, b, b->damaged);
    }
    pthread_mutex_unlock(&s->lock);
    int r = b->lost ? -CV_DATA_DAMAGED : here ? block_check_settle(s, b) : -ENODATA;
    pthread_mutex_lock(&s->lock);
    block_unclaim(s, b);
    return r;
}

int block_read_prepare(struct block_store *s, const struct block_key *key, uint32_t offset, uint32_t length,
                       unsigned flags)
{
    struct block *b;
    int r = block_prepare(s, key->inode, key->index);
    bool damaged = false;
    if (r < 0 || (r = block_hold(s, key->inode, key->index, &b)) < 0)
        return r;
    pthread_mutex_lock(&s->lock);
    const uint64_t end = min((uint64_t)offset + length, (uint64_t)BLOCK_BYTES_MAX);
    if (flags & BLOCK_READ_RECHECK && b->file && b->file->fd >= 0 && end > offset) {
        struct block_file *f = b->file;
        f->users++;
        block_trust_check_chunks(s, b, bits_touched(offset, (uint32_t)(end - offset), BLOCK_CHUNK_BYTES));
        block_file_unuse_locked(s, f);
    }
    for (uint32_t c = offset / BLOCK_CHUNK_BYTES; r == 0 && c * BLOCK_CHUNK_BYTES < end; c++) {
        r = check_beside_others(s, b, key, c, flags);
        damaged |= r == -CV_DATA_DAMAGED;
        r = r == -CV_DATA_DAMAGED ? 0 : r;
    }
    if (r == 0 && (damaged || b->lost || !is_here(b, key) || (b->file && b->file->missing)))
        r = settle_damage(s, b, key);
    block_unhold_locked(s, b);
    pthread_mutex_unlock(&s->lock);
    return r;
}

/* Read with one pread. *ret_doubt: the read failed or the file ended early, so the chunk may be damaged. Errors:
 * -EAGAIN the file was truncated during the read. */
static int read_once(struct block_store *s, const struct block_key *key, uint32_t offset, void *p, uint32_t length,
                     unsigned flags, bool *ret_doubt)
{
    struct block_read rd;
    int r;
    for (int tries = 0; (r = block_read_begin(s, key, offset, length, flags, &rd)) == -CV_NOT_PREPARED; tries++) {
        r = block_read_prepare(s, key, offset, length, 0);
        if (r < 0 || tries == 16)
            return r < 0 ? r : -CV_BUSY;
    }
    if (r < 0 || rd.length == 0)
        return r;
    size_t got = 0;
    r = block_io_read(rd.fd, p, rd.length, rd.fd_offset, &got);
    *ret_doubt = block_io_lost(r) || (r == 0 && got < rd.length);
    if (r == 0 && !block_read_is_untruncated(s, &rd, got < rd.length)) {
        *ret_doubt = true;
        r = -EAGAIN;
    }
    if (r == 0) {
        memset((char *)p + got, 0, rd.length - got);
        r = (int)rd.length;
    }
    block_read_end(s, &rd);
    return r;
}

int block_read_with(struct block_store *s, const struct block_key *key, uint32_t offset, void *p, uint32_t length,
                    unsigned flags)
{
    bool doubt = false;
    int r = read_once(s, key, offset, p, length, flags, &doubt);
    if (!doubt)
        return r;
    uint32_t end = offset + (r > 0 ? (uint32_t)r : length);
    r = 0;
    for (uint32_t c = offset / BLOCK_CHUNK_BYTES; r == 0 && c * BLOCK_CHUNK_BYTES < end; c++)
        if ((r = block_read_verify(s, key, c)) == -ENODATA)
            r = 0; /* the chunk was dropped, which the next read notices, or has only zeros */
    r = r < 0 ? r : read_once(s, key, offset, p, length, flags, &doubt); /* the file ends where only zeros follow */
    return r == -EAGAIN ? -CV_BUSY : r;
}

int block_read(struct block_store *s, const struct block_key *key, uint32_t offset, void *p, uint32_t length)
{
    return block_read_with(s, key, offset, p, length, 0);
}

/* ---- CRCs for readers that verify the data themselves ---- */

/* Returns whether the chunk is checksummed, according to the block's state in memory. Lock held. */
static bool has_checksum(const struct block *b, const struct block_key *key, uint32_t chunk)
{
    return chunk < 64 && b->exists && b->version == key->version && b->present & ~b->open & ~b->damaged & 1ull << chunk;
}

/* Read a chunk's CRCs from the index. Without the block's exclusive lock, the chunk may be dropped meanwhile, so the
 * result counts only if memory still has the chunk. Errors: -ENOENT memory has the chunk, but the index has no row of
 * it. Store lock held, but not while the row is read. */
static int read_crcs(struct block_store *s, const struct block *b, const struct block_key *key, uint32_t chunk,
                     bool must_not_block, uint32_t ret_crc[BLOCK_CHUNK_UNITS], uint32_t *ret_length)
{
    if (!has_checksum(b, key, chunk))
        return -ENODATA;
    if (b->packed)
        return block_check_entry(b, ret_crc, ret_length);
    pthread_mutex_unlock(&s->lock);
    int r = block_check_row(s, b, chunk, must_not_block, ret_crc, ret_length);
    pthread_mutex_lock(&s->lock);
    return r == -CV_NOT_PREPARED || has_checksum(b, key, chunk) ? r : -ENODATA;
}

int block_read_crcs(struct block_store *s, const struct block_key *key, uint32_t chunk, bool may_block,
                    uint32_t ret_crc[BLOCK_CHUNK_UNITS], uint32_t *ret_length)
{
    pthread_mutex_lock(&s->lock);
    struct block *b = block_find(s, key->inode, key->index);
    if (b && !b->loading) {
        b->refs++;
    } else {
        pthread_mutex_unlock(&s->lock);
        int r = may_block ? block_hold(s, key->inode, key->index, &b) : -CV_NOT_PREPARED;
        if (r < 0)
            return r;
        pthread_mutex_lock(&s->lock);
    }
    int r = read_crcs(s, b, key, chunk, !may_block, ret_crc, ret_length);
    if (r == -ENOENT && !may_block) {
        r = -CV_NOT_PREPARED;
    } else if (r == -ENOENT) {
        /* The index is damaged, or the chunk was fetched anew; the block's lock rules out the latter. */
        block_claim(s, b);
        r = read_crcs(s, b, key, chunk, false, ret_crc, ret_length);
        block_unclaim(s, b);
        r = r == -ENOENT ? -CV_BAD_CHECKSUM : r;
    }
    block_unhold_locked(s, b);
    pthread_mutex_unlock(&s->lock);
    return r == -CV_BAD_CHECKSUM ? block_store_index_error(s, r) : r;
}

int block_read_verify(struct block_store *s, const struct block_key *key, uint32_t chunk)
{
    struct block *b;
    int r = block_take(s, key->inode, key->index, &b);
    if (r < 0)
        return r;
    if (chunk >= 64 || !b->exists || b->version != key->version || !(b->present & 1ull << chunk))
        r = -ENODATA;
    else
        r = block_check_chunk(s, b, chunk);
    if (r == -CV_DATA_DAMAGED)
        r = block_check_settle(s, b);
    block_give_back(s, b);
    return r;
}

/* Returns the unverified chunks that a power cut may have lost. After some reboots, that is nearly all of them. If the
 * file is missing, verified chunks count too. Lock held. */
static uint64_t doubted_chunks(const struct block *b)
{
    if (!b->file || b->lost)
        return 0;
    return b->present & ~b->damaged & (b->file->missing ? ~0ull : b->doubt & ~b->checked);
}

/* Returns the chunks of the mask that are not known to lie wholly in the file. b is claimed. */
static uint64_t chunks_with_holes(struct block_store *s, const struct block *b, uint64_t chunks)
{
    uint64_t data = 0, hole = 0;
    if (!chunks || b->packed || block_file_use(s, b->file) < 0)
        return chunks;
    for (uint64_t left = chunks; left; left &= left - 1) {
        const uint32_t c = (uint32_t)__builtin_ctzll(left);
        const uint64_t at = block_place_of(b, c * BLOCK_CHUNK_BYTES);
        if (at >= hole && block_io_data(b->file->fd, at, block_place_of(b, b->length), &data, &hole) < 0)
            break;
        if (data <= at && at + block_chunk_length(b, c) <= hole)
            chunks &= ~(1ull << c);
    }
    block_file_unuse(s, b->file);
    return chunks;
}

void block_find_losses(struct block_store *s, uint64_t inode, uint32_t index)
{
    struct block *b;
    if (block_prepare(s, inode, index) < 0 || block_hold(s, inode, index, &b) < 0)
        return;
    pthread_mutex_lock(&s->lock);
    if (doubted_chunks(b)) {
        block_claim(s, b);
        const uint64_t doubted = doubted_chunks(b);
        bool damaged = false;
        pthread_mutex_unlock(&s->lock);
        for (uint64_t left = chunks_with_holes(s, b, doubted); left; left &= left - 1)
            damaged |= block_check_chunk(s, b, (uint32_t)__builtin_ctzll(left)) == -CV_DATA_DAMAGED;
        if (damaged)
            (void)block_check_settle(s, b);
        pthread_mutex_lock(&s->lock);
        block_unclaim(s, b);
    }
    block_unhold_locked(s, b);
    pthread_mutex_unlock(&s->lock);
}
