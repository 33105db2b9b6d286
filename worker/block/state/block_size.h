/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Notices a backing file that somebody else has cut. The store knows the least size of each written file: that of its
 * padding (block_pad.h), or else what the rows of its blocks say.
 */
#pragma once

#include "worker/block/state/block_state.h"

/* The size as the kernel has it. */
uint64_t block_size_of(const struct block_file *f);

/* If the file is too short, the open chunks that may have lost bytes become torn, and sealed chunks are verified again.
 * Call it after reading bytes that no CRC covers. In use, lock not held, BLOCKING. */
void block_size_check(struct block_store *s, struct block_file *f);

/* The same, if blocks that are not loaded may know of a greater size. Errors: those of block_hold(). */
int block_size_check_all(struct block_store *s, struct block_file *f);

/* These open chunks have lost their bytes from `from` on. Lock held. */
void block_size_tear(struct block_store *s, struct block *b, uint64_t chunks, uint32_t from);
