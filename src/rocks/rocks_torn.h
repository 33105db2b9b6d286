/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Detects and removes the partly written (*torn*) records that a power cut leaves in RocksDB's write-ahead log and
 * MANIFEST.
 *
 * RocksDB accepts a file that ends in the middle of a record. But ext4 can store the new size before the data, and the
 * missing sectors then read as zeros. RocksDB calls that corruption. We call a record torn if its first bad fragment
 * touches a sector of zeros, and no record begins behind it. Anything else is damage. These calls read whole files.
 */
#pragma once

#include <stdbool.h>

#include "base/text.h"

/* Repairs a database that a power cut has left with a torn record. *error is the error of an open of dir for
 * writing, or NULL. If it reports corruption and a file has a torn record, this removes the record durably, frees
 * and clears *error, and returns true. The caller holds the directory's lock, and opens again. */
bool rocks_torn_remove(const char *dir, char **error);

/* Returns whether a partly written last record is the only fault of the write-ahead log. If so, a read-only user of the
 * database may ignore everything from the first fault on. */
bool rocks_torn_is_only_fault(const char *dir);

/* Returns the number of bytes after the last whole record of the write-ahead log. Call this before an open, because a
 * successful open drops them. */
size_t rocks_torn_tail_bytes(const char *dir);

/* Finds a damaged header in the write-ahead log that RocksDB would not report. If a fragment's length points beyond the
 * file, or its type is that of a reused file, RocksDB takes it for the end and drops all later records. If the checksum
 * fits another length or type, the fragment was written whole, so this is damage. Returns whether there is such a
 * fragment, and appends its position to `why`. Call this before an open, which may delete the file. */
bool rocks_torn_find_damaged_header(const char *dir, struct buf *why);

/* Marks the gaps in the write-ahead log, so that recovery applies no batch after a lost one. Call this for one column
 * family with unsynced writes, before an open in the mode "point in time". That mode stops at the first fault, but it
 * passes over a header of zeros, and over whole records that are missing at the end of an older file. So this writes a
 * header with a wrong checksum in such places. It changes no record. Errors: errno. */
int rocks_torn_mark_gaps(const char *dir);

/* Frees the space that RocksDB allocates beyond the end of its logs, and that a crash leaves there. The database
 * must be closed. */
void rocks_torn_trim_logs(const char *dir);
