/* SPDX-License-Identifier: Apache-2.0 */
#include "base/array.h"

#include <errno.h>
#include <stdlib.h>

#include "tests/unit/fail_malloc.h"
#include "tests/unit/unit.h"

TEST(an_array_starts_at_its_least_capacity_then_doubles_and_keeps_its_items)
{
    uint64_t *items = NULL;
    uint32_t capacity = 0;
    for (uint32_t count = 0; count < 20; count++) {
        ck_assert_int_eq(array_reserve(&items, &capacity, count + 1, 5), 0);
        ck_assert_uint_eq(capacity, count < 5 ? 5 : count < 10 ? 10 : 20);
        items[count] = count;
    }
    for (uint32_t i = 0; i < 20; i++)
        ck_assert_uint_eq(items[i], i);
    free(items);
}

TEST(an_array_gets_what_it_needs_if_doubling_is_not_enough)
{
    uint64_t *items = NULL;
    size_t capacity = 0;
    ck_assert_int_eq(array_reserve(&items, &capacity, 0, 4), 0);
    ck_assert_ptr_null(items);
    ck_assert_int_eq(array_reserve(&items, &capacity, 7, 4), 0);
    ck_assert_uint_eq(capacity, 7);
    ck_assert_int_eq(array_reserve(&items, &capacity, 100, 4), 0);
    ck_assert_uint_eq(capacity, 100);
    ck_assert_int_eq(array_reserve(&items, &capacity, 100, 4), 0);
    ck_assert_uint_eq(capacity, 100);
    free(items);
}

TEST(a_capacity_that_its_type_cannot_hold_is_refused)
{
    char *items = NULL;
    uint32_t narrow = 0;
    ck_assert_int_eq(array_reserve(&items, &narrow, UINT32_MAX + 1ul, 4), -ENOMEM);
    ck_assert_uint_eq(narrow, 0);
    narrow = 1u << 31;
    ck_assert_int_eq(array_reserve(&items, &narrow, narrow + 1, 4), -ENOMEM);
    ck_assert_uint_eq(narrow, 1u << 31);
    size_t wide = SIZE_MAX / 2 + 1;
    ck_assert_int_eq(array_reserve(&items, &wide, wide + 1, 4), -ENOMEM);
    ck_assert_ptr_null(items);
}

/* A sanitizer has its own allocator, which ends the program at an overflow. */
#ifdef FAIL_MALLOC
TEST(a_size_in_bytes_that_overflows_is_refused)
{
    uint64_t *items = NULL;
    size_t capacity = 0;
    ck_assert_int_eq(array_reserve(&items, &capacity, SIZE_MAX / sizeof(*items) + 2, 4), -ENOMEM);
    ck_assert_ptr_null(items);
}

TEST(an_array_is_unchanged_if_memory_runs_out)
{
    uint64_t *items = NULL;
    uint32_t capacity = 0;
    ck_assert_int_eq(array_reserve(&items, &capacity, 1, 4), 0);
    const uint64_t *before = items;
    fail_malloc_at = 1;
    int r = array_reserve(&items, &capacity, 5, 4);
    ck_assert(!fail_malloc_over());
    ck_assert_int_eq(r, -ENOMEM);
    ck_assert_ptr_eq(items, before);
    ck_assert_uint_eq(capacity, 4);
    free(items);
}
#endif
