/* SPDX-License-Identifier: Apache-2.0 */
/* Grows arrays (array.h). */
#include "base/array.h"

#include <errno.h>
#include <stdlib.h>

#include "base/cleanup.h"

/* `most` is the largest capacity that the owner can store. */
static int grow(void **items, size_t item_bytes, size_t *capacity, size_t least, size_t most)
{
    if (*capacity > most / 2 || least > most)
        return -ENOMEM;
    const size_t larger = max(2 * *capacity, least);
    void *moved = reallocarray(*items, larger, item_bytes);
    if (!moved)
        return -ENOMEM;
    *items = moved;
    *capacity = larger;
    return 0;
}

int array_reserve_narrow(void *items, size_t item_bytes, uint32_t *capacity, size_t needed, size_t least)
{
    if (needed <= *capacity)
        return 0;
    size_t wide = *capacity;
    int r = grow(items, item_bytes, &wide, max(needed, least), UINT32_MAX);
    *capacity = (uint32_t)wide;
    return r;
}

int array_reserve_wide(void *items, size_t item_bytes, size_t *capacity, size_t needed, size_t least)
{
    if (needed <= *capacity)
        return 0;
    return grow(items, item_bytes, capacity, max(needed, least), SIZE_MAX);
}
