/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Counts the reads of blocks and remembers recent evictions, as input for the eviction policy (block_evict.h). All
 * functions need the store's lock.
 *
 * A store *overflows* when its blocks do not all fit into memory. It then remembers only a sample of the evicted
 * blocks, which is enough to detect a loop (repeated scans of more data than fits). In a loop, age replaces the read
 * counts of unloaded blocks: data that was there when the loop began is *old*, and counts as warm. File ids give that
 * age, so it needs no memory.
 */
#pragma once

#include "worker/block/state/block_state.h"

static inline struct block_time block_use_time(const struct block_store *s)
{
    return block_time_of(s->stats.evicted_bytes, s->capacity);
}

/* Count a client's read of these bytes. */
void block_use_read(struct block_store *s, struct block *b, uint32_t offset, uint32_t length);

/* Remember that these chunks were evicted, to recognize them if they are fetched again. */
void block_use_evicted(struct block_store *s, const struct block *b, uint64_t chunks);

/* Note that these chunks are being fetched. */
void block_use_filled(struct block_store *s, struct block *b, uint64_t chunks);

/* The eviction clock calls this for b. Returns whether b stays for one more round because it was prefetched, so that
 * older, rarely read data goes first. evict_lock held too. */
bool block_use_keeps_prefetched(struct block_store *s, struct block *b);

/* Returns whether eviction spares b until its first read. While programs loop over more data than fits, the eviction
 * clock turns so fast that it would evict newly fetched data. Lock held. */
bool block_use_awaits_reader(const struct block_store *s, const struct block *b);

/* The eviction clock calls this for clean data that is not in memory, in the file or segment with this id. Returns
 * whether to spare the data because it was cached before repeated scans began. evict_lock held too. */
bool block_use_keeps_old(struct block_store *s, uint64_t id, uint64_t bytes);

/* Returns whether the segment was created during this round of the eviction clock, and so is skipped until the next
 * round. Without that, the clock would follow the newest segments, and never return to the old ones. */
bool block_use_is_beyond_round(const struct block_store *s, uint64_t id);

/* The eviction clock calls this for a clean block that is not in memory, in the file with this id. Returns whether to
 * spare the block because its file was created during this round, so that older data goes first. That happens only
 * while the store overflows and is not in a loop. evict_lock held too. */
bool block_use_keeps_new(struct block_store *s, uint64_t id, uint64_t bytes);

/* Call it when the eviction clock has finished a round. evict_lock held too. */
void block_use_round(struct block_store *s);
