/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides which cached chunks a worker evicts first. The code does no I/O and takes no lock. The store runs it on its
 * blocks, and block_curve.c on a sample.
 *
 * Each chunk counts its readers, up to 3, in two bits. At 0 or 1 it is *cold*: read once, as by a scan. Above that it
 * is *warm*. Eviction visits all blocks in a circle, as in the clock algorithm. Its position, the *hand*, evicts cold
 * chunks. It *cools* warm ones, by lowering their counts, only while cold ones are less than a tenth of what it meets,
 * so a scan of any length passes through that tenth. The store remembers what it has evicted lately: such a chunk
 * *returns* with a count of 1 when it is fetched again, and is warm at its first read. These are the three queues of
 * S3-FIFO (Yang et al., SOSP 2023), without a queue in memory. Chunks of a block that is not in memory count as 0,
 * except in a loop (block_use.h).
 *
 * Repeated scans of more data than fits, such as epochs of training, would defeat that: each chunk returns, and
 * displaces one that is needed just as soon. So when most fetched chunks are returning ones, the store is in a *loop*,
 * and keeps what it has: all of that becomes warm, since the chunks that were not read again yet are needed soonest. A
 * chunk then returns warm only if there is space, or if it returns early. Space comes from warm blocks that have been
 * idle for longer than chunks take to return, as in LIRS (Jiang and Zhang, SIGMETRICS 2002). Time is counted in evicted
 * data.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/cleanup.h"
#include "worker/block/block_store.h"

struct block_heat {
    uint64_t low, high; /* bit c of `low` and of `high` form the read count of chunk c */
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

/* Returns the chunks of the mask that are cold, and so may be evicted. */
static inline uint64_t block_heat_cold(const struct block_heat *h, uint64_t chunks)
{
    return chunks & ~h->high;
}

/* Returns the chunks that have the highest read count, 3. */
static inline uint64_t block_heat_hot(const struct block_heat *h)
{
    return h->low & h->high;
}

/* ---- how much warm data the eviction clock cools ---- */

#define BLOCK_COOLING_ALL  256u
#define BLOCK_COLD_PERCENT 10u

struct block_cooling {
    /* Warm bytes that the eviction clock has passed in this round, and cold bytes that it has freed. */
    uint64_t warm, cold;
    uint32_t share; /* the share of warm blocks to cool, out of BLOCK_COOLING_ALL */
    uint32_t owed;
    /* Consecutive rounds of the clock that freed nothing; cooled chunks are freed only a round later. */
    uint32_t in_vain;
};

/* Count warm bytes that the eviction clock passes. Returns whether it should lower their read counts, which it does for
 * the fraction c->share of the calls. */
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

/* ---- loops: repeated scans of more data than fits ---- */

#define BLOCK_LOOP_COLD_PERCENT 3u
/* An evicted chunk that is fetched again counts as *returning*, unless over this many times the capacity was evicted in
 * between. */
#define BLOCK_LOOP_CAPACITIES 4u

struct block_loop {
    /* The fraction of recent fetches that brought back evicted chunks; it averages over a sixteenth of the capacity. */
    double returning;
    double longest; /* the longest time between two uses of a refetched chunk, in evicted data; it decays */
    uint64_t space; /* bytes of refetched chunks that may start as warm in this round */
    bool begun;     /* a loop of repeated scans has begun, and `returning` has not fallen to a tenth since */
};

static inline bool block_loop_is_on(const struct block_loop *l)
{
    return l->returning > 0.5;
}

/* Count a fetch, to detect repeated scans of more data than fits (a loop). part: its size as a fraction of the
 * capacity. returns: the chunk was evicted recently. away: the time since its last use. Returns whether a loop
 * begins. */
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

/* During repeated scans of more data than fits (a loop), returns whether evicted bytes that are fetched again may count
 * as frequently read (warm) at once. They may if there is space, or if they have returned early. */
static inline bool block_loop_admit(struct block_loop *l, uint64_t bytes, uint32_t away)
{
    bool fits = bytes <= l->space;
    l->space -= fits ? bytes : 0;
    return fits || away < l->longest / 8;
}

/* Lower the read counts of chunks that the eviction clock passes. During repeated scans (a loop), the chunks become
 * cold at once: the clock then cools so few that the next round must be able to evict them. */
static inline void block_cooling_apply(const struct block_loop *l, struct block_heat *h, uint64_t chunks)
{
    (block_loop_is_on(l) ? block_heat_make_cold : block_heat_cool)(h, chunks);
}

/* Choose the share of frequently read (warm) blocks whose read counts the next round of the eviction clock lowers
 * (cools). The further the last round has fallen short of its target of evictable (cold) data, the more the next one
 * cools. During repeated scans (a loop), each replaced chunk causes a miss. So the clock then cools only half of what
 * is missing, ignores a shortfall of up to half the target, and after cooling waits to see what the next round
 * frees. */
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

/* Background eviction starts at the high watermark of used bytes, and stops at the low one. During repeated scans of
 * more data than fits (a loop) both are higher, because any unused space then lowers the hit rate. */
static inline uint64_t block_loop_high_water(const struct block_loop *l, uint64_t capacity)
{
    return capacity / 100 * (block_loop_is_on(l) ? 100 : 96);
}

static inline uint64_t block_loop_low_water(const struct block_loop *l, uint64_t capacity)
{
    return capacity / 100 * (block_loop_is_on(l) ? 99 : 94);
}

/* ---- what depends on time ---- */

/* During repeated scans, a block in use is read again within block_loop.longest. A block counts as idle when it has
 * been unused for this many times as long. */
#define BLOCK_IDLE_FACTOR 1.25
/* Eviction gives up after this many rounds of the clock that free nothing. It may need six: one is partial, two find no
 * cold chunk, two cool a chunk from 3 to 1, and the next evicts it. */
#define BLOCK_ROUNDS_MAX 8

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
    uint32_t read_stamp; /* how much the store had read by the eviction, in BLOCK_UNIT_BYTES */
    uint64_t chunks;
};

/* Returns the evicted chunks that g remembers, or 0 once `capacities` times the capacity has been evicted after
 * them. */
static inline uint64_t block_ghost_chunks(const struct block_ghost *g, struct block_time t, unsigned capacities)
{
    return t.stamp - g->stamp <= capacities * (t.capacity / BLOCK_UNIT_BYTES) ? g->chunks : 0;
}

/* Set the first read counts of fetched chunks. g remembers the block's last eviction. Returns whether a loop of
 * repeated scans begins: the caller must then make all cached chunks warm. */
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

/* During repeated scans (a loop), make a block cold if the scans no longer read it. */
static inline void block_heat_cool_if_idle(struct block_heat *h, const struct block_loop *l, struct block_time t,
                                           uint32_t used_stamp)
{
    if (block_loop_is_on(l) && t.stamp - used_stamp > BLOCK_IDLE_FACTOR * l->longest)
        block_heat_make_cold(h, UINT64_MAX);
}

/* Update a block's read counts when the eviction clock passes these chunks. warm_bytes: the size of the warm ones,
 * which are not evicted. */
static inline void block_heat_pass(struct block_heat *h, struct block_cooling *c, const struct block_loop *l,
                                   struct block_time t, uint32_t used_stamp, uint64_t chunks, uint64_t warm_bytes)
{
    if (block_cooling_pass(c, warm_bytes))
        block_cooling_apply(l, h, chunks);
    block_heat_cool_if_idle(h, l, t, used_stamp);
}
