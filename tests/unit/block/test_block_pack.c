/* SPDX-License-Identifier: Apache-2.0 */
/* Small files that begin without the disk, and are stored together. On RocksDB: not for the thread sanitizer. */
#include "tests/unit/block/block_test.h"
#include "worker/block/state/block_state.h"

#define FILES BLOCK_PACK_MAX

static struct block_store *s;
static struct block_fill *fills[FILES];
static const void *data[FILES];
static unsigned calls[BLOCK_IO_OPS];
static enum block_io_op failing;

static int count_call(enum block_io_op op)
{
    calls[op]++;
    return op == failing ? -ENOSPC : 0;
}

/* File i has the inode i + 1, and bytes + i bytes. */
static void begin(uint32_t bytes)
{
    static char contents[FILES][BLOCK_PACKED_MAX];
    s = test_new(64 * MIB);
    ck_ok(fill(s, key_of(1000, 0, 1), place_of(100, 100)));
    memset(calls, 0, sizeof(calls));
    failing = BLOCK_IO_OPS;
    block_io_hook = count_call;
    for (uint32_t i = 0; i < FILES; i++) {
        const struct block_key key = key_of(i + 1, 0, 1);
        const struct block_shape place = place_of(bytes + i, bytes + i);
        ck_assert_ptr_null(block_fill_begin_absent(s, &key, &place, 0));
        ck_assert(block_prepare_absent(s, key.inode, 0));
        ck_assert_ptr_nonnull(fills[i] = block_fill_begin_absent(s, &key, &place, 0));
        ck_assert_ptr_null(block_fill_begin_absent(s, &key, &place, 0));
        pattern(&key, 0, contents[i], place.length);
        data[i] = contents[i];
    }
}

static void restart(void)
{
    for (uint32_t i = 0; i < FILES; i++)
        block_fill_end(fills[i]);
    block_io_hook = NULL;
    s = test_reopen(s, 64 * MIB);
}

static void check_after_restart(uint32_t bytes)
{
    restart();
    for (uint32_t i = 0; i < FILES; i++) {
        s->expects_absent = true;
        ck_assert(!block_prepare_absent(s, i + 1, 0));
        ck_ok(check(s, key_of(i + 1, 0, 1), bytes + i));
    }
    block_store_free(s);
}

TEST(small_files_share_one_write_and_one_batch_and_wait_for_no_row)
{
    begin(1000);
    ck_assert_int_eq(block_fill_pack(fills, data, FILES), FILES);
    ck_assert_uint_eq(calls[BLOCK_IO_INDEX_READ], 0);
    ck_assert_uint_eq(calls[BLOCK_IO_WRITE], 1);
    ck_assert_uint_eq(calls[BLOCK_IO_INDEX_WRITE], 1);
    check_after_restart(1000);
}

TEST(files_that_do_not_fit_into_the_segment_go_to_the_next)
{
    begin(127 * KIB);
    for (int done = 0, n; done < (int)FILES; done += n) {
        n = block_fill_pack(fills + done, data + done, FILES - (unsigned)done);
        ck_assert(n > 0 && n < (int)FILES);
    }
    check_after_restart(127 * KIB);
}

TEST(a_failed_write_leaves_none_of_its_files)
{
    begin(1000);
    failing = BLOCK_IO_WRITE;
    ck_assert_int_lt(block_fill_pack(fills, data, FILES), 0);
    restart();
    for (uint32_t i = 0; i < FILES; i++)
        ck_assert_int_eq(block_prepare(s, i + 1, 0), -ENODATA);
    block_store_free(s);
}

TEST(a_row_that_is_only_on_the_disk_never_looks_absent)
{
    s = test_new(64 * MIB);
    for (uint64_t inode = 1; inode <= 3000; inode++)
        ck_ok(fill(s, key_of(inode, 0, 1), place_of(100, 100)));
    s = test_reopen(test_reopen(s, 64 * MIB), 64 * MIB);
    s->expects_absent = true;
    for (uint64_t inode = 1; inode <= 3000; inode++)
        ck_assert(!block_prepare_absent(s, inode, 0));
    block_store_free(s);
}
