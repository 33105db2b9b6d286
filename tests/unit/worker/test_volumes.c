/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Several volumes: where blocks go, how they move, shares and TTLs.
 * RocksDB inside, so not for the thread sanitizer.
 */
#include "tests/unit/worker/volumes_test.h"

#include "base/random.h"
#include "tests/unit/test_clock.h"

#define THREE "[MEM:16MiB]m [SSD:16MiB]s [HDD:128MiB]h"

/* Moves and their users wait for each other for a few seconds at most. */
static void __attribute__((constructor)) skip_stalls(void)
{
    test_clock.on_read = test_clock_move;
}

TEST(the_only_directory_stays_as_it_is_and_becomes_the_first_volume)
{
    struct rec_block b = written_block(1, BUCKET);
    uint64_t boot;
    start("[SSD:64MiB]s");
    ck_ok(append(&b, MIB, &boot));
    ck_assert_uint_eq(boot, block_store_boot(volume_named("s")->store));
    ck_assert(t.v->plain);
    ck_assert_int_eq(access(path_of("s/volumes"), F_OK), -1);
    restart("[MEM:16MiB]m [HDD:64MiB]h [SSD:64MiB]s");
    ck_ok(read_block(&b));
    ck_assert_str_eq(where(1), "s");
    ck_assert_uint_eq(worker_volumes_boot(t.v, 1), boot); /* a writer that outlives the restart has lost nothing */
    restart("[HDD:64MiB]h [SSD:64MiB]s [MEM:16MiB]m");
    ck_assert_uint_eq(worker_volumes_boot(t.v, 1), boot);
    close_volumes();
}

TEST(a_scan_fills_the_fast_disk_then_passes_through_the_slow_one_and_nothing_is_copied)
{
    start(THREE);
    for (uint64_t inode = 1; inode <= 200; inode++) {
        fetch(inode, MIB);
        ck_ok(read_clean(inode, MIB));
    }
    ck_assert_str_eq(where(1), "s");
    ck_assert_str_eq(where(200), "h");
    ck_assert_uint_eq(used_of("m"), 0);
    ck_assert_uint_eq(worker_volumes_totals(t.v).promoted + worker_volumes_totals(t.v).demoted, 0);
    close_volumes();
}

TEST(what_is_read_again_twice_moves_up_and_pushes_cold_data_down)
{
    start("[SSD:16MiB]s [HDD:128MiB]h");
    for (uint64_t inode = 1; inode <= 40; inode++)
        fetch(inode, MIB);
    for (uint64_t inode = 31; inode <= 40; inode++) {
        ck_assert_str_eq(where(inode), "h");
        UNTIL(read_clean(inode, MIB) == 0 && is_in(inode, "s"));
    }
    ck_assert_str_eq(where(1), "h");
    for (uint64_t inode = 1; inode <= 40; inode++)
        ck_ok(read_clean(inode, MIB));
    UNTIL(used_of("s") + used_of("h") == 40 * MIB); /* each block once */
    close_volumes();
}

TEST(small_files_move_up_too_and_only_into_the_tiers_of_their_attachment)
{
    start(THREE);
    fetch(1, 5000);
    UNTIL(read_clean(1, 5000) == 0 && is_in(1, "m"));
    t.policies[0].cache.tiers = 1 << TIER_SSD | 1 << TIER_HDD;
    ck_ok(worker_volumes_set_policies(t.v, t.policies, 2));
    const struct rec_block b = clean_block(2, 5000);
    ck_ok(fetch_into(&b, 1 << TIER_HDD));
    ck_assert_str_eq(where(2), "h");
    UNTIL(read_clean(2, 5000) == 0 && !is_in(2, "h"));
    ck_assert_str_eq(where(2), "s");
    close_volumes();
}

static struct block_export export_block(const struct rec_block *b)
{
    struct worker_route *route cleanup(worker_route_release_p) = NULL;
    const struct block_key key = key_of(b->inode, b->index, b->version);
    struct block_read rd;
    struct block_export x;
    ck_ok(worker_route_take(t.v, b, ROUTE_READ, true, &route));
    ck_ok(block_read_begin(worker_route_store(route), &key, 0, 1, BLOCK_READ_UNCHECKED, &rd));
    ck_ok(block_export(worker_route_store(route), &rd, &x));
    block_read_end(worker_route_store(route), &rd);
    return x;
}

TEST(a_clean_file_stays_on_its_volume_while_a_client_has_its_descriptor)
{
    const struct rec_block b = clean_block(1, MIB);
    start(THREE);
    ck_ok(fetch_into(&b, 1 << TIER_HDD));
    struct block_export x = export_block(&b);
    ck_assert_uint_gt(x.file_id, 1ull << BLOCK_DIRECTORY_SHIFT);
    for (int i = 0; i < 3; i++)
        ck_ok(read_block(&b));
    ck_error(move_to(&b, "h", "s"), -CV_BUSY);
    close(x.fd);
    ck_ok(worker_volumes_export_release(t.v, x.file_id));
    UNTIL(is_in(1, "m"));
    close_volumes();
}

TEST(the_place_that_a_written_block_has_left_keeps_its_bytes_until_the_descriptor_is_closed)
{
    struct rec_block b = written_block(1, BUCKET);
    const struct block_key key = key_of(1, 0, 2);
    char got[64], want[64];
    start(THREE);
    ck_ok(append(&b, MIB, NULL));
    struct block_export x = export_block(&b);
    uint32_t generation = presence_of(volume_named("s")->store, 1, 0).generation;
    ck_ok(move_to(&b, "s", "h"));
    ck_ok(append(&b, MIB, NULL));
    ck_assert_uint_ne(presence_of(volume_named("h")->store, 1, 0).generation, generation);
    restart(THREE);
    ck_ok(read_block(&b));
    ck_assert_int_eq(pread(x.fd, got, sizeof(got), 0), sizeof(got));
    pattern(&key, 0, want, sizeof(want));
    ck_assert_mem_eq(got, want, sizeof(got));
    close(x.fd);
    ck_ok(worker_volumes_export_release(t.v, x.file_id));
    UNTIL(used_of("s") == 0);
    close_volumes();
}

TEST(only_scratch_is_written_in_memory_and_it_spills_in_the_middle_of_a_block)
{
    struct rec_block scratch = written_block(1, SCRATCH), other = written_block(2, BUCKET);
    start(THREE);
    ck_ok(append(&other, MIB, NULL));
    ck_ok(append(&scratch, MIB, NULL));
    ck_assert_str_eq(where(1), "m");
    ck_assert_str_eq(where(2), "s");
    for (int i = 1; i < 40; i++)
        ck_ok(append(&scratch, MIB, NULL));
    ck_assert_str_eq(where(1), "h");
    ck_ok(read_block(&scratch));
    ck_assert_uint_eq(used_of("m"), 0);
    close_volumes();
}

TEST(writers_fill_every_disk_before_they_get_no_space_and_readers_go_on)
{
    struct rec_block blocks[20];
    uint64_t written = 0, n = 0;
    int r = 0;
    start("[SSD:16MiB]s [SSD:16MiB]t [HDD:32MiB]h");
    for (uint64_t inode = 100; inode < 150; inode++)
        fetch(inode, MIB);
    for (; r == 0; n++) {
        blocks[n] = written_block(1 + n, BUCKET);
        for (int i = 0; i < 4 && (r = append(&blocks[n], MIB, NULL)) == 0; i++)
            written += MIB;
    }
    ck_error(r, -CV_NO_SPACE);
    ck_assert_uint_ge(written, 48 * MIB);
    for (uint64_t i = 0; i < n; i++)
        ck_ok(blocks[i].valid_length ? read_block(&blocks[i]) : 0);
    close_volumes();
}

TEST(a_block_that_is_cached_in_memory_is_overwritten_on_a_disk)
{
    struct rec_block b = clean_block(1, MIB);
    void *p cleanup(freep) = malloc(MIB);
    start(THREE);
    ck_ok(fetch_into(&b, 1 << TIER_MEM));
    ck_ok(read_block(&b));
    b.version = 2;
    b.epoch = 1;
    b.valid_length = MIB;
    pattern(&(struct block_key){1, 2}, 0, p, MIB);
    ck_ok(write_at(&b, 0, p, MIB, NULL));
    ck_assert_str_eq(where(1), "s");
    restart(THREE);
    ck_ok(read_block(&b));
    struct block_info listed[4];
    ck_assert_int_eq(worker_volumes_list(t.v, &(struct block_cursor){}, listed, 4), 1);
    ck_assert(listed[0].dirty);
    ck_ok(worker_volumes_remove(t.v, 1, BLOCK_REMOVE_ALL));
    ck_assert_uint_eq(used_of("m") + used_of("s"), 0);
    close_volumes();
}

TEST(a_load_brings_a_cached_block_to_its_tier)
{
    const struct rec_block b = clean_block(1, MIB);
    start(THREE);
    fetch(1, MIB);
    ck_ok(worker_volumes_bring(t.v, &b, 1 << TIER_MEM));
    ck_assert_str_eq(where(1), "m");
    ck_ok(worker_volumes_bring(t.v, &b, 1 << TIER_HDD));
    ck_assert_str_eq(where(1), "h");
    ck_ok(read_block(&b));
    close_volumes();
}

TEST(lists_have_each_block_once_and_in_order_whatever_the_page)
{
    struct block_info page[7];
    struct block_cursor cursor = {};
    uint64_t next = 1;
    start("[SSD:64MiB]a [SSD:64MiB]b [SSD:64MiB]c");
    for (uint64_t inode = 1; inode <= 100; inode++)
        fetch(inode, 200 * KIB);
    ck_assert(used_of("a") > 3 * MIB && used_of("b") > 3 * MIB && used_of("c") > 3 * MIB);
    for (int n; (n = worker_volumes_list(t.v, &cursor, page, 7)) != 0;)
        for (int i = 0; i < max(n, 1); i++)
            ck_assert_uint_eq(page[i].inode, next++);
    ck_assert_uint_eq(next, 101);
    close_volumes();
}

TEST(an_attachment_stays_within_its_share_and_evicts_only_its_own)
{
    struct rec_block other = clean_block(1, 4 * MIB), large = clean_block(2, 20 * MIB);
    start("[SSD:64MiB]s");
    t.policies[0].cache.share_percent = 25;
    ck_ok(worker_volumes_set_policies(t.v, t.policies, 2));
    other.attachment = 9;
    ck_ok(fetch_into(&other, 0));
    for (uint64_t inode = 10; inode < 110; inode++) {
        fetch(inode, MIB);
        ck_assert_uint_le(used_of("s"), 4 * MIB + 16 * MIB);
    }
    ck_error(fetch_into(&large, 0), -CV_NO_SPACE);
    ck_ok(read_block(&other));
    t.policies[0].cache.share_percent = 5;
    ck_ok(worker_volumes_set_policies(t.v, t.policies, 2));
    UNTIL(used_of("s") <= 4 * MIB + 3 * MIB);
    close_volumes();
}

TEST_TIMEOUT(a_ttl_drops_what_nobody_reads_and_nothing_written_or_pinned, 60)
{
    struct rec_block written = written_block(4, BUCKET);
    test_clock.wall_ns = clock_wall_ns();
    start("[SSD:64MiB]s");
    for (uint64_t inode = 1; inode <= 3; inode++)
        fetch(inode, MIB);
    ck_ok(append(&written, MIB, NULL));
    ck_ok(worker_volumes_pin(t.v, 3, true));
    ck_ok(read_clean(2, MIB));
    test_clock.on_read = NULL; /* time passes only while block 2 is being read */
    t.policies[0].cache.ttl_ms = 1000;
    ck_ok(worker_volumes_set_policies(t.v, t.policies, 2));
    UNTIL((test_clock_move(), read_clean(2, MIB) == 0 && is_in(1, "")));
    test_clock.on_read = test_clock_move;
    ck_ok(read_clean(3, MIB));
    ck_ok(read_block(&written));
    close_volumes();
}

/* ---- moves beside writers and readers ---- */

#define RACERS 3
#define PAGES  600

static _Atomic bool racing;

/* Each page holds the number of the write that made it. */
static void *race(void *arg)
{
    struct rec_block b = written_block((uintptr_t)arg, BUCKET);
    const struct block_key key = key_of(b.inode, 0, b.version);
    struct prng random = {b.inode};
    uint32_t has[PAGES] = {}, page[1024] = {};
    for (uint32_t round = 1; racing; round++) {
        struct worker_route *route cleanup(worker_route_release_p) = NULL;
        uint32_t at = (uint32_t)prng_below(&random, PAGES);
        page[0] = has[at] = round;
        b.epoch += round % 50 == 0;
        ck_ok(write_at(&b, at * 4096, page, sizeof(page), NULL));
        at = (uint32_t)prng_below(&random, b.valid_length / 4096);
        ck_ok(worker_route_wait(t.v, &b, ROUTE_READ, 0, &route));
        ck_assert_int_eq(block_read(worker_route_store(route), &key, at * 4096, page, 4), 4);
        ck_assert_msg(page[0] == has[at], "inode %llu, page %u: write %u, not %u", (unsigned long long)b.inode, at,
                      page[0], has[at]);
    }
    return NULL;
}

TEST_TIMEOUT(no_write_is_lost_while_blocks_move_to_and_fro, 120)
{
    pthread_t threads[RACERS];
    start("[SSD:64MiB]s [HDD:64MiB]h");
    racing = true;
    for (uintptr_t i = 0; i < RACERS; i++)
        ck_assert_int_eq(pthread_create(&threads[i], NULL, race, (void *)(i + 1)), 0);
    for (unsigned moved = 0, i = 0; moved < 90; i++) {
        const struct rec_block b = {.inode = 1 + i % RACERS};
        int r = is_in(b.inode, "s") ? move_to(&b, "s", "h") : move_to(&b, "h", "s");
        ck_assert_msg(r == 0 || r == -CV_BUSY || r == -ENODATA, "move: %s", cv_error_name(r));
        moved += r == 0;
    }
    racing = false;
    for (int i = 0; i < RACERS; i++)
        pthread_join(threads[i], NULL);
    close_volumes();
}
