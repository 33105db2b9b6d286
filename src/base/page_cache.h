/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Would reading these bytes of a file need the disk? Linux says so only to who owns the file, may write it, or has
 * CAP_FOWNER. To others it answers that everything is in memory. Nothing is read. Any thread.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

/* May this process ask about a file of this owner, and does it get the truth? Not under a filter of system calls, which may kill it for
 * the question (systemd's @system-service does), unless the program has called page_cache_query_under_filter(). */
bool page_cache_may_query(uid_t owner);

/* For our own programs, whose units allow the calls or answer EPERM. Call before threads start. */
void page_cache_query_under_filter(void);

/* Are all their pages in the page cache? Bytes after the end of the file count as there. False also when the kernel refuses to say.
 * mapped: where the caller has mapped these bytes, or NULL. */
bool page_cache_has(int fd, uint64_t offset, size_t n, const void *mapped);

/* The same, for a caller whom a wrong "no" costs only time. Where cachestat(2) works, a "no" takes one call and not three. */
bool page_cache_surely_has(int fd, uint64_t offset, size_t n);

/* Does the kernel have cachestat(2), and may this process call it? */
bool page_cache_is_quick(void);
