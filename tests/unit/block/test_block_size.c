/* SPDX-License-Identifier: Apache-2.0 */
/* RocksDB inside, so not for the thread sanitizer. */
/* Somebody cuts a backing file with written data. The lost bytes do not read as zeros. */

#include <limits.h>

#include "base/thread.h"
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
    put(s, first, 0, 3 * MIB);
    s = test_reopen(s, 64 * MIB);
    ck_ok(check(s, first, 3 * MIB));
    block_store_free(s);
}

TEST(a_read_notices_the_truncation)
{
    struct block_store *s = written();
    cut();
    expect_damage(s);
}

TEST(a_later_write_does_not_hide_the_truncation)
{
    struct block_store *s = written();
    put(s, first, 3 * MIB, 10);
    cut();
    put(s, first, 3 * MIB + 10, 10);
    expect_damage(s);
}

TEST(an_allocation_does_not_hide_the_truncation)
{
    struct block_store *s = written();
    cut();
    ck_ok(block_space_change(s, &first, 1, BLOCK_ALLOCATE, 3 * MIB, MIB));
    expect_damage(s);
}

TEST(checksumming_does_not_hide_the_truncation)
{
    struct block_store *s = written();
    cut();
    ck_ok(block_write_checksum(s, &first, 1));
    expect_damage(s);
}

TEST(an_fsync_does_not_confirm_what_was_truncated)
{
    struct block_store *s = written();
    cut();
    ck_ok(block_write_sync(s, first.inode));
    ck_error(block_write_confirm(s, &first, 0, 3 * MIB), -ENODATA);
    expect_damage(s);
}

TEST(an_inspection_notices_the_truncation)
{
    struct block_store *s = written();
    cut();
    ck_error(block_inspect(s, &first, 2), -CV_DATA_DAMAGED);
    expect_damage(s);
}

TEST(a_truncation_during_a_reboot_is_noticed_in_blocks_that_are_not_loaded)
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
static void die_after(void (*work)(struct block_store *))
{
    int status;
    (void)test_dir();
    const pid_t pid = unit_fork();
    if (pid == 0) {
        work(written());
        _exit(0);
    }
    ck_assert(waitpid(pid, &status, 0) == pid && status == 0);
}

static struct block_store *killed_after(void (*work)(struct block_store *))
{
    die_after(work);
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

TEST(a_write_and_a_kill_do_not_hide_an_earlier_truncation)
{
    expect_damage(killed_after(cut_and_append));
}

TEST(a_write_and_a_kill_do_not_hide_a_later_truncation)
{
    struct block_store *s = killed_after(append);
    ck_ok(check(s, first, 3 * MIB));
    cut();
    expect_damage(s);
}

TEST(a_new_block_does_not_hide_a_truncation_during_a_reboot)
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

TEST(checksummed_chunks_that_were_truncated_are_no_holes_and_are_verified_again)
{
    struct block_store *s = written();
    uint32_t data, hole;
    block_store_set_verify(s, VERIFY_ONCE);
    ck_ok(block_write_checksum(s, &first, 1));
    cut();
    ck_error(block_space_find(s, &first, 3 * MIB, 2 * MIB, &data, &hole, NULL), -EOPNOTSUPP);
    put(s, second, 0, MIB);
    expect_damage(s);
}

TEST(our_own_truncation_is_no_damage)
{
    struct block_store *s = written();
    ck_ok(block_write_sync(s, first.inode));
    ck_ok(block_write_truncate(s, first.inode, 0, 2, LEFT));
    ck_ok(block_write(s, &first, 2, LEFT + 10, "x", 1));
    s = test_reopen(s, 64 * MIB);
    ck_ok(block_write_sync(s, first.inode));
    ck_ok(block_write_confirm(s, &first, 0, LEFT + 11));
    block_store_free(s);
}

/* ---- the cut comes in the middle of a call ---- */

static enum block_io_op cut_before;

static int cut_once(enum block_io_op op)
{
    if (op == cut_before) {
        block_io_hook = NULL;
        cut();
    }
    return 0;
}

static void cut_at_next(enum block_io_op op)
{
    cut_before = op;
    block_io_hook = cut_once;
}

/* ---- chunks that lose their CRCs ---- */

static struct block_store *cached(void)
{
    struct block_store *s = test_new(64 * MIB);
    struct block_grant g = grant_of(5, 0, 2, 1, 2 * MIB);
    g.base_version = 1;
    g.base_length = 2 * MIB;
    block_store_set_verify(s, VERIFY_ONCE);
    ck_ok(fill(s, first, place_of(2 * MIB, 2 * MIB)));
    ck_ok(block_write_begin(s, &g));
    return s;
}

TEST(a_cached_chunk_that_was_truncated_is_fetched_before_a_write)
{
    struct block_store *s = cached();
    const struct block_key k = key_of(5, 0, 2);
    cut();
    ck_error(block_write(s, &k, 1, 2 * MIB - 1, "x", 1), -ENODATA);
    block_store_free(s);
}

TEST(a_truncation_while_a_cached_chunk_is_opened_is_noticed)
{
    struct block_store *s = cached();
    const struct block_key k = key_of(5, 0, 2);
    cut_at_next(BLOCK_IO_INDEX_SYNC);
    ck_ok(block_write(s, &k, 1, 2 * MIB - 1, "x", 1));
    ck_error(check_as(s, k, first, LEFT, 10), -CV_DATA_DAMAGED);
    block_store_free(s);
}

/* ---- a hole at the end ---- */

static void write_into_hole(struct block_store *s)
{
    const struct block_grant g = grant_of(5, 1, 1, 1, 3 * MIB);
    ck_ok(block_write_begin(s, &g));
    ck_ok(block_write_sync(s, 5));
    put(s, second, MIB + 7, 1000);
}

TEST(a_kill_alone_keeps_a_hole_and_what_was_written_into_it)
{
    struct block_store *s = killed_after(write_into_hole);
    char byte = 1;
    ck_ok(check_as(s, second, second, MIB + 7, 1000));
    ck_assert(block_read(s, &second, 2 * MIB - 1, &byte, 1) == 1 && !byte);
    block_store_free(s);
}

/* ---- the size of the file ---- */

static struct stat file;
static char file_path[PATH_MAX];

static int stat_one(const char *path, const struct stat *st, int type, struct FTW *ftw)
{
    if (type == FTW_F && strstr(path, "/files/")) {
        file = *st;
        snprintf(file_path, sizeof(file_path), "%s", path);
    }
    return 0;
}

static off_t file_size(void)
{
    ck_ok(nftw(test_dir(), stat_one, 16, FTW_PHYS));
    return file.st_size;
}

TEST(a_file_that_is_being_written_has_its_true_size)
{
    struct block_store *s = written();
    ck_assert_int_eq(file_size(), 3 * MIB);
    put(s, second, 0, 10);
    ck_assert_int_eq(file_size(), TEST_BLOCK + 10);
    block_store_free(s);
}

static void sync_and_append(struct block_store *s)
{
    ck_ok(block_write_sync(s, first.inode));
    append(s);
}

/* As a worker of 0.5 leaves it. size: of the file; a copy to a file system with smaller files ends after the last
 * page. */
static void pad(off_t size)
{
    char path[PATH_MAX];
    struct block_index *index;
    struct block_row_block row;
    struct block_row_key key = block_key_block(BLOCK_ROW_BLOCK, first.inode, 0);
    struct block_batch *batch cleanup(block_batch_free_p) = block_batch_new();
    snprintf(path, sizeof(path), "%s/index", test_dir());
    ck_ok(block_index_open(path, BLOCK_INDEX_OPEN, MIB, &index));
    ck_ok(block_index_get(index, &key, false, &row, sizeof(row)));
    key = block_key_u64(BLOCK_ROW_PADDING, row.file_id);
    struct block_row_padding padding = {.inode = first.inode, .size = 1ull << 40};
    block_batch_put(batch, &key, &padding, sizeof(padding));
    ck_ok(block_index_write(index, batch, true));
    block_index_free(index);
    (void)file_size();
    ck_ok(truncate(file_path, size));
}

TEST(a_padded_file_and_its_copies_open_with_all_that_a_kill_left)
{
    const off_t sizes[] = {1ll << 40, 3 * MIB + 4 * KIB, 3 * MIB + 10};
    die_after(sync_and_append);
    for (size_t i = 0; i < array_size(sizes); i++) {
        pad(sizes[i]);
        struct block_store *s = test_open(64 * MIB);
        ck_assert_int_eq(file_size(), 3 * MIB + 10);
        ck_ok(check(s, first, 3 * MIB + 10));
        block_store_free(s);
    }
}

TEST(a_padded_file_that_was_truncated_is_damaged)
{
    die_after(sync_and_append);
    pad(LEFT);
    expect_damage(test_open(64 * MIB));
}

/* ---- many threads ---- */

#define THREADS 4

static struct block_store *raced;

/* All around the end of the file, with many zeros. */
static void *change_at_random(void *arg)
{
    struct prng *chance = arg;
    for (int i = 0; i < 20000; i++) {
        if (i % 500 == 0)
            (void)block_write_checksum(raced, &first, 1);
        char p[300] = {};
        const uint32_t offset = prng_below(chance, 1000) + (uint32_t)i / 8, n = 1 + prng_below(chance, sizeof(p));
        const uint32_t what = prng_below(chance, 100);
        p[prng_below(chance, n)] = (char)prng_below(chance, 2);
        if (what < 3)
            ck_ok(block_space_change(raced, &first, 1, what ? BLOCK_PUNCH : BLOCK_ZERO, offset, n));
        else if (what < 20)
            ck_assert_int_ge(block_read(raced, &first, offset, p, n), 0);
        else
            ck_ok(block_write(raced, &first, 1, offset, p, n));
    }
    return NULL;
}

TEST(a_fill_hides_no_truncation_of_a_file_that_is_only_cached)
{
    struct block_store *s = test_new(64 * MIB);
    for (uint64_t restarts = 0; restarts < 2; restarts++) {
        const struct block_key early = key_of(5 + restarts, 0, 1), late = key_of(5 + restarts, 1, 1);
        const struct block_shape shape = place_of(2 * MIB, 1000 * (uint64_t)MIB);
        ck_ok(fill(s, early, shape));
        s = restarts ? test_reopen(s, 64 * MIB) : s;
        block_store_set_verify(s, VERIFY_ONCE);
        ck_ok(check(s, early, 2 * MIB));
        cut();
        ck_ok(fill(s, late, shape));
        ck_error(check_as(s, early, early, LEFT, 10), -ENODATA);
        ck_ok(check(s, late, 2 * MIB));
    }
    block_store_free(s);
}

TEST_TIMEOUT(our_own_zeros_are_never_taken_for_a_truncation, 120)
{
    pthread_t threads[THREADS];
    struct prng chances[THREADS];
    raced = test_new(64 * MIB);
    put(raced, first, 0, 10);
    for (int i = 0; i < THREADS; i++) {
        chances[i].state = (uint64_t)i;
        ck_ok(thread_spawn("writer", 0, change_at_random, &chances[i], &threads[i]));
    }
    for (int i = 0; i < THREADS; i++)
        pthread_join(threads[i], NULL);
    ck_assert_uint_eq(status_of(raced).damaged_chunks, 0);
    block_store_free(raced);
}
