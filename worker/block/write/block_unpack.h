/* SPDX-License-Identifier: Apache-2.0 */
/* Moves a packed block to a backing file. */
#pragma once

#include "worker/block/state/block_state.h"

/* Read all of a claimed, packed block. BLOCKING. Errors: -CV_DATA_DAMAGED, and `data` has what could be read. */
int block_unpack_read(struct block_store *s, struct block *b, void *data);

/* block_unpack() if the claimed block is bundled under this epoch. */
int block_unpack_to_write(struct block_store *s, struct block *b, uint64_t epoch);

/* Give a claimed, packed block a backing file. If it is damaged, clean data is dropped and written data is marked as
 * lost. BLOCKING. */
int block_unpack(struct block_store *s, struct block *b, uint32_t block_bytes);
