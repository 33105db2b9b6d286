/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs the eviction policy (block_evict.h) on the store's blocks: counts their reads, remembers recent evictions, and
 * takes the histogram. All functions need the store's lock.
 *
 * A store *overflows* when its blocks do not all fit into memory. It then remembers only a sample of the evicted
 * blocks, which is enough to detect a loop (repeated scans of more data than fits).
 */
#pragma once

#include "worker/block/state/block_state.h"

/* Count a client's read of these bytes. */
void block_use_read(struct block_store *s, struct block *b, uint32_t offset, uint32_t length);

/* Remember that these chunks were evicted, to recognize them if they are fetched again. h: as it was before. */
void block_use_evicted(struct block_store *s, const struct block *b, const struct block_heat *h, uint64_t chunks);

/* Note that these chunks are being fetched. ahead: their reader comes later. */
void block_use_filled(struct block_store *s, struct block *b, uint64_t chunks, bool ahead);

/* Renew the policy's plan, if that is due. It releases the lock now and then. evict_lock held too. */
void block_use_plan(struct block_store *s);

/* Returns the chunks of b that the plan evicts. */
static inline uint64_t block_use_victims(const struct block_store *s, const struct block *b)
{
    return block_policy_victims(&s->policy, &b->heat, b->present);
}

/* Returns whether the plan evicts the blocks that are not in memory, of the file or segment with this id. */
bool block_use_evicts_unloaded(struct block_store *s, uint64_t id);

/* Call it when the eviction clock has finished a round. evict_lock held too. */
void block_use_round(struct block_store *s);
