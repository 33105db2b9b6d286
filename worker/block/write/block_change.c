/* SPDX-License-Identifier: Apache-2.0 */
/* Applies one change to a written block: reserves space, commits the index rows, then updates memory and disk. */
#include "worker/block/write/block_change.h"

#include "base/clock.h"
#include "base/thread.h"
#include "worker/block/space/block_drop.h"
#include "worker/block/space/block_reserve.h"
#include "worker/block/state/block_commit.h"
#include "worker/block/state/block_size.h"
#include "worker/block/state/block_space.h"
#include "worker/block/state/block_state.h"
#include "worker/block/state/block_trust.h"
#include "worker/block/write/block_gaps.h"

#define FILL_WAIT_NS (500 * NS_PER_MS) /* a slow under file system must not block a disk's thread for longer */

struct block_change block_change_none(const struct block *b)
{
    return (struct block_change){
        .length = b->length,
        .base_length = b->base_length,
        .allocated = b->allocated,
        .durable = b->durable,
        .in_file = b->in_file,
        .truncations = b->truncations,
        .torn = b->torn,
        .mended = b->mended,
        .filled = b->filled,
        .version = b->version,
        .base_version = b->base_version,
        .epoch = b->epoch,
        .attachment = b->attachment,
    };
}

uint32_t block_change_allocated(const struct block *b, uint32_t end)
{
    if (b->index > 0 || end > BLOCK_CHUNK_BYTES)
        return (end + BLOCK_CHUNK_BYTES - 1) / BLOCK_CHUNK_BYTES * BLOCK_CHUNK_BYTES;
    uint32_t allocated = BLOCK_UNIT_BYTES;
    while (allocated < end)
        allocated *= 2;
    return allocated;
}

void block_change_cover(const struct block *b, uint32_t length, struct block_change *x)
{
    uint64_t open = b->open | x->opened;
    if (!open)
        return;
    uint32_t last = 63 - (uint32_t)__builtin_clzll(open); /* a write may land anywhere in the earlier open chunks */
    if (x->opened || length > b->allocated)
        x->allocated = max(b->allocated, block_change_allocated(b, min((last + 1) * BLOCK_CHUNK_BYTES, length)));
}

int block_change_keeps_rest(const struct block *b, uint32_t offset, uint32_t end)
{
    for (uint32_t c = offset / BLOCK_CHUNK_BYTES; c * BLOCK_CHUNK_BYTES < end; c++) {
        uint64_t bit = 1ull << c;
        uint32_t start = c * BLOCK_CHUNK_BYTES;
        uint32_t based = min(max(b->base_length, start), start + BLOCK_CHUNK_BYTES);
        uint32_t reach = min(b->length, start + BLOCK_CHUNK_BYTES);
        if (b->damaged & bit && !(offset <= start && end >= reach)) /* a complete rewrite heals the chunk */
            return b->written & bit ? -CV_DATA_DAMAGED : -ENODATA;
        if (!(b->present & bit) && based > start && !(offset <= start && end >= based))
            return -ENODATA;
    }
    return 0;
}

uint64_t block_change_partly(const struct block *b, uint32_t offset, uint32_t end)
{
    uint64_t chunks = offset % BLOCK_CHUNK_BYTES ? 1ull << (offset / BLOCK_CHUNK_BYTES) : 0;
    if (end % BLOCK_CHUNK_BYTES && end < b->length)
        chunks |= 1ull << (end / BLOCK_CHUNK_BYTES);
    return offset >= b->length ? chunks | block_change_short_tail(b, b->length) : chunks;
}

int block_change_claim(struct block_store *s, struct block *b, uint32_t offset, uint32_t end)
{
    const uint64_t until_ns = clock_ns() + FILL_WAIT_NS;
    bool is_free;
    pthread_mutex_lock(&s->lock);
    for (;;) {
        block_claim(s, b);
        is_free = end <= offset || end > BLOCK_BYTES_MAX ||
                  !(b->filling & (block_chunks_of(offset, end) | block_change_growing_past(b, end)));
        if (is_free || clock_ns() >= until_ns)
            break;
        block_unclaim(s, b); /* the fill needs the block's lock in order to end */
        thread_cond_wait(&s->changed, &s->lock, until_ns);
    }
    pthread_mutex_unlock(&s->lock);
    return is_free ? 0 : -CV_BUSY;
}

uint64_t block_change_short_tail(const struct block *b, uint32_t length)
{
    return length % BLOCK_CHUNK_BYTES ? b->present & ~b->open & 1ull << (length / BLOCK_CHUNK_BYTES) : 0;
}

static uint64_t open_charge(const struct block *b, uint64_t chunks, uint32_t allocated)
{
    uint64_t bytes = 0;
    for (; chunks; chunks &= chunks - 1)
        bytes += block_charge_until(b, allocated, (uint32_t)__builtin_ctzll(chunks));
    return bytes;
}

/* Returns by how many bytes the block's accounted space changes. Lock held. */
static int64_t charge_delta(const struct block *b, const struct block_change *x)
{
    uint64_t after = (b->open | x->opened) & ~x->gone;
    uint64_t leaves = b->open | (b->present & (x->opened | x->gone));
    return (int64_t)open_charge(b, after, x->allocated) - (int64_t)block_charge(b, leaves);
}

/* Add the rows of the change to the batch. Lock held. */
static void put_rows(struct block_store *s, struct block_batch *batch, const struct block *b,
                     const struct block_change *x, int64_t delta)
{
    struct block after = *b;
    after.version = x->version;
    after.base_version = x->base_version;
    after.epoch = x->epoch;
    after.length = x->length;
    after.base_length = x->base_length;
    after.durable = x->durable;
    after.in_file = x->in_file;
    after.mended = x->mended;
    after.filled = x->filled;
    after.attachment = x->attachment;
    if (x->file)
        after.file = x->file;
    for (uint64_t left = b->present & x->gone; left; left &= left - 1) {
        struct block_row_key key = block_key_chunk(b->inode, b->index, (uint8_t)__builtin_ctzll(left));
        block_batch_delete(batch, &key);
    }
    for (uint64_t left = (b->open | x->opened) & ~x->gone; left; left &= left - 1) {
        uint32_t c = (uint32_t)__builtin_ctzll(left);
        if (!(x->opened >> c & 1) && block_pages(x->allocated, c) == block_pages(b->allocated, c))
            continue;
        struct block_row_chunk row = block_open_row(&after, x->allocated, c);
        block_put_chunk(batch, b, c, &row);
    }
    if (x->row)
        block_put_row(s, batch, &after);
    if (x->file)
        block_file_put_row(s, batch, x->file);
    if (x->truncating)
        block_drop_put_pending(batch, b, x->length);
    if (x->watch)
        block_put_writing(s, batch, &after);
    block_add_charge(s, batch, x->attachment, delta);
}

/* Returns the block's lost (torn) ranges after the change. block_size_check() does not take the block's exclusive lock,
 * so it may have added ranges since the change was planned. Lock held. */
static struct block_stretches torn_after(const struct block *b, const struct block_change *x)
{
    struct block_stretches torn = x->torn;
    for (int i = 0; b->truncations != x->truncations && i < BLOCK_STRETCHES; i++)
        block_stretches_force(&torn, min(b->torn.at[i].from, x->length), min(b->torn.at[i].to, x->length));
    return torn;
}

/* Apply the change in memory. It leaves alone the fields that readers and fills change meanwhile. Lock held. */
static void install(struct block_store *s, struct block *b, const struct block_change *x)
{
    assert(x->epoch >= b->epoch || !b->exists); /* a block's epoch never decreases */
    if (x->retorn)
        b->torn = torn_after(b, x);
    b->truncations += x->length < b->length;
    if (x->truncating) /* a client with an old layout must not read the hole by its descriptor */
        block_trust_announce(s, b);
    b->watched |= x->watch;
    b->durable = min(x->durable, x->length);
    b->in_file = min(x->in_file, x->length);
    b->mended = x->mended;
    b->filled = x->filled;
    block_gaps_opened(b, x->opened & ~b->present);
    b->blank = x->version == b->version ? b->blank & ~x->gone : 0;
    (void)block_stretches_sub(&b->gaps, x->length, UINT32_MAX);
    b->version = x->version;
    b->base_version = x->base_version;
    b->epoch = x->epoch;
    b->length = x->length;
    b->base_length = x->base_length;
    b->allocated = x->allocated;
    b->attachment = x->attachment;
    b->present = (b->present | x->opened) & ~x->gone;
    b->open = (b->open | x->opened) & ~x->gone;
    if (x->all_clean) {
        b->written = 0;
        s->clean_news++;
    }
    b->written = (b->written | x->opened) & ~x->gone;
    b->checked &= ~(x->opened | x->gone);
    b->doubt &= ~(x->opened | x->gone);
    b->damaged &= ~(x->opened | x->gone);
    if (x->file)
        block_attach(s, b, x->file);
    b->exists |= x->row;
    b->unsaved = (b->unsaved && !x->row) || block_unsaved(b);
    if (b->unsaved && b->file)
        block_store_unsynced(s, b->file);
    block_note_open(s, b);
}

int block_change_reserve(struct block_store *s, const struct block *b, struct block_change *x)
{
    pthread_mutex_lock(&s->lock);
    x->delta = charge_delta(b, x);
    pthread_mutex_unlock(&s->lock);
    int r = x->delta > 0 ? block_reserve_space(s, (uint64_t)x->delta, BLOCK_SPACE_WRITTEN) : 0;
    x->reserved = r == 0;
    return r;
}

void block_change_unreserve(struct block_store *s, struct block_change *x)
{
    pthread_mutex_lock(&s->lock);
    if (x->reserved && x->delta > 0)
        block_space_unreserve(s, (uint64_t)x->delta, BLOCK_SPACE_WRITTEN);
    x->reserved = false;
    pthread_mutex_unlock(&s->lock);
}

void block_change_join_writers(struct block_store *s, struct block_file *f)
{
    pthread_mutex_lock(&s->lock);
    while (f->busy)
        pthread_cond_wait(&s->changed, &s->lock);
    f->writers++;
    pthread_mutex_unlock(&s->lock);
}

void block_change_leave_writers(struct block_store *s, struct block_file *f)
{
    pthread_mutex_lock(&s->lock);
    f->changes++; /* count the change even if the call failed half way */
    if (--f->writers == 0)
        pthread_cond_broadcast(&s->changed);
    pthread_mutex_unlock(&s->lock);
}

/* Write replaced chunks before their rows, as a fill does. After an error or a kill, they stay absent or damaged. */
static int write_replaced(struct block_store *s, struct block *b, const struct block_change *x,
                          struct block_batch *batch)
{
    pthread_mutex_lock(&s->lock);
    const uint64_t absent = x->replaced & ~b->present;
    const bool is_filled = b->filling;
    b->opening |= x->replaced;
    pthread_mutex_unlock(&s->lock);
    block_drop_put_pending(batch, b, BLOCK_NOT_TRUNCATED);
    int r = block_store_commit(s, batch, false);
    block_batch_clear(batch);
    for (uint64_t left = x->replaced; r == 0 && left; left &= left - 1) {
        const uint32_t chunk = (uint32_t)__builtin_ctzll(left), from = chunk * BLOCK_CHUNK_BYTES;
        /* In an absent chunk, write only up to base_length: a later fill relies on zeros after that. */
        const uint32_t to = min(from + BLOCK_CHUNK_BYTES, absent >> chunk & 1 ? x->base_length : x->length);
        if (from < min(to, x->data_end)) {
            assert(from >= x->data_offset);
            r = block_size_write(s, b->file, x->data + (from - x->data_offset), min(to, x->data_end) - from,
                                 block_place_of(b, from));
        }
        if (r < 0)
            (void)block_drop_punch(s, b->file, b->index, absent);
    }
    if (!is_filled)
        block_drop_put_settled(batch, b);
    return r;
}

int block_change(struct block_store *s, struct block *b, struct block_change *x)
{
    assert(b->busy && !(x->opened & x->gone) && (!x->file || x->file->busy));
    int r = x->reserved ? 0 : block_change_reserve(s, b, x);
    if (r < 0)
        return r;
    int64_t delta = x->delta;
    struct block_batch *batch cleanup(block_batch_free_p) = block_batch_new();
    /* Allocate the batch that ends the truncation before anything changes. If the truncation stayed pending in the
     * index, the next start would repeat it, and destroy later writes. */
    struct block_batch *settled cleanup(block_batch_free_p) = batch && x->truncating ? block_batch_new() : NULL;
    r = !batch || (x->truncating && !settled) ? -ENOMEM : 0;
    if (r == 0 && x->replaced)
        r = write_replaced(s, b, x, batch);
    if (r < 0) {
        block_change_unreserve(s, x);
        return r;
    }
    bool first = !b->watched && (x->watch || x->opened), moved = memcmp(&x->filled, &b->filled, sizeof(x->filled)) != 0;
    x->watch = first || moved;
    /* `filled` has the holes that are being written. New ranges in it must be synced to the index now; removed ones may
     * reach the disk later. */
    x->sync |= first || (moved && !x->row);
    pthread_mutex_lock(&s->lock);
    put_rows(s, batch, b, x, delta);
    pthread_mutex_unlock(&s->lock);
    if (block_batch_count(batch))
        r = block_store_commit(s, batch, x->sync && !x->no_past);
    pthread_mutex_lock(&s->lock);
    if (delta > 0 && r == 0)
        block_space_take(s, (uint64_t)delta, BLOCK_SPACE_WRITTEN);
    else if (delta > 0)
        block_space_unreserve(s, (uint64_t)delta, BLOCK_SPACE_WRITTEN);
    x->reserved = false;
    if (r == 0)
        install(s, b, x);
    struct block_file *f = b->file;
    pthread_mutex_unlock(&s->lock);
    if (r == 0 && x->truncating) {
        r = block_drop_truncate(s, f, b->index, x->length);
        if (r == 0) {
            block_drop_put_settled(settled, b);
            r = block_store_commit(s, settled, false);
        }
    }
    if (r == 0 && delta < 0) {
        pthread_mutex_lock(&s->lock);
        block_space_free(s, (uint64_t)-delta);
        pthread_mutex_unlock(&s->lock);
    }
    return r;
}

bool block_grant_ok(const struct block_grant *g)
{
    const struct block_shape *p = &g->place;
    return p->block_bytes >= BLOCK_BYTES_MIN && p->block_bytes <= BLOCK_BYTES_MAX &&
           (p->block_bytes & (p->block_bytes - 1)) == 0 && p->length <= p->block_bytes &&
           g->key.version > g->base_version && g->epoch > 0;
}

int block_write_allowed(const struct block *b, const struct block_key *key, uint64_t epoch, uint32_t offset,
                        uint32_t end)
{
    if (b->lost)
        return -CV_DATA_DAMAGED;
    if (!b->exists || !block_dirty(b) || b->version != key->version || b->epoch != epoch)
        return -CV_STALE_EPOCH; /* this epoch has not begun here, or is over */
    if (end <= offset || !b->file || end > 1u << (b->packed ? b->shift : b->file->shift))
        return -EINVAL;
    return block_stretches_surround(&b->torn, offset, end) ? -CV_DATA_DAMAGED : 0;
}
