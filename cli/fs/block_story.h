/* SPDX-License-Identifier: Apache-2.0 */
/* Describes for cv why how a block came to its worker, or why it is not there. */
#pragma once

#include "client/rpc/cluster_map.h"

#define BLOCK_STORY_MAX 200

/* Writes to `out` how a block of a stored object came to be cached, or why it is not. `worker` serves the block, and s
 * is its state there, or NULL. */
void block_story(struct curvine *cv, uint64_t worker, const struct rec_block *b, const struct rec_block_state *s,
                 char out[BLOCK_STORY_MAX]);

/* Returns the worker that kept the block after its upload, as far as this worker knows, or 0. */
uint64_t block_story_holder(struct curvine *cv, uint64_t worker, const struct rec_block *b);
