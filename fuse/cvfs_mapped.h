/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads mappings of a worker's cache files. Those may become unreadable at any time, because a sector is bad or the
 * file is truncated. The processor reports that as SIGBUS; here it becomes an error.
 */
#pragma once

/* Installs a handler of SIGBUS. A signal outside of cvfs_mapped_try() still ends the process. Errors: errno */
int cvfs_mapped_start(void);

/* Returns the result of read(arg), which must take no lock and allocate nothing. Any thread that does not block SIGBUS.
 * Errors: -EIO it has met a page that cannot be read. */
int cvfs_mapped_try(int (*read)(const void *arg), const void *arg);
