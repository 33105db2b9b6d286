/* SPDX-License-Identifier: Apache-2.0 */
/* Writes batches to the index, gives out rising numbers, and takes the directory out of service when disk or index fail. */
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
int block_store_commit(struct block_store *s, struct block_batch *b, bool sync);

/* block_store_commit() for a batch that no read depends on, and that the next start would make again. A start with a
 * full index defers it. */
int block_store_commit_cleanup(struct block_store *s, struct block_batch *b, bool sync);

/* Write index.mark when it is older than a second (or at once). */
int block_store_mark(struct block_store *s, bool at_once);

/* Allocate a new file id; its creating row is on disk. Lock not held, BLOCKING. */
int block_store_file_id(struct block_store *s, uint64_t *ret);

/* Queue f to be synced when the sync mark next advances. Lock held. */
void block_store_unsynced(struct block_store *s, struct block_file *f);

/* Get a checksum_seq for data that is written to f. The store syncs f before the sync mark reaches that number. f NULL:
 * the data is on disk already. */
int block_store_next_checksum_seq(struct block_store *s, struct block_file *f, uint64_t *ret);
