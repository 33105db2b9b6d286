/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Notices a backing file that somebody else has truncated. The store knows the least size of each written file from the
 * rows of its blocks. It checks the size before each write, because the write would turn the lost part into a hole.
 *
 * It misses a truncation between that check and the write. docs/internals/fault-model.md puts that outside the fault
 * model. Functions that do I/O are BLOCKING, and run without the lock.
 */
#pragma once

#include "worker/block/state/block_state.h"

/* Returns the file's current size, from the kernel. */
uint64_t block_size_of(const struct block_file *f);

/* Check whether another program has truncated the file. If so, the bytes that open chunks may have lost give errors
 * from now on, and checksummed chunks are verified again. Call it after reading bytes that no CRC covers, with the file
 * open (block_file_use()). Lock not held, BLOCKING. */
void block_size_check(struct block_store *s, struct block_file *f);

/* block_size_check() before chunks of the file are opened or written, also for blocks that are not loaded. Errors:
 * -EAGAIN sync the file first, so that the index records the lost bytes; those of block_hold(). */
int block_size_before_write(struct block_store *s, struct block_file *f);

/* block_size_before_write(), then the write. It reports a disk error to the store itself. Errors: those above, and
 * those of block_io_write(). */
int block_size_write(struct block_store *s, struct block_file *f, const void *p, uint32_t n, uint64_t at);

/* Write fetched or copied bytes, which get their CRCs at once, after checking for a truncation. Errors: -CV_BUSY a loss
 * must be recorded first: retry after the next periodic sync; -CV_NO_SPACE. */
int block_size_fill(struct block_store *s, struct block_file *f, const void *p, uint32_t n, uint64_t at);
