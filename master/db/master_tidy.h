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
    TIDY_SMALL_BYTES = 1 << 20, /* a file below this size counts as small */
    TIDY_RUN_MIN = 64,          /* this many adjacent small files are merged */
    TIDY_RUN_MAX = 256,         /* the most files in one merge, so a merge rewrites at most 256 MiB */
};

/* Finds the longest run of adjacent small files in the family's lowest level, and merges it if it is long enough. It
 * blocks and flushes all families, so call it after a flush. Returns the number of merged files. */
unsigned master_tidy(rocksdb_t *db, rocksdb_column_family_handle_t *family, const char *name);
