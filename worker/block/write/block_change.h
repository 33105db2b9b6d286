/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Changes a claimed block that is being written: opens and removes chunks, moves lengths and versions. First space is
 * reserved, then the rows are written in one batch, then memory and the disk follow.
 *
 * The space of open chunks is accounted up to `allocated`, so a growing file costs one row each time it doubles, and
 * after a crash its length is found in the file. A chunk that is shorter than 1 MiB because the block ends in it is
 * opened before the block grows past it: a checksummed chunk always covers all of the block's bytes in it.
 */
#pragma once

#include "worker/block/state/block_state.h"

struct block_change {
    uint64_t opened; /* chunks that become open */
    uint64_t gone;   /* chunks that become absent */
    uint32_t length, base_length, allocated, durable, in_file;
    uint32_t truncations; /* block.truncations when the change was planned */
    struct block_stretches torn, mended, filled;
    uint64_t version, base_version, epoch;
    uint32_t attachment;
    bool truncating; /* the bytes from `length` on become zeros: nobody else writes to the file */
    bool row;        /* the block's own row changes */
    bool all_clean;  /* no chunk that is present counts as written any longer */
    bool watch;      /* the block is going to be written, so the index must mark it (BLOCK_ROW_WRITING) */
    bool retorn;     /* the change alters the lost ranges (`torn`); the block has no writer */
    bool sync;
    bool no_past;            /* these are the first rows of an empty block: the caller syncs them if it has to */
    struct block_file *file; /* NULL: unchanged; else a claimed file, whose row is written too */
    int64_t delta;           /* how much the block's accounted space changes; valid once `reserved` is set */
    bool reserved;
    /* Opened chunks whose content is absent or damaged. They get their bytes of this write before a reader can see
     * them. */
    uint64_t replaced;
    const uint8_t *data;
    uint32_t data_offset, data_end;
};

/* Returns a change that keeps the block as it is. Lock held. */
struct block_change block_change_none(const struct block *b);

/* Returns up to which offset the space of open chunks is accounted when the block reaches `end`. That is whole chunks,
 * except in a small file, whose space doubles from 64 KiB on. */
uint32_t block_change_allocated(const struct block *b, uint32_t end);

/* Raise x->allocated, so that space is accounted for all open chunks when the block has this length. Lock held. */
void block_change_cover(const struct block *b, uint32_t length, struct block_change *x);

/* Check that a write of [offset, end) can keep the other bytes of the chunks that it touches: they must be present and
 * intact. Lock held. Errors: -ENODATA they must be fetched first; -CV_DATA_DAMAGED. */
int block_change_keeps_rest(const struct block *b, uint32_t offset, uint32_t end);

/* Chunks that keep some of their bytes and lose their CRCs when [offset, end) is replaced. The caller has claimed b.
 * Lock held. */
uint64_t block_change_partly(const struct block *b, uint32_t offset, uint32_t end);

/* Take the block's exclusive lock (claim), and wait up to half a second for fills of the chunks that a change of
 * [offset, end) touches or extends. Lock not held, BLOCKING. Errors: -CV_BUSY a fill takes longer; the block is claimed
 * all the same. */
int block_change_claim(struct block_store *s, struct block *b, uint32_t offset, uint32_t end);

/* Returns the block's last chunk if the block grows past its partial end. No fill may own that chunk meanwhile. */
static inline uint64_t block_change_growing_past(const struct block *b, uint32_t end)
{
    return end > b->length && b->length % BLOCK_CHUNK_BYTES ? 1ull << (b->length / BLOCK_CHUNK_BYTES) : 0;
}

static inline uint64_t block_chunks_of(uint32_t offset, uint32_t end)
{
    return bits_touched(offset, end - offset, BLOCK_CHUNK_BYTES);
}

/* Returns the chunk in which `length` ends, if it is checksummed and shorter than a full chunk. */
uint64_t block_change_short_tail(const struct block *b, uint32_t length);

/* Reserve the change's space. Call it before claiming a file. The block must not change until block_change(). Lock not
 * held, BLOCKING. Errors: -CV_NO_SPACE, -CV_BUSY as block_reserve_space(). */
int block_change_reserve(struct block_store *s, const struct block *b, struct block_change *x);
/* Releases the space of an abandoned change. */
void block_change_unreserve(struct block_store *s, struct block_change *x);

/* Apply the change, and reserve its space if needed. Lock not held, BLOCKING. Errors: as block_change_reserve(). */
int block_change(struct block_store *s, struct block *b, struct block_change *x);

bool block_grant_ok(const struct block_grant *g); /* returns whether the grant's numbers are consistent */

/* May [offset, end) be written under this epoch now? Lock held. Errors: as block_write_start(). */
int block_write_allowed(const struct block *b, const struct block_key *key, uint64_t epoch, uint32_t offset,
                        uint32_t end);

/* Count as a writer of the file: the file is neither truncated nor exported while it has writers. */
void block_change_join_writers(struct block_store *s, struct block_file *f);
void block_change_leave_writers(struct block_store *s, struct block_file *f);
