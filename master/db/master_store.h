/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The metadata database: a RocksDB with the namespace's rows at one committed log index. Rows are written only after
 * their batch has committed, in large sorted groups. The same atomic write stores the index ("applied") in the state
 * row. There is no write-ahead log, because the journal has all unflushed changes.
 *
 *      read:   master_store_try (memory only, never blocks) | master_store_get (may read the disk) | iterators
 *      write:  master_store_write (one batch: rows and applied) -> master_store_flush (all families, synced)
 *
 * The database always holds exactly the state of some applied index, even after a crash. The RocksDB options that
 * ensure this (WAL off, atomic flush) are checked at open. After a failed write or flush, the database accepts no more
 * writes and must be closed. The journal has the rest.
 *
 * Reads: any thread. Writes and flushes: one thread.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/cleanup.h"
#include "base/text.h"
#include "base/uuid.h"
#include "meta/format/meta_format.h"

struct master_store;

struct master_store_options {
    const char *path;
    uint64_t cache_bytes; /* block cache: data, index and filter blocks */
};

/* Creates an empty database for a cluster, replacing any at path. */
int master_store_create(const char *path, struct uuid cluster);

/* Opens an existing database. Free with master_store_free(). It checks the size of each file, but opens only a few:
 * reads and master_store_open_files() open the others. Errors: -CV_NOT_FORMATTED; -CV_WRONG_CLUSTER;
 * -CV_FORMAT_TOO_NEW; -CV_BAD_FORMAT; -CV_LOCKED; -CV_BAD_CHECKSUM. */
int master_store_open(const struct master_store_options *options, struct uuid cluster, struct master_store **ret);
struct master_store *master_store_free(struct master_store *s);
DEFINE_CLEANUP(struct master_store *, master_store_free)

/* Opens the remaining files while should_continue() returns true. Any thread; blocks. Errors: -CV_BAD_CHECKSUM, -EIO;
 * -EMFILE, -ENOMEM. */
int master_store_open_files(struct master_store *s, bool (*should_continue)(void *arg), void *arg);

/* --- snapshots: may block, any thread --- */

/* Copies the database to the new directory path, at one applied index that is at least master_store_flushed(). Within
 * one file system it uses hard links, so it is cheap at any size. */
int master_store_checkpoint(struct master_store *s, const char *path);

/* Reads the state row of a database that is not open for writing. Errors: as master_store_open(). */
int master_store_peek(const char *path, struct uuid cluster, struct meta_state *ret);
/* Like master_store_peek(), but keeps the database open for reading. Its directory is not changed. */
int master_store_open_to_read(const char *path, struct uuid cluster, struct master_store **ret,
                              struct meta_state *ret_state);

/* Converts the database of cluster `from` into one of cluster `to`, with the same names and files. New inode and
 * session ids start `jump` above all granted ones, so that none is reused whatever the first cluster did since.
 * Write-back is paused. The log must continue after *ret_applied. */
int master_store_refound(const char *path, struct uuid from, struct uuid to, uint64_t jump, uint64_t *ret_applied);

/* Any thread. Returns the log index that is durable. After a crash, the database opens at this index or a later one. */
uint64_t master_store_flushed(const struct master_store *s);

/* ---- reading ---------------------------------------------------------------------------------------------------- */

/* A value that was read. RocksDB keeps its memory until master_value_release(). A zeroed struct holds no value. */
struct master_value {
    struct text text;
    void *pin;
};
void master_value_release(struct master_value *v);

/* Reads a key's value without disk I/O. Errors: -ENOENT; -EAGAIN if the read needs the disk, or the value is empty;
 * -CV_BAD_CHECKSUM. */
int master_store_try(struct master_store *s, enum meta_family family, struct text key, struct master_value *ret);

/* Reads a key's value, and may block. Errors: -ENOENT; -CV_BAD_CHECKSUM, -EIO; -EMFILE. */
int master_store_get(struct master_store *s, enum meta_family family, struct text key, struct master_value *ret);

struct master_iter;
/* Iterates over a snapshot of a family in key order, up to the last key that begins with prefix. It may block. With
 * `memory`, it ends instead at the first row that needs the disk, and master_iter_error() returns -EAGAIN. */
int master_iter_new(struct master_store *s, enum meta_family family, struct text prefix, bool memory,
                    struct master_iter **ret);
struct master_iter *master_iter_free(struct master_iter *it);
DEFINE_CLEANUP(struct master_iter *, master_iter_free)

/* master_iter_seek() moves to the first key >= key, and master_iter_next() to the next key. Both return false at the
 * end or on an error (master_iter_error). */
bool master_iter_seek(struct master_iter *it, struct text key);
bool master_iter_next(struct master_iter *it);
int master_iter_error(const struct master_iter *it);

/* Return the key and the value of the current row. They are valid until the iterator moves. */
struct text master_iter_key(const struct master_iter *it);
struct text master_iter_value(const struct master_iter *it);

/* ---- writing ---------------------------------------------------------------------------------------------------- */

struct master_batch;

int master_batch_new(struct master_batch **ret);
struct master_batch *master_batch_free(struct master_batch *b);
DEFINE_CLEANUP(struct master_batch *, master_batch_free)

/* Adds a row to a write batch. Add rows in the order of family and key: that makes the write cheap, because RocksDB's
 * skip list remembers its position. */
void master_batch_put(struct master_store *s, struct master_batch *b, enum meta_family family, struct text key,
                      struct text value);
void master_batch_remove(struct master_store *s, struct master_batch *b, enum meta_family family, struct text key);

/* Writes a batch that brings the database to the log index `applied`. The batch's state row (META_TABLE_state) must
 * have the same index, which the flush checks. */
int master_store_write(struct master_store *s, struct master_batch *b, uint64_t applied);

/* Makes all writes durable, and advances master_store_flushed(). Blocks. */
int master_store_flush(struct master_store *s);

/* Merges small files (master/db/master_tidy.h). Call it occasionally after a flush. It blocks while it rewrites at most
 * 256 MiB. */
void master_store_tidy(struct master_store *s);

/* ---- for metrics ------------------------------------------------------------------------------------------------ */

struct master_store_stats {
    uint64_t flushed; /* the log index up to which the database is on disk */
    uint64_t flushes; /* flushes since the database was opened */
    uint64_t cache_bytes, file_bytes, files;
};
void master_store_get_stats(struct master_store *s, struct master_store_stats *ret);
