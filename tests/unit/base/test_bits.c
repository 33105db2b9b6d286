/* SPDX-License-Identifier: Apache-2.0 */
#include "base/data/bits.h"

#include "tests/unit/unit.h"

TEST(bits_of_runs_and_of_touched_pieces_are_those_counted_one_by_one)
{
    for (uint32_t first = 0; first < 64; first++)
        for (uint32_t count = 0; count <= 64; count++) {
            uint64_t want = 0, touched = 0;
            for (uint32_t i = first; i < first + count && i < 64; i++)
                want |= 1ull << i;
            ck_assert_uint_eq(bits_run(first, count), want);
            for (uint32_t byte = 3 * first; byte < 3 * first + count; byte++)
                touched |= byte / 5 < 64 ? 1ull << byte / 5 : 0;
            ck_assert_uint_eq(bits_touched(3 * first, count, 5), touched);
        }
    ck_assert_uint_eq(bits_run(64, 0), 0);
}
