/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Would reading these bytes of a file need the disk? mincore(2) says so, but only to root and to who owns the file or may write it.
 * To others Linux answers that everything is in memory. Nothing is read. Any thread.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Are all pages of these mapped bytes in the page cache? False also when the kernel refuses to say. */
bool page_cache_has(const void *mapped, size_t n);

/* The same by a descriptor. Bytes after the end of the file count as there. */
bool page_cache_has_file(int fd, uint64_t offset, size_t n);
