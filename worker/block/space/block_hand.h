/* SPDX-License-Identifier: Apache-2.0 */
/* The hand of the eviction clock. Lock and file claims not held, BLOCKING. */
#pragma once

#include "worker/block/state/block_core.h"

/* Evict until bytes can be reserved. Errors: -CV_NO_SPACE nothing more can go; -CV_BUSY it is in use now. */
int block_hand_make_space(struct block_store *s, uint64_t bytes);

/* Free bytes; hard: if need be also by unlinking files whose descriptors are out. Errors: -CV_NO_SPACE it was less. */
int block_hand_evict(struct block_store *s, uint64_t bytes, bool hard, uint64_t *ret_freed);
