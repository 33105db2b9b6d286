/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A gap is a range below the block's synced length that was never written. If a write into a gap is lost, it looks like
 * a hole. So the writing row records the range before the write. Lock held.
 */
#pragma once

#include "worker/block/state/block_state.h"

/* Note that a write of [from, to) begins. Returns false if it has to be prepared first. */
bool block_gaps_note(struct block *b, uint32_t from, uint32_t to);

/* Prepare a write that block_gaps_note() has refused: add its gaps to *filled. Returns false if a sync has to come
 * first. */
bool block_gaps_fill(const struct block *b, uint32_t from, uint32_t to, struct block_stretches *filled);

/* Note that these chunks, which were absent, have been opened. */
void block_gaps_opened(struct block *b, uint64_t chunks);
