/* SPDX-License-Identifier: Apache-2.0 */
/* How often a request goes to the disk for its rows. */
#include "tests/unit/meta/meta_rig.h"

static struct rig g;

TEST(a_cold_name_and_its_inode_come_in_one_trip)
{
    rig_init(&g, &(struct meta_options){0});
    const uint64_t dir = make_dir(&g, META_ROOT, "d");
    const uint64_t a = make_file(&g, dir, "a"), b = make_file(&g, dir, "b");
    rig_commit(&g);
    rig_flush(&g);
    rig_crash(&g, g.log_count);
    g.store.cold = true;
    ck_ok(SEND(&g, getattr, .inode = dir));

    ck_ok(SEND(&g, lookup, .parent = dir, .name = TEXT("a")));
    ck_assert_uint_eq(g.q.answer.lookup.attr.inode, a);
    ck_assert_uint_eq(g.rounds, 1);
    ck_ok(SEND(&g, walk, .start = dir, .path = TEXT("b")));
    ck_assert_uint_eq(g.rounds, 1);
    ck_ok(SEND(&g, getattr, .inode = b));
    ck_assert_uint_eq(g.rounds, 0);
    rig_fini(&g);
}

TEST(the_inode_that_comes_along_does_not_hide_a_newer_one)
{
    rig_init(&g, &(struct meta_options){0});
    const uint64_t dir = make_dir(&g, META_ROOT, "d"), a = make_file(&g, dir, "a");
    rig_commit(&g);
    rig_flush(&g);
    ck_ok(SEND(&g, link, .inode = a, .parent = META_ROOT, .name = TEXT("second")));
    rig_commit(&g);
    tree_evict(&g.m->tree, 1000);
    g.store.cold = true;
    for (int i = 0; i < 2; i++) {
        ck_ok(SEND(&g, lookup, .parent = dir, .name = TEXT("a")));
        ck_assert_uint_eq(g.q.answer.lookup.attr.nlink, 2);
        ck_assert_uint_eq(g.rounds > 0, i == 0);
    }
    rig_fini(&g);
}
