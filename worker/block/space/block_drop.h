/* SPDX-License-Identifier: Apache-2.0 */
/* Drops chunks and blocks. */
#pragma once

#include "worker/block/state/block_state.h"

/* Drop chunks of a claimed block: from memory, then from the index (synced), then from the disk. The last chunk takes
 * the block's row and file along. The caller ensures that nobody fills, writes or needs them. An exported file is
 * dropped as a whole. Errors: -CV_BUSY somebody reads the block, or its exported file cannot be retired now.
 * BLOCKING. */
int block_drop(struct block_store *s, struct block *b, uint64_t chunks);

/* block_drop() for all chunks of a version that a writer cannot build on. An exported file cannot go while it has
 * written blocks, which may be this writer's. Then it is punched, as after a truncation: its readers notice the hole
 * (base/hole.h). */
int block_drop_for_writer(struct block_store *s, struct block *b);

/* Drop all of a claimed block, with its written data and its epoch, even in an exported file. The rows are synced.
 * Errors: -CV_BUSY somebody reads the block. BLOCKING. */
int block_drop_all(struct block_store *s, struct block *b);

/* Forget all of a claimed block, written data and epoch too. The bytes stay in the file, and stay charged, until
 * block_file_reap() unlinks it. */
int block_forget(struct block_store *s, struct block *b);

/* Remove the held file of a deleted inode with one batch, if it has only block 0 and nobody uses it. BLOCKING.
 * Errors: -EAGAIN it is not that simple; nothing has changed. */
int block_drop_deleted(struct block_store *s, struct block_file *f);

/* Add the block's pending row (struct block_row_pending) to the batch. */
void block_drop_put_pending(struct block_batch *batch, const struct block *b, uint32_t truncated_length);

/* Truncate a block's bytes to length. The rest reads as zeros, and the file ends there if this was its last block. The
 * file is in use, and nobody else writes to it. BLOCKING. */
int block_drop_truncate(struct block_store *s, struct block_file *f, uint32_t index, uint32_t length);
/* block_drop_truncate() for any range of the file. to == UINT64_MAX: up to the file's end. */
int block_drop_truncate_range(struct block_store *s, struct block_file *f, uint64_t from, uint64_t to);

/* Punch chunks of a block that are absent. Lock not held, BLOCKING. */
int block_drop_punch(struct block_store *s, struct block_file *f, uint32_t index, uint64_t chunks);

/* Delete the block's pending row. block_drop_settled(): claimed, lock not held, BLOCKING. Without memory it leaves the
 * row to the next start, so do not use it after a truncation. */
void block_drop_put_settled(struct block_batch *batch, const struct block *b);
int block_drop_settled(struct block_store *s, struct block *b);

/* At start: punch what fills and drops have left. */
int block_drop_recover(struct block_store *s);

/* Add the rows that remove a packed block from its segment or bundle. Lock held. */
void block_drop_put_packed(struct block_store *s, struct block_batch *batch, const struct block *b);
