/* SPDX-License-Identifier: Apache-2.0 */
/* The account of space. Nothing here evicts: block_reserve.h does. */
#pragma once

#include "worker/block/state/block_core.h"

/* Reserve bytes if they fit now. again: an eviction was not enough, so clean data must leave this room to the writer.
 * Lock not held. Errors: -EAGAIN evict first; -CV_NO_SPACE that would not help. */
int block_space_try_reserve(struct block_store *s, uint64_t bytes, enum block_space_for what, bool again);

/* Reserve from what is held back for survivors of eviction (as if it were for written data). */
int block_space_reserve_survivor(struct block_store *s, uint64_t bytes);

void block_space_unreserve(struct block_store *s, uint64_t bytes, enum block_space_for what); /* lock held */

/* What was reserved is used from now on; what was used is free. Lock held. */
void block_space_take(struct block_store *s, uint64_t bytes, enum block_space_for what);
void block_space_free(struct block_store *s, uint64_t bytes);

/* Charge bytes that are on the disk already, also above the capacity. Lock held. */
void block_space_owe(struct block_store *s, uint64_t bytes);

/* What has to be freed before bytes fit. */
uint64_t block_space_missing(struct block_store *s, uint64_t bytes);

/* The same, before they leave options.reserve_bytes free. */
uint64_t block_space_in_reserve(struct block_store *s, uint64_t bytes);

/* Bytes of unlinked files that are likely to be free soon: descriptors are still being given back. Lock held. */
uint64_t block_space_leaving(const struct block_store *s);

/* left has moved. Lock held. */
void block_space_left(struct block_store *s, int64_t delta);

/* block_store_io_error() for a call that adds data. An error of the device, a shortage and -EFBIG are returned as they are. All others
 * become -CV_NO_SPACE, so that the data goes to another volume or worker. If the disk is full, what is used counts as all there is,
 * until block_space_refresh() finds free space again. */
int block_space_write_error(struct block_store *s, int r, const char *what);

/* Follow the free space of the file system, and RLIMIT_FSIZE. BLOCKING. */
void block_space_refresh(struct block_store *s);
