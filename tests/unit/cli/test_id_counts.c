/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/fsck/id_counts.h"

#include "tests/unit/unit.h"

TEST(id_counts_agree_with_an_array_in_lists_and_bitmaps)
{
    enum { CHUNK = 65536, IDS = 4 * CHUNK, STRIDE = 40503 /* odd: it meets each id once */ };
    static const uint32_t of_chunk[] = {CHUNK, 4097, 4096, 1};
    static uint8_t counts[IDS];
    const uint64_t first = 1ull << 40;
    struct id_counts c = {};
    for (uint32_t round = 1; round <= 3; round++)
        for (uint64_t i = 0; i < IDS; i++) {
            const uint32_t id = (IDS - 1 - i * STRIDE) % IDS;
            if (id % CHUNK < of_chunk[id / CHUNK] && (round == 1 || id % (100 * round) == 0)) {
                counts[id]++;
                ck_assert_int_eq(id_counts_add(&c, first + id), 0);
            }
        }
    id_counts_close(&c);
    for (uint32_t id = 0; id < IDS; id++)
        ck_assert_uint_eq(id_counts_get(&c, first + id), counts[id]);
    ck_assert_uint_eq(id_counts_get(&c, first - 1), 0);
    ck_assert_uint_eq(id_counts_get(&c, first + IDS), 0);
    ck_assert_uint_lt(c.repeated.n, 8 * 1000);
    id_counts_fini(&c);
}
