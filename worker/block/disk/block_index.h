/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The block store's index keeps the rows of block_format.h in one RocksDB, with its write-ahead log on. A batch is
 * applied whole or not at all; after a crash a prefix of the batches is there, at least up to the last synced one
 * (index.mark detects an index that ends earlier). Any thread. Everything may block, except a get that says it must
 * not.
 *
 * Once RocksDB has lacked space, descriptors or memory, it refuses all writes until it is opened again. The index does
 * that by itself, and serves reads meanwhile. It gains space by deleting its ballast, a file that only reserves disk
 * space. Iterators from before the reopening give -CV_BUSY.
 *
 * Errors of all: -CV_BAD_CHECKSUM, -CV_BAD_FORMAT, -CV_FORMAT_TOO_NEW as block_row_read(), and damage RocksDB finds.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/cleanup.h"
#include "worker/block/disk/block_format.h"

struct block_index;
struct block_batch;
struct block_iter;

enum block_index_mode { BLOCK_INDEX_OPEN, BLOCK_INDEX_CREATE, BLOCK_INDEX_READ_ONLY };

/* Open the index in the folder `path`. Errors: -ENOENT there is no index. */
int block_index_open(const char *path, enum block_index_mode mode, uint64_t cache_bytes, struct block_index **ret);
struct block_index *block_index_free(struct block_index *x); /* NULL is fine */
DEFINE_CLEANUP(struct block_index *, block_index_free)

/* Repair an index that does not open. Afterwards rows may be missing, or older than they were. */
int block_index_repair(const char *path);

/* Copy the row under key. Errors: -ENOENT; -CV_NOT_PREPARED it is not in memory and must_not_block. */
int block_index_get(struct block_index *x, const struct block_row_key *key, bool must_not_block, void *row, size_t n);

/* Read a sum row (kinds u, m, B, D). A missing row counts as 0. */
int block_index_get_sum(struct block_index *x, const struct block_row_key *key, uint64_t *ret);

/* Batches are cheap and for one thread. The functions that add to it cannot fail. */
struct block_batch *block_batch_new(void); /* NULL: no memory */
struct block_batch *block_batch_free(struct block_batch *b);
DEFINE_CLEANUP(struct block_batch *, block_batch_free)
/* Also sets the row's CRC. */
void block_batch_put(struct block_batch *b, const struct block_row_key *key, void *row, size_t n);
void block_batch_delete(struct block_batch *b, const struct block_row_key *key);
/* Adds delta to a sum row. */
void block_batch_add(struct block_batch *b, const struct block_row_key *key, int64_t delta);
int block_batch_count(const struct block_batch *b);
void block_batch_clear(struct block_batch *b);

/* Returns whether a lack of space holds up all writes. A full index can still be opened. */
bool block_index_is_full(struct block_index *x);

/* With waits, writes and syncs wait while the index is full. By default they fail with -CV_NO_SPACE or -EDQUOT. */
void block_index_wait_for_space(struct block_index *x, bool waits);

/* Call it each second. It reopens a full index, and creates the file that reserves space for the index (the ballast) if
 * twice its size is free. Returns 1 if data may grow, or 0 if the index needs all free space. Errors: the index cannot
 * be written any more. */
int block_index_keep_space(struct block_index *x, uint64_t ballast_bytes, uint64_t free_bytes);

/* Apply the batch. With sync, it and all earlier ones are on disk on return. If the process lacks descriptors or
 * memory, this waits and retries. */
int block_index_write(struct block_index *x, struct block_batch *b, bool sync);

/* Apply the batch before all later ones, as soon as the full index has space. Until then reads do not see it. Call this
 * only while a single thread uses the index. */
int block_index_defer(struct block_index *x, struct block_batch *b);

/* Sync all batches that were written so far. */
[[nodiscard]] int block_index_sync(struct block_index *x);

/* Returns the sequence number of the last change. */
uint64_t block_index_sequence(struct block_index *x);

/* Iterate over the rows whose key begins with prefix, starting at from (NULL: at the first). block_iter_next() returns
 * 1 for a row, and 0 at the end. */
int block_iter_new(struct block_index *x, const struct block_row_key *prefix, const struct block_row_key *from,
                   struct block_iter **ret);
struct block_iter *block_iter_free(struct block_iter *i);
DEFINE_CLEANUP(struct block_iter *, block_iter_free)
int block_iter_next(struct block_iter *i, struct block_row_key *ret_key);
/* Copies the row of the key that block_iter_next() has just returned. */
int block_iter_row(struct block_iter *i, void *row, size_t n);
