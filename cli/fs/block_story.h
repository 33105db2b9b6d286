/* SPDX-License-Identifier: Apache-2.0 */
/* How a block came to its worker, or why it is not there, in words: for cv why. */
#pragma once

#include "client/rpc/cluster_map.h"

#define BLOCK_STORY_MAX 200

/* Of a block that an under file system has. worker: who is asked for it. s: what that worker has of it; NULL: nothing. */
void block_story(struct curvine *cv, uint64_t worker, const struct rec_block *b, const struct rec_block_state *s,
                 char out[BLOCK_STORY_MAX]);

/* Who kept the block after its upload, as far as this worker knows; 0: nobody. */
uint64_t block_story_holder(struct curvine *cv, uint64_t worker, const struct rec_block *b);
