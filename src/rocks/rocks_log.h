/* SPDX-License-Identifier: Apache-2.0 */
/* Redirects RocksDB's messages. RocksDB usually writes them to a file LOG beside the database. A build with assertions
 * (Debian's 7.8.3) aborts at the second line that it cannot write. So a process that must outlive a disk cannot have
 * such a file. */
#pragma once

#include <rocksdb/c.h>

#ifdef __cplusplus
extern "C" {
#endif

/* A database with these options gives its warnings and errors to sink, on any thread, and writes no LOG. */
void rocks_log_set(rocksdb_options_t *o, void (*sink)(const char *line));

#ifdef __cplusplus
}
#endif
