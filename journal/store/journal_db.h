/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Opens RocksDB with the settings that the log needs (journal_settings.def), and turns the errors of its C interface
 * into ours. Nothing else in the journal opens RocksDB.
 *
 * The write-ahead log is on, and each batch is synced by fdatasync. journal_db.c says why a sync cannot be cheaper.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/text.h"
#include "journal/store/journal_format.h"
#include "rocks/rocks_c.h"

enum journal_db_mode {
    JOURNAL_DB_CREATE, /* create the database if it does not exist */
    JOURNAL_DB_WRITE,  /* the database must exist */
    JOURNAL_DB_READ,   /* the database must exist; nothing is changed, not even by recovery */
};

struct journal_db {
    rocksdb_t *db;
    rocksdb_column_family_handle_t *family[JOURNAL_FAMILIES];
    rocksdb_options_t *options[JOURNAL_FAMILIES];
    rocksdb_writeoptions_t *sync; /* the options of every write, which sync it */
    rocksdb_readoptions_t *read;  /* checksums verified, blocks cached */
    rocksdb_readoptions_t *scan;  /* for long iterations: leaves the cache alone */
    /* Read options like `scan`, but they ignore range deletions, so use them only for rows that none covers. In RocksDB
     * 7.7 to 8.5.0 (facebook/rocksdb#11782), other iterators end without an error at a file whose first block cannot be
     * read. So when such an iterator ends, confirm that by reading the next key directly. */
    rocksdb_readoptions_t *scan_live;
    rocksdb_cache_t *cache;
};

#define JOURNAL_DB_NONE ((struct journal_db){.db = NULL})

/* Open the database in dir. memtable_bytes: of the family log, 0 for 64 MiB; two of them may be in memory.
 * why (may be NULL) gets the cause for people. Errors: -CV_LOG_DAMAGED RocksDB refuses its files;
 * -CV_NOT_FORMATTED no database there; -CV_LOCKED; -CV_CONFIG_BAD a setting did not take effect; -ENOSPC; -EIO;
 * those of rocks_error_is_refusal(). */
int journal_db_open(const char *dir, enum journal_db_mode mode, uint64_t memtable_bytes, struct buf *why,
                    struct journal_db *ret);
void journal_db_close(struct journal_db *d);

/* Turn an error message of RocksDB into a code, append it to why (may be NULL) after what and free it. error NULL:
 * 0. */
int journal_db_error(char *error, const char *what, struct buf *why);

/* Read a whole row. *ret borrows until rocksdb_pinnableslice_destroy(*ret_slice). Errors: -ENOENT; -CV_LOG_DAMAGED. */
int journal_db_get(const struct journal_db *d, enum journal_family family, const void *key, size_t key_size,
                   rocksdb_pinnableslice_t **ret_slice, struct text *ret);

/* Any thread. Returns the approximate bytes of the log's entries, on disk and in memtables. */
uint64_t journal_db_log_bytes(const struct journal_db *d);

/* Returns whether a flush is much cheaper than rewriting the log, and dir_fd's file system has ample space. */
bool journal_db_flush_pays(const struct journal_db *d, int dir_fd);

/* Write the entries in memory to a table file, and wait for that. Errors: -ENOSPC; -EIO. */
int journal_db_flush_log(const struct journal_db *d);

/* A hook for tests, which changes RocksDB's options after ours are set. NULL otherwise. */
extern void (*journal_db_tamper)(rocksdb_options_t *options);
