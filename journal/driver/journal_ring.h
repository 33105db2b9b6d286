/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Caches the newest entries of the Raft log in memory, in a ring buffer. The payload of every entry is copied in once,
 * when it arrives. The log writer, the master and the peers read it from here; only those that are further behind read
 * the disk.
 *
 *      bytes    [ oldest ... newest |  free  ]   one circular region; a new record replaces the oldest one,
 *                                                unless that is pinned (being written or sent)
 *      index    a table of the indexes that are in it, always one contiguous range up to the newest entry
 *
 * Memory: the configured bytes, touched as they are used, and 1 MiB of table. Owner: one loop, except for the payload
 * and the entry of a pinned record, which the log writer reads and whose chain it sets.
 */
#pragma once

#include "journal/store/journal_store.h"

enum { JOURNAL_RING_ENTRIES_MAX = 1 << 17 };

struct journal_ring;

struct journal_record {
    struct journal_entry entry; /* the payload follows this struct; index 0: none assigned yet */
    uint32_t pins;
    uint32_t allocated; /* bytes that the record takes in the ring; 0: it is allocated separately */
    uint64_t tag;       /* free for the caller's use */
    uint8_t data[];
};

/* Create a ring. bytes: the region's size, which may later grow to bytes_max. Errors: -ENOMEM. */
int journal_ring_new(uint64_t bytes, uint64_t bytes_max, struct journal_ring **ret);
struct journal_ring *journal_ring_free(struct journal_ring *r);

/* Change the size, up to bytes_max. That takes effect as the ring wraps around. */
void journal_ring_resize(struct journal_ring *r, uint64_t bytes);

/* Forget the cached entries, unless they are few or one is in use, so that the next ones reuse their memory. Call it
 * when nobody is likely to read them. */
void journal_ring_rewind(struct journal_ring *r);

/* Allocate a record for a payload of `size` bytes, with one reference (pin) and no index. The caller fills in data,
 * op_count, data_crc and type. Errors: -CV_BUSY all records are in use, so apply backpressure. */
int journal_ring_alloc(struct journal_ring *r, uint32_t size, struct journal_record **ret);

/* Like journal_ring_alloc(), but it allocates outside the ring if need be. It is for the core's own entries, which are
 * few and small and must not be refused. Errors: -ENOMEM. */
int journal_ring_alloc_always(struct journal_ring *r, uint32_t size, struct journal_record **ret);

/* Give a record its place in the log: the next index. */
void journal_ring_add(struct journal_ring *r, struct journal_record *record, uint64_t index, uint64_t term);

/* Drop the entries from this index on. A pinned record stays readable until it is unpinned. */
void journal_ring_truncate(struct journal_ring *r, uint64_t from);

/* Returns the cached record of an index, or NULL. Pin it to keep it beyond this call. */
struct journal_record *journal_ring_find(const struct journal_ring *r, uint64_t index);

void journal_ring_pin(struct journal_ring *r, struct journal_record *record);
void journal_ring_unpin(struct journal_ring *r, struct journal_record *record);

/* Return the bytes that all cached records take, and that those in use (pinned) take. */
uint64_t journal_ring_used(const struct journal_ring *r);
uint64_t journal_ring_pinned(const struct journal_ring *r);
