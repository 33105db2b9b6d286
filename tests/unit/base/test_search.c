/* SPDX-License-Identifier: Apache-2.0 */
#include "base/data/search.h"

#include <stdint.h>

#include "tests/unit/unit.h"

TEST(the_search_finds_the_first_place_for_which_the_condition_holds)
{
    for (uint32_t count = 0; count < 40; count++)
        for (uint32_t first = 0; first <= count; first++)
            ck_assert_uint_eq(search_first(i, count, i >= first), first);
}

TEST(the_search_does_not_overflow_at_the_end_of_its_type)
{
    const uint32_t count = UINT32_MAX;
    ck_assert_uint_eq(search_first(i, count, i >= UINT32_MAX - 1), UINT32_MAX - 1);
}
