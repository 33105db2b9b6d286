/* SPDX-License-Identifier: Apache-2.0 */
/* RocksDB inside, so not for the thread sanitizer. */
/* Somebody cuts a backing file with written data. Whatever comes next, the lost bytes never read as zeros. */
#include <sys/resource.h>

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

static off_t cut_size = LEFT;

static int cut_one(const char *path, const struct stat *st, int type, struct FTW *ftw)
{
    return type == FTW_F && strstr(path, "/files/") ? truncate(path, cut_size) : 0;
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
        const int r = check(s, first, MIB);
        ck_assert(r == 0 || (r == -CV_DATA_DAMAGED && !test_unpadded));
        s = test_reopen(s, 64 * MIB);
    }
    put(s, first, 0, 3 * MIB);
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

/* ---- the cut comes after the store's last look at the size ---- */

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

TEST(an_append_under_way_does_not_hide_the_cut)
{
    struct block_store *s = written();
    put(s, first, 3 * MIB, 10);
    cut_at_next(BLOCK_IO_WRITE);
    put(s, first, 3 * MIB + 10, 10);
    expect_damage(s);
}

TEST(an_overwrite_of_the_end_under_way_does_not_hide_the_cut)
{
    struct block_store *s = written();
    cut_at_next(BLOCK_IO_WRITE);
    put(s, first, 3 * MIB - 100, 100);
    expect_damage(s);
}

TEST(an_overwrite_in_the_lost_part_does_not_hide_what_lies_below_it)
{
    struct block_store *s = written();
    cut_at_next(BLOCK_IO_WRITE);
    ck_ok(block_write(s, &first, 1, 2 * MIB + 500, "x", 1));
    expect_damage(s);
}

TEST(a_write_to_another_block_under_way_does_not_hide_the_cut)
{
    struct block_store *s = written();
    put(s, second, 0, 10);
    cut_at_next(BLOCK_IO_WRITE);
    put(s, second, 10, 10);
    expect_damage(s);
}

TEST(an_allocation_under_way_does_not_hide_the_cut)
{
    struct block_store *s = written();
    cut_at_next(BLOCK_IO_ALLOCATE);
    ck_ok(block_space_change(s, &first, 1, BLOCK_ALLOCATE, 3 * MIB, MIB));
    expect_damage(s);
}

TEST(a_fill_under_way_does_not_hide_the_cut)
{
    struct block_store *s = written();
    cut_at_next(BLOCK_IO_WRITE);
    const int r = fill(s, second, place_of(MIB, TEST_BLOCK + MIB));
    ck_assert(r == 0 || r == -CV_BUSY);
    expect_damage(s);
}

TEST(a_cut_of_one_byte_under_an_append_is_noticed)
{
    struct block_store *s = written();
    char byte;
    ck_ok(block_write(s, &first, 1, 3 * MIB, "ab", 2));
    cut_size = 3 * MIB + 1;
    cut_at_next(BLOCK_IO_WRITE);
    ck_ok(block_write(s, &first, 1, 3 * MIB + 2, "c", 1));
    ck_error(block_read(s, &first, 3 * MIB + 1, &byte, 1), -CV_DATA_DAMAGED);
    block_store_free(s);
}

TEST(zeros_and_holes_at_the_end_do_not_hide_a_cut_under_a_write)
{
    static const char zeros[5000];
    const struct block_key far = {.inode = 5, .index = 100000, .version = 1};
    const struct block_grant g = grant_of(far.inode, far.index, 1, 1, 0);
    struct block_store *s = written();
    ck_ok(block_write_begin(s, &g));
    ck_ok(block_write(s, &far, 1, 0, zeros, sizeof(zeros)));
    s = test_reopen(s, 64 * MIB);
    ck_ok(block_write_prepare(s, &far, 1, sizeof(zeros), NULL, sizeof(zeros)));
    cut_at_next(BLOCK_IO_WRITE);
    ck_ok(block_write(s, &far, 1, sizeof(zeros), zeros, sizeof(zeros)));
    expect_damage(s);
}

static void append_under_cut(struct block_store *s)
{
    append(s);
    cut_at_next(BLOCK_IO_WRITE);
    put(s, first, 3 * MIB + 10, 10);
}

TEST(a_cut_under_a_write_stays_known_after_a_kill)
{
    expect_damage(killed_after(append_under_cut));
}

/* The write is in the file, and the store has had no chance to look at anything. */
static void die_in_write_after_cut(struct block_store *s)
{
    struct block_write w;
    append(s);
    ck_ok(block_write_sync(s, first.inode));
    ck_ok(block_write_start(s, &first, 1, 3 * MIB + 10, 1, &w));
    cut();
    ck_ok(block_io_write(w.fd, "x", 1, w.fd_offset));
}

TEST(a_kill_in_the_write_that_follows_a_cut_does_not_hide_it)
{
    expect_damage(killed_after(die_in_write_after_cut));
}

TEST(nor_does_a_reboot_in_that_write)
{
    static const uint8_t boot[16] = {1};
    die_after(die_in_write_after_cut);
    block_io_boot_id = boot;
    expect_damage(test_open(64 * MIB));
}

TEST(many_written_zeros_at_the_end_do_not_hide_a_cut_under_a_write)
{
    static const char zeros[200 * KIB];
    struct block_store *s = written();
    ck_ok(block_write(s, &first, 1, 3 * MIB, zeros, sizeof(zeros)));
    s = test_reopen(s, 64 * MIB);
    cut_at_next(BLOCK_IO_WRITE);
    put(s, first, 3 * MIB + sizeof(zeros), 10);
    expect_damage(s);
}

TEST(a_later_block_does_not_hide_that_an_unsynced_end_was_cut_while_the_store_was_down)
{
    char byte;
    die_after(append);
    cut();
    struct block_store *s = test_open(64 * MIB);
    put(s, second, 0, 10);
    s = test_reopen(s, 64 * MIB);
    ck_assert_int_le(block_read(s, &first, 2 * MIB, &byte, 1), 0);
    const struct block_grant g = grant_of(first.inode, 0, 1, 1, 3 * MIB + 10);
    ck_ok(block_write_begin(s, &g));
    expect_damage(s);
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

TEST(a_cached_chunk_that_was_cut_is_fetched_before_a_write)
{
    struct block_store *s = cached();
    const struct block_key k = key_of(5, 0, 2);
    cut();
    ck_error(block_write(s, &k, 1, 2 * MIB - 1, "x", 1), -ENODATA);
    block_store_free(s);
}

TEST(a_cut_while_a_cached_chunk_is_opened_is_noticed)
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

static void write_into_hole_and_cut(struct block_store *s)
{
    write_into_hole(s);
    cut_size = TEST_BLOCK + MIB + 100;
    cut();
}

TEST(a_cut_of_what_was_written_into_a_hole_just_before_a_kill_is_noticed)
{
    struct block_store *s = killed_after(write_into_hole_and_cut);
    ck_error(check_as(s, second, second, MIB + 100, 10), -CV_DATA_DAMAGED);
    block_store_free(s);
}

/* ---- the padding ---- */

static struct stat file;

static int stat_one(const char *path, const struct stat *st, int type, struct FTW *ftw)
{
    file = type == FTW_F && strstr(path, "/files/") ? *st : file;
    return 0;
}

static off_t file_size(void)
{
    ck_ok(nftw(test_dir(), stat_one, 16, FTW_PHYS));
    return file.st_size;
}

TEST(a_sealed_file_gets_its_true_size_and_is_not_verified_again)
{
    struct block_store *s = written();
    block_store_set_verify(s, VERIFY_ONCE);
    put(s, second, 0, 10);
    ck_ok(block_write_seal(s, &second, 1));
    ck_ok(block_store_maintain(s));
    ck_assert_int_gt(file_size(), 1ll << 40);
    ck_ok(block_write_seal(s, &first, 1));
    ck_ok(block_store_maintain(s));
    ck_assert_int_eq(file_size(), TEST_BLOCK + 10);
    put(s, second, 10, 10);
    ck_assert_int_eq(file_size(), presence_of(s, 5, 0).padding);
    ck_ok(check(s, first, 3 * MIB));
    ck_assert_uint_eq(status_of(s).verified_bytes, 0);
    block_store_free(s);
}

TEST(the_end_of_the_padding_does_not_hide_a_cut)
{
    struct block_store *s = written();
    uint32_t data, hole;
    block_store_set_verify(s, VERIFY_ONCE);
    cut_at_next(BLOCK_IO_CUT);
    ck_ok(block_store_seal_all(s));
    ck_assert_int_eq(file_size(), 3 * MIB);
    ck_error(block_space_find(s, &first, 3 * MIB, 2 * MIB, &data, &hole, NULL), -EOPNOTSUPP);
    expect_damage(s);
}

TEST(nor_does_its_beginning)
{
    struct block_store *s = written();
    block_store_set_verify(s, VERIFY_ONCE);
    ck_ok(block_store_seal_all(s));
    cut_at_next(BLOCK_IO_CUT);
    ck_error(block_write(s, &first, 1, 2 * MIB + 500, "x", 1), -CV_DATA_DAMAGED);
    expect_damage(s);
}

static void seal_and_append(struct block_store *s)
{
    ck_ok(block_store_seal_all(s));
    append(s);
}

TEST(a_power_cut_that_takes_the_padding_is_no_damage)
{
    static const uint8_t boot[16] = {1};
    die_after(seal_and_append);
    cut_size = 3 * MIB;
    cut();
    block_io_boot_id = boot;
    struct block_store *s = test_open(64 * MIB);
    append(s);
    ck_ok(check(s, first, 3 * MIB + 10));
    block_store_free(s);
}

static void end_blocks_in_zeros(struct block_store *s)
{
    const struct block_key third = key_of(5, 2, 1), fourth = key_of(5, 3, 1);
    ck_ok(block_write(s, &first, 1, 3 * MIB, "x\0", 3));
    put(s, second, 0, 10);
    ck_ok(block_write(s, &second, 1, 8, "\0", 2));
    put(s, third, 0, 10);
    ck_ok(block_space_change(s, &third, 1, BLOCK_PUNCH, 5, 5));
    put(s, fourth, 20, 10);
    ck_ok(block_write_cut(s, 5, 3, 2, 10));
}

TEST(a_kill_keeps_the_length_of_blocks_that_end_in_zeros)
{
    struct block_store *s = killed_after(end_blocks_in_zeros);
    for (uint32_t index = 0; index < 4; index++)
        ck_assert_uint_eq(presence_of(s, 5, index).length, index ? 10 : 3 * MIB + 3);
    block_store_free(s);
}

TEST(the_padding_keeps_within_the_limit_for_file_sizes)
{
    const struct block_grant g = grant_of(5, 63, 1, 1, 0);
    ck_ok(setrlimit(RLIMIT_FSIZE, &(struct rlimit){256 * MIB, 256 * MIB}));
    struct block_store *s = written();
    ck_assert_int_eq(file_size(), 256 * MIB);
    ck_ok(block_write_begin(s, &g));
    ck_error(block_write(s, &g.key, 1, TEST_BLOCK - 1, "x", 1), -EFBIG);
    cut();
    expect_damage(s);
}

TEST(below_its_feature_level_a_file_keeps_its_size_and_a_write_looks_first)
{
    test_unpadded = true;
    struct block_store *s = written();
    ck_assert_int_eq(file_size(), 3 * MIB);
    cut_and_append(s);
    expect_damage(s);
}

static void allow_padding_and_append(struct block_store *s)
{
    ck_ok(block_write(s, &first, 1, 3 * MIB, "", 1));
    block_store_allow_padding(s);
    put(s, second, 0, 10);
}

TEST(a_file_is_padded_under_its_writer_and_the_store_remembers_that_it_may_pad)
{
    test_unpadded = true;
    struct block_store *s = killed_after(allow_padding_and_append);
    ck_assert_uint_eq(presence_of(s, 5, 0).length, 3 * MIB + 1);
    ck_ok(block_store_seal_all(s));
    s = test_reopen(s, 64 * MIB);
    append(s);
    ck_assert_int_gt(file_size(), 1ll << 40);
    ck_ok(check(s, first, 3 * MIB + 10));
    block_store_free(s);
}

/* ---- many threads ---- */

#define THREADS 4
#define PIECE   (24 * KIB + 1)
#define PIECES  (TEST_BLOCK / PIECE)

static struct {
    struct block_store *store;
    struct block_key key;
    _Atomic uint32_t next, ended;
    _Atomic bool is_acknowledged[PIECES];
} race;

static void *append_pieces(void *arg)
{
    static _Thread_local char p[PIECE];
    for (uint32_t i; (i = race.next++) < PIECES;) {
        pattern(&race.key, i * PIECE, p, PIECE);
        const int r = block_write(race.store, &race.key, 1, i * PIECE, p, PIECE);
        ck_assert_msg(r == 0 || r == -CV_DATA_DAMAGED, "write: %s", cv_error_name(r));
        race.is_acknowledged[i] = r == 0;
    }
    race.ended++;
    return NULL;
}

static void check_acknowledged(void)
{
    for (uint32_t i = 0; i < PIECES; i++) {
        const int r = race.is_acknowledged[i] ? check_as(race.store, race.key, race.key, i * PIECE, PIECE) : 0;
        ck_assert_msg(r == 0 || r == -CV_DATA_DAMAGED || r == -CV_BUSY, "read: %s", cv_error_name(r));
    }
}

static void *cut_and_go_on(void *arg)
{
    while (race.next < PIECES / 2)
        sched_yield();
    cut();
    return append_pieces(arg);
}

TEST_TIMEOUT(readers_beside_writers_never_get_zeros_for_what_was_cut, 120)
{
    race.store = test_new(64 * MIB);
    for (uint32_t turn = 0; turn < 100; turn++) {
        pthread_t threads[THREADS];
        const struct block_grant g = grant_of(10 + turn, 0, 1, 1, 0);
        race.key = g.key;
        race.next = race.ended = 0;
        memset(race.is_acknowledged, 0, sizeof(race.is_acknowledged));
        ck_ok(block_write_begin(race.store, &g));
        for (int i = 0; i < THREADS; i++)
            ck_ok(thread_spawn("writer", 0, i ? append_pieces : cut_and_go_on, NULL, &threads[i]));
        while (race.ended < THREADS)
            check_acknowledged();
        for (int i = 0; i < THREADS; i++)
            pthread_join(threads[i], NULL);
        check_acknowledged();
        ck_ok(block_write_seal(race.store, &race.key, 1));
        check_acknowledged();
        ck_ok(block_store_remove(race.store, race.key.inode, BLOCK_REMOVE_ALL));
    }
    block_store_free(race.store);
}

/* All around the end of the file, with many zeros. */
static void *change_at_random(void *arg)
{
    struct prng *chance = arg;
    for (int i = 0; i < 20000; i++) {
        if (i % 500 == 0 && !atomic_exchange(&race.next, 1)) {
            ck_ok(block_store_seal_all(race.store));
            race.next = 0;
        }
        char p[300] = {0};
        const uint32_t offset = prng_below(chance, 1000) + (uint32_t)i / 8, n = 1 + prng_below(chance, sizeof(p));
        const uint32_t what = prng_below(chance, 100);
        p[prng_below(chance, n)] = (char)prng_below(chance, 2);
        if (what < 3)
            ck_ok(block_space_change(race.store, &first, 1, what ? BLOCK_PUNCH : BLOCK_ZERO, offset, n));
        else if (what < 20)
            ck_assert_int_ge(block_read(race.store, &first, offset, p, n), 0);
        else
            ck_ok(block_write(race.store, &first, 1, offset, p, n));
    }
    return NULL;
}

TEST(a_fill_hides_no_cut_of_a_file_that_is_only_cached)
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

TEST_TIMEOUT(our_own_zeros_are_never_taken_for_a_cut, 120)
{
    pthread_t threads[THREADS];
    struct prng chances[THREADS];
    race.store = test_new(64 * MIB);
    put(race.store, first, 0, 10);
    for (int i = 0; i < THREADS; i++) {
        chances[i].state = (uint64_t)i;
        ck_ok(thread_spawn("writer", 0, change_at_random, &chances[i], &threads[i]));
    }
    for (int i = 0; i < THREADS; i++)
        pthread_join(threads[i], NULL);
    ck_assert_uint_eq(status_of(race.store).damaged_chunks, 0);
    block_store_free(race.store);
}
