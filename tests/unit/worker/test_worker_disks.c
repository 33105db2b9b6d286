/* SPDX-License-Identifier: Apache-2.0 */
/* How much a worker asks of its disks at once, counted at a gate. RocksDB inside, so not for the thread sanitizer. */
#include "tests/unit/worker/worker_test.h"

#include <glob.h>
#include <linux/magic.h>
#include <sys/syscall.h>
#include <sys/vfs.h>

#include "base/disk/page_cache.h"
#include "worker/block/disk/block_io.h"
#include "worker/core/worker_core.h"
#include "worker/fill/worker_flight.h"
#include "worker/volume/volume.h"

#define READERS 64
#define DEPTH   32 /* worker.disk_threads */

static struct rig g;
static struct peer p;
static struct worker_volumes *volumes;
static struct pending reads[READERS];

static struct {
    _Atomic bool catches, holds;
    _Atomic unsigned held, passed;
} gate;
static _Atomic bool looks_cold, looks_like_tmpfs;

/* In place of the C library's, so that a tmpfs has data on its "disk", too. */
ssize_t preadv2(int fd, const struct iovec *v, int count, off_t offset, int flags)
{
    errno = looks_cold ? EAGAIN : EOPNOTSUPP;
    return looks_cold || (looks_like_tmpfs && flags & RWF_NOWAIT) ? -1 : preadv(fd, v, count, offset);
}

int fstatfs(int fd, struct statfs *ret)
{
    const int r = (int)syscall(SYS_fstatfs, fd, ret);
    if (r == 0 && looks_like_tmpfs)
        ret->f_type = TMPFS_MAGIC;
    return r;
}

static int at_gate(enum block_io_op op)
{
    if (op == BLOCK_IO_READ && gate.catches) {
        gate.held++;
        until_within(100, !gate.holds);
    }
    gate.passed += op == BLOCK_IO_READ;
    return 0;
}

static void connect_peer(void)
{
    volumes = worker_core_of(g.worker)->volumes;
    peer_begin(&p, g.socket, SESSION);
}

static void begin(uint32_t disks)
{
    char dirs[4][600];
    block_io_hook = at_gate;
    rig_begin(&g, "128MiB", "");
    connect_peer();
    for (uint32_t i = 0; i < disks; i++)
        snprintf(dirs[i], sizeof(dirs[i]), "[SSD:128MiB]%s%.*u", g.dir, i > 0, i);
    ck_ok(worker_volumes_set_dirs(volumes, &(struct option_list){(char *[]){dirs[0], dirs[1], dirs[2], dirs[3]}, disks},
                                  NULL));
    for (uint32_t i = 0; i < disks; i++)
        until(volumes->volumes[i].state == VOLUME_SERVING);
}

static void end(void)
{
    peer_end(&p);
    rig_end(&g);
}

static void cache(uint32_t blocks, struct rec_block *ret)
{
    struct msg_block_fill_response a;
    ufs_file(&g, 1, BASE, (uint64_t)blocks * TEST_BLOCK);
    for (uint32_t i = 0; i < blocks; i++) {
        ret[i] = clean_block(1, i, (uint64_t)blocks * TEST_BLOCK);
        ck_ok(fill(&p, &ret[i], 0, TEST_BLOCK / MIB, 0, &a));
    }
}

/* Nothing is verified after it. */
static void restart(void)
{
    peer_end(&p);
    rig_stop(&g);
    rig_start(&g);
    connect_peer();
}

static void read_at_gate(const struct rec_block *b, uint32_t count, uint32_t length)
{
    gate.holds = true;
    gate.catches = true;
    for (uint32_t i = 0; i < count; i++) {
        const struct msg_block_read m = {.block = *b, .offset = i * (TEST_BLOCK / count), .length = length};
        ask_begin(&p, &reads[i], MSG_block_read, msg_block_read_desc(), &m, NULL, 0);
    }
}

static void open_gate(uint32_t count, uint32_t length)
{
    gate.holds = false;
    for (uint32_t i = 0; i < count; i++) {
        struct answer a = ask_end(&reads[i]);
        ck_ok(a.result);
        ck_assert_uint_eq(a.data_n, length);
        ck_pattern(1, BASE, i * (TEST_BLOCK / count), a.data, length);
        answer_free(&a);
    }
}

TEST(the_readers_of_one_connection_fill_the_queue_of_their_disk_and_stop_nothing_else)
{
    struct rec_block b[2];
    begin(2);
    cache(2, b);
    looks_cold = true;
    read_at_gate(&b[0], READERS, 64 * KIB);
    until(gate.held >= DEPTH && worker_core_of(g.worker)->works == READERS);
    const uint32_t beats = g.master.beats;
    until(g.master.beats > beats + 2);
    ck_assert_uint_eq(gate.held, DEPTH);

    gate.catches = false;
    const unsigned passed = gate.passed;
    ck_assert_int_eq(get_checked(&p, &b[1], 0, MIB, BASE), MIB); /* from the other disk */
    looks_cold = false;
    ck_assert_int_eq(get_checked(&p, &b[0], 0, MIB, BASE), MIB); /* from memory */
    ck_assert_uint_eq(gate.passed, passed + 1);
    ck_assert_uint_eq(presence(&p, 1).blocks, 2);
    open_gate(READERS, 64 * KIB);
    end();
}

TEST(the_chunks_of_a_block_are_verified_side_by_side_and_each_once)
{
    struct rec_block b;
    struct block_store_status status;
    begin(1);
    cache(1, &b);
    restart();
    read_at_gate(&b, 8, 100 * KIB);
    until(gate.held == TEST_BLOCK / MIB);
    open_gate(8, 100 * KIB);
    worker_volumes_status(volumes, &status);
    ck_assert_uint_eq(status.verified_bytes, TEST_BLOCK);
    end();
}

/* Returns false on a tmpfs. */
static bool drop_pages(int fd)
{
    sync_file_range(fd, 0, 0, SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER);
    posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    return !page_cache_has(fd, MIB, 1, NULL);
}

TEST(a_small_read_from_the_disk_takes_only_its_units_and_finds_their_damage)
{
    struct rec_block b;
    char pattern[600];
    glob_t files;
    begin(1);
    cache(1, &b);
    restart();
    snprintf(pattern, sizeof(pattern), "%s/files/*/*", g.dir);
    ck_assert_int_eq(glob(pattern, 0, NULL, &files), 0);
    int fd cleanup(closep) = open(files.gl_pathv[0], O_RDWR);
    globfree(&files);
    ck_assert_int_eq(pwrite(fd, "damage", 6, 3 * MIB + 100), 6);
    const bool has_disk = drop_pages(fd);
    const unsigned passed = gate.passed;
    ck_assert_int_eq(get_checked(&p, &b, MIB + 62 * KIB, 4 * KIB, BASE), 4 * KIB);
    ck_assert_uint_eq(gate.passed - passed, has_disk ? 1 : MIB / BLOCK_UNIT_BYTES);
    ck_assert_int_eq(get_checked(&p, &b, 3 * MIB, 4 * KIB, BASE), 4 * KIB);
    ck_assert(rig_metric(&g, "fill_bytes_total") == MIB);
    end();
}

/* Returns the reads of disk threads. */
static unsigned read_small_file(uint64_t inode)
{
    const struct rec_block b = clean_block(inode, 0, 16 * KIB);
    const unsigned passed = gate.passed;
    ck_assert_int_eq(get_checked(&p, &b, 0, 16 * KIB, BASE), 16 * KIB);
    return gate.passed - passed;
}

TEST(a_whole_small_file_is_verified_by_the_read_that_serves_it)
{
    char pattern[600];
    glob_t files;
    begin(1);
    for (uint64_t inode = 10; inode < 13; inode++) {
        ufs_file(&g, inode, BASE, 16 * KIB);
        read_small_file(inode);
    }
    restart();
    looks_cold = true;
    ck_assert_uint_eq(read_small_file(10), 1);
    ck_assert_uint_eq(read_small_file(11), 1);
    looks_cold = false;
    ck_assert_uint_eq(read_small_file(10), 0);
    snprintf(pattern, sizeof(pattern), "%s/segments/*", g.dir);
    ck_assert_int_eq(glob(pattern, 0, NULL, &files), 0);
    int fd cleanup(closep) = open(files.gl_pathv[0], O_RDWR);
    globfree(&files);
    ck_assert_int_eq(pwrite(fd, "damage", 6, 29 * KIB), 6);
    ck_assert_int_eq(pwrite(fd, "damage", 6, 46 * KIB), 6);
    read_small_file(11); /* on the loop */
    read_small_file(12); /* on a disk thread */
    ck_assert(rig_metric(&g, "fill_gets_total") == 2);
    end();
}

TEST(a_small_file_on_tmpfs_needs_no_disk_thread)
{
    looks_like_tmpfs = true;
    begin(1);
    ufs_file(&g, 10, BASE, 16 * KIB);
    read_small_file(10);
    const double works = rig_metric(&g, "works_total");
    read_small_file(10);
    ck_assert(rig_metric(&g, "works_total") == works);
    end();
    looks_like_tmpfs = false;
}

TEST(a_cold_sample_with_a_file_of_its_own_visits_the_disk_once)
{
    const struct rec_block b = clean_block(10, 0, 500 * KIB);
    begin(1);
    ufs_file(&g, 10, BASE, 500 * KIB);
    ck_assert_int_eq(get_checked(&p, &b, 0, 500 * KIB, BASE), 500 * KIB);
    restart();
    looks_cold = true;
    const double works = rig_metric(&g, "works_total");
    ck_assert_int_eq(get_checked(&p, &b, 0, 500 * KIB, BASE), 500 * KIB);
    ck_assert(rig_metric(&g, "works_total") == works + 1);
    looks_cold = false;
    end();
}

static int blocks_on(uint32_t disk)
{
    struct block_info list[32];
    return block_store_list(volumes->volumes[disk].store, &(struct block_cursor){}, list, array_size(list));
}

TEST(a_large_file_lies_on_all_disks_whether_it_is_fetched_or_written)
{
    struct rec_block b[4];
    begin(4);
    cache(4, b);
    for (uint32_t i = 0; i < 4; i++)
        ck_assert_int_eq(blocks_on(i), 1);
    for (uint32_t i = 0; i < 8; i++) {
        struct rec_block w = written_block(2, 10, 0);
        w.index = i;
        ck_ok(put(&p, &w, 0, 256 * KIB, 10));
    }
    ck_ok(put_sync(&p, 2));
    for (uint32_t i = 0; i < 4; i++)
        ck_assert_int_eq(blocks_on(i), 3);
    end();
}

static bool opens_whole(const struct rec_block *b)
{
    static uint64_t order;
    static uint8_t content[3 * TEST_BLOCK];
    struct msg_block_open_whole_response m;
    struct answer a = ask(&p, MSG_block_open_whole, msg_block_open_whole_desc(),
                          &(struct msg_block_open_whole){.block = *b, .order = ++order}, NULL, 0);
    ck_ok(a.result);
    ck_ok(msg_block_open_whole_response_decode(a.body, a.body_n, &m));
    if (m.whole) {
        ck_assert_int_eq(pread(a.fd, content, sizeof(content), 0), sizeof(content));
        ck_pattern(1, BASE, 0, content, sizeof(content));
    }
    answer_free(&a);
    return m.whole;
}

TEST(a_file_that_is_opened_for_passthrough_moves_to_one_disk)
{
    struct rec_block b[3];
    begin(3);
    cache(3, b);
    ck_assert(!opens_whole(b));
    until(opens_whole(b));
    ck_assert(rig_metric(&g, "fill_bytes_total") == 3 * TEST_BLOCK);
    end();
}

TEST(a_missed_small_file_is_found_absent_without_a_disk_thread)
{
    begin(1);
    for (uint64_t inode = 10; inode < 110; inode++) {
        const struct rec_block b = clean_block(inode, 0, 16 * KIB);
        ufs_file(&g, inode, BASE, 16 * KIB);
        ck_ok(fill(&p, &b, 0, 1, BLOCK_LOAD, &(struct msg_block_fill_response){}));
    }
    ck_assert(rig_metric(&g, "works_total") == 1);
    end();
}

static int hold_writes(enum block_io_op op)
{
    if (op == BLOCK_IO_WRITE)
        until_within(100, !gate.holds);
    return 0;
}

static int keep_stream_going(void *arg)
{
    struct packing *packing = arg;
    packing->streak = 1000;
    return 0;
}

TEST(a_reader_in_a_stream_of_small_files_does_not_wait_for_the_disk)
{
    begin(1);
    struct worker_fill *f = worker_core_of(g.worker)->fill;
    for (uint64_t inode = 10; inode < 20; inode++)
        ufs_file(&g, inode, BASE, 16 * KIB);
    read_small_file(10);
    gate.holds = true;
    block_io_hook = hold_writes;
    for (uint64_t inode = 11; inode < 20; inode++) {
        loop_call(f->loop, keep_stream_going, &f->packing);
        read_small_file(inode);
    }
    ck_assert_int_eq(blocks_on(0), 1);
    gate.holds = false;
    restart();
    for (uint64_t inode = 10; inode < 20; inode++)
        read_small_file(inode);
    ck_assert(rig_metric(&g, "fill_gets_total") == 0);
    end();
}
