/* SPDX-License-Identifier: Apache-2.0 */
/* Removes chunks and blocks from the block store and frees their space, for eviction, truncation and deletion. */
#pragma once

#include "worker/block/state/block_state.h"

/* Drop chunks of a claimed block: from memory, then from the index (synced), then from the disk. With the last chunk of
 * a clean block, its row goes too, unless it has an epoch to keep. The backing file goes with its last block. The
 * caller ensures that nobody fills, writes or needs the chunks. An exported file is dropped as a whole. Errors:
 * -CV_BUSY somebody reads the block, or its exported file cannot be dropped now. BLOCKING. */
int block_drop(struct block_store *s, struct block *b, uint64_t chunks);

/* Drop all chunks of a cached version that a writer cannot build on, as block_drop() does. An exported file cannot be
 * unlinked while it has written blocks, which may be this writer's. Then the chunks are punched anyway, as after a
 * truncation, and the file's readers notice the hole (base/disk/hole.h). */
int block_drop_for_writer(struct block_store *s, struct block *b);

/* Drop all of a claimed block, with its written data and its epoch, even in an exported file. The rows are synced.
 * Errors: -CV_BUSY somebody reads the block. BLOCKING. */
int block_drop_all(struct block_store *s, struct block *b);

/* Delete all of a claimed block from memory and the index, including its written data and its epoch. The bytes stay in
 * the file, and count as used, until block_file_reap() unlinks it. */
int block_forget(struct block_store *s, struct block *b);

/* The fast way to remove the held file of a deleted inode, with one batch. BLOCKING. Errors: -EAGAIN the file has more
 * than block 0, or is in use; nothing has changed. */
int block_drop_deleted(struct block_store *s, struct block_file *f);

/* Add a pending row for the block to the batch. After a crash, that row makes the next start finish the punch or
 * truncation (struct block_row_pending). */
void block_drop_put_pending(struct block_batch *batch, const struct block *b, uint32_t truncated_length);

/* Truncate a block's bytes to length. The rest reads as zeros, and the file ends there if this was its last block.
 * The caller has called block_file_use(), and nobody else writes to it. BLOCKING. */
int block_drop_truncate(struct block_store *s, struct block_file *f, uint32_t index, uint32_t length);
/* Erase the bytes [from, to) of the file, as block_drop_truncate() does for the end of a block. to == UINT64_MAX: up to
 * the file's end. */
int block_drop_truncate_range(struct block_store *s, struct block_file *f, uint64_t from, uint64_t to);

/* Punch holes for these chunks of a block, which the index must already show as absent. Lock not held, BLOCKING. */
int block_drop_punch(struct block_store *s, struct block_file *f, uint32_t index, uint64_t chunks);

/* Delete the block's pending row (block_drop_put_pending()) when its work is done. The first function adds the deletion
 * to a batch. The second commits it: block claimed, lock not held, BLOCKING. If memory is short, the second leaves the
 * row, and the next start repeats the work. So do not use it after a truncation. */
void block_drop_put_settled(struct block_batch *batch, const struct block *b);
int block_drop_settled(struct block_store *s, struct block *b);

/* Call it at the start. It finishes the punches and truncations that a crash has interrupted, and punches what
 * unfinished fills have left. */
int block_drop_recover(struct block_store *s);

/* Add the rows that remove a packed block from its segment or bundle. Lock held. */
void block_drop_put_packed(struct block_store *s, struct block_batch *batch, const struct block *b);
