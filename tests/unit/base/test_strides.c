/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/unit/unit.h"

#include "base/data/strides.h"

#define COLUMN (UINT64_C(512) << 10)

static uint64_t start_of(uint32_t range)
{
    static const uint64_t columns[] = {2, 7, 13};
    return (range / 3 * 16 + columns[range % 3]) * COLUMN;
}

TEST(three_columns_are_predicted_from_the_fifth_range_after_the_footer_and_beyond_the_ring)
{
    struct strides s = {};
    uint64_t start, end;
    ck_assert(!strides_add(&s, 9999 * COLUMN, 10000 * COLUMN));
    for (uint32_t range = 0; range < 3 * STRIDES_RANGES; range++) {
        const uint64_t middle = start_of(range) + COLUMN / 2;
        ck_assert_int_eq(strides_add(&s, start_of(range), middle), range >= 4);
        for (uint32_t n = 1; range >= 4 && n < 8; n++) {
            ck_assert(strides_predict(&s, n, &start, &end));
            ck_assert_uint_eq(start, start_of(range + n));
            ck_assert_uint_eq(end, start + COLUMN);
        }
        ck_assert(!strides_add(&s, middle, middle + COLUMN / 2));
    }
    ck_assert(!strides_add(&s, 0, COLUMN));
    ck_assert(!strides_predict(&s, 1, &start, &end));
}

TEST(a_stream_and_jumps_that_do_not_repeat_have_no_pattern)
{
    struct strides stream = {}, jumps = {};
    for (uint64_t n = 0; n < 100; n++) {
        ck_assert(!strides_add(&stream, n * COLUMN, (n + 1) * COLUMN));
        ck_assert(!strides_add(&jumps, n * n * COLUMN, (n * n + 1) * COLUMN));
    }
    ck_assert_uint_eq(jumps.earned, 100 * COLUMN);
}
