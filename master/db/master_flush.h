/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The one function that flushes a metadata database: it flushes all families atomically (DB::Flush with the list of
 * them). RocksDB's C interface flushes only one family at a time, even under atomic_flush. With the WAL off, a crash
 * after such a flush keeps the flushed family (with "applied" in it) and empties the others (measured on 7.8: applied =
 * 1000, rows = 0). So "make check" refuses any other flush.
 */
#pragma once

#include <rocksdb/c.h>

#ifdef __cplusplus
extern "C" {
#endif

/* Writes the memtables of all families to files, and syncs them. It blocks. path must be the one given at open, and
 * verifies the layout of db. A failure sets *error to a string that the caller frees. */
void master_flush_all(rocksdb_t *db, const char *path, rocksdb_column_family_handle_t *const *families, size_t count,
                      char **error);

#ifdef __cplusplus
}
#endif
