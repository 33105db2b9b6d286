/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Read-around in segments. A shuffled epoch will want the neighbours of each small file, and one request to the disk brings many of them.
 *
 * That pays only if they stay in the page cache until then. A segment's share of all cold reads shows how much data is being read,
 * and that must fit into an eighth of the memory. Other programs may still displace the pages. So a segment stops when it has read
 * its own size in vain, and hits pay that debt back.
 *
 * No I/O. The store's lock guards it.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/cleanup.h"

#define BLOCK_AROUND_BYTES (UINT64_C(256) << 10) /* cloud disks count so much as one request */
#define BLOCK_AROUND_READS 32u                   /* cold reads for one estimate */

struct block_around {
    uint64_t first_read; /* of this estimate */
    uint32_t debt_bytes;
    uint8_t reads;
    bool fits;
};

/* Should this cold read bring its neighbours? number: it counts the cold reads of all segments, on all disks. */
static inline bool block_around_miss(struct block_around *a, uint64_t number, uint32_t segment_bytes,
                                     uint64_t memory_bytes)
{
    if (!a->reads++)
        a->first_read = number;
    if (a->reads == BLOCK_AROUND_READS) {
        a->fits = (number - a->first_read) / BLOCK_AROUND_READS < memory_bytes / 8 / segment_bytes;
        a->reads = 0;
    }
    if (!a->fits || a->debt_bytes >= segment_bytes)
        return false;
    a->debt_bytes += BLOCK_AROUND_BYTES;
    return true;
}

/* Read-around goes on while half of its bytes are used. */
static inline void block_around_hit(struct block_around *a, uint32_t bytes)
{
    a->debt_bytes -= min(a->debt_bytes, 2 * bytes);
}
