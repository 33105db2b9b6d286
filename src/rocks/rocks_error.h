/* SPDX-License-Identifier: Apache-2.0 */
/* Maps errors of RocksDB to codes. Its C interface gives them only as text: the kind first, then details with paths, in
 * which an administrator's names may resemble anything. So only the beginning and a few known endings are compared. */
#pragma once

#include <stdbool.h>

/* Returns the code for an error text of RocksDB, and does not free the text:
 *   -CV_BAD_CHECKSUM   damaged, or a file of the database is missing
 *   -CV_LOCKED         another process has the database open, or this one has
 *   -CV_NOT_FORMATTED  there is no database, and none is to be made
 *   -ENOSPC            the disk is full
 *   -EMFILE            the process or the host has too many files open
 *   -ENOMEM, -EFBIG, -EDQUOT, -EACCES, -EPERM  a system call gave this error, which says nothing against the disk
 *   -ENOENT            no such row
 *   -EAGAIN            not in memory, and the caller did not want to wait for the disk
 *   -EINVAL            an argument or option that RocksDB refuses
 *   -ENOTSUP           this RocksDB does not know how
 *   -EIO               anything else */
int rocks_error(const char *text);

/* Returns whether r is about a limit or a permission of the process. Such an error is no evidence that the database is
 * damaged. */
bool rocks_error_is_refusal(int r);

/* Returns whether the open database has vanished from dir, which RocksDB reports like damage. If so, logs that. */
bool rocks_report_if_gone(const char *dir);
