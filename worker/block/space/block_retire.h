/* SPDX-License-Identifier: Apache-2.0 */
/* Drops a whole backing file with all its cached blocks (*retires* it). Eviction does that to small and exported
 * files. */
#pragma once

#include "worker/block/state/block_state.h"

/* Drops all blocks of a backing file in two steps, so that many files share one synced batch. block_retire_prepare()
 * claims the file and its blocks, adds to the batch, and hides the blocks' data in memory. After the commit,
 * block_retire_finish() unlinks the file. If the commit has failed, which also fails the store, block_retire_abort()
 * releases the claims. All blocks must be clean, unpinned, and not being filled or written. Unless the file is
 * exported, nobody may read them. With only_victims the policy's plan must evict them. `held` is a block that the
 * caller has claimed, or NULL. BLOCKING. Errors, which change nothing: -CV_BUSY a block does not qualify; -ENOENT the
 * file is gone. */
struct block_retire {
    struct block_file *file;
    struct block *held;
    struct block **blocks; /* the file's blocks; we have claimed and hold all of them but `held` */
    uint32_t count, capacity;
    uint64_t bytes;
};
int block_retire_prepare(struct block_store *s, struct block_file *f, struct block *held, bool only_victims,
                         struct block_batch *batch, struct block_retire *ret);
int block_retire_finish(struct block_store *s, struct block_retire *x);
void block_retire_abort(struct block_store *s, struct block_retire *x);

/* Drop one file with all its blocks: block_retire_prepare(), a synced commit, and block_retire_finish(). */
int block_retire(struct block_store *s, struct block_file *f, struct block *held);
