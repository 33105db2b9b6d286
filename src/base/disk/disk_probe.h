/* SPDX-License-Identifier: Apache-2.0 */
/* A test write, which detects a disk that hangs or has failed while nothing else writes to it. The call blocks. */
#pragma once

#define DISK_PROBE_BYTES 4096

/* Writes a page into an unnamed file in `dir`, so nothing stays behind. *fd is -1 until that file exists, and the
 * caller closes it. The write uses O_DIRECT instead of a sync, which would flush the disk's cache and wait for other
 * writers' data. Errors: errno, also where the file system lacks O_TMPFILE. */
int disk_probe_write(const char *dir, int *fd);
