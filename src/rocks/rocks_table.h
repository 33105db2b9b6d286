/* SPDX-License-Identifier: Apache-2.0 */
/* Sets up the block cache, the filters and the read options of RocksDB, for the master's namespace and the worker's
 * index. A lookup reads a few small blocks, however large the database is, and the cache bounds all memory for them. */
#pragma once

#include <stdint.h>

#include "rocks/rocks_c.h"

rocksdb_cache_t *rocks_cache_new(uint64_t bytes);

/* Gives the files a filter and an index in partitions of 4 KiB, which are kept in this cache. NULL selects RocksDB's
 * small default cache. */
void rocks_table_set(rocksdb_options_t *o, rocksdb_cache_t *cache);

enum rocks_tier {
    ROCKS_ALL = 0,
    ROCKS_MEMORY = 1,    /* never waits for the disk, but fails with an error that rocks_error() maps to -EAGAIN */
    ROCKS_PERSISTED = 2, /* reads only the database's files, not its memtables */
};

rocksdb_readoptions_t *rocks_read_options_new(enum rocks_tier tier);
