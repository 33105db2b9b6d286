/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Merges small files of the metadata database. Keys mostly ascend (new inodes, their extents), so the file of a flush
 * overlaps no other one, and RocksDB's level compaction never merges it: a flush every 10 s leaves 8,640 files a day,
 * each with a descriptor.
 */
#pragma once

#include <stddef.h>

#include "rocks/rocks_c.h"

enum {
    TIDY_SMALL_BYTES = 1 << 20, /* a file below this is small */
    TIDY_RUN_MIN = 64,          /* so many small ones side by side are put together */
    TIDY_RUN_MAX = 256,         /* at a time, which bounds what is rewritten: 256 MiB */
};

/* Look for the longest run of small files side by side in the lowest level that family (called name) uses, and put it
 * together if it is long enough. Blocks; flushes what is in memory, of all families, so call it after a flush. Returns how many
 * files there were, 0: nothing to do. */
unsigned master_tidy(rocksdb_t *db, rocksdb_column_family_handle_t *family, const char *name);
