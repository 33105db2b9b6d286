/* SPDX-License-Identifier: Apache-2.0 */
/* Limits the arenas of malloc, and returns free memory to the kernel (heap.h). */
#include "base/os/heap.h"

#include <malloc.h>

#include "base/clock.h"
#include "base/os/host.h"

void heap_limit_arenas(void)
{
    mallopt(M_ARENA_MAX, (int)host_defaults()->malloc_arenas);
}

/* Raises malloc's trim threshold by freeing one large chunk: malloc then keeps up to twice that size (mallopt(3)).
 * Setting the threshold directly would turn off its dynamic adjustment. */
void heap_keep_free(size_t bytes)
{
    void *volatile chunk = malloc(bytes / 2);
    free(chunk);
}

/* A trim locks one arena at a time. The next one waits 1,000 times as long as this one took, so trims take less than a
 * thousandth of the time, however large the heap is. */
void heap_trim_if_due(uint64_t *due_ns)
{
    const uint64_t began_ns = clock_ns();
    if (began_ns < *due_ns)
        return;
    malloc_trim(0);
    *due_ns = began_ns + HEAP_TRIM_MS * NS_PER_MS + 1000 * (clock_ns() - began_ns);
}
