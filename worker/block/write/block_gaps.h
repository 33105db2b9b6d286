/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tracks a block's gaps: ranges below its synced length that were never written. If a power cut loses a write into a
 * gap, the loss looks like a hole. So the index records the range before the write (BLOCK_ROW_WRITING). All functions
 * need the store's lock.
 */
#pragma once

#include "worker/block/state/block_state.h"

/* Note that a write of [from, to) begins. Returns false if it goes into a never-written range below the synced length,
 * which block_gaps_fill() must record first. */
bool block_gaps_note(struct block *b, uint32_t from, uint32_t to);

/* Prepare a write that block_gaps_note() has refused: add the never-written ranges that it touches to *filled. Returns
 * false if a sync has to come first. */
bool block_gaps_fill(const struct block *b, uint32_t from, uint32_t to, struct block_stretches *filled);

/* Note that these chunks, which were absent, have been opened for writing, so their bytes count as never written. */
void block_gaps_opened(struct block *b, uint64_t chunks);
