/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a power cut leaves of written blocks: what was synced, and -CV_DATA_DAMAGED for what was acknowledged behind it.
 * A child works and dies; the file loses what it had not synced, and the next start sees another boot id.
 * On RocksDB: not for the thread sanitizer.
 */
#include <pthread.h>
#include <sys/mman.h>

#include "tests/unit/block/block_test.h"

#define INODE 5

static const uint8_t boots[4][16] = {"first boot", "second boot", "third boot", "fourth boot"};

static int put_as(struct block_store *s, uint64_t epoch, uint32_t offset, uint32_t n)
{
    struct block_key k = key_of(INODE, 0, epoch), same = key_of(INODE, 0, 1);
    char *p cleanup(freep) = malloc(n);
    pattern(&same, offset, p, n);
    return block_write(s, &k, epoch, offset, p, n);
}

/* Contact as a request brings it: the length the master has committed. */
static int contact(struct block_store *s, uint64_t epoch, uint32_t length)
{
    struct block_grant g = grant_of(INODE, 0, epoch, epoch, length);
    return block_write_begin(s, &g);
}

static int good(struct block_store *s, uint64_t epoch, uint32_t from, uint32_t to)
{
    return check_as(s, key_of(INODE, 0, epoch), key_of(INODE, 0, 1), from, to - from);
}

static bool zeros(struct block_store *s, uint64_t epoch, uint32_t from, uint32_t to)
{
    struct block_key k = key_of(INODE, 0, epoch);
    char *p cleanup(freep) = malloc(to - from);
    memset(p, 1, to - from);
    uint32_t at = from;
    while (at < to) {
        int r = block_read(s, &k, at, p + (at - from), to - at);
        if (r <= 0)
            return false;
        at += (uint32_t)r;
    }
    for (uint32_t i = 0; i < to - from; i++)
        if (p[i])
            return false;
    return true;
}

/* Every page of [from, to) */
static bool damaged(struct block_store *s, uint64_t epoch, uint32_t from, uint32_t to)
{
    struct block_key k = key_of(INODE, 0, epoch);
    char p[4096];
    for (uint32_t at = from; at < to; at += sizeof(p))
        if (block_read(s, &k, at, p, min(to - at, (uint32_t)sizeof(p))) != -CV_DATA_DAMAGED)
            return false;
    return true;
}

/* The next start is of another boot. */
static struct block_store *reboot(int boot)
{
    block_io_boot_id = boots[boot];
    return test_open(64 * MIB);
}

static void in_child(int boot, void (*part)(struct block_store *))
{
    pid_t child = fork();
    if (child == 0) {
        part(reboot(boot));
        _exit(0);
    }
    int status;
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    ck_assert_int_eq(status, 0);
}

static void new_store(void)
{
    block_io_boot_id = boots[0];
    block_store_free(test_new(64 * MIB));
}

static void some_synced_more_not(struct block_store *s)
{
    ck_ok(contact(s, 1, 0));
    ck_ok(put_as(s, 1, 0, 100 * KIB));
    ck_ok(block_write_sync(s, INODE));
    ck_ok(put_as(s, 1, 100 * KIB, MIB));
}

TEST(what_was_acknowledged_but_not_synced_is_damaged_after_a_power_cut_never_zeros)
{
    new_store();
    in_child(0, some_synced_more_not);
    struct block_store *s = reboot(1);
    ck_ok(contact(s, 1, 100 * KIB + MIB));
    ck_ok(good(s, 1, 0, 100 * KIB));
    ck_assert(damaged(s, 1, 100 * KIB, 100 * KIB + MIB));
    char page[8192];
    struct block_key k = key_of(INODE, 0, 1);
    ck_assert_int_eq(block_read(s, &k, 100 * KIB - 4096, page, sizeof(page)), 4096); /* ends before it */
    struct block_presence p = presence_of(s, INODE, 0);
    ck_assert_uint_eq(p.readable, 0);
    ck_assert_uint_eq(p.torn, 3);
    s = test_reopen(s, 64 * MIB); /* and it stays so */
    ck_assert(damaged(s, 1, 100 * KIB, 100 * KIB + MIB));
    block_store_free(s);
    s = reboot(2);
    ck_ok(contact(s, 2, 100 * KIB + MIB));
    ck_ok(good(s, 2, 0, 100 * KIB));
    ck_assert(damaged(s, 2, 100 * KIB, 100 * KIB + MIB));
    block_store_free(s);
}

TEST(what_was_not_committed_either_is_just_not_there_after_a_power_cut)
{
    new_store();
    in_child(0, some_synced_more_not);
    struct block_store *s = reboot(1);
    ck_ok(contact(s, 1, 100 * KIB));
    ck_ok(good(s, 1, 0, 100 * KIB));
    ck_ok(put_as(s, 1, MIB, 4096)); /* a hole, not what the file had there */
    ck_assert(zeros(s, 1, 100 * KIB, MIB));
    ck_ok(good(s, 1, MIB, MIB + 4096));
    block_store_free(s);
}

TEST(a_kill_loses_nothing_that_was_acknowledged_and_the_next_mark_syncs_it)
{
    new_store();
    in_child(0, some_synced_more_not);
    struct block_store *s = reboot(0);
    ck_ok(block_store_maintain(s));
    s->failed = -EIO; /* closes without syncing */
    block_store_free(s);
    s = reboot(1);
    ck_ok(contact(s, 1, 100 * KIB + MIB));
    ck_ok(good(s, 1, 0, 100 * KIB + MIB));
    block_store_free(s);
}

#define HOLE_END (2 * MIB + 8 * KIB)

static void cut_in_a_hole(struct block_store *s)
{
    ck_ok(contact(s, 1, 0));
    ck_ok(put_as(s, 1, 0, 100 * KIB));
    ck_ok(put_as(s, 1, 3 * MIB, 4 * KIB));
    ck_ok(contact(s, 2, HOLE_END));
}

static void punch_the_last_chunk(struct block_store *s)
{
    struct block_key k = key_of(INODE, 0, 2);
    ck_ok(contact(s, 2, 0));
    ck_ok(put_as(s, 2, 0, 100 * KIB));
    ck_ok(put_as(s, 2, 2 * MIB, 8 * KIB));
    ck_ok(block_space_change(s, &k, 2, BLOCK_PUNCH, 2 * MIB, 8 * KIB));
}

static void ends_in_a_hole_after_a_kill(void (*part)(struct block_store *))
{
    new_store();
    in_child(0, part);
    struct block_store *s = reboot(0);
    ck_ok(contact(s, 2, HOLE_END));
    ck_ok(good(s, 2, 0, 100 * KIB));
    ck_assert(zeros(s, 2, 100 * KIB, HOLE_END));
    ck_ok(put_as(s, 2, MIB + 4 * KIB, 4 * KIB));
    block_store_free(s);
}

TEST(a_kill_keeps_the_hole_that_a_truncation_has_left_at_the_end)
{
    ends_in_a_hole_after_a_kill(cut_in_a_hole);
}

TEST(a_kill_keeps_the_hole_that_was_punched_at_the_end)
{
    ends_in_a_hole_after_a_kill(punch_the_last_chunk);
}

TEST(a_file_system_that_was_mounted_again_counts_as_a_power_cut)
{
    block_io_mount_id = 1;
    new_store();
    in_child(0, some_synced_more_not);
    block_io_mount_id = 2;
    struct block_store *s = reboot(0);
    uint64_t boot = block_store_boot(s);
    ck_assert_uint_ne(boot, s->boot); /* descriptors go by the host's boot alone */
    ck_ok(contact(s, 1, 100 * KIB + MIB));
    ck_ok(good(s, 1, 0, 100 * KIB));
    ck_assert(damaged(s, 1, 100 * KIB, 100 * KIB + MIB));
    s = test_reopen(s, 64 * MIB);
    ck_assert_uint_eq(block_store_boot(s), boot);
    block_store_free(s);
    block_io_mount_id = 0;
}

static int open_mounted(void)
{
    char path[300];
    snprintf(path, sizeof(path), "%s/mounted", test_dir());
    return open(path, O_RDWR);
}

/* With this bit the note would be of another boot, or name the new mount. */
static void remount_with_flipped_bit(off_t at)
{
    uint8_t byte;
    block_io_mount_id = 2;
    new_store();
    struct block_store *s = reboot(0);
    const uint64_t before = block_store_boot(s);
    block_store_free(s);
    in_child(0, some_synced_more_not);
    int fd cleanup(closep) = open_mounted();
    ck_assert_int_eq(pread(fd, &byte, 1, at), 1);
    byte ^= 1;
    ck_assert_int_eq(pwrite(fd, &byte, 1, at), 1);
    block_io_mount_id = 3;
    s = reboot(0);
    const uint64_t after = block_store_boot(s);
    ck_assert_uint_ne(after, before);
    ck_ok(contact(s, 1, 100 * KIB + MIB));
    ck_ok(good(s, 1, 0, 100 * KIB));
    ck_assert(damaged(s, 1, 100 * KIB, 100 * KIB + MIB));
    s = test_reopen(s, 64 * MIB);
    ck_assert_uint_eq(block_store_boot(s), after);
    block_store_free(s);
    block_io_mount_id = 0;
}

TEST(a_flipped_bit_in_the_noted_boot_does_not_hide_a_new_mount)
{
    remount_with_flipped_bit(offsetof(struct block_mounted, boot));
}

TEST(a_flipped_bit_in_the_noted_mount_does_not_hide_a_new_mount)
{
    remount_with_flipped_bit(offsetof(struct block_mounted, mount));
}

static char logged[1024];

static void keep_line(enum log_level level, const char *line)
{
    snprintf(logged, sizeof(logged), "%s", line);
}

TEST(a_note_of_the_mount_that_cannot_be_read_is_named)
{
    char path[300];
    struct block_store *s = NULL;
    const struct block_store_options o = test_options(64 * MIB);
    block_io_mount_id = 1;
    new_store();
    snprintf(path, sizeof(path), "%s/mounted", test_dir());
    ck_ok(unlink(path));
    ck_ok(mkdir(path, 0700));
    log_set_sink(keep_line);
    ck_assert_int_eq(block_store_open(&o, &s), -EISDIR);
    log_set_sink(NULL);
    ck_assert_msg(strstr(logged, path), "the log says: %s", logged);
    ck_ok(rmdir(path));
    block_store_free(reboot(0));
    block_io_mount_id = 0;
}

TEST(a_note_of_the_mount_in_format_1_counts)
{
    block_io_mount_id = 1;
    new_store();
    in_child(0, some_synced_more_not);
    for (uint64_t mount = 1; mount <= 2; mount++) {
        int fd cleanup(closep) = open_mounted();
        ck_ok(ftruncate(fd, offsetof(struct block_mounted, version)));
        block_io_mount_id = mount;
        struct block_store *s = reboot(0);
        ck_assert((block_store_boot(s) == s->boot) == (mount == 1));
        ck_ok(contact(s, 1, 100 * KIB + MIB));
        ck_ok(good(s, 1, 0, 100 * KIB + MIB));
        block_store_free(s);
    }
    block_io_mount_id = 0;
}

static int fail_syncs(enum block_io_op op)
{
    return op == BLOCK_IO_SYNC ? -EIO : 0;
}

static void check_only_synced_is_served(struct block_store *s)
{
    ck_ok(good(s, 1, 0, 100 * KIB));
    ck_ok(good(s, 1, MIB, MIB + 4096));
    ck_assert(damaged(s, 1, 200 * KIB, 204 * KIB));
    ck_assert(damaged(s, 1, MIB + 4096, 3 * MIB));
    ck_assert_uint_eq(presence_of(s, INODE, 0).readable, 0); /* nor by descriptor */
}

/* The kernel drops the pages that it could not write, so they read as zeros. */
TEST(what_a_failed_sync_has_dropped_is_damaged_at_once_and_after_a_restart_never_zeros)
{
    new_store();
    struct block_store *s = reboot(0);
    ck_ok(contact(s, 1, 0));
    ck_ok(put_as(s, 1, 0, 100 * KIB));
    ck_ok(put_as(s, 1, MIB, 4096));
    ck_ok(block_write_sync(s, INODE));
    ck_ok(put_as(s, 1, 200 * KIB, 4096));
    ck_ok(put_as(s, 1, MIB + 4096, 2 * MIB - 4096));
    const uint32_t generation = presence_of(s, INODE, 0).generation;
    block_io_hook = fail_syncs;
    ck_error(block_write_sync(s, INODE), -EIO);
    block_io_hook = NULL;
    ck_ok(block_io_punch(block_find(s, INODE, 0)->file->fd, 200 * KIB, 4096));
    ck_ok(block_io_punch(block_find(s, INODE, 0)->file->fd, MIB + 4096, MIB));
    ck_assert_uint_ne(presence_of(s, INODE, 0).generation, generation);
    check_only_synced_is_served(s);
    s = test_reopen(s, 64 * MIB);
    ck_ok(contact(s, 1, 3 * MIB));
    check_only_synced_is_served(s);

    ck_ok(put_as(s, 1, MIB + 4096, 3 * MIB - 4096)); /* the note stays, and a later kill loses nothing */
    s->failed = -EIO;                                /* closes without syncing */
    s = test_reopen(s, 64 * MIB);
    ck_ok(contact(s, 1, 4 * MIB));
    ck_ok(good(s, 1, 3 * MIB, 4 * MIB));
    block_store_free(s);
}

TEST(a_stop_before_a_reboot_loses_nothing)
{
    new_store();
    struct block_store *s = reboot(0);
    some_synced_more_not(s);
    block_store_free(s);
    s = reboot(1);
    ck_ok(contact(s, 1, 100 * KIB + MIB));
    ck_ok(good(s, 1, 0, 100 * KIB + MIB));
    block_store_free(s);
}

static void write_with_holes(struct block_store *s)
{
    ck_ok(contact(s, 1, 0));
    ck_ok(put_as(s, 1, 8192, 4096));
    ck_ok(put_as(s, 1, 2 * MIB, 4096));
    ck_ok(block_write_sync(s, INODE));
    ck_ok(put_as(s, 1, 3 * MIB, 4096));
}

TEST(holes_that_were_never_written_read_as_zeros_after_a_power_cut)
{
    new_store();
    in_child(0, write_with_holes);
    struct block_store *s = reboot(1);
    ck_ok(contact(s, 1, 3 * MIB + 4096));
    ck_assert(zeros(s, 1, 0, 8192));
    ck_ok(good(s, 1, 8192, 12288));
    ck_assert(zeros(s, 1, 12288, 2 * MIB));
    ck_ok(good(s, 1, 2 * MIB, 2 * MIB + 4096));
    ck_assert(damaged(s, 1, 2 * MIB + 4096, 3 * MIB + 4096));
    block_store_free(s);
}

static void write_and_be_granted_again(struct block_store *s)
{
    some_synced_more_not(s);
    ck_ok(contact(s, 2, 100 * KIB + MIB)); /* its row is synced, the bytes are not */
    ck_ok(put_as(s, 2, 100 * KIB + MIB, 4096));
    ck_ok(contact(s, 3, 104 * KIB + MIB));
}

TEST(a_grant_of_what_is_not_on_disk_does_not_make_it_so)
{
    new_store();
    in_child(0, write_and_be_granted_again);
    struct block_store *s = reboot(1);
    ck_ok(contact(s, 3, 104 * KIB + MIB));
    ck_ok(good(s, 3, 0, 100 * KIB));
    ck_assert(damaged(s, 3, 100 * KIB, 104 * KIB + MIB));
    block_store_free(s);
}

TEST(what_is_written_behind_a_torn_stretch_is_there_and_the_stretch_mends_from_its_ends)
{
    new_store();
    in_child(0, some_synced_more_not);
    uint32_t end = 100 * KIB + MIB;
    struct block_store *s = reboot(1);
    ck_ok(contact(s, 1, end));
    ck_ok(put_as(s, 1, end, 50 * KIB));
    ck_error(put_as(s, 1, 200 * KIB, 4096), -CV_DATA_DAMAGED);
    ck_ok(good(s, 1, end, end + 50 * KIB));
    ck_ok(put_as(s, 1, 90 * KIB, 30 * KIB));
    ck_ok(put_as(s, 1, end - 8 * KIB, 8 * KIB));
    ck_ok(block_write_sync(s, INODE));
    s->failed = -EIO;
    block_store_free(s);
    s = reboot(2);
    ck_ok(contact(s, 1, end + 50 * KIB));
    ck_ok(good(s, 1, 0, 120 * KIB));
    ck_assert(damaged(s, 1, 120 * KIB, end - 8 * KIB));
    ck_ok(good(s, 1, end - 8 * KIB, end + 50 * KIB));
    ck_ok(put_as(s, 1, 100 * KIB, MIB));
    ck_ok(good(s, 1, 0, end + 50 * KIB));
    ck_assert_uint_eq(presence_of(s, INODE, 0).torn, 0);
    block_store_free(s);
    s = reboot(3);
    ck_ok(good(s, 1, 0, end + 50 * KIB));
    block_store_free(s);
}

static void write_behind_what_is_torn(struct block_store *s)
{
    ck_ok(contact(s, 1, 100 * KIB + MIB));
    ck_ok(put_as(s, 1, 100 * KIB + MIB, 50 * KIB));
    ck_ok(block_write_sync(s, INODE));
    ck_ok(put_as(s, 1, 150 * KIB + MIB, 50 * KIB));
    ck_ok(put_as(s, 1, 96 * KIB, 100 * KIB)); /* mended, and not synced */
}

TEST(two_power_cuts_tear_twice_and_what_was_synced_between_stays)
{
    new_store();
    in_child(0, some_synced_more_not);
    in_child(1, write_behind_what_is_torn);
    struct block_store *s = reboot(2);
    ck_ok(contact(s, 1, 200 * KIB + MIB));
    ck_ok(good(s, 1, 0, 96 * KIB));
    ck_assert(damaged(s, 1, 100 * KIB, 100 * KIB + MIB));
    ck_ok(good(s, 1, 100 * KIB + MIB, 150 * KIB + MIB));
    ck_assert(damaged(s, 1, 150 * KIB + MIB, 200 * KIB + MIB));
    block_store_free(s);
}

TEST(a_truncation_takes_a_torn_stretch_along)
{
    new_store();
    in_child(0, some_synced_more_not);
    struct block_store *s = reboot(1);
    ck_ok(contact(s, 1, 100 * KIB + MIB));
    ck_ok(contact(s, 2, 200 * KIB));
    ck_assert(damaged(s, 2, 100 * KIB, 200 * KIB));
    ck_ok(contact(s, 3, 50 * KIB));
    ck_ok(put_as(s, 3, MIB, 4096));
    ck_assert(zeros(s, 3, 50 * KIB, MIB));
    ck_error(block_write_clean(s, &(struct block_key){.inode = INODE, .version = 2}, 2), -CV_STALE_EPOCH);
    ck_ok(block_write_clean(s, &(struct block_key){.inode = INODE, .version = 3}, 3));
    block_store_free(s);
}

static void seal_without_an_fsync(struct block_store *s)
{
    some_synced_more_not(s);
    struct block_key k = key_of(INODE, 0, 1);
    ck_ok(block_write_checksum(s, &k, 1));
    ck_ok(block_store_sync(s));
}

TEST(what_was_checksummed_is_on_disk)
{
    new_store();
    in_child(0, seal_without_an_fsync);
    struct block_store *s = reboot(1);
    ck_ok(contact(s, 1, 100 * KIB + MIB));
    ck_ok(good(s, 1, 0, 100 * KIB + MIB));
    block_store_free(s);
}

/* ---- files of several blocks ---- */

static int put_in_block(struct block_store *s, uint32_t index, uint32_t offset, uint32_t n)
{
    struct block_grant g = grant_of(INODE, index, 1, 1, offset);
    char *p cleanup(freep) = malloc(n);
    pattern(&g.key, offset, p, n);
    g.first_bytes = offset ? 0 : n;
    int r = block_write_begin(s, &g);
    return r < 0 ? r : block_write(s, &g.key, 1, offset, p, n);
}

static void write_into_the_next_block(struct block_store *s)
{
    some_synced_more_not(s);
    ck_ok(put_in_block(s, 1, 0, 8192));
}

TEST(a_later_block_does_not_hide_what_a_power_cut_took_of_an_earlier_one)
{
    new_store();
    in_child(0, write_into_the_next_block);
    struct block_store *s = reboot(1);
    for (int boot = 2; boot < 4; boot++) { /* a start that nobody asks anything must not hide it either */
        block_store_free(s);
        s = reboot(boot);
    }
    ck_ok(contact(s, 1, 100 * KIB + MIB));
    ck_ok(good(s, 1, 0, 100 * KIB));
    ck_assert(damaged(s, 1, 100 * KIB, 100 * KIB + MIB));
    block_store_free(s);
}

static void read_the_first_part(struct block_store *s)
{
    ck_ok(contact(s, 1, 200 * KIB));
}

/* The writer has survived, and commits the rest after a reader has come. */
TEST(a_restart_does_not_hide_what_is_committed_only_after_the_power_cut)
{
    new_store();
    in_child(0, write_into_the_next_block);
    in_child(1, read_the_first_part);
    struct block_store *s = reboot(1);
    ck_ok(contact(s, 1, 100 * KIB + MIB));
    ck_assert(damaged(s, 1, 100 * KIB, 100 * KIB + MIB));
    block_store_free(s);
}

static int syncs;

static int count_syncs(enum block_io_op op)
{
    syncs += op == BLOCK_IO_SYNC || op == BLOCK_IO_INDEX_SYNC || op == BLOCK_IO_SYNC_DIR;
    return 0;
}

TEST(a_stream_begins_its_next_block_without_a_sync)
{
    new_store();
    struct block_store *s = reboot(0);
    ck_ok(put_in_block(s, 0, 0, 8192));
    block_io_hook = count_syncs;
    for (uint32_t index = 1; index < 4; index++)
        ck_ok(put_in_block(s, index, 0, 8192));
    ck_assert_int_eq(syncs, 0);
    ck_ok(put_in_block(s, 5, 0, 8192)); /* it follows no block */
    ck_assert_int_eq(syncs, 1);
    struct block_key last = key_of(INODE, 5, 1);
    ck_ok(block_write_checksum(s, &last, 1));
    syncs = 0;
    ck_ok(put_in_block(s, 6, 0, 8192)); /* the next start would not look there */
    ck_assert_int_eq(syncs, 1);
    block_io_hook = NULL;
    block_store_free(s);
}

/* The pages of blocks 1, 2 and 4 reach the disk, and their rows do not. */
static void lose_the_rows_of_blocks(struct block_store *s)
{
    ck_ok(put_in_block(s, 0, 0, 8192));
    ck_ok(put_in_block(s, 3, 0, 8192));
    ck_ok(block_write_sync(s, INODE));
    int fd = block_find(s, INODE, 0)->file->fd;
    for (uint32_t index = 1; index < 5; index += 1 + (index == 2))
        ck_assert_int_eq(pwrite(fd, "lost", 4, (off_t)index * TEST_BLOCK), 4);
}

TEST(a_block_whose_rows_a_power_cut_took_leaves_no_bytes_behind)
{
    new_store();
    in_child(0, lose_the_rows_of_blocks);
    struct block_store *s = reboot(1);
    for (uint32_t index = 0; index < 5; index++) {
        struct block_grant g = grant_of(INODE, index, 1, 1, 0);
        uint32_t start = 1;
        if (index % 3 == 0) {
            ck_ok(check(s, g.key, 8192));
            continue;
        }
        ck_ok(block_write_begin(s, &g));
        ck_ok(block_write(s, &g.key, 1, 4096, "new", 3));
        ck_assert_int_eq(block_read(s, &g.key, 0, &start, sizeof(start)), sizeof(start));
        ck_assert_uint_eq(start, 0);
    }
    block_store_free(s);
}

/* ---- gaps ---- */

/* Lose what lies in the backing file there, as a power cut does of what was not synced. */
static void lose(uint32_t from, uint32_t n)
{
    char name[BLOCK_NAME_MAX], path[600];
    struct block_store *s = test_open(64 * MIB);
    block_dir_name(BLOCK_FILE_BACKING, presence_of(s, INODE, 0).file_id, name);
    s->failed = -EIO;
    block_store_free(s);
    snprintf(path, sizeof(path), "%s/%s", test_dir(), name);
    int fd = open(path, O_RDWR);
    ck_assert_int_eq(fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, from, n), 0);
    close(fd);
}

/* As the pieces of one stream may come when a sync falls between them. */
static void fill_a_gap_after_a_sync(struct block_store *s)
{
    ck_ok(contact(s, 1, 0));
    ck_ok(put_as(s, 1, 0, 64 * KIB));
    ck_ok(put_as(s, 1, 128 * KIB, 64 * KIB));
    ck_ok(put_as(s, 1, 3 * MIB, 64 * KIB));
    ck_ok(block_store_maintain(s));
    ck_ok(put_as(s, 1, 64 * KIB, 32 * KIB));
    ck_ok(put_as(s, 1, 2 * MIB + 4096, 4096));
}

TEST(what_filled_a_gap_and_was_not_synced_is_damaged_too_and_never_zeros)
{
    new_store();
    in_child(0, fill_a_gap_after_a_sync);
    lose(64 * KIB, 64 * KIB);
    lose(2 * MIB, MIB);
    struct block_store *s = reboot(1);
    ck_ok(contact(s, 1, 3 * MIB + 64 * KIB));
    ck_ok(good(s, 1, 0, 64 * KIB));
    ck_assert(damaged(s, 1, 64 * KIB, 96 * KIB));
    ck_ok(good(s, 1, 128 * KIB, 192 * KIB));
    ck_assert(zeros(s, 1, 192 * KIB, 2 * MIB)); /* chunks nobody wrote to */
    ck_assert(damaged(s, 1, 2 * MIB + 4096, 2 * MIB + 8192));
    ck_ok(good(s, 1, 3 * MIB, 3 * MIB + 64 * KIB));
    ck_ok(put_as(s, 1, 64 * KIB, 64 * KIB));
    ck_ok(good(s, 1, 0, 192 * KIB));
    block_store_free(s);
}

static void fill_a_chunk_whose_gap_is_forgotten(struct block_store *s)
{
    const struct block_key k = key_of(INODE, 0, 1);
    ck_ok(contact(s, 1, 0));
    ck_ok(put_as(s, 1, 0, MIB));
    ck_ok(block_write_prepare(s, &k, 1, MIB, NULL, MIB));
    for (uint32_t i = 0; i < 8; i++)
        ck_ok(put_as(s, 1, 2 * MIB + i * 128 * KIB, 64 * KIB));
    ck_ok(block_store_maintain(s));
    ck_ok(put_as(s, 1, MIB, MIB));
}

TEST(a_piece_that_many_have_overtaken_is_damaged_and_never_zeros)
{
    new_store();
    in_child(0, fill_a_chunk_whose_gap_is_forgotten);
    lose(MIB, MIB);
    struct block_store *s = reboot(1);
    ck_ok(contact(s, 1, 3 * MIB - 64 * KIB));
    ck_ok(good(s, 1, 0, MIB));
    ck_assert(damaged(s, 1, MIB, 2 * MIB));
    block_store_free(s);
}

static void fill_many_gaps(struct block_store *s)
{
    ck_ok(contact(s, 1, 0));
    ck_ok(put_as(s, 1, 4 * MIB - 4096, 4096));
    ck_ok(block_store_maintain(s));
    for (uint32_t i = 0; i < 100; i++)
        ck_ok(put_as(s, 1, i * 37 % 100 * 4 * 4096, 4096));
    ck_ok(block_write_sync(s, INODE));
    ck_ok(put_as(s, 1, 4 * 4096, 4096)); /* over what is there: no gap */
}

TEST(gaps_that_were_filled_and_synced_are_there)
{
    new_store();
    in_child(0, fill_many_gaps);
    struct block_store *s = reboot(1);
    ck_ok(contact(s, 1, 4 * MIB));
    for (uint32_t i = 0; i < 100; i++) {
        ck_ok(good(s, 1, i * 4 * 4096, (i * 4 + 1) * 4096));
        ck_assert(zeros(s, 1, (i * 4 + 1) * 4096, (i * 4 + 4) * 4096));
    }
    ck_ok(good(s, 1, 4 * MIB - 4096, 4 * MIB));
    block_store_free(s);
}

static void fill_a_gap_and_be_killed(struct block_store *s)
{
    ck_ok(put_as(s, 1, 2 * MIB + 8192, 4096));
}

/* On disk it ends within a gap that reaches further. */
static void fill_a_gap_that_begins_on_disk(struct block_store *s)
{
    ck_ok(contact(s, 1, 0));
    ck_ok(put_as(s, 1, 0, 64 * KIB));
    ck_ok(put_as(s, 1, 128 * KIB, 4096));
    ck_ok(block_store_maintain(s));
    ck_ok(put_as(s, 1, 512 * KIB, 4096));
    ck_ok(put_as(s, 1, 256 * KIB, 4096));
    ck_ok(put_as(s, 1, 96 * KIB, 64 * KIB));
}

TEST(gaps_behind_what_is_on_disk_are_torn_with_the_rest)
{
    new_store();
    in_child(0, fill_a_gap_that_begins_on_disk);
    struct block_store *s = reboot(1);
    ck_ok(contact(s, 1, 516 * KIB));
    ck_ok(good(s, 1, 0, 64 * KIB));
    ck_assert(zeros(s, 1, 64 * KIB, 96 * KIB));
    ck_assert(damaged(s, 1, 96 * KIB, 128 * KIB));
    ck_ok(good(s, 1, 128 * KIB, 132 * KIB));
    ck_assert(damaged(s, 1, 132 * KIB, 516 * KIB));
    block_store_free(s);
}

TEST(a_kill_between_does_not_hide_that_a_gap_was_filled)
{
    new_store();
    in_child(0, fill_a_gap_after_a_sync);
    in_child(0, fill_a_gap_and_be_killed);
    lose(2 * MIB, MIB);
    struct block_store *s = reboot(1);
    ck_ok(contact(s, 1, 3 * MIB + 64 * KIB));
    ck_assert(damaged(s, 1, 2 * MIB + 4096, 2 * MIB + 12288));
    block_store_free(s);
}

/* ---- syncs beside writers ---- */

#define PIECE  (16 * KIB)
#define PIECES (TEST_BLOCK / PIECE)

static struct block_store *shared;
static _Atomic uint32_t next_piece;
static struct outcome {
    _Atomic bool acked[PIECES];
    uint32_t synced;
} * outcome; /* the parent sees it */

static void *write_pieces(void *arg)
{
    for (uint32_t i; (i = next_piece++) < PIECES;) {
        ck_ok(put_as(shared, 1, i * PIECE, PIECE));
        outcome->acked[i] = true;
    }
    return NULL;
}

/* Three threads write pieces from the front; what was acknowledged without a gap before a sync began is in `synced`. */
static void sync_beside_writers(struct block_store *s)
{
    pthread_t t[3];
    uint32_t synced = 0;
    shared = s;
    ck_ok(contact(s, 1, 0));
    for (int i = 0; i < 3; i++)
        pthread_create(&t[i], NULL, write_pieces, NULL);
    while (synced < PIECES / 2) {
        uint32_t n = synced;
        while (n < PIECES && outcome->acked[n])
            n++;
        ck_ok(n % 2 ? block_store_sync(s) : block_write_sync(s, INODE));
        if (n % 2 == 0)
            synced = n;
    }
    outcome->synced = synced;
    _exit(0); /* in the middle */
}

TEST(a_sync_beside_writers_covers_what_was_acknowledged_and_no_more_is_believed)
{
    new_store();
    outcome = mmap(NULL, sizeof(*outcome), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    ck_assert_ptr_ne(outcome, MAP_FAILED);
    in_child(0, sync_beside_writers);
    struct block_store *s = reboot(1);
    uint32_t synced = outcome->synced;
    ck_ok(contact(s, 1, TEST_BLOCK));
    ck_ok(good(s, 1, 0, synced * PIECE));
    for (uint32_t i = synced; i < PIECES; i++) {
        int r = outcome->acked[i] ? good(s, 1, i * PIECE, (i + 1) * PIECE) : 0;
        ck_assert_msg(r == 0 || r == -CV_DATA_DAMAGED, "piece %u: %s", i, cv_error_name(r));
    }
    block_store_free(s);
}
