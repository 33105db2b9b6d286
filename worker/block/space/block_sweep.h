/* SPDX-License-Identifier: Apache-2.0 */
/* Frees the unused pages of bundles, the files that small written files share. Such *garbage* remains when an entry is
 * removed or moves. */
#pragma once

#include "worker/block/state/block_core.h"

/* Record in the batch that these bytes of a bundle are unused, so that block_sweep() frees them. The caller must commit
 * the batch. Lock held. */
void block_sweep_put(struct block_store *s, struct block_batch *batch, uint64_t bundle, uint32_t offset, uint32_t bytes,
                     uint64_t inode);

/* Punch the unused pages of bundles, except those that a reader may still use. evict_lock held, BLOCKING. */
int block_sweep(struct block_store *s);
int block_sweep_recover(struct block_store *s); /* call when the store opens */
