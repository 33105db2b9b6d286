/* SPDX-License-Identifier: Apache-2.0 */
/* Frees the garbage of bundles: the pages of entries that were removed or have moved. */
#pragma once

#include "worker/block/state/block_core.h"

/* Add a garbage row for these bytes of a bundle to the batch, which the caller must commit. Lock held. */
void block_sweep_put(struct block_store *s, struct block_batch *batch, uint64_t bundle, uint32_t offset, uint32_t bytes,
                     uint64_t inode);

/* Free the garbage that nobody reads. evict_lock held, BLOCKING. */
int block_sweep(struct block_store *s);
int block_sweep_recover(struct block_store *s); /* call when the store opens */
