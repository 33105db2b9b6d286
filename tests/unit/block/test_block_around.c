/* SPDX-License-Identifier: Apache-2.0 */
/* When segments read around. tests/system/workers/cold-samples.bats has a real disk. */
#include "base/hash.h"
#include "tests/unit/unit.h"
#include "worker/block/state/block_around.h"

#define SEGMENT_BYTES (64u << 20)
#define MEMORY_BYTES  (UINT64_C(64) << 30)
#define SEGMENTS_MAX  1024u /* fill the memory */

/* Returns how many of the shuffled misses read around. used_bytes: by each miss and the hits after it. */
static uint32_t count_around(uint32_t segments, uint32_t misses, uint32_t used_bytes)
{
    struct block_around all[SEGMENTS_MAX] = {};
    uint32_t count = 0;
    for (uint32_t i = 0; i < misses; i++) {
        struct block_around *a = &all[hash_u64(i) % segments];
        count += block_around_miss(a, i, SEGMENT_BYTES, MEMORY_BYTES);
        block_around_use(a, used_bytes, SEGMENT_BYTES);
    }
    return count;
}

TEST(a_set_that_fits_is_read_around_after_the_first_misses_of_each_segment)
{
    ck_assert_uint_eq(count_around(50, 500, 0), 0);
    ck_assert_uint_eq(count_around(50, 100000, BLOCK_AROUND_BYTES), 100000 - 50 * (BLOCK_AROUND_READS - 1));
}

TEST(a_set_of_half_the_memory_is_not_read_around)
{
    ck_assert_uint_eq(count_around(SEGMENTS_MAX / 2, 1000000, BLOCK_AROUND_BYTES), 0);
}

TEST(pages_that_never_stay_cost_one_pass_for_each_epoch)
{
    ck_assert_uint_eq(count_around(1, 3 * SEGMENT_BYTES / 16384, 16384), 3 * (SEGMENT_BYTES / BLOCK_AROUND_BYTES));
}
