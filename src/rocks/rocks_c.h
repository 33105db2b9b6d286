/* SPDX-License-Identifier: Apache-2.0 */
/*
 * RocksDB's C interface, also for old versions. The oldest that we build with is 6.26 (EPEL 9). rocks_old.cc implements
 * the later calls for it, with the names and the meaning that they have in a newer rocksdb/c.h.
 *
 * Features that 6.26 lacks entirely are left out where they are used: it has no wal_compression
 * (journal/store/journal_settings.def).
 */
#pragma once

#include <rocksdb/c.h>

#ifdef CV_ROCKS_OLD /* the Makefile sets this from rocksdb/version.h, which may be C++ */
#ifdef __cplusplus
extern "C" {
#else
#include <stdbool.h>
#endif

void rocksdb_options_set_avoid_unnecessary_blocking_io(rocksdb_options_t *o, unsigned char v);

/* Returns the column family of a file. The result is valid as long as the list. */
const char *rocksdb_livefiles_column_family_name(const rocksdb_livefiles_t *files, int index);

/* Loads the options with which a database was last opened. On error *error is set, for rocksdb_free(). Otherwise free
 * the results with rocksdb_load_latest_options_destroy(). cache may be NULL. */
void rocksdb_load_latest_options(const char *path, rocksdb_env_t *env, bool ignore_unknown, rocksdb_cache_t *cache,
                                 rocksdb_options_t **options, size_t *count, char ***names,
                                 rocksdb_options_t ***family_options, char **error);
void rocksdb_load_latest_options_destroy(rocksdb_options_t *options, char **names, rocksdb_options_t **family_options,
                                         size_t count);

#ifdef __cplusplus
}
#endif
#endif
