/* SPDX-License-Identifier: Apache-2.0 */
/* The tree in which hosts feed each other a block. */
#include "tests/unit/unit.h"

#include "worker/fill/reader_trees.h"

#define HOSTS 500

TEST(five_hundred_hosts_are_nine_steps_deep_and_nobody_feeds_more_than_two)
{
    const struct rec_block b = {.inode = 1, .version = 1, .base_version = 1, .base_length = 64u << 20};
    unsigned depth[HOSTS + 1] = {}, children[HOSTS + 1] = {}; /* 0: the owner */
    struct reader_trees *t;
    ck_ok(reader_trees_new(&t));
    for (uint64_t host = 1; host <= HOSTS; host++) {
        ck_assert_int_eq(reader_trees_read(t, &b, host, 1, 1), host > 2);
        const uint64_t parent = reader_trees_join(t, &b, host, 1);
        ck_assert_uint_lt(parent, host); /* so no two wait for each other */
        ck_assert_uint_eq(reader_trees_join(t, &b, host, 1), parent);
        depth[host] = depth[parent] + 1;
        children[parent]++;
        ck_assert_uint_le(depth[host], 9);
        ck_assert_uint_le(children[parent], parent ? 2 : 1);
    }
    reader_trees_free(t);
}
