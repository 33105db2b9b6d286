/* SPDX-License-Identifier: Apache-2.0 */
/* A worker with two disks, one of which hangs. RocksDB inside, so not for the thread sanitizer. */
#include "tests/unit/worker/worker_test.h"

#include "base/bound.h"
#include "io/loop_health.h"
#include "tests/unit/worker/hang_test.h"
#include "worker/block/state/block_commit.h"
#include "worker/repair/copy_here.h"
#include "worker/fill/host_copies.h"
#include "worker/fill/saved_blocks.h"
#include "worker/fill/worker_flight.h"
#include "worker/core/worker_core.h"
#include "worker/core/worker_exports.h"

static struct rig g;
static struct peer p;
static struct worker_core *core;
static struct volume *first; /* it gets what is new, and will hang */

static void begin_with(unsigned slots, const char *disk_timeout)
{
    char dirs[2][600], options[80];
    hang_init();
    snprintf(options, sizeof(options), "  disk_timeout_ms: %s\n  fill_parallel_total: %u\n", disk_timeout, slots);
    rig_begin(&g, "64MiB", options);
    core = (struct worker_core *)(uintptr_t)worker_core_of(g.worker);
    first = &core->volumes->volumes[0];
    snprintf(dirs[0], sizeof(dirs[0]), "[SSD:64MiB]%s", g.dir);
    snprintf(dirs[1], sizeof(dirs[1]), "[HDD:64MiB]%s/second", unit_tempdir());
    ck_ok(worker_volumes_set_dirs(core->volumes, &(struct option_list){(char *[]){dirs[0], dirs[1]}, 2}, NULL));
    until(core->volumes->tiers == TIER_SET_DISKS && core->registered);
    hang_settle(core->volumes);
    ck_ok(block_store_file_id(first->store, &(uint64_t){0})); /* the first one may write the mark of the index */
    peer_begin(&p, g.socket, SESSION);
}

static int count_fetches(void *arg)
{
    return (int)core->fill->fetch_count;
}

static int fetch_count(void)
{
    return loop_call(core->fill->loop, count_fetches, NULL);
}

static void begin(void)
{
    begin_with(1, "1h");
}

static void end(void)
{
    block_io_hook = hang_hook; /* others look into the worker */
    hang_end();
    peer_end(&p);
    rig_end(&g);
}

static struct rec_block cache(uint64_t inode, enum tier tier)
{
    const struct rec_block b = clean_block(inode, 0, 2 * MIB);
    struct msg_block_fill_response a;
    ufs_file(&g, inode, BASE, 2 * MIB);
    ck_ok(fill(&p, &b, 0, 2, BLOCK_LOAD | 1u << tier << BLOCK_TIERS_SHIFT, &a));
    until(!first[0].routes && !first[1].routes); /* the fill has ended */
    return b;
}

static void tell_deletion(uint64_t sequence, uint64_t inode)
{
    g.master.has_drop = false;
    uint32_t beats = g.master.beats;
    until(g.master.beats > beats + 1);
    g.master.drop = (struct rec_worker_drop){.sequence = sequence, .inode = inode, .epoch = UINT64_MAX};
    g.master.has_drop = true;
}

static bool ask_for_sweep(void)
{
    core->drops_missed = true;
    return true;
}

TEST(deletions_go_on_beside_an_unlink_that_is_stuck)
{
    begin();
    cache(1, TIER_SSD);
    cache(2, TIER_HDD);
    hang_at(BLOCK_IO_UNLINK, 0);
    tell_deletion(1, 1);
    until(hang.has);
    hang_take_out(first);
    until(g.master.dropped == 1);
    tell_deletion(2, 2);
    until(g.master.dropped == 2);
    ck_assert_uint_eq(presence(&p, 2).blocks, 0);
    end();
}

TEST(a_truncation_that_was_given_up_keeps_what_was_cached_since)
{
    begin();
    cache(1, TIER_SSD);
    hang_at(BLOCK_IO_INDEX_WRITE, 0);
    g.master.drop = (struct rec_worker_drop){.sequence = 1, .inode = 1, .epoch = 10};
    g.master.has_drop = true;
    until(hang.has);
    hang_take_out(first);
    until(g.master.dropped == 1);
    struct msg_block_fill_response a;
    const struct rec_block b = clean_block(1, 0, 2 * MIB);
    ck_ok(fill(&p, &b, 0, 2, BLOCK_PIN, &a));
    until(!first[1].routes);
    hang_end();
    until(!core->volumes->stuck);
    ck_assert_uint_eq(presence(&p, 1).blocks, 1);
    end();
}

/* The block moves up, so its copy is being filled in the first volume when the second one hangs. */
TEST(deletions_pass_a_file_that_a_stuck_move_has_in_hand)
{
    begin();
    const struct rec_block b = cache(1, TIER_HDD);
    hang_at(BLOCK_IO_WRITE, 0);
    until(get_checked(&p, &b, 0, 2 * MIB, BASE) > 0 && hang.has);
    hang_take_out(first + 1);
    tell_deletion(1, 1);
    until(g.master.dropped == 1);
    g.master.orphan = 1;
    hang_end();
    until(ask_for_sweep() && rig_metric(&g, "used_bytes") == 0);
    end();
}

TEST(sweeps_go_on_beside_a_write_of_the_index_that_is_stuck)
{
    begin();
    cache(1, TIER_SSD);
    cache(2, TIER_HDD);
    hang_at(BLOCK_IO_INDEX_WRITE, 0);
    g.master.orphan = 1;
    until(ask_for_sweep() && hang.has);
    hang_take_out(first);
    g.master.orphan = 2;
    until(ask_for_sweep() && presence(&p, 2).blocks == 0);
    end();
}

static void *rebase_in(void *volume)
{
    struct volume *vol = volume;
    saved_blocks_rebase(core->saved, vol->store, &(struct rec_saved_block){1, 0, 10, 10, 2 * MIB, 11});
    volume_unhold(vol);
    return NULL;
}

/* The clean-up after an upload runs again when it was given up, and the route of the block leads to the other volume
 * then. */
TEST(a_saved_block_is_rebased_beside_a_rebase_that_is_stuck)
{
    pthread_t stuck;
    begin();
    const struct rec_block b = written_block(1, 10, 0);
    ck_ok(put(&p, &b, 0, MIB, 10));
    ck_ok(put(&p, &b, MIB, MIB, 10));
    hang_at(BLOCK_IO_INDEX_WRITE, 0);
    ck_assert(volume_hold(first));
    ck_ok(-pthread_create(&stuck, NULL, rebase_in, first));
    until(hang.has);
    hang_take_out(first);
    ck_assert(volume_hold(first + 1));
    rebase_in(first + 1);
    ck_assert_int_eq(pthread_tryjoin_np(stuck, NULL), EBUSY);
    hang_end();
    pthread_join(stuck, NULL);
    end();
}

/* A release waits for the exports that are under way, and new exports wait for the release. */
TEST(descriptors_are_given_out_and_taken_back_beside_a_stuck_export)
{
    struct pending stuck;
    begin();
    const struct rec_block a = cache(1, TIER_SSD), b = cache(2, TIER_HDD);
    hang_at(BLOCK_IO_INDEX_WRITE, 0);
    ask_begin(&p, &stuck, MSG_block_open, msg_block_open_desc(), &(struct msg_block_open){.block = a}, NULL, 0);
    until(hang.has);
    hang_take_out(first);
    for (int i = 0; i < 2; i++) {
        struct opened o = open_block(&p, &b, 0);
        ck_ok(o.result);
        close_fd(o.fd);
        ck_ok(release_file(&p, o.m.file));
    }
    hang_end();
    struct answer late = ask_end(&stuck);
    answer_free(&late);
    end();
}

/* ---- the file 'exports', which lies in the first volume ---- */

static uint64_t open_file(const struct rec_block *b)
{
    struct opened o = open_block(&p, b, 0);
    ck_ok(o.result);
    close_fd(o.fd);
    return o.m.file;
}

/* Does the last record of the file in this directory say that the session holds it? */
static bool is_recorded(const char *dir, uint64_t file)
{
    char path[WORKER_PATH_MAX + 16];
    uint8_t record[24];
    bool has = false;
    snprintf(path, sizeof(path), "%s/exports", dir);
    int fd cleanup(closep) = open(path, O_RDONLY);
    ck_assert_int_ge(fd, 0);
    while (read(fd, record, sizeof(record)) == sizeof(record)) {
        ck_assert_uint_eq(get_le32(record + 20), crc32c(0, record, 20));
        if (get_le64(record) == SESSION && get_le64(record + 8) == file)
            has = get_le32(record + 16);
    }
    return has;
}

TEST(descriptors_are_given_out_and_recorded_beside_a_stuck_record)
{
    struct pending stuck;
    struct msg_block_open_response late;
    begin();
    const struct rec_block a = cache(1, TIER_HDD), b = cache(2, TIER_HDD), c = cache(3, TIER_HDD);
    const uint64_t before = open_file(&a);
    hang_at(BLOCK_IO_WRITE, 0);
    const struct msg_block_open m = {.block = b, .order = 1000}; /* the release below does not end it */
    ask_begin(&p, &stuck, MSG_block_open, msg_block_open_desc(), &m, NULL, 0);
    until(hang.has);
    ck_assert(worker_exports_has(core->exports, SESSION, before)); /* as the loops ask */
    hang_take_out(first);
    const uint64_t after = open_file(&c);
    ck_assert(is_recorded(first[1].path, before));
    ck_assert(is_recorded(first[1].path, after));
    ck_ok(release_file(&p, before));
    ck_assert(!is_recorded(first[1].path, before));
    hang_end();
    struct answer answer = ask_end(&stuck);
    ck_ok(answer.result);
    ck_ok(msg_block_open_response_decode(answer.body, answer.body_n, &late));
    ck_assert(is_recorded(first[1].path, late.file));
    answer_free(&answer);
    end();
}

/* One piece of work at a time does that for the whole worker. */
TEST(ended_sessions_are_released_without_a_write)
{
    begin();
    const struct rec_block a = cache(1, TIER_HDD), b = cache(2, TIER_HDD);
    const uint64_t file = open_file(&a);
    hang_at(BLOCK_IO_WRITE, 0);
    ck_ok(worker_exports_session_ended(core->exports, SESSION));
    hang_at(BLOCK_IO_OPS, 0);
    open_file(&b);
    ck_assert(!is_recorded(g.dir, file));
    end();
}

/* The thread that moves the file must not stay in the old home. */
TEST(the_record_leaves_a_home_that_hangs_while_it_is_written_anew)
{
    begin();
    const struct rec_block a = cache(1, TIER_HDD), b = cache(2, TIER_HDD);
    const uint64_t before = open_file(&a);
    hang_at(BLOCK_IO_WRITE, 2); /* after the two rosters */
    core->volumes->generation++;
    until(hang.has);
    hang_take_out(first);
    open_file(&b);
    ck_assert(is_recorded(first[1].path, before));
    end();
}

/* Not the mark of the index, which the maintenance writes every second. */
static bool is_asked_write(enum block_io_op op)
{
    return op == BLOCK_IO_WRITE && !hang_in_background();
}

static int fail_writes(enum block_io_op op)
{
    return is_asked_write(op) ? -ENOSPC : 0;
}

TEST(no_descriptor_is_given_out_without_its_record)
{
    begin();
    const struct rec_block a = cache(1, TIER_HDD), b = cache(2, TIER_HDD), c = cache(3, TIER_HDD);
    const uint64_t held = open_file(&a), closed = open_file(&b);
    block_io_hook = fail_writes;
    ck_ok(release_file(&p, closed));
    ck_assert_int_eq(open_block(&p, &c, 0).result, -ENOSPC);
    ck_assert_uint_eq(worker_exports_count(core->exports), 1);
    open_file(&a);
    block_io_hook = hang_hook;
    ck_assert(is_recorded(g.dir, open_file(&c)));
    ck_assert(is_recorded(g.dir, held));
    ck_assert(!is_recorded(g.dir, closed));
    end();
}

/* ---- fetches; the worker has one slot for them ---- */

static struct rec_block read_cold(struct pending *reading, uint64_t inode)
{
    const struct msg_block_read m = {.block = clean_block(inode, 0, MIB), .length = MIB};
    ufs_file(&g, inode, BASE, MIB);
    ask_begin(&p, reading, MSG_block_read, msg_block_read_desc(), &m, NULL, 0);
    return m.block;
}

static void expect_content(struct pending *reading, uint64_t inode)
{
    struct answer a = ask_end(reading);
    ck_ok(a.result);
    ck_assert_uint_eq(a.data_n, MIB);
    ck_pattern(inode, BASE, 0, a.data, MIB);
    answer_free(&a);
}

/* A fetch of one chunk writes to the index when it begins, seals and ends. */
static void fetch_beside_a_stuck_one(int index_writes)
{
    struct pending stuck, next;
    begin();
    hang_at(BLOCK_IO_INDEX_WRITE, index_writes);
    const struct rec_block b = read_cold(&stuck, 1);
    until(hang.has);
    read_cold(&next, 2);
    hang_take_out(first);
    expect_content(&stuck, 1);
    expect_content(&next, 2);
    ck_assert_int_eq(get_checked(&p, &b, 0, MIB, BASE), MIB);
    ck_assert_uint_eq(presence(&p, 1).blocks, 1);
    hang_end();
    until(!first->routes);
    end();
}

TEST(a_fetch_that_is_stuck_at_its_beginning_is_made_again)
{
    fetch_beside_a_stuck_one(0);
}

TEST(a_fetch_that_is_stuck_in_checksumming_is_made_again)
{
    fetch_beside_a_stuck_one(1);
}

TEST(a_fetch_that_is_stuck_at_its_end_is_made_again)
{
    fetch_beside_a_stuck_one(2);
}

/* The master names another object for the same version. */
TEST(a_fetch_that_was_given_up_keeps_no_old_origin_alive)
{
    struct pending stuck;
    const struct msg_block_read m = {.block = clean_block(1, 0, 2 * MIB), .length = MIB};
    begin();
    ufs_file(&g, 1, BASE, 2 * MIB);
    hang_at(BLOCK_IO_INDEX_WRITE, 0);
    ask_begin(&p, &stuck, MSG_block_read, msg_block_read_desc(), &m, NULL, 0);
    until(hang.has);
    hang_take_out(first);
    expect_content(&stuck, 1);
    until(!first[1].routes);
    ufs_file(&g, 1, BASE, 2 * MIB);
    ck_assert_int_eq(get_checked(&p, &m.block, MIB, MIB, BASE), -CV_STALE_IDENTITY);
    ck_assert_int_eq(get_checked(&p, &m.block, MIB, MIB, BASE), MIB);
    end();
}

static _Atomic unsigned disk_writes;

static int count_writes(enum block_io_op op)
{
    disk_writes += is_asked_write(op) && first->routes; /* after the last route the store is closed */
    return hang_hook(op);
}

/* All of a block that is not cached. */
static void fill_cold(struct pending *filling, uint64_t inode, uint32_t flags)
{
    const struct msg_block_fill m = {
        .block = clean_block(inode, 0, TEST_BLOCK), .count = TEST_BLOCK / MIB, .flags = flags};
    ufs_file(&g, inode, BASE, TEST_BLOCK);
    ask_begin(&p, filling, MSG_block_fill, msg_block_fill_desc(), &m, NULL, 0);
}

static void expect_cached(struct pending *filling, uint64_t inode)
{
    const struct rec_block b = clean_block(inode, 0, TEST_BLOCK);
    struct answer a = ask_end(filling);
    ck_ok(a.result);
    answer_free(&a);
    const double gets = rig_metric(&g, "fill_gets_total");
    for (uint32_t at = 0; at < TEST_BLOCK; at += MIB)
        ck_assert_int_eq(get_checked(&p, &b, at, MIB, BASE), MIB);
    ck_assert(rig_metric(&g, "fill_gets_total") == gets);
    ck_assert_uint_eq(presence(&p, inode).blocks, 1);
}

static void expect_heartbeats(void)
{
    const uint32_t beats = g.master.beats;
    until(g.master.beats > beats + 2);
}

TEST(a_fetch_that_is_stuck_in_a_write_stops_nothing_and_is_made_again)
{
    struct pending stuck, other;
    begin_with(2, "1h");
    hang_at(BLOCK_IO_WRITE, 0);
    fill_cold(&stuck, 1, 0);
    until(hang.has);
    expect_heartbeats();
    fill_cold(&other, 2, 1u << TIER_HDD << BLOCK_TIERS_SHIFT);
    expect_cached(&other, 2);
    until(core->filled_bytes == TEST_BLOCK + UFS_PIECES_KEPT * MIB && !first[1].routes);
    hang_take_out(first);
    expect_cached(&stuck, 1);
    until(!first[1].routes && fetch_count() == 1);

    hang_settle(core->volumes);
    block_io_hook = count_writes;
    hang_end();
    until(!first->routes);
    ck_assert_uint_eq(disk_writes, 0); /* none of the chunks that waited goes to the failed volume */
    end();
}

TEST(a_source_pauses_for_a_slow_disk)
{
    struct pending stuck;
    begin();
    hang_at(BLOCK_IO_WRITE, 0);
    fill_cold(&stuck, 1, 0);
    until(core->filled_bytes > MIB && hang.has);
    expect_heartbeats();
    ck_assert_uint_eq(core->filled_bytes, UFS_PIECES_KEPT * MIB);
    hang_end();
    expect_cached(&stuck, 1);
    ck_assert_uint_eq(core->filled_bytes, TEST_BLOCK);
    end();
}

/* The request looks for its block, too, before the fetch has a slot. The count belongs to a loop, which a disk thread
 * cannot wait for while it holds a lock of the store. So this reads it unguarded. */
static __attribute__((no_sanitize("thread"))) int hang_with_a_slot(enum block_io_op op)
{
    return core->fill->queue.active ? hang_hook(op) : 0;
}

/* The block itself waits for that disk: its route is being found. */
TEST(a_fetch_that_is_stuck_in_a_look_up_leaves_its_slot)
{
    struct pending stuck, next;
    begin();
    block_io_hook = hang_with_a_slot;
    hang_at(BLOCK_IO_INDEX_READ, 0);
    read_cold(&stuck, 1);
    until(hang.has);
    read_cold(&next, 2);
    hang_take_out(first);
    expect_content(&next, 2);
    block_io_hook = hang_hook;
    hang_end();
    expect_content(&stuck, 1);
    until(!fetch_count());
    end();
}

/* The host has room for one copy. The old one lies in the first volume, and the new one goes to the second. */
TEST(a_fetch_that_is_stuck_in_dropping_a_copy_of_another_volume_is_made_again)
{
    struct pending stuck;
    ck_ok(bounds_lower("worker_host_copies=1"));
    begin();
    const struct rec_block old = cache(1, TIER_SSD);
    ck_ok(host_copies_admit(core->host_copies, &old, 3));
    hang_at(BLOCK_IO_INDEX_WRITE, 0);
    fill_cold(&stuck, 2, BLOCK_HOST_COPY | 1u << TIER_HDD << BLOCK_TIERS_SHIFT);
    until(hang.has);
    hang_take_out(first);
    expect_cached(&stuck, 2);
    hang_end();
    until(!fetch_count());
    ck_assert_uint_eq(host_copies_bytes(core->host_copies), TEST_BLOCK);
    end();
}

static int fail_second_write(enum block_io_op op)
{
    return is_asked_write(op) && ++disk_writes == 2 ? -ENOSPC : 0;
}

TEST(a_chunk_that_a_thread_could_not_write_is_not_served)
{
    struct pending filling;
    const struct rec_block b = clean_block(1, 0, TEST_BLOCK);
    begin();
    block_io_hook = fail_second_write;
    fill_cold(&filling, 1, 0);
    struct answer a = ask_end(&filling);
    ck_error(a.result, -CV_NO_SPACE);
    answer_free(&a);
    for (uint32_t at = 0; at < TEST_BLOCK; at += MIB)
        ck_assert_int_eq(get_checked(&p, &b, at, MIB, BASE), MIB);
    until(!first[0].routes && !first[1].routes && !fetch_count());
    end();
}

static _Atomic bool holds_check, check_waits;

/* In place of the C library's. A file:// store checks its file after the last byte, and the GET cannot be cancelled
 * meanwhile. */
int fstat(int fd, struct stat *ret)
{
    int r = fstatat(fd, "", ret, AT_EMPTY_PATH);
    if (holds_check && r == 0 && ret->st_size == TEST_BLOCK && core->filled_bytes == TEST_BLOCK) {
        check_waits = true;
        until(!holds_check);
    }
    return r;
}

static int fail_third_write_late(enum block_io_op op)
{
    int r = is_asked_write(op) && ++disk_writes == 3 ? -ENOSPC : 0;
    if (r < 0)
        until(check_waits);
    return r;
}

static int result_of_run(void *arg)
{
    struct flight **f = core->fill->flights;
    while (!*f)
        f++;
    return list_entry((*f)->runs.next, struct fetch_run, of_flight)->result;
}

TEST(no_chunk_is_checksummed_when_a_get_ends_well_after_a_write_has_failed)
{
    struct pending filling;
    const struct rec_block b = clean_block(1, 0, TEST_BLOCK);
    begin();
    holds_check = true;
    block_io_hook = fail_third_write_late;
    fill_cold(&filling, 1, 0);
    until(check_waits && loop_call(core->background, result_of_run, NULL) == -CV_NO_SPACE);
    holds_check = false;
    struct answer a = ask_end(&filling);
    ck_error(a.result, -CV_NO_SPACE);
    answer_free(&a);
    ck_assert_uint_eq(presence(&p, 1).blocks, 0);
    for (uint32_t at = 0; at < TEST_BLOCK; at += MIB)
        ck_assert_int_eq(get_checked(&p, &b, at, MIB, BASE), MIB);
    until(!first[0].routes && !first[1].routes && !fetch_count());
    end();
}

static void fail_at(enum block_io_op op, int passes, int error)
{
    hang.error = error;
    block_io_hook = hang_with_a_slot;
    hang_at(op, passes);
}

static void load_into_a_disk_that_fails(enum block_io_op op, int passes)
{
    struct pending filling;
    begin();
    fail_at(op, passes, -EIO);
    fill_cold(&filling, 1, BLOCK_LOAD);
    expect_cached(&filling, 1);
    ck_assert_uint_eq(core->volumes->failures, 1);
    end();
}

TEST(a_load_goes_on_in_another_volume_when_its_beginning_fails)
{
    load_into_a_disk_that_fails(BLOCK_IO_INDEX_WRITE, 0);
}

TEST(a_load_goes_on_in_another_volume_when_a_write_fails)
{
    load_into_a_disk_that_fails(BLOCK_IO_WRITE, 1);
}

TEST(a_load_goes_on_in_another_volume_when_checksumming_fails)
{
    load_into_a_disk_that_fails(BLOCK_IO_INDEX_WRITE, 2);
}

TEST(a_load_goes_on_in_another_volume_when_the_first_leaves_service_during_the_get)
{
    struct pending filling;
    begin();
    hang_at(BLOCK_IO_WRITE, 0);
    fill_cold(&filling, 1, BLOCK_LOAD);
    until(hang.has);
    hang_take_out(first);
    expect_cached(&filling, 1);
    end();
}

static void read_through_the_last_disk_that_fails(enum block_io_op op, int passes, int error)
{
    struct pending reading;
    hang_init();
    rig_begin(&g, "64MiB", "");
    core = (struct worker_core *)(uintptr_t)worker_core_of(g.worker);
    peer_begin(&p, g.socket, SESSION);
    fail_at(op, passes, error);
    read_cold(&reading, 1);
    expect_content(&reading, 1);
    ck_assert_int_eq(block_store_failed(core->volumes->volumes[0].store), error);
    end();
}

TEST(a_reader_gets_its_bytes_when_the_last_disk_fails_in_checksumming)
{
    read_through_the_last_disk_that_fails(BLOCK_IO_INDEX_WRITE, 2, -EIO);
}

TEST(a_reader_gets_its_bytes_when_the_last_disk_is_read_only_at_the_beginning)
{
    read_through_the_last_disk_that_fails(BLOCK_IO_INDEX_WRITE, 0, -EROFS);
}

TEST(a_reader_gets_its_bytes_when_the_last_disk_is_read_only_at_a_write)
{
    read_through_the_last_disk_that_fails(BLOCK_IO_WRITE, 0, -EROFS);
}

static void *stop_worker(void *arg)
{
    rig_stop(&g);
    return NULL;
}

static int is_stopping(void *arg)
{
    return core->fill->stopping;
}

TEST(the_stop_waits_for_a_thread_that_still_writes)
{
    struct pending stuck;
    pthread_t thread;
    begin();
    hang_at(BLOCK_IO_WRITE, 0);
    fill_cold(&stuck, 1, 0);
    until(hang.has);
    hang_take_out(first);
    expect_cached(&stuck, 1);
    ck_ok(-pthread_create(&thread, NULL, stop_worker, NULL));
    until(loop_call(core->background, is_stopping, NULL));
    ck_assert_int_eq(pthread_tryjoin_np(thread, NULL), EBUSY);
    hang_end();
    pthread_join(thread, NULL);
    end();
}

/* The limit that docs/operating/disks.md states. No disk could take over, so the master has to hear that the worker is
 * down. */
TEST(a_write_of_fetched_data_that_hangs_on_the_last_disk_is_named_and_stops_no_read_of_cached_data)
{
    struct pending stuck;
    begin_with(1, "2s");
    const struct rec_block b = cache(1, TIER_SSD);
    first[1].tier = TIER_MEM;
    hang_at(BLOCK_IO_WRITE, 0);
    read_cold(&stuck, 2);
    until(hang.has);
    first->tier = TIER_MEM; /* so that neither probe takes the other volume out */
    core->volumes->probe_ms = 20;
    until(worker_volumes_stalled(core->volumes));
    const uint32_t beats = g.master.beats;
    const uint64_t steps = first->probe_steps;
    until(first->probe_steps > steps + 20); /* the time of ten heartbeats */
    ck_assert_uint_le(g.master.beats, beats + 2);
    ck_assert_int_eq(get_checked(&p, &b, 0, 2 * MIB, BASE), 2 * MIB);
    open_file(&b);
    hang_end();
    expect_content(&stuck, 2);
    expect_heartbeats();
    end();
}

/* Opening a FIFO that nobody reads waits as a dead disk does. */
TEST(heartbeats_go_on_beside_a_note_of_the_incarnation_that_is_stuck)
{
    char path[WORKER_PATH_MAX];
    begin();
    snprintf(path, sizeof(path), "%s/incarnation.new", g.dir);
    ck_ok(mkfifo(path, 0600));
    g.master.leads_in = 2;
    g.master.refuse = -CV_NOT_LEADER;
    until(!core->registered);
    g.master.refuse = 0;
    char which[32] = "";
    until(loops_healthy(100, which, sizeof(which)) == -ETIMEDOUT && strcmp(which, "back") == 0);
    hang_take_out(first);
    expect_heartbeats();
    int reader cleanup(closep) = open(path, O_RDONLY | O_NONBLOCK);
    ck_assert_int_ge(reader, 0);
    until(!core->volumes->stuck);
    end();
}

/* ---- repairs and small files ---- */

TEST(a_repair_sends_requests_to_its_own_worker_while_another_disk_could_serve)
{
    struct buf answer cleanup(buf_fini) = {};
    const struct msg_block_sums m = {written_block(1, 10, 100), .target = 1};
    begin();
    ck_assert(!copy_here(core, MSG_block_sums, &m, NULL, 0, &answer));
    hang_take_out(first);
    ck_assert(copy_here(core, MSG_block_sums, &m, NULL, 0, &answer));
    end();
}

static void write_small(struct pending *w, uint64_t inode)
{
    static const char data[] = "a small file";
    const struct msg_block_write m = {
        .block = written_block(inode, 10, 0), .crc = crc32c(0, data, sizeof(data)), .whole = 1};
    ask_begin(&p, w, MSG_block_write, msg_block_write_desc(), &m, data, sizeof(data));
}

static bool is_answered(struct pending *w)
{
    int value;
    return sem_getvalue(&w->done, &value) == 0 && value > 0;
}

/* Each new file looks whether the batch is stuck. One comes with each heartbeat. */
TEST(small_files_pass_a_batch_that_is_stuck)
{
    static struct pending writes[500];
    uint32_t count = 0;
    begin_with(1, "2s");
    hang_at(BLOCK_IO_WRITE, 0);
    write_small(&writes[count++], 1);
    until(hang.has);
    hang_take_out(first);
    do {
        uint32_t beats = g.master.beats;
        ck_assert_uint_lt(count, array_size(writes));
        write_small(&writes[count], 1 + count);
        count++;
        until(g.master.beats > beats);
    } while (!is_answered(&writes[1]));
    ck_assert(!is_answered(&writes[0]));
    hang_end();
    for (uint32_t i = 0; i < count; i++) {
        struct answer a = ask_end(&writes[i]);
        ck_assert_msg(i == 0 || a.result == 0, "file %u: %s", i, cv_error_name(a.result));
        answer_free(&a);
    }
    end();
}
