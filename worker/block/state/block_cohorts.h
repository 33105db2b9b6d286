/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Remembers for eviction when the cached blocks that are not in memory were used. Files and segments with adjacent ids
 * were fetched at about the same time, and mostly belong to one data set. They form a *cohort*, which has the mean of
 * its blocks' times. The first cohort has all that was cached before the start. The owner does the locking.
 */
#pragma once

#include "worker/block/state/block_evict.h"

#define BLOCK_COHORTS_MAX 256u

struct block_cohort {
    uint64_t first_id, last_id;
    uint64_t bytes, used;
    uint32_t used_s; /* the latest use, by the wall clock */
    uint64_t awaited_bytes;
};

struct block_cohorts {
    struct block_cohort all[BLOCK_COHORTS_MAX]; /* ordered by id */
    unsigned count;
};

/* The files below next_id have `bytes`, of which an unknown part is evictable. */
void block_cohorts_init(struct block_cohorts *c, uint64_t next_id, uint64_t bytes);

struct block_cohort *block_cohorts_find(struct block_cohorts *c, uint64_t id);

/* Note that a block of the file with this id leaves memory. capacity: that of the store. */
void block_cohorts_add(struct block_cohorts *c, uint64_t id, uint64_t bytes, const struct block_heat *h,
                       uint64_t capacity);

/* Returns the use that a cohort's blocks are taken to have had: one read of these chunks. They are awaited if most of
 * them were, so that a load of very many files does not displace itself. */
static inline struct block_heat block_cohort_heat(const struct block_cohort *k, uint64_t chunks)
{
    return (struct block_heat){.low = chunks, .used = k->used, .awaited = k->awaited_bytes > k->bytes / 2};
}

/* Note that a block of this cohort is loaded into memory. Returns its use. */
struct block_heat block_cohort_remove(struct block_cohort *k, uint64_t chunks, uint64_t bytes);
