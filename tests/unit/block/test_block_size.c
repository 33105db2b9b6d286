/* SPDX-License-Identifier: Apache-2.0 */
/* RocksDB inside, so not for the thread sanitizer. */
/* Somebody cuts a backing file with written data. Whatever comes next, the lost bytes never read as zeros. */
#include "tests/unit/block/block_test.h"

#define LEFT (MIB + 100)

static const struct block_key first = {.inode = 5, .version = 1}, second = {.inode = 5, .index = 1, .version = 1};

static void put(struct block_store *s, struct block_key k, uint32_t offset, uint32_t n)
{
    char *p cleanup(freep) = malloc(n);
    const struct block_grant g = grant_of(k.inode, k.index, 1, 1, 0);
    pattern(&k, offset, p, n);
    ck_ok(block_write_begin(s, &g));
    ck_ok(block_write(s, &k, 1, offset, p, n));
}

static struct block_store *written(void)
{
    struct block_store *s = test_new(64 * MIB);
    put(s, first, 0, 3 * MIB);
    return s;
}

static int cut_one(const char *path, const struct stat *st, int type, struct FTW *ftw)
{
    return type == FTW_F && strstr(path, "/files/") ? truncate(path, LEFT) : 0;
}

static void cut(void)
{
    ck_assert_int_eq(nftw(test_dir(), cut_one, 16, FTW_PHYS), 0);
}

/* Also after a restart, until it is written anew. */
static void expect_damage(struct block_store *s)
{
    for (int i = 0; i < 2; i++) {
        ck_error(check_as(s, first, first, 2 * MIB, 10), -CV_DATA_DAMAGED);
        ck_error(check_as(s, first, first, LEFT, 10), -CV_DATA_DAMAGED);
        ck_ok(check(s, first, MIB));
        s = test_reopen(s, 64 * MIB);
    }
    put(s, first, MIB, 2 * MIB);
    s = test_reopen(s, 64 * MIB);
    ck_ok(check(s, first, 3 * MIB));
    block_store_free(s);
}

TEST(a_read_notices_the_cut)
{
    struct block_store *s = written();
    cut();
    expect_damage(s);
}

TEST(a_later_write_does_not_hide_the_cut)
{
    struct block_store *s = written();
    put(s, first, 3 * MIB, 10);
    cut();
    put(s, first, 3 * MIB + 10, 10);
    expect_damage(s);
}

TEST(an_allocation_does_not_hide_the_cut)
{
    struct block_store *s = written();
    cut();
    ck_ok(block_space_change(s, &first, 1, BLOCK_ALLOCATE, 3 * MIB, MIB));
    expect_damage(s);
}

TEST(sealing_does_not_hide_the_cut)
{
    struct block_store *s = written();
    cut();
    ck_ok(block_write_seal(s, &first, 1));
    expect_damage(s);
}

TEST(an_fsync_does_not_confirm_what_was_cut)
{
    struct block_store *s = written();
    cut();
    ck_ok(block_write_sync(s, first.inode));
    ck_error(block_write_confirm(s, &first, 0, 3 * MIB), -ENODATA);
    expect_damage(s);
}

TEST(an_inspection_notices_the_cut)
{
    struct block_store *s = written();
    cut();
    ck_error(block_inspect(s, &first, 2), -CV_DATA_DAMAGED);
    expect_damage(s);
}

TEST(a_cut_during_a_reboot_is_noticed_in_blocks_that_are_not_loaded)
{
    static const uint8_t boots[2][16] = {{1}, {2}};
    block_io_boot_id = boots[0];
    struct block_store *s = written();
    put(s, second, 0, MIB);
    block_store_free(s);
    cut();
    block_io_boot_id = boots[1];
    s = test_open(64 * MIB);
    put(s, second, MIB, MIB);
    expect_damage(s);
}

/* The store of the child is never closed. */
static struct block_store *killed_after(void (*work)(struct block_store *))
{
    int status;
    (void)test_dir();
    const pid_t pid = unit_fork();
    if (pid == 0) {
        work(written());
        _exit(0);
    }
    ck_assert(waitpid(pid, &status, 0) == pid && status == 0);
    return test_open(64 * MIB);
}

static void append(struct block_store *s)
{
    put(s, first, 3 * MIB, 10);
}

static void cut_and_append(struct block_store *s)
{
    append(s);
    ck_ok(block_write_sync(s, first.inode));
    cut();
    put(s, first, 3 * MIB + 10, 10);
}

TEST(a_write_and_a_kill_do_not_hide_an_earlier_cut)
{
    expect_damage(killed_after(cut_and_append));
}

TEST(a_write_and_a_kill_do_not_hide_a_later_cut)
{
    struct block_store *s = killed_after(append);
    ck_ok(check(s, first, 3 * MIB));
    cut();
    expect_damage(s);
}

TEST(a_new_block_does_not_hide_a_cut_during_a_reboot)
{
    static const uint8_t boots[2][16] = {{1}, {2}};
    block_io_boot_id = boots[0];
    block_store_free(written());
    cut();
    block_io_boot_id = boots[1];
    struct block_store *s = test_open(64 * MIB);
    put(s, second, 0, MIB);
    expect_damage(s);
}

TEST(sealed_chunks_that_were_cut_are_no_holes_and_are_verified_again)
{
    struct block_store *s = written();
    uint32_t data, hole;
    block_store_set_verify(s, VERIFY_ONCE);
    ck_ok(block_write_seal(s, &first, 1));
    cut();
    ck_error(block_space_find(s, &first, 3 * MIB, 2 * MIB, &data, &hole, NULL), -EOPNOTSUPP);
    put(s, second, 0, MIB);
    expect_damage(s);
}

TEST(our_own_cut_is_no_damage)
{
    struct block_store *s = written();
    ck_ok(block_write_sync(s, first.inode));
    ck_ok(block_write_cut(s, first.inode, 0, 2, LEFT));
    ck_ok(block_write(s, &first, 2, LEFT + 10, "x", 1));
    s = test_reopen(s, 64 * MIB);
    ck_ok(block_write_sync(s, first.inode));
    ck_ok(block_write_confirm(s, &first, 0, LEFT + 11));
    block_store_free(s);
}
