/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The eviction policy: which chunks go first. Pure: no I/O and no lock. The store runs it on its blocks, and
 * block_curve.c on a sample.
 *
 * Each chunk counts its readers, up to 3, in two bits. At 0 or 1 it is *cold*: read once, as by a scan. Above that it is *warm*.
 * The *hand* of the eviction clock takes cold chunks. It cools warm ones only while cold ones are less than a tenth of
 * what it meets, so a scan of any length passes through that tenth. The store remembers what it has evicted lately:
 * such a chunk returns at 1, and is warm at its first read. These are the three queues of S3-FIFO (Yang et al., SOSP
 * 2023), without a queue in memory. Chunks of a block that is not in memory count as 0, except in a loop (block_use.h).
 *
 * Epochs over more data than the store holds would defeat that: each chunk returns, and displaces one that is needed as soon. So when
 * most fetched chunks are returning ones, the store is in a *loop*, and keeps what it has: all of that becomes warm, since
 * the chunks that were not read again yet are needed soonest. A chunk then returns warm only
 * if there is space, or if it returns early. Space comes from warm blocks that have been idle for longer than chunks
 * take to return, as in LIRS (Jiang and Zhang, SIGMETRICS 2002). Time is counted in evicted data.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/cleanup.h"
#include "worker/block/block_store.h"

struct block_heat {
    uint64_t low, high; /* bit c of each: the count of chunk c */
};

/* Reset the counts of chunks that were fetched or evicted. */
static inline void block_heat_reset(struct block_heat *h, uint64_t chunks)
{
    h->low &= ~chunks;
    h->high &= ~chunks;
}

/* Count a reader of these chunks. The caller must not count a reader that only continues where it stopped. */
static inline void block_heat_read(struct block_heat *h, uint64_t chunks)
{
    uint64_t up = chunks & ~(h->low & h->high);
    uint64_t carry = h->low & up;
    h->low ^= up;
    h->high ^= carry;
}

/* Lower the read count of each warm chunk in the mask by one. */
static inline void block_heat_cool(struct block_heat *h, uint64_t chunks)
{
    uint64_t warm = chunks & h->high;
    uint64_t borrow = warm & ~h->low;
    h->low ^= warm;
    h->high ^= borrow;
}

/* Lower the read counts of these chunks to 1 at once. */
static inline void block_heat_make_cold(struct block_heat *h, uint64_t chunks)
{
    h->low |= chunks & h->high;
    h->high &= ~chunks;
}

/* Raise the read counts of the cold chunks in the mask to 2. */
static inline void block_heat_make_warm(struct block_heat *h, uint64_t chunks)
{
    h->low &= ~(chunks & ~h->high);
    h->high |= chunks;
}

/* Returns the cold ones of these chunks, which the hand would take. */
static inline uint64_t block_heat_cold(const struct block_heat *h, uint64_t chunks)
{
    return chunks & ~h->high;
}

/* Returns the chunks whose count is 3: they were read again twice. */
static inline uint64_t block_heat_hot(const struct block_heat *h)
{
    return h->low & h->high;
}

/* ---- how much the hand cools ---- */

#define BLOCK_COOLING_ALL  256u
#define BLOCK_COLD_PERCENT 10u

struct block_cooling {
    /* Warm bytes that the eviction clock has passed in this round, and cold bytes that it has freed. */
    uint64_t warm, cold;
    uint32_t share; /* the share of warm blocks to cool, out of BLOCK_COOLING_ALL */
    uint32_t owed;
    uint32_t in_vain; /* rounds in a row that freed nothing. Cooled chunks are freed only a round later */
};

/* Count warm bytes that the hand passes. Returns whether the hand cools them. */
static inline bool block_cooling_pass(struct block_cooling *c, uint64_t bytes)
{
    if (!bytes)
        return false;
    c->warm += bytes;
    c->owed += c->share;
    bool due = c->owed >= BLOCK_COOLING_ALL;
    c->owed %= BLOCK_COOLING_ALL;
    return due;
}

/* ---- loops ---- */

#define BLOCK_LOOP_COLD_PERCENT 3u
/* A refetched chunk counts as returning until this many capacities were evicted after it. */
#define BLOCK_LOOP_CAPACITIES 4u

struct block_loop {
    double returning; /* share of returning chunks in the last fetches (a sixteenth of the store) */
    double longest;   /* longest time between two uses of a returning chunk; it decays */
    uint64_t space;   /* bytes of refetched chunks that may start as warm in this round */
    bool begun;       /* a loop (see the head of this file) has begun, and has not clearly ended */
};

static inline bool block_loop_is_on(const struct block_loop *l)
{
    return l->returning > 0.5;
}

/* Note a fetch of the fraction `part` of the store. away: the time since a returning chunk was last used. Returns
 * whether a loop begins. */
static inline bool block_loop_note(struct block_loop *l, double part, bool returns, uint32_t away)
{
    l->returning += (returns - l->returning) * part / (part + 1.0 / 16);
    l->longest /= 1 + part;
    if (returns && away > l->longest)
        l->longest = away;
    const bool begins = !l->begun && block_loop_is_on(l);
    l->begun = begins || (l->begun && l->returning > 0.1);
    l->space = begins ? 0 : l->space;
    return begins;
}

/* Returns whether these refetched bytes may start as warm, while the store is in a loop. */
static inline bool block_loop_admit(struct block_loop *l, uint64_t bytes, uint32_t away)
{
    bool fits = bytes <= l->space;
    l->space -= fits ? bytes : 0;
    return fits || away < l->longest / 8;
}

/* Lower the read counts of chunks that the eviction clock passes. In a loop the clock cools so few that the next round
 * must be able to take them. */
static inline void block_cooling_apply(const struct block_loop *l, struct block_heat *h, uint64_t chunks)
{
    (block_loop_is_on(l) ? block_heat_make_cold : block_heat_cool)(h, chunks);
}

/* Adjust the share of warm blocks to cool, after a round of the eviction clock. The less the hand has freed, the more
 * it cools; in a loop only half of what is missing. In a loop each replacement costs a hit. So small differences change
 * nothing, and after a round that has cooled, the hand waits to see what the next one frees. */
static inline void block_cooling_round(struct block_cooling *c, struct block_loop *l)
{
    const bool loops = block_loop_is_on(l);
    uint64_t aim = (c->warm + c->cold) / 100 * (loops ? BLOCK_LOOP_COLD_PERCENT : BLOCK_COLD_PERCENT);
    if (c->cold >= (loops ? aim / 2 : aim) || (loops && c->share && c->in_vain <= 2))
        c->share = 0;
    else if (loops && (c->cold || c->in_vain < 2))
        c->share = (uint32_t)((aim - c->cold) / 2 * BLOCK_COOLING_ALL / c->warm);
    else
        c->share = BLOCK_COOLING_ALL - (uint32_t)(c->cold * BLOCK_COOLING_ALL / aim);
    if (loops && c->share && !c->cold)
        c->owed = BLOCK_COOLING_ALL - 1; /* cool at least one block, however few there are */
    l->space = c->cold > 2 * aim ? c->cold / 2 - aim : 0;
    c->in_vain = c->cold ? 0 : c->in_vain + 1;
    c->warm = c->cold = 0;
}

/* Returns the size of a segment. A store reserves one segment for the entries that survive an eviction. */
static inline uint32_t block_segment_bytes_of(uint64_t capacity)
{
    return (uint32_t)min(max(capacity / 128, (uint64_t)1 << 20), (uint64_t)64 << 20);
}

/* The store evicts in the background from high water down to low water. In a loop, each free per cent costs hits. */
static inline uint64_t block_loop_high_water(const struct block_loop *l, uint64_t capacity)
{
    return capacity / 100 * (block_loop_is_on(l) ? 100 : 96);
}

static inline uint64_t block_loop_low_water(const struct block_loop *l, uint64_t capacity)
{
    return capacity / 100 * (block_loop_is_on(l) ? 99 : 94);
}

/* ---- what depends on time ---- */

/* The oldest blocks of a loop are as old as block_loop.longest; idle ones are older by this factor. */
#define BLOCK_IDLE_FACTOR 1.25
#define BLOCK_ROUNDS_MAX  8 /* one round is partial, two find no cold chunk, two cool a chunk at 3, the next takes it */

struct block_time {
    uint32_t stamp; /* the time, counted in units of evicted data */
    uint64_t capacity;
};

static inline struct block_time block_time_of(uint64_t evicted_bytes, uint64_t capacity)
{
    return (struct block_time){(uint32_t)(evicted_bytes / BLOCK_UNIT_BYTES), capacity};
}

/* Remembers the evicted chunks of a block. */
struct block_ghost {
    uint32_t tag;        /* a hash of inode and block index */
    uint32_t stamp;      /* when the chunks were evicted */
    uint32_t used_stamp; /* when the block was last used */
    uint32_t read_stamp; /* units that the store had read at the eviction */
    uint64_t chunks;
};

/* Returns the ghost's chunks, or 0 once `capacities` times the capacity was evicted after them. */
static inline uint64_t block_ghost_chunks(const struct block_ghost *g, struct block_time t, unsigned capacities)
{
    return t.stamp - g->stamp <= capacities * (t.capacity / BLOCK_UNIT_BYTES) ? g->chunks : 0;
}

/* Note a fetch of these chunks. Returns whether a loop begins: the caller must then make all cached chunks warm. */
static inline bool block_heat_fill(struct block_heat *h, struct block_loop *l, struct block_time t,
                                   const struct block_ghost *g, uint64_t chunks, uint64_t bytes)
{
    const uint32_t away = t.stamp - g->used_stamp;
    const bool returns = block_ghost_chunks(g, t, BLOCK_LOOP_CAPACITIES) & chunks;
    const bool begins = block_loop_note(l, (double)bytes / (double)(t.capacity + 1), returns, away);
    block_heat_reset(h, chunks);
    if (!block_loop_is_on(l))
        h->low |= chunks & block_ghost_chunks(g, t, 1);
    else if (returns && block_loop_admit(l, bytes, away))
        h->low |= chunks & g->chunks;
    return begins;
}

/* In a loop, a block that has fallen out of use becomes cold. */
static inline void block_heat_cool_if_idle(struct block_heat *h, const struct block_loop *l, struct block_time t,
                                           uint32_t used_stamp)
{
    if (block_loop_is_on(l) && t.stamp - used_stamp > BLOCK_IDLE_FACTOR * l->longest)
        block_heat_make_cold(h, UINT64_MAX);
}

/* Update a block's read counts when the eviction clock passes these chunks. warm_bytes of them stay. */
static inline void block_heat_pass(struct block_heat *h, struct block_cooling *c, const struct block_loop *l,
                                   struct block_time t, uint32_t used_stamp, uint64_t chunks, uint64_t warm_bytes)
{
    if (block_cooling_pass(c, warm_bytes))
        block_cooling_apply(l, h, chunks);
    block_heat_cool_if_idle(h, l, t, used_stamp);
}
