/* SPDX-License-Identifier: Apache-2.0 */
#include <errno.h>
#include <stdio.h>

#include "auth/id_map_text.h"
#include "base/cleanup.h"
#include "tests/unit/unit.h"
#include "wire/id_map.h"

static struct text text_in(const struct buf *b)
{
    return (struct text){(const char *)b->p, (uint32_t)b->n};
}

TEST(ranges_map_both_ways_up_to_their_ends)
{
    struct buf map cleanup(buf_fini) = {}, text cleanup(buf_fini) = {};
    uint32_t id = 0;
    ck_assert_int_eq(id_map_parse(&map, ID_USER, "0:100000:1000,4294967290:5:5"), 0);
    ck_assert(id_map_to_cluster(text_in(&map), ID_USER, 999, &id) && id == 100999);
    ck_assert(id_map_to_client(text_in(&map), ID_USER, 9, &id) && id == UINT32_MAX - 1);
    ck_assert(!id_map_to_cluster(text_in(&map), ID_USER, 1000, &id));
    ck_assert(!id_map_to_cluster(text_in(&map), ID_USER, UINT32_MAX, &id));
    ck_assert(!id_map_to_client(text_in(&map), ID_USER, 99999, &id));
    ck_assert(!id_map_to_cluster(text_in(&map), ID_GROUP, 0, &id));
    ck_assert_uint_eq(id, UINT32_MAX - 1);
    ck_assert_int_eq(id_map_complete(&map), 0);
    ck_assert_int_eq(id_map_complete(&map), 0);
    ck_assert_int_eq(id_map_format(text_in(&map), ID_GROUP, &text), 0);
    ck_assert(text_equal(text_in(&text), TEXT("0:100000:1000,4294967290:5:5")));
}

TEST(bad_overlapping_and_too_many_ranges_are_refused)
{
    static const char *const bad[] = {
        "",       "1",      "1:2",    "1:2:",           "1:2:0",          "-1:2:3",
        "1: 2:3", "1:2:3x", "1:2:3,", "4294967295:1:1", "1:4294967290:6", "1:2:99999999999"};
    struct buf map cleanup(buf_fini) = {};
    char one[32];
    for (size_t i = 0; i < array_size(bad); i++, map.n = 0)
        ck_assert_msg(id_map_parse(&map, ID_USER, bad[i]) == -EINVAL, "'%s'", bad[i]);
    for (unsigned i = 0; i <= ID_RANGES_MAX; i++) {
        snprintf(one, sizeof(one), "%u:%u:10", 10 * i, 5000 + 10 * i);
        ck_assert_int_eq(id_map_parse(&map, ID_USER, one), i < ID_RANGES_MAX ? 0 : -E2BIG);
    }
    ck_assert_int_eq(id_map_parse(&map, ID_GROUP, "10:20:10"), 0);
    ck_assert_int_eq(id_map_parse(&map, ID_GROUP, "19:30:1"), -EEXIST);
    ck_assert_int_eq(id_map_parse(&map, ID_GROUP, "20:11:10"), -EEXIST);
}
