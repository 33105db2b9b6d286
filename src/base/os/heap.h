/* SPDX-License-Identifier: Apache-2.0 */
/* Tunes malloc for daemons whose threads alternate in filling one cache. Each arena keeps the memory that was freed in
 * it, so with one arena per thread, each would keep a cache's worth. A single arena is a lock that many cores wait for.
 * So the number of arenas depends on the number of cores. Every daemon returns its free pages to the kernel, or it
 * would keep the memory of its busiest moment. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#define HEAP_TRIM_MS 10000 /* the least time between two trims of the heap */

void heap_limit_arenas(void); /* call it before the second thread starts */
/* Makes free() keep up to so many bytes at the top of an arena, so that short-lived buffers need no new pages each
 * time. */
void heap_keep_free(size_t bytes);
void heap_trim_if_due(uint64_t *due_ns);
