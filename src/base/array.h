/* SPDX-License-Identifier: Apache-2.0 */
/* Arrays that grow by doubling. The owner keeps a pointer, a count and a capacity, which all start at zero, and frees
 * the pointer with free(). */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* Makes the capacity at least `needed` items. An array that must grow gets the largest of `needed`, `least` and twice
 * its capacity. Its items may move then, and the new ones are not initialized. The capacity is a uint32_t or a size_t.
 * Errors: -ENOMEM, which leaves the array unchanged.
 *
 *      int r = array_reserve(&table->rows, &table->capacity, table->count + 1, 16);
 */
#define array_reserve(items, capacity, needed, least)                                                                  \
    ARRAY_RESERVE_FOR(capacity)(items, sizeof(**(items)), capacity, needed, least)

/* The rest serves array_reserve(). `items` is the address of the owner's pointer. */
#define ARRAY_RESERVE_FOR(capacity) _Generic(*(capacity), uint32_t : array_reserve_narrow, size_t : array_reserve_wide)

int array_reserve_narrow(void *items, size_t item_bytes, uint32_t *capacity, size_t needed, size_t least);
int array_reserve_wide(void *items, size_t item_bytes, size_t *capacity, size_t needed, size_t least);
