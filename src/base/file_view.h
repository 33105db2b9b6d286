/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Mappings of open files for mincore(2), which page_cache.h needs where cachestat(2) is missing. A new mapping for each question costs
 * more than a small read, and takes a lock of the whole process. A view cannot be read, so it takes no memory. Any thread.
 */
#pragma once

#include <stdint.h>

/* This descriptor may get a view. Its owner promises to close it with file_view_close(), while nobody uses it. */
void file_view_allow(int fd);

/* Where the file's first `end` bytes are mapped, until the close. NULL: nowhere, as for a file that is rarely asked about. */
const char *file_view_get(int fd, uint64_t end);

/* As close_fd(). */
int file_view_close(int fd);
