/* SPDX-License-Identifier: Apache-2.0 */
/* More blocks than the store's table holds. On RocksDB: not for the thread sanitizer. */
#include "tests/unit/block/block_test.h"
#include "worker/block/state/block_trust.h"

#define FILES 200 /* the smallest table has 64 */
#define BYTES 4096

static struct block_store *open_with(uint64_t memory_bytes)
{
    struct block_store_options o = test_options(256 * MIB);
    struct block_store *s;
    o.memory_bytes = memory_bytes;
    o.calm_max = 2;
    ck_ok(block_store_open(&o, &s));
    return s;
}

static void write_one(struct block_store *s, uint64_t inode)
{
    const struct block_grant g = grant_of(inode, 0, 1, 1, 0);
    char p[BYTES];
    pattern(&g.key, 0, p, sizeof(p));
    ck_ok(block_write_begin(s, &g));
    ck_ok(block_write(s, &g.key, 1, 0, p, sizeof(p)));
}

static bool is_sealed(struct block_store *s, uint64_t inode)
{
    const struct block_row_key key = block_key_chunk(inode, 0, 0);
    struct block_row_chunk row;
    ck_ok(block_index_get(s->index, &key, false, &row, sizeof(row)));
    return row.state == BLOCK_CHUNK_CHECKSUMMED;
}

static unsigned length_of(const struct list *head)
{
    unsigned n = 0;
    list_for_each (e, head)
        n++;
    return n;
}

/* A walk over all entries would follow the null pointer. */
TEST(a_cold_read_of_a_small_file_visits_only_the_neighbours_that_were_verified_since_the_last)
{
    struct block_store *s = test_new(256 * MIB);
    for (uint64_t inode = 1; inode <= FILES; inode++)
        ck_ok(fill(s, key_of(inode, 0, 1), place_of(100, 100)));
    struct block_file *f = block_find(s, 1, 0)->file;
    ck_assert_uint_eq(length_of(&f->blocks), FILES);
    block_trust_withdraw_file(s, f);
    for (uint64_t inode = 1; inode <= FILES; inode++) {
        ck_ok(check(s, key_of(inode, 0, 1), 100));
        ck_assert_uint_le(length_of(&f->trusted), 1);
        struct list *first = take(f->blocks.next);
        block_trust_withdraw_file(s, f);
        f->blocks.next = first;
        ck_assert_uint_eq(block_find(s, inode, 0)->checked, 0);
    }
    block_store_free(s);
}

TEST(written_blocks_that_have_left_memory_get_their_checksums)
{
    block_store_free(test_new(256 * MIB));
    struct block_store *s = open_with(1);
    for (uint64_t inode = 1; inode <= FILES; inode++) {
        write_one(s, inode);
        ck_ok(block_write_sync(s, inode));
    }
    for (uint64_t inode = 1, seconds = 0; inode <= FILES; inode++) {
        while (!is_sealed(s, inode) && seconds++ < FILES)
            ck_ok(block_store_maintain(s));
        ck_assert_msg(is_sealed(s, inode), "inode %llu", (unsigned long long)inode);
    }
    block_store_free(s);
}

TEST(a_block_that_is_being_written_stays_in_memory_beside_a_scan)
{
    block_store_free(test_new(256 * MIB));
    struct block_store *s = open_with(1);
    s->options.calm_max = FILES;
    write_one(s, 1);
    for (uint64_t inode = 2; inode <= FILES; inode++) {
        ck_ok(fill(s, key_of(inode, 0, 1), place_of(100, 100)));
        ck_ok(inode % 8 ? 0 : block_store_maintain(s));
        ck_assert_ptr_nonnull(block_find(s, 1, 0));
    }
    block_store_free(s);
}

TEST(fsync_after_a_kill_covers_more_blocks_than_the_table_holds)
{
    block_store_free(test_new(256 * MIB));
    pid_t child = unit_fork();
    if (child == 0) {
        struct block_store *killed = open_with(0);
        for (uint64_t inode = 1; inode <= FILES; inode++)
            write_one(killed, inode);
        _exit(0);
    }
    ck_assert_int_eq(unit_wait(child), 0);
    struct block_store *s = open_with(1);
    ck_ok(block_store_sync(s));
    ck_ok(block_write_sync(s, FILES));
    s->failed = -EIO; /* closes without syncing */
    block_store_free(s);
    block_io_boot_id = (const uint8_t *)"another boot id!";
    s = open_with(0);
    for (uint64_t inode = 1; inode <= FILES; inode++)
        ck_ok(check(s, key_of(inode, 0, 1), BYTES));
    block_store_free(s);
}

TEST(a_table_in_which_every_block_was_used_lately_is_not_busy)
{
    block_store_free(test_new(256 * MIB));
    struct block_store *s = open_with(MIB);
    const uint64_t table = s->block_pool.limit;
    ck_assert_uint_gt(table, 1024); /* than one search looks at */
    for (uint64_t inode = 1; inode <= 3 * table; inode++) {
        ck_ok(fill(s, key_of(inode, 0, 1), place_of(100, 100)));
        ck_assert(inode < table || block_find(s, inode - table / 2, 0));
    }
    block_store_free(s);
}
