/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A fill stores content that arrives from an under file system. A fill owns its chunks (bit in `filling`) and their
 * reserved space until each is checksummed or the fill ends. Large files are written in place; a small one is collected
 * in memory and appended to a segment when it is complete.
 */
#include "worker/block/read/block_fill.h"

#include "base/log.h"
#include "worker/block/disk/block_units.h"
#include "worker/block/space/block_drop.h"
#include "worker/block/space/block_reserve.h"
#include "worker/block/space/block_segment.h"
#include "worker/block/state/block_commit.h"
#include "worker/block/state/block_size.h"
#include "worker/block/state/block_space.h"
#include "worker/block/state/block_state.h"
#include "worker/block/state/block_use.h"

static bool place_ok(const struct block_shape *p)
{
    return p->block_bytes >= BLOCK_BYTES_MIN && p->block_bytes <= BLOCK_BYTES_MAX &&
           (p->block_bytes & (p->block_bytes - 1)) == 0 && p->length > 0 && p->length <= p->block_bytes;
}

static bool to_be_packed(const struct block_key *key, const struct block_shape *place)
{
    return key->index == 0 && place->file_bytes <= BLOCK_PACKED_MAX && place->file_bytes == place->length;
}

/* ---- beginning: each step on the claimed block ---- */

/* Drop the chunks of another version, and damaged clean ones, if nothing needs them. */
static int drop_other_version(struct block_store *s, struct block *b, const struct block_key *key,
                              const struct block_shape *place, uint64_t range)
{
    pthread_mutex_lock(&s->lock);
    bool other = b->exists && (b->version != key->version ||
                               /* The version is the same, but the block is stored with a different number of zeros at
                                * its end. */
                               ((b->present || b->filling) && !block_dirty(b) && b->length != place->length));
    uint64_t drop = other ? b->present : b->damaged & ~b->written & range;
    bool exported = b->file && !b->packed && block_file_exported(s, b->file);
    int r = 0;
    if (b->lost)
        r = -CV_DATA_DAMAGED;
    else if (other && b->version > key->version && (b->present || block_dirty(b)))
        r = -ESTALE;
    else if (other && (block_dirty(b) || b->filling || b->writers || (b->readers && !exported && !b->packed)))
        r = -CV_BUSY;
    else if (b->filling && !b->file && !to_be_packed(key, place)) /* a small version is being filled into a segment */
        r = -CV_BUSY;
    pthread_mutex_unlock(&s->lock);
    return r < 0 || !drop ? r : block_drop(s, b, drop);
}

/* Set the block's state to this fill's version. A killed fill, or the eviction of formerly written data, leaves a block
 * without chunks whose row still names the old version. Returns whether the row must change. Lock held. */
static bool set_version(const struct block_fill *f)
{
    struct block *b = f->block;
    const struct block_key *key = &f->key;
    const struct block_shape *place = &f->place;
    bool changed = f->pinned && !b->pinned;
    b->pinned |= f->pinned;
    if (block_dirty(b) || (b->exists && b->version == key->version && (b->present || b->filling & ~f->mine)))
        return changed;
    changed |= b->version != key->version || b->base_version != key->version || b->length != place->length ||
               b->base_length != place->length || b->attachment != place->attachment;
    b->version = b->base_version = key->version;
    b->length = b->base_length = place->length;
    b->attachment = place->attachment;
    return changed;
}

/* Commit the block row, the file row and the pending row before any byte is written. */
static int begin_in_file(struct block_fill *f)
{
    struct block_store *s = f->s;
    struct block *b = f->block;
    struct block_batch *batch cleanup(block_batch_free_p) = block_batch_new();
    if (!batch)
        return -ENOMEM;
    int r = block_file_obtain(s, f->key.inode, f->place.block_bytes, &f->file);
    if (r < 0)
        return r;
    f->doubts = f->file->doubts;
    pthread_mutex_lock(&s->lock);
    bool new_row = set_version(f);
    new_row |= !b->exists || b->file != f->file;
    block_attach(s, b, f->file);
    b->exists = true;
    if (new_row)
        block_put_row(s, batch, b);
    if (f->file->fresh)
        block_file_put_row(s, batch, f->file);
    block_drop_put_pending(batch, b, BLOCK_NOT_TRUNCATED);
    pthread_mutex_unlock(&s->lock);
    r = block_store_commit(s, batch, false);
    pthread_mutex_lock(&s->lock);
    if (r == 0) {
        b->filling |= f->mine;
        block_use_filled(s, b, f->mine, f->ahead);
        f->fetched = min(b->base_length, b->length);
        f->length = b->length;
    }
    block_file_unclaim(s, f->file);
    pthread_mutex_unlock(&s->lock);
    return r;
}

static int begin_packed(struct block_fill *f)
{
    pthread_mutex_lock(&f->s->lock);
    f->block->filling |= f->mine;
    f->fetched = f->length = f->place.length;
    pthread_mutex_unlock(&f->s->lock);
    return 0;
}

/* Returns the chunks that this fill has to fetch. *ret_bytes: the space that they need. */
static uint64_t choose_chunks(struct block_fill *f, uint64_t range, uint64_t *ret_bytes)
{
    struct block_store *s = f->s;
    struct block *b = f->block;
    pthread_mutex_lock(&s->lock);
    uint64_t mine = range & ~b->present & ~b->filling;
    uint32_t length = f->place.length;
    if (block_dirty(b)) { /* fetch only the part that the under file system has; zeros follow it */
        mine &= bits_run(0, block_chunk_count(min(b->base_length, b->length)));
        length = b->length;
    }
    *ret_bytes = 0;
    for (uint64_t left = mine; left; left &= left - 1)
        *ret_bytes += block_charge_until(b, length, (uint32_t)__builtin_ctzll(left));
    pthread_mutex_unlock(&s->lock);
    return mine;
}

static int begin(struct block_fill *f, uint64_t range)
{
    struct block_store *s = f->s;
    uint64_t bytes = 0;
    int r = drop_other_version(s, f->block, &f->key, &f->place, range);
    if (r < 0)
        return r;
    f->mine = choose_chunks(f, range, &bytes);
    if (!f->mine)
        return -EALREADY;
    pthread_mutex_lock(&s->lock);
    bool pack = to_be_packed(&f->key, &f->place) && !f->written && !block_dirty(f->block) && !f->block->file;
    /* A fill for a written block reserves space as written data does. */
    f->space = f->written || block_dirty(f->block) ? BLOCK_SPACE_WRITTEN : BLOCK_SPACE_CLEAN;
    pthread_mutex_unlock(&s->lock);
    if (pack)
        return begin_packed(f);
    r = block_reserve_space(s, bytes, f->space);
    if (r < 0)
        return r;
    r = begin_in_file(f);
    if (r < 0) {
        pthread_mutex_lock(&s->lock);
        block_space_unreserve(s, bytes, f->space);
        pthread_mutex_unlock(&s->lock);
    }
    return r;
}

static void release_file(struct block_fill *f)
{
    if (!f->file)
        return;
    block_file_unuse(f->s, f->file);
    block_file_unhold(f->s, take(f->file));
}

static struct block_fill *fill_new(struct block_store *s, const struct block_key *key, const struct block_shape *place,
                                   uint64_t chunks, unsigned flags)
{
    assert(chunks);
    uint32_t first = (uint32_t)__builtin_ctzll(chunks), count = 64 - (uint32_t)__builtin_clzll(chunks) - first;
    struct block_fill *f = block_io_alloc(sizeof(*f) + count * sizeof(f->units[0]));
    if (!f)
        return NULL;
    f->s = s;
    f->key = *key;
    f->place = *place;
    f->first = first;
    f->pinned = flags & BLOCK_FILL_PINNED;
    f->grown = flags & BLOCK_FILL_GROWN;
    f->ahead = flags & BLOCK_FILL_AHEAD;
    f->written = flags & BLOCK_FILL_WRITTEN;
    return f;
}

int block_fill_begin_chunks(struct block_store *s, const struct block_key *key, const struct block_shape *place,
                            uint64_t chunks, unsigned flags, struct block_fill **ret)
{
    int r = place_ok(place) ? block_store_check(s) : -EINVAL;
    if (r < 0)
        return r;
    const uint32_t last = 63 - (uint32_t)__builtin_clzll(chunks);
    if ((uint64_t)key->index * place->block_bytes + (uint64_t)last * BLOCK_CHUNK_BYTES >= s->file_bytes_max)
        return -CV_NO_SPACE;
    struct block_fill *f cleanup(freep) = fill_new(s, key, place, chunks, flags);
    if (!f)
        return -ENOMEM;
    r = block_take(s, key->inode, key->index, &f->block);
    if (r < 0)
        return r;
    r = begin(f, chunks);
    pthread_mutex_lock(&s->lock);
    block_unclaim(s, f->block);
    if (r < 0)
        block_unhold_locked(s, f->block);
    pthread_mutex_unlock(&s->lock);
    if (r < 0) {
        release_file(f);
        return r;
    }
    *ret = take(f);
    return 0;
}

int block_fill_begin(struct block_store *s, const struct block_key *key, const struct block_shape *place,
                     uint32_t first, uint32_t count, unsigned flags, struct block_fill **ret, uint64_t *ret_mine)
{
    if (!place_ok(place) || key->version == 0 || first >= block_chunk_count(place->length) || count == 0)
        return -EINVAL;
    uint64_t chunks = bits_run(first, min(count, block_chunk_count(place->length) - first));
    int r = block_fill_begin_chunks(s, key, place, chunks, flags & ~BLOCK_FILL_WRITTEN, ret);
    if (r == 0)
        *ret_mine = (*ret)->mine;
    return r;
}

struct block_fill *block_fill_begin_absent(struct block_store *s, const struct block_key *key,
                                           const struct block_shape *place, unsigned flags)
{
    if (!place_ok(place) || !key->version || !to_be_packed(key, place) || flags & BLOCK_FILL_GROWN)
        return NULL;
    struct block_fill *f cleanup(freep) = fill_new(s, key, place, 1, flags);
    pthread_mutex_lock(&s->lock);
    struct block *b = f && !s->failed ? block_find(s, key->inode, key->index) : NULL;
    const bool begins = b && !b->refs && !b->exists && !b->lost && !b->file;
    if (begins) {
        assert(!b->filling && !b->busy && !b->loading);
        b->refs++;
        b->filling = f->mine = 1;
        f->block = b;
        f->fetched = f->length = place->length;
    }
    pthread_mutex_unlock(&s->lock);
    return begins ? take(f) : NULL;
}

/* ---- bytes ---- */

static bool owns(const struct block_fill *f, uint32_t chunk)
{
    return __atomic_load_n(&f->mine, __ATOMIC_RELAXED) >> chunk & 1; /* other threads may clear other bits */
}

/* Bytes of a chunk that come from the source. */
static uint32_t chunk_fetched(const struct block_fill *f, uint32_t chunk)
{
    uint32_t start = chunk * BLOCK_CHUNK_BYTES;
    return f->fetched <= start ? 0 : min(f->fetched - start, BLOCK_CHUNK_BYTES);
}

uint32_t block_fill_bytes(const struct block_fill *f)
{
    return f->fetched;
}

static bool in_order(const struct block_fill *f, uint32_t offset, uint32_t n)
{
    if (n == 0 || offset + n < offset || offset + n > f->fetched)
        return false;
    for (uint32_t at = offset; at < offset + n;) {
        uint32_t chunk = at / BLOCK_CHUNK_BYTES, within = at % BLOCK_CHUNK_BYTES;
        uint32_t piece = min(offset + n - at, BLOCK_CHUNK_BYTES - within);
        if (!owns(f, chunk) || !block_units_fit(&f->units[chunk - f->first], within, piece))
            return false;
        at += piece;
    }
    return true;
}

static int note_piece(struct block_fill *f, uint32_t offset, const void *p, uint32_t n)
{
    if (!in_order(f, offset, n))
        return -EINVAL;
    for (uint32_t done = 0; done < n;) {
        uint32_t chunk = (offset + done) / BLOCK_CHUNK_BYTES, within = (offset + done) % BLOCK_CHUNK_BYTES;
        uint32_t piece = min(n - done, BLOCK_CHUNK_BYTES - within);
        block_units_add(&f->units[chunk - f->first], within, (const char *)p + done, piece);
        __atomic_fetch_or(&f->touched, 1ull << chunk, __ATOMIC_RELAXED);
        done += piece;
    }
    return 0;
}

int block_fill_write(struct block_fill *f, uint32_t offset, const void *p, uint32_t n)
{
    if (!f->file) {
        /* Allocate only now: fills that wait for a store then hold no memory, and the buffer stays in the CPU's
         * cache. */
        f->packed = f->packed ?: block_io_alloc(f->place.length);
        int r = f->packed ? note_piece(f, offset, p, n) : -CV_NO_SPACE;
        if (r == 0)
            memcpy((char *)f->packed + offset, p, n);
        return r;
    }
    if (!in_order(f, offset, n))
        return -EINVAL;
    const uint64_t at = ((uint64_t)f->key.index << f->file->shift) + offset;
    for (uint32_t c = offset / BLOCK_CHUNK_BYTES; c <= (offset + n - 1) / BLOCK_CHUNK_BYTES; c++)
        __atomic_fetch_or(&f->touched, 1ull << c, __ATOMIC_RELAXED);
    return block_size_fill(f->s, f->file, p, n, at) ?: note_piece(f, offset, p, n);
}

/* ---- checksums ---- */

/* Update the block in memory after its packed row is written. The caller has claimed the block. Lock held. */
static void become_packed(struct block_fill *f, struct block_file *segment, const struct block_entry *e)
{
    struct block_store *s = f->s;
    struct block *b = f->block;
    b->exists = b->packed = true;
    b->entry_offset = e->offset;
    memcpy(b->entry_crc, e->head.crc, sizeof(b->entry_crc));
    b->present = b->checked = 1;
    b->damaged = b->doubt = b->written = b->open = 0;
    b->filling = f->mine = 0;
    block_use_filled(s, b, 1, f->ahead);
    block_attach(s, b, segment);
    s->clean_news++;
    s->stats.filled_bytes += f->place.length;
}

/* Write the index rows of fills that were appended to a segment. Returns how many fills, from the first on, got their
 * rows. It waits only for the first block's lock, and stops at a block that is locked or of another attachment. */
static int commit_packed(struct block_fill *const *fills, const struct block_entry *entries, int count,
                         struct block_file *segment)
{
    struct block_store *s = fills[0]->s;
    const uint32_t attachment = fills[0]->place.attachment;
    struct block_batch *batch cleanup(block_batch_free_p) = block_batch_new();
    uint64_t checksum_seq = 0;
    int64_t bytes = 0;
    int n = 0, r = batch ? block_store_next_checksum_seq(s, segment, &checksum_seq) : -ENOMEM;
    if (r < 0)
        return r;
    pthread_mutex_lock(&s->lock);
    block_claim(s, fills[0]->block);
    do {
        const struct block_fill *f = fills[n];
        (void)set_version(f); /* ignore whether the row has changed, since the next line writes it anyway */
        block_put_packed_row(batch, f->block, segment->key, entries[n].offset, f->units[0].crc, checksum_seq);
        bytes += block_packed_bytes(f->place.length);
    } while (++n < count && fills[n]->place.attachment == attachment && block_try_claim(s, fills[n]->block));
    pthread_mutex_unlock(&s->lock);
    const struct block_row_key sum = block_key_u32(BLOCK_ROW_ATTACHMENT, attachment);
    block_batch_add(batch, &sum, bytes);
    r = block_store_commit(s, batch, false);
    pthread_mutex_lock(&s->lock);
    for (int i = 0; i < n; i++) {
        if (r == 0)
            become_packed(fills[i], segment, &entries[i]);
        block_unclaim(s, fills[i]->block);
    }
    pthread_mutex_unlock(&s->lock);
    return r ?: n;
}

bool block_fill_is_packed(const struct block_fill *f)
{
    return !f->file;
}

int block_fill_pack(struct block_fill *const *fills, const void *const *data, unsigned count)
{
    struct block_store *s = fills[0]->s;
    struct block_entry entries[BLOCK_PACK_MAX];
    struct block_file *segment;
    assert(count <= BLOCK_PACK_MAX);
    for (unsigned i = 0; i < count; i++) {
        struct block_fill *f = fills[i];
        assert(f->s == s && block_fill_is_packed(f) && f->mine);
        if (!block_units_complete(f->units, f->place.length))
            block_units_add(f->units, 0, data[i], f->place.length);
        entries[i] = (struct block_entry){{.inode = f->key.inode,
                                           .block_version = f->key.version,
                                           .length = f->place.length,
                                           .attachment = f->place.attachment,
                                           .crc = {f->units[0].crc[0], f->units[0].crc[1]}},
                                          data[i]};
    }
    const int appended = block_segment_append(s, &s->fills, entries, count, &segment);
    if (appended < 0)
        return appended;
    int done = 0, r = 0;
    while (done < appended && (r = commit_packed(fills + done, entries + done, appended - done, segment)) > 0)
        done += r;
    pthread_mutex_lock(&s->lock);
    block_segment_appended(s, segment);
    pthread_mutex_unlock(&s->lock);
    return done ?: r;
}

static int checksum_in_file(struct block_fill *f, uint32_t chunk)
{
    struct block_store *s = f->s;
    struct block *b = f->block;
    struct block_units *u = &f->units[chunk - f->first];
    uint64_t bit = 1ull << chunk;
    struct block_batch *batch cleanup(block_batch_free_p) = block_batch_new();
    struct block_row_chunk row = {.state = BLOCK_CHUNK_CHECKSUMMED, .block_version = f->key.version};
    if (!batch)
        return -ENOMEM;
    uint64_t checksum_seq;
    int r = block_store_next_checksum_seq(s, f->file, &checksum_seq);
    if (r < 0)
        return r;
    row.checksum_seq = checksum_seq;
    pthread_mutex_lock(&s->lock);
    row.length = block_chunk_length(b, chunk);
    row.pages = (uint16_t)block_pages(b->length, chunk);
    if (block_dirty(b))
        row.block_version = b->base_version;
    uint32_t attachment = b->attachment;
    pthread_mutex_unlock(&s->lock);
    block_units_zeros(u, chunk_fetched(f, chunk), row.length);
    memcpy(row.unit_crc, u->crc, sizeof(row.unit_crc));
    int64_t bytes = block_pages_charge(b->page_shift, row.pages);
    block_put_chunk(batch, b, chunk, &row);
    block_add_charge(s, batch, attachment, bytes);
    r = block_store_commit(s, batch, false);
    if (r < 0)
        return r;
    pthread_mutex_lock(&s->lock);
    b->present |= bit;
    b->checked |= f->doubts == f->file->doubts ? bit : 0;
    b->filling &= ~bit;
    b->damaged &= ~bit;
    b->doubt &= ~bit;
    block_count_heat(s, b);
    __atomic_fetch_and(&f->mine, ~bit, __ATOMIC_RELAXED);
    block_space_take(s, (uint64_t)bytes, f->space);
    s->clean_news++;
    s->stats.filled_bytes += row.length;
    pthread_cond_broadcast(&s->changed);
    pthread_mutex_unlock(&s->lock);
    return 0;
}

int block_fill_checksum(struct block_fill *f, uint32_t chunk, const uint32_t *crc)
{
    if (chunk < f->first || chunk >= 64 || !owns(f, chunk))
        return -EINVAL;
    struct block_units *u = &f->units[chunk - f->first];
    uint32_t length = chunk_fetched(f, chunk);
    if (!block_units_complete(u, length))
        return -EAGAIN;
    for (uint32_t i = 0; crc && i * BLOCK_UNIT_BYTES < length; i++)
        if (crc[i] != u->crc[i])
            return -CV_BAD_CHECKSUM;
    const void *data = f->packed;
    const int r = data ? block_fill_pack(&f, &data, 1) : checksum_in_file(f, chunk);
    return min(r, 0);
}

/* ---- the end ---- */

/* Punch the chunks that were not checksummed, and release their space. The caller has claimed the block. */
static int discard_unfinished(struct block_fill *f)
{
    struct block_store *s = f->s;
    struct block *b = f->block;
    int r = block_drop_punch(s, f->file, b->index, f->grown ? 0 : f->mine & f->touched);
    pthread_mutex_lock(&s->lock);
    uint64_t bytes = 0;
    for (uint64_t left = f->mine; left; left &= left - 1)
        bytes += block_charge_until(b, f->length, (uint32_t)__builtin_ctzll(left));
    block_space_unreserve(s, bytes, f->space);
    b->filling &= ~f->mine;
    f->mine = 0;
    pthread_cond_broadcast(&s->changed);
    pthread_mutex_unlock(&s->lock);
    return r;
}

/* After a block's last fill, delete the row that marks the fill as pending. Delete the block's row too if it has no
 * data and no epoch. The caller has claimed the block. */
static void delete_pending_rows(struct block_fill *f)
{
    struct block_store *s = f->s;
    struct block *b = f->block;
    pthread_mutex_lock(&s->lock);
    bool last = !b->filling;
    bool nothing = last && !b->present && !block_dirty(b);
    pthread_mutex_unlock(&s->lock);
    if (!last || s->failed)
        return;
    if (!nothing) {
        (void)block_drop_settled(s, b);
        return;
    }
    struct block_batch *batch cleanup(block_batch_free_p) = block_batch_new();
    if (!batch)
        return; /* an empty row that stays is harmless */
    pthread_mutex_lock(&s->lock);
    block_attach(s, b, NULL);
    b->exists = b->epoch != 0;
    struct block_row_key key = block_key_block(BLOCK_ROW_BLOCK, b->inode, b->index);
    if (b->exists)
        block_put_row(s, batch, b);
    else
        block_batch_delete(batch, &key);
    pthread_mutex_unlock(&s->lock);
    key = block_key_block(BLOCK_ROW_PENDING, b->inode, b->index);
    block_batch_delete(batch, &key);
    if (block_store_commit(s, batch, false) == 0)
        (void)block_file_reap(s, f->file);
}

struct block_fill *block_fill_end(struct block_fill *f)
{
    if (!f)
        return NULL;
    struct block_store *s = f->s;
    struct block *b = f->block;
    pthread_mutex_lock(&s->lock);
    if (f->file)
        block_claim(s, b);
    else
        b->filling &= ~f->mine;
    pthread_mutex_unlock(&s->lock);
    if (f->file) {
        if (f->mine && discard_unfinished(f) < 0)
            log_debug("fill of inode %llu: gave up, space not punched", (unsigned long long)f->key.inode);
        delete_pending_rows(f);
        pthread_mutex_lock(&s->lock);
        block_unclaim(s, b);
        pthread_mutex_unlock(&s->lock);
    }
    release_file(f);
    free(f->packed);
    pthread_mutex_lock(&s->lock);
    pthread_cond_broadcast(&s->changed);
    block_unhold_locked(s, b);
    pthread_mutex_unlock(&s->lock);
    free(f);
    return NULL;
}
