/* SPDX-License-Identifier: Apache-2.0 */
/* Tracks how much of a written block is on disk. */
#pragma once

#include "worker/block/state/block_state.h"

/* fdatasync the file, and record the synced length of its written blocks. *ret_all false: blocks that are being changed
 * were skipped. With patient it waits for them instead. Call block_file_use() first. Lock not held, BLOCKING. */
int block_durable_save(struct block_store *s, struct block_file *f, bool patient, bool *ret_all);

/* At start, call block_durable_recover(), block_drop_recover() and block_durable_resume(), in that order. After a
 * reboot, blocks are truncated to their synced length. After a kill in the same boot, unsynced writes are synced by the
 * next periodic sync. Errors of block_durable_resume(): -CV_BUSY the table of blocks in memory is full of unsynced
 * ones: sync, and continue from *at. */
int block_durable_recover(struct block_store *s);
int block_durable_resume(struct block_store *s, struct block_cursor *at);

/* Call visit() for each block, from *at on, that the index marks as being written in this boot (same_boot) or in
 * another. An error ends the scan, with *at on the block that failed. */
typedef int block_writing_visit(struct block_store *s, uint64_t inode, uint32_t index,
                                const struct block_row_writing *row);
int block_durable_each_writing(struct block_store *s, bool same_boot, struct block_cursor *at,
                               block_writing_visit *visit);
