/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a power cut leaves in RocksDB's write-ahead log and MANIFEST.
 *
 * RocksDB accepts a file that ends in the middle of a record. But ext4 can store the new size before the data, and the missing sectors
 * then read as zeros. RocksDB calls that corruption. We call a record torn if its first bad fragment touches a sector of zeros, and no
 * record begins behind it. Anything else is damage. These calls read whole files.
 */
#pragma once

#include <stdbool.h>

#include "base/text.h"

/* *error is what an open of dir for writing has set, or NULL. If it tells of corruption and a file has a torn record: remove the
 * record durably, free and clear *error, and return true. The caller holds the directory's lock, and opens again. */
bool rocks_torn_remove(const char *dir, char **error);

/* Is a torn record the only fault of the write-ahead log? Then a reader, which changes no file, may stop at the first fault. */
bool rocks_torn_is_only_fault(const char *dir);

/* How many bytes follow the last whole record of the write-ahead log? An open that succeeds drops them, so call it before. */
size_t rocks_torn_tail_bytes(const char *dir);

/* RocksDB takes a fragment for the end of the write-ahead log if its length points beyond the file, or its type is that of a reused file.
 * It then drops all later records, and reports nothing. If the checksum fits another length or type, the fragment was written whole.
 * Is there such a fragment? Then this adds its place to why. Call it before an open, which may delete the file. */
bool rocks_torn_find_damaged_header(const char *dir, struct buf *why);

/* For one family with unsynced writes, before an open in the mode "point in time". That mode stops at the first fault, but it passes over
 * a header of zeros, and over whole records that are missing at the end of an older file. This writes a header with a wrong checksum
 * in such places, so that no batch is applied behind a lost one. It changes no record. Errors: errno. */
int rocks_torn_mark_gaps(const char *dir);

/* RocksDB allocates space beyond the end of its logs, and a crash leaves it there. This frees it. The database must be closed. */
void rocks_torn_trim_logs(const char *dir);
