/* SPDX-License-Identifier: Apache-2.0 */
/* Estimates the cache's miss ratio at other sizes, by simulating the eviction policy on a sample of the reads. */
#include "worker/block/store/block_curve.h"

#include <errno.h>
#include <pthread.h>
#include <string.h>

#include "base/bound.h"
#include "base/clock.h"
#include "base/data/search.h"
#include "worker/block/state/block_evict.h"

#define HOUR_NS     (3600 * NS_PER_S)
#define HOURLY_FADE 0.9715 /* the figures halve in 24 hourly steps */
#define RESIZE_PART 8      /* the figures are reset when the capacity changes by more than 1/8 */
#define TODAY_INDEX 2      /* index of the present size (four quarters) in block_curve_quarters */
#define THIN_PART   32     /* many reads lower the sampling rate only if the sample fills at least 1/32 of the table */

const uint8_t block_curve_quarters[BLOCK_CURVE_SIZES] = {1, 2, 4, 6, 8, 12, 16, 32};

/* A sampled chunk. The eviction policy treats it as a block of one chunk. */
struct chunk {
    struct block_sample id;
    uint32_t used_s, due_s;
    struct __attribute__((packed)) chunk_state {
        uint64_t used;
        bool low : 1, high : 1, was_evicted : 1, repeats : 1;
    } states[BLOCK_CURVE_SIZES];
};

/* A chunk's slot in the simulated eviction clock. Slots are small, because the clock of each size must skip many chunks
 * that only other sizes have. */
struct place {
    uint16_t chunk;
    uint8_t cached; /* a bit for each simulated size that has the chunk */
};

/* A simulated cache of one size. */
struct model {
    uint64_t used;
    uint64_t taken; /* bytes that cannot be evicted */
    uint32_t hand;
    struct block_policy policy;
};

struct block_curve {
    pthread_mutex_t lock; /* guards all fields */
    unsigned shift;       /* one chunk in 2^shift is sampled */
    struct chunk *chunks;
    struct place *places; /* `count` slots in the order of the eviction clock, then the free ones */
    uint32_t count;
    struct model models[BLOCK_CURVE_SIZES];
    struct block_curve_figures figures;
    uint64_t fade_ns;
};

/* ---- one size ---- */

static uint64_t weight_of(const struct block_curve *c, const struct chunk *k)
{
    return (uint64_t)k->id.bytes << c->shift;
}

static struct block_ghost ghost_of(const struct chunk_state *s)
{
    return (struct block_ghost){.chunks = s->was_evicted, .used = s->used, .was_warm = s->high};
}

static struct block_heat heat_of(const struct chunk *k, unsigned size)
{
    const struct chunk_state *s = &k->states[size];
    return (struct block_heat){s->low,
                               s->high,
                               .visited = 1,
                               .used = s->used,
                               .used_s = k->used_s,
                               .due_s = k->due_s,
                               .balance = s->repeats ? 1 : -1};
}

static void plan(struct block_curve *c, unsigned size)
{
    struct block_policy *policy = &c->models[size].policy;
    struct block_histogram histogram = {policy->now};
    for (const struct place *p = c->places; p < c->places + c->count; p++) {
        if (!(p->cached >> size & 1))
            continue;
        const struct block_heat heat = heat_of(&c->chunks[p->chunk], size);
        const uint64_t bytes = weight_of(c, &c->chunks[p->chunk]);
        block_histogram_add(&histogram, policy, &heat, heat.high ? 0 : bytes, heat.high ? bytes : 0);
    }
    block_policy_plan(policy, &histogram);
}

/* Simulate the eviction clock's visit to a cached chunk. Returns whether the chunk was evicted. */
static bool try_evict(struct block_curve *c, unsigned size, struct place *p)
{
    struct model *m = &c->models[size];
    struct chunk *k = &c->chunks[p->chunk];
    const struct block_heat heat = heat_of(k, size);
    if (block_policy_wants_plan(&m->policy))
        plan(c, size);
    if (!block_policy_victims(&m->policy, &heat, 1))
        return false;
    p->cached &= (uint8_t) ~(1u << size);
    m->used -= weight_of(c, k);
    block_policy_freed(&m->policy, weight_of(c, k));
    k->states[size].was_evicted = true;
    return true;
}

/* Returns the extra space that a cache of small files needs. On average half a segment is unused in each of three
 * places: the open segment for fetched files, the open segment for files that survive an eviction, and the excess that
 * evicting whole segments frees. */
static uint64_t slack_of(const struct model *m, const struct block_sample *s)
{
    const bool is_packed = !s->index && !s->chunk && s->bytes <= BLOCK_PACKED_MAX;
    return is_packed ? 3ull * block_segment_bytes_of(m->policy.capacity) / 2 : 0;
}

static void make_space(struct block_curve *c, unsigned size, uint64_t bytes)
{
    struct model *m = &c->models[size];
    const uint64_t low = block_policy_low_water(&m->policy, m->policy.capacity);
    if (m->taken + m->used + bytes <= block_policy_high_water(&m->policy, m->policy.capacity))
        return;
    for (uint32_t rounds = 0; m->used && m->taken + m->used + bytes > low && rounds < BLOCK_ROUNDS_MAX;) {
        if (m->hand >= c->count) {
            block_policy_end_round(&m->policy);
            m->hand = 0;
            rounds++;
        }
        struct place *p = &c->places[m->hand++];
        if (p->cached >> size & 1 && try_evict(c, size, p))
            rounds = 0;
    }
    block_policy_rest(&m->policy);
}

/* Simulate a read of the chunk at one cache size. Returns whether the chunk was cached. The last size updates the
 * times by the wall clock, which all sizes share. */
static bool read_chunk(struct block_curve *c, unsigned size, struct place *p)
{
    struct model *m = &c->models[size];
    struct chunk *k = &c->chunks[p->chunk];
    struct block_heat heat = heat_of(k, size);
    const uint64_t bytes = weight_of(c, k);
    const bool hit = p->cached >> size & 1;
    if (!hit) {
        const struct block_ghost ghost = ghost_of(&k->states[size]);
        make_space(c, size, bytes + slack_of(m, &k->id));
        if (m->taken + m->used + bytes > m->policy.capacity)
            return false;
        block_policy_fetch(&m->policy, &heat, 1, bytes, &ghost, 1);
        p->cached |= (uint8_t)(1u << size);
        m->used += bytes;
    }
    block_policy_read(&m->policy, &heat, 1, bytes);
    k->states[size] = (struct chunk_state){heat.used, heat.low & 1, heat.high & 1, .repeats = heat.balance > 0};
    if (size == BLOCK_CURVE_SIZES - 1) {
        k->used_s = heat.used_s;
        k->due_s = heat.due_s;
    }
    return hit;
}

/* ---- the sample ---- */

static uint64_t mask_of(const struct block_curve *c)
{
    return (1ull << c->shift) - 1;
}

static bool is_remembered(const struct block_curve *c, const struct place *p)
{
    for (unsigned size = 0; !p->cached && size < BLOCK_CURVE_SIZES; size++) {
        const struct block_ghost ghost = ghost_of(&c->chunks[p->chunk].states[size]);
        if (block_policy_remembers(&c->models[size].policy, &ghost))
            return true;
    }
    return p->cached;
}

/* Free the chunks that are no longer sampled, or that no simulated size has cached or remembers as evicted. */
static void free_unused_chunks(struct block_curve *c)
{
    uint32_t kept = 0;
    for (unsigned size = 0; size < BLOCK_CURVE_SIZES; size++)
        c->models[size].used = 0;
    for (uint32_t at = 0; at < c->count; at++) {
        const struct place p = c->places[at];
        const struct chunk *k = &c->chunks[p.chunk];
        const bool stays = !(block_sample_hash(&k->id) & mask_of(c)) && is_remembered(c, &p);
        for (unsigned size = 0; size < BLOCK_CURVE_SIZES; size++) {
            struct model *m = &c->models[size];
            m->hand = m->hand == at ? kept : m->hand;
            m->used += stays && p.cached >> size & 1 ? weight_of(c, k) : 0;
        }
        if (stays) {
            c->places[at] = c->places[kept];
            c->places[kept++] = p;
        }
    }
    c->count = kept;
}

static void halve_sample(struct block_curve *c)
{
    c->shift++;
    free_unused_chunks(c);
}

static int compare(const struct block_sample *a, const struct block_sample *b)
{
    const uint64_t x = (uint64_t)a->index << 6 | a->chunk, y = (uint64_t)b->index << 6 | b->chunk;
    return a->inode != b->inode ? (a->inode > b->inode) - (a->inode < b->inode) : (x > y) - (x < y);
}

static void insert(struct block_curve *c, uint32_t at, const struct block_sample *s)
{
    const uint16_t chunk = c->places[c->count].chunk;
    memmove(c->places + at + 1, c->places + at, (c->count++ - at) * sizeof(*c->places));
    c->places[at] = (struct place){chunk};
    c->chunks[chunk] = (struct chunk){*s};
    for (struct model *m = c->models; m < c->models + BLOCK_CURVE_SIZES; m++)
        m->hand += m->hand > at;
}

/* Run one sampled read through all simulated sizes. A chunk that is new to the simulation and was not fetched has been
 * written here, or was cached before the worker started. A smaller size counts a proportional share of those as
 * hits. */
static void take_sample(struct block_curve *c, const struct block_sample *s)
{
    const uint64_t hash = block_sample_hash(s);
    if (c->count == bound(block_curve_chunks))
        for (free_unused_chunks(c); c->count > bound(block_curve_chunks) / 4 * 3;)
            halve_sample(c);
    if (hash & mask_of(c))
        return;
    const uint32_t at = search_first(i, c->count, compare(&c->chunks[c->places[i].chunk].id, s) >= 0);
    const bool is_new = at == c->count || compare(&c->chunks[c->places[at].chunk].id, s) != 0;
    if (is_new)
        insert(c, at, s);
    c->figures.samples++;
    c->figures.fetched_bytes += s->fetched ? (uint64_t)s->bytes << c->shift : 0;
    for (unsigned size = 0; size < BLOCK_CURVE_SIZES; size++) {
        const bool was_there = is_new && !s->fetched && hash >> 62 < block_curve_quarters[size];
        if (!read_chunk(c, size, &c->places[at]) && !was_there)
            c->figures.missed_bytes[size] += (uint64_t)s->bytes << c->shift;
    }
}

void block_curve_feed(struct block_curve *c, const struct block_samples *samples)
{
    pthread_mutex_lock(&c->lock);
    c->figures.read_bytes += samples->read_bytes;
    for (uint32_t i = 0; i < samples->count; i++)
        take_sample(c, &samples->taken[i]);
    if (samples->count == bound(block_samples) && samples->mask == mask_of(c) &&
        c->count >= bound(block_curve_chunks) / THIN_PART)
        halve_sample(c);
    pthread_mutex_unlock(&c->lock);
}

uint64_t block_curve_mask(struct block_curve *c)
{
    pthread_mutex_lock(&c->lock);
    const uint64_t mask = mask_of(c);
    pthread_mutex_unlock(&c->lock);
    return mask;
}

/* ---- figures ---- */

static void fade(uint64_t *sum)
{
    *sum = (uint64_t)((double)*sum * HOURLY_FADE);
}

void block_curve_tick(struct block_curve *c, uint64_t capacity, uint64_t written_bytes, uint64_t now_ns)
{
    struct block_curve_figures *f = &c->figures;
    pthread_mutex_lock(&c->lock);
    if (max(capacity, f->capacity) - min(capacity, f->capacity) > f->capacity / RESIZE_PART) {
        *f = (struct block_curve_figures){capacity};
        c->fade_ns = now_ns + HOUR_NS;
    }
    const bool fades = now_ns >= c->fade_ns;
    for (unsigned size = 0; size < BLOCK_CURVE_SIZES; size++) {
        struct model *m = &c->models[size];
        m->policy.capacity = f->capacity / 4 * block_curve_quarters[size];
        m->policy.now_s = (uint32_t)(now_ns / NS_PER_S) + 1;
        m->taken = block_segment_bytes_of(m->policy.capacity) + written_bytes;
        if (fades)
            fade(&f->missed_bytes[size]);
    }
    if (fades) {
        fade(&f->read_bytes);
        fade(&f->fetched_bytes);
        fade(&f->samples);
        c->fade_ns = now_ns + HOUR_NS;
    }
    pthread_mutex_unlock(&c->lock);
}

struct block_curve_figures block_curve_figures(struct block_curve *c)
{
    pthread_mutex_lock(&c->lock);
    struct block_curve_figures f = c->figures;
    pthread_mutex_unlock(&c->lock);
    for (unsigned size = 0; size < BLOCK_CURVE_SIZES; size++)
        f.missed_bytes[size] = min(f.missed_bytes[size], f.read_bytes);
    return f;
}

struct block_curve_figures block_curve_calibrated(struct block_curve *c)
{
    struct block_curve_figures f = block_curve_figures(c);
    const uint64_t missed = min(f.fetched_bytes, f.read_bytes), hits = f.read_bytes - missed;
    const uint64_t simulated_hits = f.read_bytes - f.missed_bytes[TODAY_INDEX];
    const double scale = hits < simulated_hits ? (double)hits / (double)simulated_hits : 1;
    for (unsigned size = 0; size < BLOCK_CURVE_SIZES; size++) {
        const uint64_t scaled_hits = (uint64_t)((double)(f.read_bytes - f.missed_bytes[size]) * scale);
        f.missed_bytes[size] = size < TODAY_INDEX   ? f.read_bytes - min(scaled_hits, hits)
                               : size > TODAY_INDEX ? min(f.missed_bytes[size], missed)
                                                    : missed;
    }
    return f;
}

/* ---- creating and freeing ---- */

int block_curve_new(struct block_curve **ret)
{
    struct block_curve *c = calloc(1, sizeof(*c));
    if (!c)
        return -ENOMEM;
    pthread_mutex_init(&c->lock, NULL);
    c->chunks = calloc(bound(block_curve_chunks), sizeof(*c->chunks));
    c->places = calloc(bound(block_curve_chunks), sizeof(*c->places));
    if (!c->chunks || !c->places) {
        block_curve_free(c);
        return -ENOMEM;
    }
    for (uint32_t i = 0; i < bound(block_curve_chunks); i++)
        c->places[i].chunk = (uint16_t)i;
    *ret = c;
    return 0;
}

struct block_curve *block_curve_free(struct block_curve *c)
{
    if (!c)
        return NULL;
    pthread_mutex_destroy(&c->lock);
    free(c->chunks);
    free(c->places);
    free(c);
    return NULL;
}
