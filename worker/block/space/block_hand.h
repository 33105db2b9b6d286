/* SPDX-License-Identifier: Apache-2.0 */
/* Evicts cached data from a block store with the clock algorithm, whose position is its *hand*. The functions are
 * BLOCKING. The caller must not hold the store's lock, or have claimed a file. */
#pragma once

#include "worker/block/state/block_core.h"

/* Evict until bytes can be reserved. Errors: -CV_NO_SPACE nothing is evictable; -CV_BUSY the rest is in use. */
int block_hand_make_space(struct block_store *s, uint64_t bytes);

/* Evict `bytes`. With hard it may also unlink files that clients have open. Errors: -CV_NO_SPACE it freed less. */
int block_hand_evict(struct block_store *s, uint64_t bytes, bool hard, uint64_t *ret_freed);
