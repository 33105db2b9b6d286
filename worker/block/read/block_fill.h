/* SPDX-License-Identifier: Apache-2.0 */
/* The inside of a fill, which stores fetched chunks in a block. block_copy.c uses it too. */
#pragma once

#include "worker/block/state/block_state.h"
#include "worker/block/disk/block_units.h"

struct block_fill {
    struct block_store *s;
    struct block *block;     /* held */
    struct block_file *file; /* held and in use; NULL: packed */
    struct block_key key;
    struct block_shape place;
    uint64_t mine;    /* chunks this fill still owns */
    uint64_t touched; /* those of them that were written to */
    uint32_t fetched; /* bytes of the block that come from the source; zeros follow */
    uint32_t length;  /* of the block when the fill began */
    uint32_t first;
    uint32_t doubts; /* file.doubts when the fill began: if that rises, the chunks are verified before they are read */
    enum block_space_for space;
    bool pinned, written, grown, ahead;
    void *packed;               /* length bytes */
    struct block_units units[]; /* of chunk first + i */
};

/* A flag: the chunks are going to be written data. They take its space, and no segment. */
#define BLOCK_FILL_WRITTEN 0x100u

/* block_fill_begin() for any chunks and any version. */
int block_fill_begin_chunks(struct block_store *s, const struct block_key *key, const struct block_shape *place,
                            uint64_t chunks, unsigned flags, struct block_fill **ret);
