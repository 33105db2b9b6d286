/* SPDX-License-Identifier: Apache-2.0 */
/* What a worker owes to the other replicas of its blocks. RocksDB inside, so not for the thread sanitizer. */
#include "tests/unit/worker/worker_test.h"
#include "wire/replica.h"
#include "worker/block/disk/block_io.h"

#define SMALL 5000u
#define FILES 64u

static struct rig g;
static struct peer p;

static void begin(void)
{
    rig_begin(&g, "256MiB", "");
    const uint32_t beats = g.master.beats;
    until(g.master.beats >= beats + 3);
    peer_begin(&p, g.socket, 0);
}

static void end(void)
{
    peer_end(&p);
    rig_end(&g);
}

static void restart(const uint8_t *boot)
{
    peer_end(&p);
    rig_stop(&g);
    block_io_boot_id = boot;
    rig_start(&g);
    peer_begin(&p, g.socket, 0);
}

/* Under epoch 20; whole: into a bundle. */
static void put_small(uint64_t inode, bool whole)
{
    uint8_t data[SMALL];
    pattern(inode, 1, 0, data, SMALL);
    const struct msg_block_write q = {
        .block = written_block(inode, 20, 0), .crc = crc32c(0, data, SMALL), .whole = whole};
    struct answer a = ask(&p, MSG_block_write, msg_block_write_desc(), &q, data, SMALL);
    ck_ok(a.result);
    answer_free(&a);
}

static void sums_begin(struct pending *call, struct rec_block b)
{
    ask_begin(&p, call, MSG_block_sums, msg_block_sums_desc(), &(struct msg_block_sums){b}, NULL, 0);
}

/* Returns whether the worker has the replica. */
static bool sums_end(struct pending *call, uint64_t inode)
{
    uint8_t data[SMALL];
    struct msg_block_sums_response m;
    struct answer a = ask_end(call);
    ck_ok(a.result);
    ck_ok(msg_block_sums_response_decode(a.body, a.body_n, &m));
    pattern(inode, 1, 0, data, SMALL);
    ck_assert(m.missing || (m.sums.n == 8 && get_le64(m.sums.p) == hash_bytes(0, data, SMALL)));
    answer_free(&a);
    return !m.missing;
}

TEST(a_replica_that_was_summed_takes_no_write_of_an_earlier_epoch)
{
    begin();
    for (uint64_t inode = 1; inode <= 2; inode++) {
        const struct rec_block earlier = written_block(inode, 20, SMALL);
        struct pending call;
        put_small(inode, inode == 1);
        sums_begin(&call, written_block(inode, 30, SMALL));
        ck_assert(sums_end(&call, inode));
        ck_error(put(&p, &earlier, 0, 10, 2), -CV_STALE_EPOCH);
    }
    end();
}

static _Atomic unsigned index_syncs;
static _Atomic bool holds_syncs;

static int hold_index_syncs(enum block_io_op op)
{
    index_syncs += op == BLOCK_IO_INDEX_SYNC;
    until(op != BLOCK_IO_INDEX_SYNC || !holds_syncs);
    return 0;
}

TEST(small_files_that_are_summed_together_share_their_syncs)
{
    struct pending calls[FILES];
    block_io_hook = hold_index_syncs;
    begin();
    for (uint64_t i = 0; i < FILES; i++)
        put_small(1 + i, true);
    holds_syncs = true;
    for (uint64_t i = 0; i < FILES; i++)
        sums_begin(&calls[i], written_block(1 + i, 30, SMALL));
    ck_assert_int_eq(get(&p, &(struct rec_block){}, 0, 1, 0, NULL, NULL), -EINVAL); /* so all have arrived */
    index_syncs = 0;
    holds_syncs = false;
    for (uint64_t i = 0; i < FILES; i++)
        ck_assert(sums_end(&calls[i], 1 + i));
    ck_assert_uint_lt(index_syncs, FILES / 2);
    end();
}

TEST(a_copy_that_has_missed_writes_is_neither_served_nor_adopted)
{
    begin();
    for (uint64_t inode = 1; inode <= 2; inode++) {
        struct rec_block b = written_block(inode, 30, SMALL);
        struct pending call;
        put_small(inode, inode == 1);
        b.min_epoch = 25;
        ck_error(get_checked(&p, &b, 0, SMALL, 1), -CV_DATA_DAMAGED);
        ck_error(put(&p, &b, 10, 10, 1), -CV_DATA_DAMAGED);
        sums_begin(&call, b);
        ck_assert(!sums_end(&call, inode));
        ck_error(get_checked(&p, &b, 0, SMALL, 1), -CV_DATA_DAMAGED);
        b.min_epoch = 20;
        ck_assert_int_eq(get_checked(&p, &b, 0, SMALL, 1), SMALL);
    }
    end();
}

TEST(the_bucket_does_not_stand_in_for_an_overwrite_that_is_missing)
{
    struct rec_block b = clean_block(7, 0, SMALL);
    begin();
    ufs_file(&g, 7, 1, SMALL);
    b.version = b.epoch = b.min_epoch = BASE + 1;
    b.valid_length = SMALL;
    ck_error(get_checked(&p, &b, 0, SMALL, 1), -CV_DATA_DAMAGED);
    b.min_epoch = 0; /* it was only granted */
    ck_assert_int_eq(get_checked(&p, &b, 0, SMALL, 1), SMALL);
    end();
}

static int sync_replica(uint64_t inode)
{
    const struct msg_block_sync q = {.inode = inode, .replicated = 1};
    struct answer a = ask(&p, MSG_block_sync, msg_block_sync_desc(), &q, NULL, 0);
    answer_free(&a);
    return a.result;
}

TEST(after_a_power_cut_an_unsettled_block_is_refused_until_the_leader_has_heard)
{
    static const uint8_t other_boot[16] = {1, 2, 3};
    struct rec_block b = written_block(7, 20, SMALL);
    b.unsettled = 1;
    begin();
    put_small(7, false);
    ck_ok(sync_replica(7));
    g.master.refuse = -CV_NOT_LEADER;
    for (int starts = 0; starts < 2; starts++) {
        restart(other_boot);
        ck_error(get_checked(&p, &b, 0, SMALL, 1), -CV_NOT_OWNER);
        ck_error(put(&p, &b, 0, 10, 1), -CV_NOT_OWNER);
        ck_error(sync_replica(7), -CV_NOT_OWNER);
    }
    g.master.refuse = 0;
    until(sync_replica(7) == 0);
    ck_assert_int_eq(get_checked(&p, &b, 0, SMALL, 1), SMALL);
    end();
}
