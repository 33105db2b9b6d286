/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a failed volume has lost, with the smallest table of blocks, over restarts, and when it returns. No thread of
 * the volumes runs, so nothing is synced unless a test says so. RocksDB inside, so not for the thread sanitizer.
 */
#include "tests/unit/worker/volumes_test.h"

#include "base/bound.h"
#include "worker/block/write/block_interrupted.h"

#define TWO   "[SSD:64MiB]s [HDD:64MiB]h"
#define SMALL 3000

static void reopen(const char *dirs)
{
    close_volumes();
    ck_ok(try_open(dirs));
    volume_members_tune(t.v);
}

static void begin(const char *dirs)
{
    ck_ok(bounds_lower("block_memory_bytes=1,block_calm=2"));
    format_first(dirs);
    reopen(dirs);
}

static struct block_store *store_of(const char *name)
{
    return volume_named(name)->store;
}

static void fail_volume(const char *name)
{
    block_store_fail(store_of(name), -EIO, "a test");
    ck_assert(!volume_hold(volume_named(name)));
}

static void bring_back(const char *name)
{
    volume_members_tend(t.v);
    volume_named(name)->retry_ns = 0;
    volume_members_tend(t.v);
    ck_assert_int_eq(state_of(name), VOLUME_SERVING);
}

/* As worker_whole.c. */
static int try_whole(uint64_t inode, uint64_t *ret_boot)
{
    struct worker_route *route cleanup(worker_route_release_p) = NULL;
    const struct rec_block b = written_block(inode, BUCKET);
    char data[SMALL];
    struct block_whole whole = {grant_of(inode, 0, b.version, b.epoch, 0), data, SMALL};
    whole.grant.place.block_bytes = b.block_bytes;
    pattern(&whole.grant.key, 0, data, SMALL);
    ck_ok(worker_route_take(t.v, &b, ROUTE_WRITE, true, &route));
    block_write_wholes(worker_route_store(route), &whole, 1);
    *ret_boot = worker_route_wrote(route, SMALL);
    return whole.result;
}

static uint64_t write_whole(uint64_t inode)
{
    uint64_t boot;
    ck_ok(try_whole(inode, &boot));
    return boot;
}

/* Readers of other files push it out of the first volume's memory. */
static void unload(uint64_t inode)
{
    static uint64_t next = 1000;
    store_of("s")->opened_count = UINT32_MAX; /* open blocks are too many to be spared */
    for (int files = 0; block_find(store_of("s"), inode, 0); files++) {
        ck_assert_int_lt(files, 1000);
        fetch(next++, 100);
    }
}

static void maintain(const char *name, int seconds)
{
    while (seconds-- > 0)
        ck_ok(block_store_maintain(store_of(name)));
}

/* A file with unsynced writes in the second volume. Returns their boot. */
static uint64_t write_elsewhere(uint64_t inode)
{
    struct rec_block b = written_block(inode, BUCKET);
    uint64_t boot;
    volume_named("s")->full_until_ns = UINT64_MAX;
    ck_ok(append(&b, SMALL, &boot));
    volume_named("s")->full_until_ns = 0;
    ck_assert(is_in(inode, "h"));
    return boot;
}

TEST(fsync_fails_for_a_small_file_that_had_left_memory)
{
    begin(TWO);
    uint64_t boot = write_whole(1);
    unload(1);
    fail_volume("s");
    ck_error(worker_volumes_confirm(t.v, 1, boot), -CV_WRITES_LOST);
    ck_ok(worker_volumes_confirm(t.v, 2, write_whole(2)));
    close_volumes();
}

static void lose_overwrite(bool sealed)
{
    struct rec_block b = written_block(1, BUCKET);
    uint64_t boot;
    begin(TWO);
    ck_ok(append(&b, SMALL, NULL));
    maintain("s", 1);
    ck_ok(write_at(&b, 0, "new", 3, &boot));
    ck_ok(sealed ? block_write_checksum(store_of("s"), &(struct block_key){1, b.version}, b.epoch) : 0);
    unload(1);
    fail_volume("s");
    ck_error(worker_volumes_confirm(t.v, 1, boot), -CV_WRITES_LOST);
    close_volumes();
}

TEST(fsync_fails_for_an_overwritten_block_that_had_left_memory)
{
    lose_overwrite(false);
}

TEST(fsync_fails_for_a_block_that_had_left_memory_before_its_rows_were_synced)
{
    lose_overwrite(true);
}

TEST(other_files_are_kept_once_all_that_left_memory_is_on_disk)
{
    struct rec_block b = written_block(2, BUCKET);
    begin(TWO);
    write_whole(1);
    ck_ok(append(&b, SMALL, NULL));
    maintain("s", 1);
    write_whole(3);
    for (uint64_t inode = 1; inode <= 3; inode++)
        unload(inode);
    maintain("s", 2);
    unload(2);
    uint64_t boot = write_elsewhere(4);
    fail_volume("s");
    ck_ok(worker_volumes_confirm(t.v, 4, boot));
    close_volumes();
}

/* Returns the boot that its writer has heard. */
static uint64_t kill_after_small_file(void)
{
    begin(TWO);
    uint64_t boot = worker_volumes_boot(t.v, 1);
    close_volumes();
    pid_t child = unit_fork();
    if (child == 0) {
        reopen(TWO);
        _exit(write_whole(1) == boot ? 0 : 1);
    }
    ck_assert_int_eq(unit_wait(child), 0);
    reopen(TWO);
    ck_assert_uint_eq(worker_volumes_boot(t.v, 1), boot);
    return boot;
}

TEST(fsync_fails_for_a_small_file_that_an_earlier_process_did_not_sync)
{
    uint64_t boot = kill_after_small_file();
    ck_ok(block_store_sync(store_of("s"))); /* it knows nothing of that bundle */
    fail_volume("s");
    ck_error(worker_volumes_confirm(t.v, 1, boot), -CV_WRITES_LOST);
    close_volumes();
}

TEST(other_files_are_kept_a_second_after_a_restart)
{
    kill_after_small_file();
    maintain("s", 1);
    uint64_t boot = write_elsewhere(2);
    fail_volume("s");
    ck_ok(worker_volumes_confirm(t.v, 2, boot));
    close_volumes();
}

static int fail_at_index_write(enum block_io_op op)
{
    if (op == BLOCK_IO_INDEX_WRITE) {
        block_io_hook = NULL;
        fail_volume("s");
    }
    return 0;
}

TEST(a_small_file_is_not_acknowledged_if_its_volume_has_left_meanwhile)
{
    uint64_t boot;
    begin(TWO);
    write_whole(1);
    block_io_hook = fail_at_index_write;
    ck_error(try_whole(2, &boot), -CV_STOPPING);
    close_volumes();
}

TEST(a_volume_that_fails_again_and_again_takes_no_more_memory_and_hides_no_loss)
{
    uint64_t boots[8];
    begin(TWO);
    for (uint64_t i = 0; i < array_size(boots); i++) {
        boots[i] = write_whole(1 + i);
        fail_volume("s");
        bring_back("s");
    }
    ck_assert_uint_le(t.v->losses.n, 3 * sizeof(struct volume_loss));
    for (uint64_t i = 0; i < array_size(boots); i++)
        ck_error(worker_volumes_confirm(t.v, 1 + i, boots[i]), -CV_WRITES_LOST);
    ck_ok(worker_volumes_confirm(t.v, 100, write_whole(100)));
    close_volumes();
}

/* The first write got no answer, and comes again while its volume is away. */
static void write_again_elsewhere(bool whole)
{
    struct rec_block first = written_block(1, BUCKET), b = first;
    char back[3];
    begin(TWO);
    if (whole)
        write_whole(1);
    else
        ck_ok(append(&first, SMALL, NULL));
    close_volumes();
    ck_ok(rename(path_of("s"), path_of("unplugged")));
    reopen(TWO);
    ck_ok(append(&b, whole ? SMALL : 2 * SMALL, NULL));
    ck_ok(write_at(&b, b.valid_length - 3, "new", 3, NULL));
    ck_ok(worker_volumes_write_sync(t.v, 1));
    ck_ok(rename(path_of("unplugged"), path_of("s")));
    bring_back("s");
    ck_assert(is_in(1, "h"));
    ck_assert_int_eq(block_read(store_of("h"), &(struct block_key){1, b.version}, b.valid_length - 3, back, 3), 3);
    ck_assert_mem_eq(back, "new", 3);
    close_volumes();
}

TEST(a_volume_that_returns_does_not_replace_a_block_with_its_beginning)
{
    write_again_elsewhere(false);
}

TEST(a_volume_that_returns_does_not_undo_an_overwrite_of_a_small_file)
{
    write_again_elsewhere(true);
}

static int fail_syncs(enum block_io_op op)
{
    return op == BLOCK_IO_SYNC ? -EIO : 0;
}

TEST(a_restart_does_not_hide_a_sync_that_has_failed)
{
    const char *one = "[SSD:64MiB]s";
    begin(one);
    for (uint64_t inode = 1; inode <= 2; inode++) {
        struct rec_block b = written_block(inode, BUCKET);
        uint64_t boot;
        ck_ok(append(&b, SMALL, &boot));
        block_io_hook = fail_syncs;
        ck_error(block_store_maintain(store_of("s")), -EIO);
        block_io_hook = NULL;
        reopen(one);
        ck_error(worker_volumes_confirm(t.v, inode, boot), -CV_WRITES_LOST);
    }
    uint64_t boot = write_whole(3);
    reopen(one);
    ck_ok(worker_volumes_confirm(t.v, 3, boot));
    close_volumes();
}

TEST(a_block_that_a_power_cut_interrupted_is_neither_sealed_nor_moved_before_its_report)
{
    struct rec_block b = written_block(1, BUCKET);
    begin(TWO);
    ck_ok(append(&b, SMALL, NULL));
    block_io_boot_id = (const uint8_t *)"another boot id!";
    reopen(TWO);
    ck_ok(read_block(&b));
    maintain("s", 3);
    ck_error(move_to(&b, "s", "h"), -CV_BUSY);
    reopen(TWO);
    ck_assert(block_interrupted_has(store_of("s"), 1));
    ck_ok(block_interrupted_end(store_of("s"), &(struct block_key){1}, 1));
    maintain("s", 3);
    ck_assert_uint_eq(presence_of(store_of("s"), 1, 0).checksummed, 1);
    ck_ok(move_to(&b, "s", "h"));
    close_volumes();
}
