/* SPDX-License-Identifier: Apache-2.0 */
/* How often a request goes to the disk for its rows. */
#include "tests/unit/meta/meta_rig.h"

static struct rig g;

TEST(a_cold_name_and_its_inode_come_in_one_trip)
{
    rig_init(&g, &(struct meta_options){});
    const uint64_t dir = make_dir(&g, META_ROOT, "d");
    const uint64_t a = make_file(&g, dir, "a"), b = make_file(&g, dir, "b");
    rig_commit(&g);
    rig_flush(&g);
    rig_crash(&g, g.log_count);
    g.store.cold = true;
    ck_ok(SEND(&g, getattr, .inode = dir));

    ck_ok(SEND(&g, lookup, .parent = dir, .name = TEXT("a")));
    ck_assert_uint_eq(g.q.response.lookup.attr.inode, a);
    ck_assert_uint_eq(g.rounds, 1);
    ck_ok(SEND(&g, walk, .start = dir, .path = TEXT("b")));
    ck_assert_uint_eq(g.rounds, 1);
    ck_ok(SEND(&g, getattr, .inode = b));
    ck_assert_uint_eq(g.rounds, 0);
    rig_fini(&g);
}

TEST(the_inode_that_comes_along_does_not_hide_a_newer_one)
{
    rig_init(&g, &(struct meta_options){});
    const uint64_t dir = make_dir(&g, META_ROOT, "d"), a = make_file(&g, dir, "a");
    rig_commit(&g);
    rig_flush(&g);
    ck_ok(SEND(&g, link, .inode = a, .parent = META_ROOT, .name = TEXT("second")));
    rig_commit(&g);
    tree_evict(&g.m->tree, 1000);
    g.store.cold = true;
    for (int i = 0; i < 2; i++) {
        ck_ok(SEND(&g, lookup, .parent = dir, .name = TEXT("a")));
        ck_assert_uint_eq(g.q.response.lookup.attr.nlink, 2);
        ck_assert_uint_eq(g.rounds > 0, i == 0);
    }
    rig_fini(&g);
}

static uint64_t ids_covered;

/* RocksDB steps through deleted rows until it finds a live one, or the prefix ends. */
static int covering_scan(void *context, enum meta_family family, struct text prefix, struct text from, bool memory,
                         bool (*each)(void *arg, struct text key, struct text value), void *arg)
{
    uint8_t last[8];
    memset(last, 0xff, sizeof(last));
    memcpy(last, prefix.p, prefix.n);
    ids_covered += min(get_be64(last) - get_be64(from.p), (uint64_t)UINT32_MAX) + 1;
    return store_scan(context, family, prefix, from, memory, each, arg);
}

/* Of the wanted inodes the first ones are there, each with its key as its value. */
static void fetch_inodes(uint64_t first, uint32_t wanted, uint32_t there)
{
    struct store store = {};
    struct meta_request q;
    meta_request_init(&q);
    for (uint32_t i = 0; i < wanted; i++) {
        uint8_t bytes[META_KEY_MAX];
        const struct text key = key_of(bytes, meta_key_inode(first + i, bytes));
        ck_error(need_row(&(struct run){.q = &q}, META_TABLE_inode, key), -CV_NOT_PREPARED);
        if (i < there)
            store_put(&store, META_TABLE_inode, key, key);
    }
    ids_covered = 0;
    ck_ok(meta_fetch(&(struct meta_base){&store, store_get, covering_scan}, &q, false));
    for (uint32_t i = 0; i < wanted; i++) {
        const struct meta_need *n = &q.needs[i];
        ck_assert(n->done && n->absent == (i >= there));
        ck_assert(n->absent || get_be64(q.store.p + n->value_at) == first + i);
    }
    ck_assert_uint_eq(store.gets, wanted - there);
    ck_assert_uint_le(store.scans, wanted / 256 + 2);
    ck_assert_uint_lt(ids_covered, wanted + 256);
    meta_request_fini(&q);
    store_free(&store);
}

TEST(near_inodes_come_as_a_range_that_ends_near_the_last_although_they_are_gone)
{
    for (unsigned bits = 8; bits <= 40; bits += 8)
        for (uint32_t there = 0; there <= 500; there += 250)
            fetch_inodes((1ull << bits) - 100, 500, there);
}
