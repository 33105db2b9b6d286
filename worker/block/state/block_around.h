/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides when a read of a small cached file also prefetches its neighbours in the segment (read-around). A shuffled
 * training epoch will read those neighbours too, and one request to the disk brings many of them.
 *
 * That pays only if they stay in the page cache until then. A segment's share of all cold reads shows how much data is
 * being read, and that must fit into an eighth of the memory. Other programs may still displace the pages. Prefetching
 * again would then mostly bring files that the epoch has read already. So a segment's size is prefetched once (a pass),
 * and again only when programs have read as many bytes of it.
 *
 * No I/O. The store's lock guards the state.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define BLOCK_AROUND_BYTES (UINT64_C(256) << 10) /* cloud disks count this much as one request */
/* The size of the working set is estimated after this many reads of a segment have missed the page cache. */
#define BLOCK_AROUND_READS 32u

struct block_around {
    uint64_t first_read;             /* number of this estimate's first read */
    uint32_t pass_bytes, used_bytes; /* bytes read around in this pass, and bytes that programs have read during it */
    uint8_t reads;
    bool fits;
};

/* Should this read, which missed the page cache, also prefetch the neighbouring files of its segment? `number` counts
 * such reads of all segments, on all disks. */
static inline bool block_around_miss(struct block_around *a, uint64_t number, uint32_t segment_bytes,
                                     uint64_t memory_bytes)
{
    if (!a->reads++)
        a->first_read = number;
    if (a->reads == BLOCK_AROUND_READS) {
        a->fits = (number - a->first_read) / BLOCK_AROUND_READS < memory_bytes / 8 / segment_bytes;
        a->reads = 0;
    }
    if (!a->fits || a->pass_bytes >= segment_bytes)
        return false;
    a->pass_bytes += BLOCK_AROUND_BYTES;
    return true;
}

/* Count bytes that a program has read, from memory or from the disk. */
static inline void block_around_use(struct block_around *a, uint32_t bytes, uint32_t segment_bytes)
{
    a->used_bytes += a->pass_bytes ? bytes : 0;
    if (a->used_bytes >= segment_bytes)
        a->pass_bytes = a->used_bytes = 0;
}
