/* SPDX-License-Identifier: Apache-2.0 */
/*
 * malloc for daemons whose threads take turns at filling one cache. Each arena keeps what was freed in it, so with an arena for each
 * thread, each would keep a cache's worth. One arena for all is a lock that many cores wait for. So the number follows the cores.
 * Every daemon gives its free pages back to the kernel, or it would keep the memory of its busiest moment.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#define HEAP_TRIM_MS 10000 /* between two trims, at least */

void heap_limit_arenas(void); /* before the second thread starts */
/* free() leaves so much at the top of an arena. Buffers that come and go would otherwise get new pages each time. */
void heap_keep_free(size_t bytes);
void heap_trim_if_due(uint64_t *due_ns);
