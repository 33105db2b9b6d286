/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Would reading these bytes of a file need the disk? Linux says so only to root and to who owns the file or may write it.
 * To others it answers that everything is in memory. Nothing is read. Any thread.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Are all their pages in the page cache? Bytes after the end of the file count as there. False also when the kernel refuses to say.
 * mapped: where the caller has mapped these bytes, or NULL. */
bool page_cache_has(int fd, uint64_t offset, size_t n, const void *mapped);
