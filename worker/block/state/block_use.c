/* SPDX-License-Identifier: Apache-2.0 */
/* Counts the reads of blocks and remembers recent evictions, as input for the eviction policy (block_evict.h). */
#include "worker/block/state/block_use.h"

#include <sys/stat.h>

#include "base/bound.h"
#include "base/hash.h"

#define HOT_CHECKS 4096         /* blocks that one block_store_take_hot() checks */
#define GROWTH_MAX (128u << 20) /* of block_file.growth */
#define OLD_PART   8            /* one in this many evicted bytes is old data, so that unread data leaves in the end */

/* ---- reads ---- */

/* Add a read to the sample from which block_curve.h estimates hit rates. While the sample's buffer is full, reads are
 * not counted at all, so the ratio of misses stays right. */
static void sample(struct block_store *s, struct block *b, uint64_t chunks)
{
    struct block_samples *all = &s->samples;
    for (uint64_t left = all->taken && !block_dirty(b) ? chunks : 0; left && all->count < bound(block_samples);
         left &= left - 1) {
        const uint32_t chunk = (uint32_t)__builtin_ctzll(left), start = chunk * BLOCK_CHUNK_BYTES;
        const struct block_sample one = {b->inode, b->index, chunk, b->fetched >> chunk & 1,
                                         min(b->length - min(b->length, start), BLOCK_CHUNK_BYTES)};
        all->read_bytes += one.bytes;
        if (!(block_sample_hash(&one) & all->mask))
            all->taken[all->count++] = one;
    }
    b->fetched &= ~chunks;
}

static void count_read(struct block_store *s, struct block *b, uint64_t chunks)
{
    block_heat_read(&b->heat, chunks & b->present);
    block_count_heat(s, b);
    sample(s, b, chunks & b->present);
    s->overflow.read_bytes += block_bytes_of(b, chunks & b->present);
    b->recent = true;
    b->unread = b->prefetched = false;
    b->used_stamp = block_use_time(s).stamp;
    b->used_s = s->now_s;
    if (block_heat_hot(&b->heat) & chunks && list_empty(&b->of_hot))
        list_push_back(&s->hot, &b->of_hot);
}

/* Returns whether this read begins a new pass through the chunk. All reads of one pass count as a single use, even if
 * they come out of order. A pass ends when a 64 KiB unit is read again. */
static bool begins_pass(struct block *b, uint32_t chunk, uint32_t from, uint32_t to, bool goes_on)
{
    typeof(b->passes[0]) *pass = &b->passes[chunk % array_size(b->passes)];
    uint16_t units = (uint16_t)bits_touched(from, to - from, BLOCK_UNIT_BYTES);
    bool begins = pass->chunk != chunk || !pass->units || pass->units & units;
    begins &= !goes_on;
    pass->units = begins || pass->chunk != chunk ? units : pass->units | units;
    pass->chunk = (uint8_t)chunk;
    return begins;
}

void block_use_read(struct block_store *s, struct block *b, uint32_t offset, uint32_t length)
{
    uint64_t chunks = 0;
    const bool after_open =
        !offset && length > 1 && b->next_offset == 1; /* a mount reads the first byte at each open */
    for (uint32_t at = offset, end = offset + length, to; at < end; at = to) {
        uint32_t chunk = at / BLOCK_CHUNK_BYTES, start = chunk * BLOCK_CHUNK_BYTES;
        to = min(end, start + BLOCK_CHUNK_BYTES);
        const bool goes_on = at ? at > start && at == b->next_offset : after_open;
        chunks |= (uint64_t)begins_pass(b, chunk, at - start, to - start, goes_on) << chunk;
    }
    b->next_offset = offset + length;
    if (b->file)
        b->file->growth -= min(b->file->growth, block_bytes_of(b, chunks));
    count_read(s, b, chunks);
}

void block_store_opened(struct block_store *s, uint64_t inode, uint32_t index, bool again)
{
    pthread_mutex_lock(&s->lock);
    struct block *b = block_find(s, inode, index);
    if (b && !b->loading && again) {
        sample(s, b, b->present & b->fetched);
    } else if (b && !b->loading) {
        if (b->was_opened) /* count the first opener's reads of the chunks that were fetched after its open */
            b->heat.low |= b->present & ~b->heat.high;
        b->was_opened = true;
        count_read(s, b, b->present);
    }
    pthread_mutex_unlock(&s->lock);
}

/* ---- what was evicted ---- */

static struct block_ghost *ghost_of(const struct block_store *s, const struct block *b, uint32_t *ret_tag)
{
    uint64_t hash = hash_u64(hash_u64(b->inode) + b->index);
    *ret_tag = (uint32_t)(hash >> 32);
    return &s->ghosts[hash & s->block_mask];
}

static bool overflows(const struct block_store *s)
{
    return s->stats.evicted_bytes < s->overflow.until_bytes;
}

static uint32_t read_stamp_of(const struct block_store *s)
{
    return (uint32_t)(s->overflow.read_bytes / BLOCK_UNIT_BYTES);
}

/* Count an evicted chunk that is fetched again, and whether that was early: before programs had read 3/4 of the
 * capacity since the eviction. If most return early, the working set would fit into the store, and unused old data
 * should make room. */
static void note_return(struct block_store *s, const struct block_ghost *g, uint64_t bytes)
{
    const double part = (double)bytes / (double)(s->capacity + 1);
    const bool early = read_stamp_of(s) - g->read_stamp < s->capacity / BLOCK_UNIT_BYTES * 3 / 4;
    s->overflow.early += (early - s->overflow.early) * part / (part + 1.0 / 4);
}

/* Returns how many blocks of its size b represents in the sample of evictions; 0: b is not sampled. The rate is chosen
 * so that the sample fills half of the table of evicted blocks (ghosts). */
static uint64_t sample_weight(const struct block_store *s, const struct block *b)
{
    if (!overflows(s))
        return 1;
    const uint64_t bytes_per_ghost = 2 * BLOCK_LOOP_CAPACITIES * s->capacity / (s->block_mask + 1ull);
    const uint64_t weight = max(bytes_per_ghost / max(b->length, BLOCK_PAGE), UINT64_C(1));
    uint32_t tag;
    (void)ghost_of(s, b, &tag);
    return tag % weight ? 0 : weight;
}

void block_use_evicted(struct block_store *s, const struct block *b, uint64_t chunks)
{
    if (!sample_weight(s, b))
        return;
    const struct block_time t = block_use_time(s);
    uint32_t tag;
    struct block_ghost *g = ghost_of(s, b, &tag);
    *g = (struct block_ghost){tag, t.stamp, b->used_stamp, read_stamp_of(s),
                              (g->tag == tag ? block_ghost_chunks(g, t, 1) : 0) | chunks};
}

/* Mark all cached chunks as warm, so that eviction takes them last. This happens when repeated scans begin. It includes
 * the chunks that were just fetched again, although the scans need those last, but they are few. */
static void warm_all(struct block_store *s)
{
    s->overflow.old_below = s->id_next;
    s->overflow.early = 0;
    list_for_each (e, &s->lru) {
        struct block *b = list_entry(e, struct block, lru);
        block_heat_make_warm(&b->heat, b->loading ? 0 : b->present);
        if (!b->loading)
            block_count_heat(s, b);
    }
}

void block_use_filled(struct block_store *s, struct block *b, uint64_t chunks)
{
    static const struct block_ghost none;
    const struct block_time t = block_use_time(s);
    const uint64_t bytes = block_bytes_of(b, chunks);
    uint32_t tag;
    const struct block_ghost *g = ghost_of(s, b, &tag);
    const uint64_t weight = sample_weight(s, b);
    if (g->tag == tag && g->chunks & chunks)
        note_return(s, g, bytes * weight);
    if (!weight)
        block_heat_reset(&b->heat, chunks);
    else if (block_heat_fill(&b->heat, &s->loop, t, g->tag == tag ? g : &none, chunks, bytes * weight))
        warm_all(s);
    if (b->file)
        b->file->growth = (uint32_t)min(b->file->growth + 2 * bytes, (uint64_t)GROWTH_MAX);
    b->unread = true;
    b->fetched |= chunks;
    b->was_opened &= (b->present & ~chunks) != 0;
    b->used_stamp = t.stamp;
    b->used_s = s->now_s;
    memset(b->passes, 0, sizeof(b->passes));
}

bool block_use_awaits_reader(const struct block_store *s, const struct block *b)
{
    return block_loop_is_on(&s->loop) && b->unread &&
           block_use_time(s).stamp - b->used_stamp < s->capacity / BLOCK_UNIT_BYTES * BLOCK_COLD_PERCENT / 100;
}

bool block_use_keeps_prefetched(struct block_store *s, struct block *b)
{
    const bool kept = b->prefetched && !block_loop_is_on(&s->loop);
    b->prefetched = false;
    s->cooling.cold += kept ? block_bytes_of(b, block_heat_cold(&b->heat, b->present)) : 0;
    return kept;
}

/* ---- eviction when not all blocks fit into memory ---- */

bool block_use_keeps_old(struct block_store *s, uint64_t id, uint64_t bytes)
{
    if (!overflows(s) || !block_loop_is_on(&s->loop) || s->overflow.early > 0.5 || id >= s->overflow.old_below)
        return false;
    const uint64_t evicted = s->stats.evicted_bytes;
    s->overflow.aged_bytes = max(s->overflow.aged_bytes, evicted - min(evicted, s->capacity / OLD_PART));
    if (s->overflow.aged_bytes >= evicted)
        return !block_cooling_pass(&s->cooling, bytes);
    s->overflow.aged_bytes += OLD_PART * bytes;
    return false;
}

bool block_use_is_beyond_round(const struct block_store *s, uint64_t id)
{
    return overflows(s) && id >= s->overflow.round_end;
}

bool block_use_keeps_new(struct block_store *s, uint64_t id, uint64_t bytes)
{
    const bool kept = !block_loop_is_on(&s->loop) && s->overflow.round_end && block_use_is_beyond_round(s, id);
    s->cooling.cold += kept ? bytes : 0;
    return kept;
}

void block_use_round(struct block_store *s)
{
    s->overflow.round_end = s->id_next;
    block_cooling_round(&s->cooling, &s->loop);
    if (s->loop.space) /* the store has too much cold data */
        s->overflow.old_below = s->id_next;
}

/* ---- for moves between stores ---- */

int block_store_take_hot(struct block_store *s, struct block_key *out, int max)
{
    struct list exported = LIST_INIT(exported);
    int n = 0;
    pthread_mutex_lock(&s->lock);
    for (int i = 0; i < HOT_CHECKS && n < max && !list_empty(&s->hot); i++) {
        struct block *b = list_entry(list_pop_front(&s->hot), struct block, of_hot);
        int hot = __builtin_popcountll(block_heat_hot(&b->heat) & b->present);
        if (!hot || 4 * hot < __builtin_popcountll(b->present) || block_dirty(b))
            continue;
        if (!b->packed && block_file_out(s, b->file))
            list_push_back(&exported, &b->of_hot);
        else
            out[n++] = (struct block_key){.inode = b->inode, .index = b->index, .version = b->version};
    }
    list_append_all(&s->hot, &exported);
    pthread_mutex_unlock(&s->lock);
    return n;
}

void block_store_set_heat(struct block_store *s, uint64_t inode, uint32_t index, enum block_heat_change how)
{
    pthread_mutex_lock(&s->lock);
    struct block *b = block_find(s, inode, index);
    if (b && !b->loading && how == BLOCK_HEAT_COOLER)
        block_heat_cool(&b->heat, b->present);
    else if (b && !b->loading)
        b->heat = (struct block_heat){.low = b->present, .high = b->present};
    if (b && !b->loading)
        block_count_heat(s, b);
    pthread_mutex_unlock(&s->lock);
}

int block_store_usage(struct block_store *s, uint64_t inode, uint32_t index, struct block_usage *ret)
{
    struct block *b;
    char name[BLOCK_NAME_MAX] = "";
    struct stat st;
    int r = block_hold(s, inode, index, &b);
    if (r < 0)
        return r;
    pthread_mutex_lock(&s->lock);
    if (b->file && b->exists) {
        *ret = (struct block_usage){
            .bytes = b->packed ? (uint64_t)block_packed_bytes(b->length) : block_charge(b, b->present),
            .used_s = b->used_s,
            .warm = block_heat_cold(&b->heat, b->present) != b->present,
            .exported = !b->packed && (b->pinned || block_dirty(b) ? block_file_exported : block_file_out)(s, b->file),
            .writing = b->open || b->watched,
        };
        block_dir_name((enum block_file_type)b->file->type, b->file->id, name);
    }
    block_unhold_locked(s, b);
    pthread_mutex_unlock(&s->lock);
    if (name[0] && !ret->used_s && fstatat(s->dir.fd, name, &st, 0) == 0)
        ret->used_s = (uint32_t)st.st_mtime;
    return name[0] ? 0 : -ENODATA;
}
