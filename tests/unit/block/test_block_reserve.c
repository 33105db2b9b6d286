/* SPDX-License-Identifier: Apache-2.0 */
/* RocksDB inside, so not for the thread sanitizer. */
/* Clean data makes room for written data: always, and at once when it can. */
#include "tests/unit/block/block_test.h"

#include "worker/block/space/block_hand.h"
#include "worker/block/state/block_file.h"
#include "worker/block/state/block_state.h"

#define CAPACITY (17 * MIB) /* one of it is a segment's, which is held back */

/* Clean files of one block and 1 MiB each. */
static void fill_up(struct block_store *s, uint64_t first, uint64_t count)
{
    for (uint64_t i = first; i < first + count; i++)
        ck_ok(fill(s, key_of(i, 0, 1), place_of(MIB, MIB)));
}

static int write_some(struct block_store *s, uint64_t inode, uint32_t bytes)
{
    struct block_grant g = grant_of(inode, 0, 1, 1, 0);
    char *p cleanup(freep) = malloc(bytes);
    int r = block_write_begin(s, &g);
    pattern(&g.key, 0, p, bytes);
    return r < 0 ? r : block_write(s, &g.key, 1, 0, p, bytes);
}

/* Give a descriptor of the file out. */
static uint64_t send_out(struct block_store *s, uint64_t inode)
{
    struct block_key k = key_of(inode, 0, 1);
    struct block_read rd;
    struct block_export e;
    int r;
    while ((r = block_read_begin(s, &k, 0, 1, 0, &rd)) == -CV_NOT_PREPARED)
        ck_ok(block_read_prepare(s, &k, 0, 1, 0));
    ck_ok(r);
    ck_ok(block_export(s, &rd, &e));
    close(e.fd);
    block_read_end(s, &rd);
    return e.file_id;
}

static struct block_fill *begin_fill(struct block_store *s, uint64_t inode, uint32_t chunks, int expected)
{
    struct block_shape place = place_of(chunks * MIB, chunks * MIB);
    struct block_key k = key_of(inode, 0, 1);
    struct block_fill *f = NULL;
    uint64_t mine;
    ck_error(block_fill_begin(s, &k, &place, 0, chunks, 0, &f, &mine), expected);
    return f;
}

TEST(written_data_waits_for_fills_and_never_fails_for_lack_of_space)
{
    struct block_store *s = test_new(CAPACITY);
    struct block_fill *a = begin_fill(s, 1, 4, 0), *b = begin_fill(s, 2, 4, 0);
    begin_fill(s, 3, 4, -CV_NO_SPACE); /* half of it is on its way */
    for (uint64_t i = 10; i < 12; i++)
        ck_ok(write_some(s, i, 4 * MIB));
    ck_error(write_some(s, 12, 3 * MIB), -CV_BUSY);
    a = block_fill_end(a);
    begin_fill(s, 3, 3, -CV_NO_SPACE); /* it is the writer's */
    ck_ok(write_some(s, 12, 3 * MIB));
    b = block_fill_end(b);
    for (uint64_t i = 10; i < 13; i++)
        ck_ok(check(s, key_of(i, 0, 1), 3 * MIB));
    block_store_free(s);
}

TEST(written_data_waits_for_descriptors_that_are_being_given_back)
{
    struct block_store *s = test_new(CAPACITY);
    uint64_t files[16];
    fill_up(s, 1, 16);
    for (uint64_t i = 0; i < 16; i++)
        files[i] = send_out(s, i + 1);
    ck_error(write_some(s, 100, 2 * MIB), -CV_BUSY);
    uint64_t left = status_of(s).left_bytes;
    ck_assert_uint_ge(left, 2 * MIB);
    ck_assert_uint_le(left, 4 * MIB); /* not all of them: the others may be read again */
    ck_error(write_some(s, 100, 2 * MIB), -CV_BUSY);
    ck_assert_uint_eq(status_of(s).left_bytes, left);
    for (uint64_t i = 0; i < 16; i++)
        ck_ok(block_export_release(s, files[i]));
    ck_ok(write_some(s, 100, 2 * MIB));
    ck_ok(check(s, key_of(100, 0, 1), 2 * MIB));
    block_store_free(s);
}

TEST(released_files_that_the_kernel_has_read_give_their_space_back)
{
    struct block_store *s = test_new(CAPACITY);
    fill_up(s, 1, 16);
    for (uint64_t i = 1; i <= 16; i++) {
        uint64_t file = send_out(s, i);
        ck_ok(block_export_until_boot(s, file));
        ck_ok(block_export_release(s, file));
    }
    ck_ok(write_some(s, 100, 2 * MIB));
    ck_assert_uint_eq(status_of(s).left_bytes, 0);

    uint64_t held = send_out(s, 16);
    for (uint64_t i = 1; i <= 16; i++)
        ck_ok(block_store_remove(s, i, BLOCK_REMOVE_ALL));
    ck_assert_uint_eq(status_of(s).left_bytes, MIB);
    ck_ok(block_export_release(s, held));
    ck_ok(block_store_remove(s, 100, BLOCK_REMOVE_ALL));
    ck_assert_uint_eq(status_of(s).left_bytes, 0);
    ck_assert_uint_eq(status_of(s).used_bytes, 0);
    block_store_free(s);
}

static bool is_the_open_one(void *open_file, uint64_t file_id)
{
    return file_id == *(uint64_t *)open_file;
}

/* Afterwards no file is in memory, and no release has reached the store. */
static struct block_store *reopen_with(struct block_store *s, uint64_t *open_file)
{
    struct block_store_options o = test_options(CAPACITY);
    o.is_held = is_the_open_one;
    o.arg = open_file;
    block_store_free(s);
    ck_ok(block_store_open(&o, &s));
    return s;
}

TEST(files_that_missed_their_release_make_space_at_once)
{
    struct block_store *s = test_new(CAPACITY);
    fill_up(s, 1, 16);
    uint64_t open_file = send_out(s, 1);
    for (uint64_t i = 2; i <= 16; i += 2)
        send_out(s, i);
    for (uint64_t i = 3; i <= 16; i += 2)
        ck_ok(block_export_until_boot(s, send_out(s, i)));
    s = reopen_with(s, &open_file);
    for (uint64_t i = 100; i < 107; i++)
        ck_ok(write_some(s, i, 2 * MIB));
    ck_assert_uint_eq(status_of(s).left_bytes, 0);
    ck_ok(block_store_remove(s, 1, BLOCK_REMOVE_ALL));
    ck_assert_uint_eq(status_of(s).left_bytes, MIB);
    block_store_free(s);
}

TEST(a_file_that_missed_its_release_is_never_punched_and_can_be_exported_again)
{
    struct block_store *s = test_new(CAPACITY);
    uint64_t none = 0;
    fill_up(s, 1, 1);
    const uint64_t file = send_out(s, 1);
    s = reopen_with(s, &none);
    ck_ok(check(s, key_of(1, 0, 1), MIB));
    const struct block_file *f = block_find(s, 1, 0)->file;
    ck_assert(block_file_exported(s, f) && !block_file_out(s, f));
    send_out(s, 1);
    ck_assert(block_file_out(s, f));
    ck_ok(block_export_release(s, file));
    ck_assert(block_file_exported(s, f) && !block_file_out(s, f));
    block_store_free(s);
}

TEST(segments_that_missed_their_release_give_way_and_are_counted_as_free)
{
    struct block_store *s = test_new(CAPACITY);
    uint64_t none = 0, freed;
    for (uint64_t i = 1; i <= 100; i++) {
        ck_ok(fill(s, key_of(i, 0, 1), place_of(50000, 50000)));
        send_out(s, i);
    }
    s = reopen_with(s, &none);
    ck_ok(block_hand_evict(s, 3 * MIB, false, &freed));
    const uint64_t used = status_of(s).used_bytes;
    s = reopen_with(s, &none);
    ck_assert_uint_eq(status_of(s).used_bytes, used);
    block_store_free(s);
}

static int index_reads;
static int count_reads(enum block_io_op op)
{
    index_reads += op == BLOCK_IO_INDEX_READ;
    return 0;
}

TEST(written_data_that_fills_the_store_is_refused_at_once)
{
    struct block_store *s = test_new(CAPACITY);
    for (uint64_t i = 0; i < 4; i++)
        ck_ok(write_some(s, i + 1, 4 * MIB));
    ck_error(write_some(s, 10, MIB), -CV_NO_SPACE);
    block_io_hook = count_reads;
    ck_error(block_store_make_space(s, MIB), -CV_NO_SPACE);
    begin_fill(s, 11, 1, -CV_NO_SPACE);
    block_io_hook = NULL;
    ck_assert_int_le(index_reads, 2); /* of the fill: it does not go round again in vain */
    struct block_key k = key_of(1, 0, 1);
    ck_ok(block_write_clean(s, &k, 1));
    ck_ok(write_some(s, 10, MIB));
    block_store_free(s);
}

TEST(the_checksums_of_a_small_file_in_memory_cost_no_read_of_the_index)
{
    struct block_store *s = test_new(CAPACITY);
    const struct block_key k = key_of(1, 0, 1);
    uint32_t filled[BLOCK_CHUNK_UNITS], loaded[BLOCK_CHUNK_UNITS], length;
    ck_ok(fill(s, k, place_of(100 * KIB, 100 * KIB)));
    ck_ok(block_read_crcs(s, &k, 0, true, filled, &length));
    s = test_reopen(s, CAPACITY);
    ck_ok(block_prepare(s, 1, 0));
    block_io_hook = count_reads;
    ck_ok(block_read_crcs(s, &k, 0, true, loaded, &length));
    ck_ok(check(s, k, 100 * KIB));
    block_io_hook = NULL;
    ck_assert_int_eq(index_reads, 0);
    ck_assert_uint_eq(length, 100 * KIB);
    ck_assert_mem_eq(filled, loaded, sizeof(filled));
    block_store_free(s);
}

TEST(clean_small_files_make_space_too)
{
    struct block_store *s = test_new(CAPACITY);
    for (uint64_t i = 1; i <= 5; i++) /* in the segment that is being appended to */
        ck_ok(fill(s, key_of(i, 0, 1), place_of(100 * KIB, 100 * KIB)));
    for (uint64_t i = 10; i < 13; i++)
        ck_ok(write_some(s, i, 4 * MIB));
    ck_ok(write_some(s, 13, 4 * MIB));
    ck_error(write_some(s, 14, MIB), -CV_NO_SPACE);
    block_store_free(s);
}

TEST(what_is_clean_of_a_written_block_makes_space_too)
{
    struct block_store *s = test_new(CAPACITY);
    struct block_key base = key_of(1, 0, 1), k = key_of(1, 0, 2);
    struct block_grant g = {.key = k, .epoch = 1, .place = place_of(4 * MIB, 4 * MIB), .base_version = 1};
    g.base_length = 4 * MIB;
    char p[100];
    ck_ok(fill(s, base, g.place));
    ck_ok(block_write_begin(s, &g));
    pattern(&k, MIB, p, sizeof(p));
    ck_ok(block_write(s, &k, 1, MIB, p, sizeof(p)));
    for (uint64_t i = 10; i < 13; i++)
        ck_ok(write_some(s, i, 4 * MIB));
    ck_ok(write_some(s, 13, 3 * MIB));
    ck_ok(check_as(s, k, k, MIB, sizeof(p)));
    ck_ok(check_as(s, k, base, MIB + sizeof(p), MIB - sizeof(p)));
    ck_error(check_as(s, k, base, 0, MIB), -ENODATA);
    block_store_free(s);
}

static int full;
static int disk_is_full(enum block_io_op op)
{
    return op == BLOCK_IO_WRITE && full > 0 && full-- ? -ENOSPC : 0;
}

TEST(clean_data_makes_space_when_others_have_filled_the_disk)
{
    struct block_store *s = test_new(4 * CAPACITY);
    fill_up(s, 1, 16);
    uint64_t before = status_of(s).used_bytes;
    block_io_hook = disk_is_full;
    full = 2;
    ck_ok(write_some(s, 100, 2 * MIB));
    block_io_hook = NULL;
    ck_assert_int_eq(full, 0);
    ck_assert_uint_lt(status_of(s).used_bytes, before + MIB);
    ck_ok(check(s, key_of(100, 0, 1), 2 * MIB));
    block_store_free(s);
}

TEST(a_full_disk_does_not_end_the_service_when_the_mark_is_due)
{
    struct block_store *s = test_new(4 * CAPACITY);
    block_io_hook = disk_is_full;
    full = 1;
    ck_ok(block_store_mark(s, true));
    block_io_hook = NULL;
    ck_assert_int_eq(full, 0);
    ck_ok(write_some(s, 100, MIB));
    block_store_free(s);
}
