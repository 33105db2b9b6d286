/* SPDX-License-Identifier: Apache-2.0 */
/* RocksDB inside, so not for the thread sanitizer. */
/* Space within written blocks: what is allocated stays, what is punched comes back, and holes are found. */
#include "tests/unit/block/block_test.h"

static int write_pattern(struct block_store *s, struct block_key k, uint64_t epoch, uint32_t offset, uint32_t n)
{
    char *p cleanup(freep) = malloc(n);
    pattern(&k, offset, p, n);
    return block_write(s, &k, epoch, offset, p, n);
}

/* Zeros in [offset, offset + n)? */
static bool zeros(struct block_store *s, struct block_key k, uint32_t offset, uint32_t n)
{
    char *got cleanup(freep) = malloc(n), *none cleanup(freep) = calloc(1, n);
    for (uint32_t at = 0; at < n;) {
        int r = block_read(s, &k, offset + at, got + at, n - at);
        ck_assert_int_gt(r, 0);
        at += (uint32_t)r;
    }
    return memcmp(got, none, n) == 0;
}

static struct block_key begin(struct block_store *s, uint64_t inode)
{
    struct block_grant g = grant_of(inode, 0, 1, 1, 0);
    ck_ok(block_write_begin(s, &g));
    return g.key;
}

TEST(block_holes_what_is_allocated_can_be_written_when_nothing_else_can)
{
    struct block_store *s = test_new(12 * MIB);
    struct block_key k = begin(s, 5), other = begin(s, 6);
    ck_ok(block_space_change(s, &k, 1, BLOCK_ALLOCATE, 0, 4 * MIB));
    ck_assert_uint_eq(status_of(s).used_bytes, 4 * MIB);
    ck_assert_uint_ge(test_disk_bytes(), 4 * MIB); /* on the disk, too */
    ck_assert_uint_eq(presence_of(s, 5, 0).length, 4 * MIB);
    ck_assert(zeros(s, k, 0, 4 * MIB));
    int r = 0;
    for (uint64_t i = 7; r == 0; i++) {
        other = begin(s, i);
        r = write_pattern(s, other, 1, 0, MIB);
    }
    ck_error(r, -CV_NO_SPACE);
    ck_error(block_space_change(s, &other, 1, BLOCK_ALLOCATE, 0, 2 * MIB), -CV_NO_SPACE);
    uint64_t used = status_of(s).used_bytes;
    s = test_reopen(s, 12 * MIB);
    ck_assert_uint_eq(status_of(s).used_bytes, used);
    ck_ok(write_pattern(s, k, 1, 0, 4 * MIB));
    ck_ok(check(s, k, 4 * MIB));
    ck_assert_uint_eq(status_of(s).used_bytes, used);
    block_store_free(s);
}

TEST(block_holes_allocating_changes_no_content_and_outlasts_a_power_cut)
{
    static const uint8_t boots[2][16] = {{1}, {2}};
    block_io_boot_id = boots[0];
    struct block_store *s = test_new(64 * MIB);
    struct block_key k = begin(s, 5);
    ck_ok(write_pattern(s, k, 1, 0, MIB + 300));
    ck_ok(block_write_checksum(s, &k, 1));
    ck_ok(block_space_change(s, &k, 1, BLOCK_ALLOCATE, 100, 3 * MIB));
    ck_ok(check(s, k, MIB + 300));
    ck_assert(zeros(s, k, MIB + 300, 2 * MIB - 200));
    ck_assert_uint_eq(presence_of(s, 5, 0).checksummed & 1, 1); /* the CRCs of what did not change are still good */
    block_io_boot_id = boots[1];
    s = test_reopen(s, 64 * MIB);
    struct block_grant g = grant_of(5, 0, 1, 2, 3 * MIB + 100); /* as long as it was said to be: nothing is lost */
    ck_ok(block_write_begin(s, &g));
    ck_ok(check(s, k, MIB + 300));
    ck_assert(zeros(s, k, MIB + 300, 2 * MIB - 200));
    block_store_free(s);
}

/* Earlier versions left the charge of an open chunk as it was when it grew. */
TEST(block_holes_a_chunk_that_is_charged_too_little_is_checksummed)
{
    struct block_store *s = test_new(64 * MIB);
    struct block_key k = begin(s, 5);
    ck_ok(block_space_change(s, &k, 1, BLOCK_ALLOCATE, 0, 10000));
    block_find(s, 5, 0)->length = 128 * BLOCK_PAGE;
    ck_ok(block_write_checksum(s, &k, 1));
    s = test_reopen(s, 64 * MIB);
    ck_assert_uint_eq(status_of(s).used_bytes, 128 * BLOCK_PAGE);
    block_store_free(s);
}

TEST(block_holes_a_small_file_that_grows_is_charged_for_it)
{
    struct block_store *s = test_new(64 * MIB);
    struct block_key k = begin(s, 5);
    ck_ok(block_space_change(s, &k, 1, BLOCK_ALLOCATE, 0, 10000));
    ck_ok(block_space_change(s, &k, 1, BLOCK_ALLOCATE, 0, 500000));
    ck_assert_uint_ge(status_of(s).used_bytes, 500000);
    ck_ok(block_write_checksum(s, &k, 1));
    ck_assert(zeros(s, k, 0, 500000));
    block_store_free(s);
}

static int disk_is_full(enum block_io_op op)
{
    return op == BLOCK_IO_ALLOCATE ? -ENOSPC : 0;
}

TEST(block_holes_a_full_disk_is_reported_and_leaves_nothing_behind)
{
    struct block_store *s = test_new(64 * MIB);
    struct block_key k = begin(s, 5);
    ck_ok(write_pattern(s, k, 1, 0, 1000));
    uint64_t used = status_of(s).used_bytes;
    block_io_hook = disk_is_full;
    ck_error(block_space_change(s, &k, 1, BLOCK_ALLOCATE, MIB, 2 * MIB), -CV_NO_SPACE);
    block_io_hook = NULL;
    ck_assert_uint_le(status_of(s).used_bytes, used + MIB); /* the first chunk may be charged as a whole now */
    ck_ok(check(s, k, 1000));
    block_store_free(s);
}

TEST(block_holes_punched_chunks_are_zeros_and_give_their_space_back)
{
    struct block_store *s = test_new(64 * MIB);
    struct block_key k = begin(s, 5);
    ck_ok(write_pattern(s, k, 1, 0, 4 * MIB));
    ck_ok(block_write_checksum(s, &k, 1));
    struct block_read rd;
    struct block_export e;
    ck_ok(block_read_begin(s, &k, 0, 100, 0, &rd));
    ck_ok(block_export(s, &rd, &e)); /* somebody reads it by a descriptor of his own */
    block_read_end(s, &rd);
    ck_ok(block_space_change(s, &k, 1, BLOCK_PUNCH, MIB - 8192, 2 * MIB + 8192 + 100));
    for (int again = 0; again < 2; again++) {
        ck_ok(check(s, k, MIB - 8192));
        ck_assert(zeros(s, k, MIB - 8192, 2 * MIB + 8192 + 100));
        ck_ok(check_as(s, k, k, 3 * MIB + 100, MIB - 100));
        ck_assert_uint_eq(presence_of(s, 5, 0).readable, 15); /* bits of an exported file are only ever added */
        ck_assert_uint_eq(status_of(s).used_bytes, 2 * MIB);
        ck_assert_uint_eq(test_disk_bytes(), 2 * MIB - 8192);
        s = test_reopen(s, 64 * MIB);
    }
    static char seen[8192];
    ck_assert_int_eq(pread(e.fd, seen, sizeof(seen), 2 * MIB), sizeof(seen));
    ck_assert(seen[0] == 0 && memcmp(seen, seen + 1, sizeof(seen) - 1) == 0);
    close(e.fd);
    ck_ok(write_pattern(s, k, 1, 2 * MIB + 50, 100)); /* a hole can be written again */
    ck_ok(check_as(s, k, k, 2 * MIB + 50, 100));
    ck_assert(zeros(s, k, 2 * MIB, 50) && zeros(s, k, 2 * MIB + 150, 1000));
    ck_ok(block_space_change(s, &k, 1, BLOCK_PUNCH, 0, TEST_BLOCK));
    ck_assert_uint_eq(status_of(s).used_bytes, 0);
    ck_assert(zeros(s, k, 0, 4 * MIB));
    ck_error(block_space_change(s, &k, 2, BLOCK_PUNCH, 0, 1), -CV_STALE_EPOCH);
    block_store_free(s);
}

TEST(block_holes_a_zeroed_range_stays_allocated)
{
    struct block_store *s = test_new(64 * MIB);
    struct block_key k = begin(s, 5);
    ck_ok(write_pattern(s, k, 1, 0, 2 * MIB));
    ck_ok(block_space_change(s, &k, 1, BLOCK_ZERO, MIB / 2, 3 * MIB));
    uint32_t data, hole, holes;
    ck_ok(block_space_find(s, &k, 3 * MIB, 0, &data, &hole, &holes));
    ck_assert(data == 0 && hole >= MIB / 2 && holes == 0); /* ext4 may take zeroed pages for data */
    ck_ok(check(s, k, MIB / 2));
    ck_assert(zeros(s, k, MIB / 2, 3 * MIB));
    ck_assert_uint_eq(status_of(s).used_bytes, 4 * MIB);
    block_store_free(s);
}

TEST(block_holes_data_and_holes_are_found)
{
    struct block_store *s = test_new(64 * MIB);
    struct block_key k = begin(s, 5);
    uint32_t data, hole, holes;
    ck_ok(write_pattern(s, k, 1, 8192, 4096));
    ck_ok(write_pattern(s, k, 1, 2 * MIB, 4096));
    for (int sealed = 0; sealed < 2; sealed++) {
        ck_ok(block_space_find(s, &k, 2 * MIB + 4096, 0, &data, &hole, &holes));
        ck_assert(data == 8192 && hole == 12288 && holes == 2 * MIB - 4096);
        ck_ok(block_space_find(s, &k, 2 * MIB + 4096, 12288, &data, &hole, NULL));
        ck_assert(data == 2 * MIB && hole == 2 * MIB + 4096);
        ck_ok(block_space_find(s, &k, 2 * MIB + 10, 2 * MIB, &data, &hole, NULL));
        ck_assert(data == 2 * MIB && hole == 2 * MIB + 10);
        ck_ok(block_space_find(s, &k, 3 * MIB, 2 * MIB + 4096, &data, &hole, &holes));
        ck_assert(data == 3 * MIB && hole == 3 * MIB && holes == 3 * MIB - 8192);
        ck_ok(block_write_checksum(s, &k, 1));
    }
    struct block_key wrong = key_of(5, 0, 2);
    ck_error(block_space_find(s, &wrong, MIB, 0, &data, &hole, NULL), -ENODATA);
    block_store_free(s);
}
