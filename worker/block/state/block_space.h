/* SPDX-License-Identifier: Apache-2.0 */
/* Accounts for the store's used and reserved space. Nothing here evicts: block_reserve.h does. */
#pragma once

#include "worker/block/state/block_core.h"

/* Reserve bytes if they fit now. again: an eviction was not enough, so clean data must leave this space to the writer.
 * Lock not held. Errors: -EAGAIN evict first; -CV_NO_SPACE that would not help. */
int block_space_try_reserve(struct block_store *s, uint64_t bytes, enum block_space_for what, bool again);

/* Reserve from the one segment of space that is held back for the small files that an eviction keeps. The reservation
 * counts as space for written data. */
int block_space_reserve_survivor(struct block_store *s, uint64_t bytes);

void block_space_unreserve(struct block_store *s, uint64_t bytes, enum block_space_for what); /* lock held */

/* block_space_take() turns reserved bytes into used bytes. block_space_free() frees used bytes. Lock held. */
void block_space_take(struct block_store *s, uint64_t bytes, enum block_space_for what);
void block_space_free(struct block_store *s, uint64_t bytes);

/* Count bytes that are on the disk already as used, even if that exceeds the capacity. Lock held. */
void block_space_owe(struct block_store *s, uint64_t bytes);

/* Returns how many bytes must be freed before `bytes` fit. */
uint64_t block_space_missing(struct block_store *s, uint64_t bytes);

/* As block_space_missing(), if options.reserve_bytes must also stay free. */
uint64_t block_space_in_reserve(struct block_store *s, uint64_t bytes);

/* Returns the bytes of unlinked files that will probably be free soon, because clients are still closing their
 * descriptors. Lock held. */
uint64_t block_space_leaving(const struct block_store *s);

/* Change `left`, the bytes of unlinked files that clients still have open. Lock held. */
void block_space_left(struct block_store *s, int64_t delta);

/* block_store_io_error() for a call that adds data. An error of the device, a shortage and -EFBIG are returned as they
 * are. All others become -CV_NO_SPACE, so that the data goes to another volume or worker. If the disk is full, the used
 * bytes count as the capacity, until block_space_refresh() finds free space again. */
int block_space_write_error(struct block_store *s, int r, const char *what);

/* Update the store's limits from the file system's free space and from RLIMIT_FSIZE. BLOCKING. */
void block_space_refresh(struct block_store *s);
