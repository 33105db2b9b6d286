/* SPDX-License-Identifier: Apache-2.0 */
/* Caches a mapping (a *view*) of an open file for mincore(2), which page_cache.h needs where cachestat(2) is missing. A
 * new mapping for each query costs more than a small read, and takes a lock of the whole process. A view is not
 * readable, so it takes no memory. Any thread may call these functions. */
#pragma once

#include <stdint.h>

/* Allows a mapping of this descriptor to be cached. Its owner must then close it with file_view_close(), while no other
 * thread uses it. */
void file_view_allow(int fd);

/* Returns a mapping of the file's first `end` bytes, for mincore(2). It is valid until file_view_close(). Returns NULL
 * if there is none, as for a file whose mapping is rarely requested. */
const char *file_view_get(int fd, uint64_t end);

/* Like close_fd(), and also unmaps the cached mappings of the descriptor. */
int file_view_close(int fd);
