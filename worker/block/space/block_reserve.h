/* SPDX-License-Identifier: Apache-2.0 */
/* Reserves space in a block store for a write or a fill, and evicts cached data if necessary. */
#pragma once

#include "worker/block/state/block_space.h"

/* Reserve bytes, and evict if necessary. Written data has priority: running fills take at most half of the capacity,
 * and no space that written data waits for. Lock not held, no file held, BLOCKING. Errors: -CV_NO_SPACE;
 * -CV_BUSY (for written data) there will be space soon, so retry. */
int block_reserve_space(struct block_store *s, uint64_t bytes, enum block_space_for what);
