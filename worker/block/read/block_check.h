/* SPDX-License-Identifier: Apache-2.0 */
/* Verifies chunks against their CRCs. */
#pragma once

#include "worker/block/state/block_state.h"

/* Verify a chunk of a claimed block against the index, and mark it as checked or damaged in memory. An open chunk only
 * has to be readable. Lock not held, BLOCKING. Errors: -CV_DATA_DAMAGED a mismatch, also in clean data; others. */
int block_check_chunk(struct block_store *s, struct block *b, uint32_t chunk);

/* Deal with the damaged chunks of a claimed block: clean ones are dropped (-ENODATA), written ones stay flagged
 * (-CV_DATA_DAMAGED). 0: there are none. BLOCKING. */
int block_check_settle(struct block_store *s, struct block *b);

/* Verify chunks of a claimed block that will lose their CRCs but keep some of their bytes. Otherwise the next CRC would
 * make damage look good. Chunks that still count as verified are skipped. Lock not held, BLOCKING. Errors:
 * -CV_DATA_DAMAGED; -ENODATA a chunk has to be fetched; those of block_size_before_write(). */
int block_check_before_change(struct block_store *s, struct block *b, uint64_t chunks);

/* Read the CRCs of a checksummed chunk from its row. BLOCKING, unless must_not_block. Errors: -ENOENT there is no such
 * row: the index is damaged if the block is claimed; else the chunk may be on its way out. */
int block_check_row(struct block_store *s, const struct block *b, uint32_t chunk, bool must_not_block,
                    uint32_t ret_crc[BLOCK_CHUNK_UNITS], uint32_t *ret_length);

/* Get the CRCs of a packed block, which are in memory. Lock held, or the block claimed. Returns 0. */
int block_check_entry(const struct block *b, uint32_t ret_crc[BLOCK_CHUNK_UNITS], uint32_t *ret_length);
