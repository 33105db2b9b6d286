/* SPDX-License-Identifier: Apache-2.0 */
/* Checks whether bytes of a file are in the page cache, without reading them. Linux reveals this only to a process that
 * owns the file, may write it, or has CAP_FOWNER. To others it reports that everything is in memory. Any thread may
 * call these functions. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

/* Returns whether this process may ask the kernel which pages of a file of this owner are cached, and gets a truthful
 * response. Under a seccomp filter, which may kill the process for the query (systemd's @system-service does), it
 * returns false unless the program has called page_cache_query_under_filter(). */
bool page_cache_may_query(uid_t owner);

/* Permits the queries of the page cache, cachestat(2) and mincore(2), under a seccomp filter. This is for our programs,
 * whose systemd units allow the calls or make them fail with EPERM. Call this before threads start. */
void page_cache_query_under_filter(void);

/* Returns whether all pages of the range are in the page cache. Bytes after the end of the file count as cached. Also
 * returns false if the kernel refuses the query. `mapped` is where the caller has mapped these bytes, or NULL. */
bool page_cache_has(int fd, uint64_t offset, size_t n, const void *mapped);

/* Like page_cache_has(), but may wrongly return false, for a caller to whom that costs only time. Where cachestat(2)
 * works, a false result then takes one system call instead of three. */
bool page_cache_surely_has(int fd, uint64_t offset, size_t n);

/* Returns whether the kernel has cachestat(2) and this process may call it. */
bool page_cache_is_quick(void);
