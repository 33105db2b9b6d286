/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a restarted worker knows of the descriptors that are out, when its home has changed, or the list is damaged or
 * gone. RocksDB inside, so not for the thread sanitizer.
 */
#include "tests/unit/worker/volumes_test.h"

#include "worker/core/worker_exports.h"

#define TWO    "[SSD:64MiB]s [HDD:64MiB]h"
#define RECORD 24 /* bytes in the list */

static struct worker_exports *x;

static void end(void)
{
    x = worker_exports_free(x);
    close_volumes();
}

/* No thread of the volumes runs. The list is not written at a stop, so this stands for a kill, too. */
static void reopen(const char *dirs)
{
    char home[WORKER_PATH_MAX];
    end();
    ck_ok(try_open(dirs));
    worker_volumes_home(t.v, home);
    ck_ok(worker_exports_open(home, t.v, &x));
}

/* Inode 1 has a backing file, inode 2 lies in a segment. Both are in the second volume. */
static void begin(void)
{
    format_first(TWO);
    reopen(TWO);
    volume_named("s")->full_until_ns = UINT64_MAX;
    fetch(1, 2 * MIB);
    fetch(2, 5000);
    ck_assert(is_in(1, "h") && is_in(2, "h"));
}

/* As worker_open.c. Returns the id of the file. */
static uint64_t give(uint64_t session, uint64_t inode)
{
    struct worker_route *route cleanup(worker_route_release_p) = NULL;
    const struct block_key key = key_of(inode, 0, 1);
    struct block_export e;
    struct block_read rd;
    ck_ok(worker_route_take(t.v, &(struct rec_block){.inode = inode}, ROUTE_LOOKUP, true, &route));
    struct block_store *s = worker_route_store(route);
    struct worker_exporter who = {route};
    ck_ok(block_read_prepare(s, &key, 0, 1, 0));
    ck_ok(block_read_begin(s, &key, 0, 1, BLOCK_READ_UNCHECKED, &rd));
    worker_exports_begin(x, &who);
    ck_ok(block_export(s, &rd, &e));
    ck_ok(worker_exports_end(x, &who, session, worker_exports_number(x), e.file_id, true));
    block_read_end(s, &rd);
    close(e.fd);
    return e.file_id;
}

/* Another session opens and closes it. May the store punch or reuse its file then? */
static bool is_free_after_a_visit(uint64_t inode)
{
    struct block_store *s = volume_named("h")->store;
    give(99, inode);
    ck_ok(worker_exports_session_ended(x, 99));
    return !block_file_exported(s, block_find(s, inode, 0)->file);
}

static bool is_home(const char *name)
{
    char home[WORKER_PATH_MAX];
    worker_volumes_home(t.v, home);
    return strcmp(home, path_of(name)) == 0;
}

static void check_known(uint64_t file)
{
    ck_assert(is_home("h"));
    ck_assert(worker_exports_has(x, 7, file));
    ck_assert(!is_free_after_a_visit(1));
    ck_ok(worker_exports_session_ended(x, 7));
    ck_assert(is_free_after_a_visit(1));
}

TEST(a_kill_before_the_list_has_followed_the_home_loses_no_holder)
{
    begin();
    const uint64_t file = give(7, 1);
    block_store_fail(volume_named("s")->store, -EIO, "a test");
    volume_members_tend(t.v);
    ck_assert(is_home("h"));
    reopen(TWO);
    check_known(file);
    reopen(TWO); /* the old list does not come back */
    ck_assert(!worker_exports_has(x, 7, file));
    end();
}

TEST(a_start_that_changes_the_home_loses_no_holder)
{
    begin();
    const uint64_t file = give(7, 1);
    reopen("[HDD:64MiB]h");
    check_known(file);
    end();
}

TEST(a_release_in_an_outdated_list_does_not_end_a_later_hold)
{
    begin();
    const uint64_t file = give(7, 1);
    ck_ok(worker_exports_release(x, 7, &(struct worker_release){worker_exports_number(x), .others = true}));
    block_store_fail(volume_named("s")->store, -EIO, "a test");
    volume_members_tend(t.v);
    ck_ok(worker_exports_review(x, path_of("h")));
    give(7, 1);
    reopen(TWO);
    check_known(file);
    end();
}

static void check_protected_until_boot(void)
{
    for (int starts = 0; starts < 2; starts++) {
        reopen(TWO);
        ck_assert(!is_free_after_a_visit(1) && !is_free_after_a_visit(2));
    }
    ck_ok(worker_volumes_remove(t.v, 1, BLOCK_REMOVE_ALL));
    ck_ok(worker_exports_sweep(x));
    ck_assert_uint_le(used_of("h"), MIB); /* the segment */
    block_io_boot_id = (const uint8_t *)"another boot id!";
    reopen(TWO);
    ck_assert(is_free_after_a_visit(2));
    end();
}

TEST(flipped_bits_in_the_list_let_no_open_file_be_punched_and_keep_the_other_records)
{
    uint8_t records[2 * RECORD];
    begin();
    give(7, 1);
    const uint64_t segment = give(7, 2);
    give(8, 2);
    int fd cleanup(closep) = open(path_of("s/exports"), O_RDWR);
    ck_assert_int_eq(pread(fd, records, sizeof(records), 0), sizeof(records));
    records[9] ^= 1;
    records[RECORD + 16] ^= 1;
    ck_assert_int_eq(pwrite(fd, records, sizeof(records), 0), sizeof(records));
    reopen(TWO);
    ck_assert(worker_exports_has(x, 8, segment));
    ck_ok(worker_exports_release(x, 8, &(struct worker_release){.others = true}));
    check_protected_until_boot();
}

TEST(a_list_that_is_gone_with_its_disk_lets_no_open_file_be_punched)
{
    begin();
    give(7, 1);
    give(7, 2);
    end();
    ck_ok(rename(path_of("s"), path_of("unplugged")));
    check_protected_until_boot();
}
