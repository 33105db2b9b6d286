/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides which cached chunks a worker evicts first. The code does no I/O and takes no lock. The store runs it on its
 * blocks, and block_curve.c on a sample. tests/unit/block/test_block_traces.c compares it with LRU and the optimum.
 *
 * Time is counted in the bytes that were read, fetched or written. A block's *age* is the time since its last use. A
 * chunk is *cold* until it is read again, and then *warm*. Eviction takes
 *
 *   1. idle data, oldest first. That is the oldest part of the cache, as far as it is hardly read while other data is.
 *      Warm data that is not due is judged by itself, or a job that has ended would hide among the data of others
 *   2. cold data, oldest first. So a scan passes through the space that the data in use leaves
 *   3. all data, oldest first
 *
 * Loaded and prefetched data is *awaited* until its first read, and goes after all older data. Warm data is *due* while
 * its readers pause no longer than before. A share of the cache keeps due data even if it seems idle, since a scan and
 * a new data set look alike. As in ARC, evicted warm data that is needed again raises that share, and cold lowers it.
 *
 * The store remembers what it has evicted lately. Such a chunk *returns* when it is fetched again, and is warm if it
 * was not away for long. When most fetched chunks return late, programs *loop* over more data than fits, as in epochs
 * of training. Step 2 then takes the newest data first, because it is needed last.
 *
 * There is no queue in memory. A histogram sums the cached bytes by kind and age, a *plan* marks the sums that go next,
 * and the eviction clock (block_hand.c) evicts the chunks that belong to those.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/cleanup.h"
#include "worker/block/block_store.h"

#define BLOCK_AGES 512u /* classes of age: 16 for each doubling */
/* Eviction gives up after this many rounds of the clock that free nothing. One may be partial, and six widen the plan
 * until it has all data. */
#define BLOCK_ROUNDS_MAX 9

/* How a block has been used. */
struct block_heat {
    uint64_t low, high; /* bit c of `low` and of `high` form the read count of chunk c, up to 3 */
    uint64_t visited;   /* the chunks that were used since one of them was used twice */
    uint64_t used;      /* the time of the last use */
    uint32_t used_s;    /* the same by the wall clock; 0: not known */
    uint32_t due_s;     /* the warm chunks are due until then */
    uint16_t pause;     /* the class of the longest age at which a chunk of `visited` was read */
    int16_t balance;    /* above 0: the chunks were read over one and a half times for each fetch */
    bool awaited;
};

/* Reset the counts of chunks that were fetched or evicted. */
static inline void block_heat_reset(struct block_heat *h, uint64_t chunks)
{
    h->low &= ~chunks;
    h->high &= ~chunks;
}

/* Lower the read count of each warm chunk in the mask by one. */
static inline void block_heat_cool(struct block_heat *h, uint64_t chunks)
{
    uint64_t warm = chunks & h->high;
    uint64_t borrow = warm & ~h->low;
    h->low ^= warm;
    h->high ^= borrow;
}

/* Returns the chunks that have the highest read count, 3. */
static inline uint64_t block_heat_hot(const struct block_heat *h)
{
    return h->low & h->high;
}

enum block_kind_of_use { BLOCK_COLD, BLOCK_WARM, BLOCK_DUE, BLOCK_AWAITED, BLOCK_KINDS_OF_USE };

/* The evictable bytes of a cache. */
struct block_histogram {
    uint64_t at; /* the time at which the ages are taken */
    uint64_t bytes[BLOCK_KINDS_OF_USE][BLOCK_AGES], total;
    uint64_t held; /* further cached bytes, which cannot be evicted now */
};

struct block_policy {
    uint64_t capacity; /* the owner sets this and now_s */
    uint32_t now_s;
    uint64_t now;

    /* Recent traffic in bytes: what was read again, by the age that it had; the part of that which was warm but not
     * due; what was fetched; one chunk. */
    float reread[BLOCK_AGES], reread_warm[BLOCK_AGES], arrived, chunk;
    float fading; /* how far those sums have aged since they were last lowered */
    /* Moving averages. */
    double returning; /* the share of fetched chunks that return */
    double early;     /* the share of those whose age is below the capacity, so that they would fit */
    double wasted;    /* the share of new data that is not read again */
    double lean;      /* returns of warm chunks raise the share of due data by this, and those of cold ones lower it */

    struct {
        bool is_valid;
        uint64_t at;
        bool goes[BLOCK_KINDS_OF_USE][BLOCK_AGES];
        uint64_t step;   /* the next plan is due when this much has been evicted */
        uint64_t oldest; /* the age of the oldest data that is not idle */
    } plan;
    uint64_t freed_by_plan, freed_in_round;
    unsigned width; /* plans mark 2^width times as much as usual, because the marked data could not be evicted */
};

static inline bool block_policy_loops(const struct block_policy *p)
{
    return p->returning > 0.5 && p->early < 0.5;
}

/* Background eviction starts at the high watermark of used bytes, and stops at the low one. During repeated scans of
 * more data than fits (a loop) both are higher, because any unused space then lowers the hit rate. */
static inline uint64_t block_policy_high_water(const struct block_policy *p, uint64_t capacity)
{
    return capacity / 100 * (block_policy_loops(p) ? 100 : 99);
}

static inline uint64_t block_policy_low_water(const struct block_policy *p, uint64_t capacity)
{
    return capacity / 100 * (block_policy_loops(p) ? 99 : 98);
}

/* Returns the size of a segment. A store reserves one segment for the entries that survive an eviction. */
static inline uint32_t block_segment_bytes_of(uint64_t capacity)
{
    return (uint32_t)min(max(capacity / 128, (uint64_t)1 << 20), (uint64_t)64 << 20);
}

/* ---- uses. `bytes` is the size of the chunks ---- */

/* Note that the block is in use now, without counting a read. */
void block_policy_touch(const struct block_policy *p, struct block_heat *h);

/* Count the first read of those of the chunks that have none, because it has passed the store by. */
void block_heat_add_first_read(struct block_heat *h, uint64_t chunks);

/* Count a reader of these chunks. The caller must not count a reader that only continues where it stopped. */
void block_policy_read(struct block_policy *p, struct block_heat *h, uint64_t chunks, uint64_t bytes);

/* Remembers the evicted chunks of a block. */
struct block_ghost {
    uint64_t chunks;
    uint64_t used; /* when the block was last used */
    uint32_t tag;  /* for the owner: which block it is */
    bool was_warm;
};

/* Returns the chunks of g that would count as returning. */
uint64_t block_policy_remembers(const struct block_policy *p, const struct block_ghost *g);

/* Count a fetch of these chunks. g may be NULL: nothing is known of an earlier eviction. weight: for how many fetches
 * this one stands in the count of returns, if only a sample of the evictions is remembered. */
void block_policy_fetch(struct block_policy *p, struct block_heat *h, uint64_t chunks, uint64_t bytes,
                        const struct block_ghost *g, uint64_t weight);

void block_policy_write(struct block_policy *p, struct block_heat *h, uint64_t bytes);

/* ---- eviction ---- */

/* Returns whether the owner must take a histogram, and call block_policy_plan(), before it evicts more. */
bool block_policy_wants_plan(const struct block_policy *p);

/* Add a block's evictable bytes, in its cold and in its warm chunks, to a histogram that began as {p->now}. */
void block_histogram_add(struct block_histogram *c, const struct block_policy *p, const struct block_heat *h,
                         uint64_t cold_bytes, uint64_t warm_bytes);

void block_policy_plan(struct block_policy *p, const struct block_histogram *c);

/* Returns the chunks of the mask that the plan evicts. */
uint64_t block_policy_victims(const struct block_policy *p, const struct block_heat *h, uint64_t chunks);

void block_policy_freed(struct block_policy *p, uint64_t bytes);

/* Call it when the eviction clock has finished a round. Returns whether that has freed too little. The next plan is
 * then wider. */
bool block_policy_end_round(struct block_policy *p);

/* Call it when an eviction has ended, so that the next one does not begin with a plan of last resort. */
void block_policy_rest(struct block_policy *p);
