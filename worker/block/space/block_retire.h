/* SPDX-License-Identifier: Apache-2.0 */
/* Drops a backing file with all its blocks. */
#pragma once

#include "worker/block/state/block_state.h"

/* Dropping all blocks of a backing file in two steps, so that many files share one synced batch. prepare claims the file
 * and its blocks, adds to the batch, and takes the blocks' data out of memory: from then on nobody finds it. After the commit
 * finish unlinks the file; abort lets go when the commit failed, and the store with it. All blocks must be clean,
 * unpinned, not being filled or written, and, if its descriptors are not out, not being read; with only_cold such as
 * the hand would take. held: a block of it the caller has claimed, or NULL. BLOCKING.
 * Errors: -CV_BUSY it is not so; -ENOENT the file is gone. Then nothing has changed. */
struct block_retire {
    struct block_file *file;
    struct block *held;
    struct block **blocks; /* claimed and held by us, but for `held` */
    uint32_t count, capacity;
    uint64_t bytes;
};
int block_retire_prepare(struct block_store *s, struct block_file *f, struct block *held, bool only_cold,
                         struct block_batch *batch, struct block_retire *ret);
int block_retire_finish(struct block_store *s, struct block_retire *x);
void block_retire_abort(struct block_store *s, struct block_retire *x);

/* All of it for one file. */
int block_retire(struct block_store *s, struct block_file *f, struct block *held);
