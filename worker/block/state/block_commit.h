/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Writes batches to the block store's index, allocates file ids and sequence numbers, and takes the directory out of
 * service when the disk or the index fails.
 */
#pragma once

#include "worker/block/state/block_file.h"

/* Check that the store accepts changes. Call it before a change begins. Errors: -CV_STOPPING the directory has left
 * service; -CV_NO_SPACE the change would wait for a full index. */
int block_store_check(struct block_store *s);

/* block_store_fail() for a failed sync. The kernel has dropped the pages that it could not write, and reports that only
 * once. So that data gives errors from now on, and the next open acts as after a power cut. BLOCKING. */
int block_store_fail_sync(struct block_store *s, int r, const char *what);

/* Filter an error of an index call: damage fails the store, and the next open heals it. Returns the error. */
int block_store_index_error(struct block_store *s, int r);

/* block_index_write(), where an error takes the directory out of service. */
[[nodiscard]] int block_store_commit(struct block_store *s, struct block_batch *b, bool sync);

/* block_store_commit() for a batch that no read depends on, and that the next start would write again. If the index is
 * full during the start, the batch is deferred. */
[[nodiscard]] int block_store_commit_cleanup(struct block_store *s, struct block_batch *b, bool sync);

/* Record the index's synced sequence number in the file index.mark: at most once a second, unless at_once. */
int block_store_mark(struct block_store *s, bool at_once);

/* Allocate a new file id. Its `creating` row is on disk, so a crash leaves no orphaned file. Lock not held,
 * BLOCKING. */
int block_store_file_id(struct block_store *s, uint64_t *ret);

/* Queue f for the next periodic sync. Lock held. */
void block_store_unsynced(struct block_store *s, struct block_file *f);

/* Get a sequence number (checksum_seq) for data that is written to f. The store syncs f before it records that number
 * as synced. f NULL: the data is on disk already. */
int block_store_next_checksum_seq(struct block_store *s, struct block_file *f, uint64_t *ret);
