/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/unit/unit.h"

#include "base/data/rate.h"

TEST(the_delay_follows_the_bytes_the_time_and_a_changed_limit)
{
    struct rate r = {};
    ck_assert_uint_eq(rate_delay_ns(&r, 100 * NS_PER_S, 1000, 0), 0);
    rate_add(&r, 4000);
    ck_assert_uint_eq(rate_delay_ns(&r, 100 * NS_PER_S, 1000, 0), 4 * NS_PER_S);
    ck_assert_uint_eq(rate_delay_ns(&r, 101 * NS_PER_S, 1000, NS_PER_S), 2 * NS_PER_S);
    rate_refund(&r, 1000);
    ck_assert_uint_eq(rate_delay_ns(&r, 101 * NS_PER_S, 2000, 0), NS_PER_S);
    ck_assert_uint_eq(rate_delay_ns(&r, 101 * NS_PER_S, 0, 0), 0);
    ck_assert_uint_eq(rate_delay_ns(&r, 101 * NS_PER_S, 1, 0), 0); /* what passed without a limit is not owed */
}
