/* SPDX-License-Identifier: Apache-2.0 */
/* Redirects RocksDB's messages from its file LOG, beside the database, to a callback. A build of RocksDB with
 * assertions (Debian's 7.8.3) aborts at the second line that it cannot write to that file. So a process that must
 * survive a failed disk cannot have one. */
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
