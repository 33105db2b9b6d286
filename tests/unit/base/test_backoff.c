/* SPDX-License-Identifier: Apache-2.0 */
#include "base/data/backoff.h"

#include "base/cleanup.h"
#include "tests/unit/unit.h"

TEST(the_pause_doubles_until_it_reaches_the_limit)
{
    for (uint64_t first = 1; first <= 10; first++)
        for (uint64_t longest = 0; longest <= 100; longest++)
            for (uint32_t doublings = 0; doublings <= 8; doublings++)
                ck_assert_uint_eq(backoff_pause(first, doublings, longest), min(first << doublings, longest));
}

TEST(no_number_of_doublings_overflows)
{
    ck_assert_uint_eq(backoff_pause(1, 63, UINT64_MAX), 1ull << 63);
    ck_assert_uint_eq(backoff_pause(2, 63, UINT64_MAX), UINT64_MAX);
    /* Without volatile, the compiler could hide an undefined shift. */
    for (volatile uint32_t doublings = 6; doublings < 200; doublings++)
        ck_assert_uint_eq(backoff_pause(10, doublings, 500), 500);
    ck_assert_uint_eq(backoff_pause(10, UINT32_MAX, 500), 500);
}
