/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A sample of the reads of chunks, from which block_curve.h estimates the hit rates of other cache sizes. A chunk's
 * hash decides whether it is in the sample, so the sample has all reads of that chunk or none.
 */
#pragma once

#include "base/hash.h"

struct block_sample {
    uint64_t inode;
    uint32_t index;
    uint32_t chunk : 6;
    uint32_t fetched : 1; /* the chunk was fetched since its last read */
    uint32_t bytes : 25;  /* the chunk's size */
};

struct block_samples {
    struct block_sample *taken; /* an array of bound(block_samples) samples; NULL: sampling is off */
    uint32_t count;
    uint64_t mask;       /* a chunk is sampled if these bits of its hash are 0 */
    uint64_t read_bytes; /* bytes read from all chunks, sampled or not */
};

static inline uint64_t block_sample_hash(const struct block_sample *s)
{
    return hash_u64(s->inode * 0x9e3779b97f4a7c15ull + ((uint64_t)s->index << 6 | s->chunk));
}
