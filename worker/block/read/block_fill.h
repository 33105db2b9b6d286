/* SPDX-License-Identifier: Apache-2.0 */
/* The internal state of a fill, which stores fetched chunks in a block. block_copy.c uses it too. */
#pragma once

#include "worker/block/state/block_state.h"
#include "worker/block/disk/block_units.h"

struct block_fill {
    struct block_store *s;
    struct block *block;     /* the fill holds a reference to the block */
    struct block_file *file; /* referenced and open during the fill; NULL: the block goes into a segment */
    struct block_key key;
    struct block_shape place;
    uint64_t mine;    /* chunks this fill still owns */
    uint64_t touched; /* the owned chunks that the fill has written to */
    uint32_t fetched; /* bytes of the block that come from the source; zeros follow */
    uint32_t length;  /* the block's length when the fill began */
    uint32_t first;
    uint32_t doubts; /* file.doubts when the fill began: if that rises, the chunks are verified before they are read */
    enum block_space_for space;
    bool pinned, written, grown, ahead;
    void *packed;               /* the buffer of a small file, of `length` bytes */
    struct block_units units[]; /* units[i] has the CRCs of chunk first + i */
};

/* A flag of fills: the chunks will be written data, not cache. They use the space for written data, and never go into a
 * segment. */
#define BLOCK_FILL_WRITTEN 0x100u

/* block_fill_begin() for any chunks and any version. */
int block_fill_begin_chunks(struct block_store *s, const struct block_key *key, const struct block_shape *place,
                            uint64_t chunks, unsigned flags, struct block_fill **ret);
