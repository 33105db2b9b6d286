/* SPDX-License-Identifier: Apache-2.0 */
/* Only a writer or the master changes a block. RocksDB inside, so not for the thread sanitizer. */
#include "base/bound.h"
#include "tests/unit/worker/worker_test.h"
#include "wire/write_clock.h"
#include "worker/core/worker_fences.h"

#define INODE 9
#define PART  200000u

static struct rig g;
static struct peer p;

static struct rec_block block(uint64_t epoch, uint32_t length)
{
    return written_block(INODE, epoch, length);
}

static int write_part(struct rec_block b, uint32_t offset)
{
    return put(&p, &b, offset, PART, 1);
}

static int read_part(struct rec_block b, uint32_t offset)
{
    return get_checked(&p, &b, offset, PART, 1);
}

static int result_of(struct answer a)
{
    const int r = a.result;
    answer_free(&a);
    return r;
}

/* Two parts under epoch 20. */
static void begin(void)
{
    rig_begin(&g, "64MiB", "");
    peer_begin(&p, g.socket, SESSION);
    ck_ok(write_part(block(20, 0), 0));
    ck_ok(write_part(block(20, PART), PART));
}

static void end(void)
{
    peer_end(&p);
    rig_end(&g);
}

static int sync_block(struct rec_synced_block b)
{
    struct buf list cleanup(buf_fini) = {};
    ck_ok(rec_synced_block_append(&list, &b));
    const struct msg_block_sync m = {.inode = INODE, .blocks = wire_list_of(&list, 1)};
    return result_of(ask(&p, MSG_block_sync, msg_block_sync_desc(), &m, NULL, 0));
}

static void tell(struct rec_worker_drop drop)
{
    drop.sequence = 1;
    drop.inode = INODE;
    g.master.drop = drop;
    g.master.has_drop = true;
    until(g.master.dropped == 1);
}

TEST(no_kind_of_read_under_a_new_epoch_truncates_uncommitted_bytes)
{
    const struct rec_block b = block(21, PART);
    begin();
    ck_assert_int_eq(read_part(b, 0), PART);
    ck_ok(fill(&p, &b, 0, 1, 0, &(struct msg_block_fill_response){}));
    const struct opened o = open_block(&p, &b, 0);
    ck_ok(o.result);
    close(o.fd);
    ck_ok(result_of(ask(&p, MSG_block_holes, msg_block_holes_desc(), &(struct msg_block_holes){b}, NULL, 0)));
    ck_ok(result_of(ask(&p, MSG_block_verify, msg_block_verify_desc(),
                        &(struct msg_block_verify){.block = b, .count = 1}, NULL, 0)));
    ck_ok(sync_block((struct rec_synced_block){.version = 20, .length = 2 * PART}));
    ck_assert_int_eq(read_part(block(21, 2 * PART), PART), PART);
    end();
}

TEST(missing_bytes_are_an_error_and_requesting_them_damages_nothing)
{
    struct rec_block b = block(21, 3 * PART);
    begin();
    ck_assert_int_eq(read_part(b, 2 * PART), -CV_DATA_DAMAGED);
    ck_assert_int_eq(read_part(b, PART), PART);
    const struct opened o = open_block(&p, &b, 0);
    ck_assert(o.result == 0 && o.m.readable == 0);
    close(o.fd);
    b.min_epoch = 21;
    ck_assert_int_eq(read_part(b, 0), -CV_DATA_DAMAGED);
    ck_ok(write_part(block(20, 2 * PART), 2 * PART));
    end();
}

TEST(a_block_that_was_granted_and_not_written_reads_as_its_base)
{
    begin();
    ufs_file(&g, 10, 1, MIB);
    struct rec_block b = clean_block(10, 0, MIB);
    b.version = b.epoch = BASE + 1;
    b.valid_length = MIB;
    ck_assert_int_eq(read_part(b, 0), PART);
    ck_assert_int_eq(read_part(clean_block(10, 0, MIB), 0), PART);
    ck_assert_int_eq(open_block(&p, &b, 0).result, -EOPNOTSUPP);
    ck_ok(put(&p, &b, 0, PART, 2));
    ck_assert_int_eq(get_checked(&p, &b, 0, PART, 2), PART);
    end();
}

TEST(a_sync_fails_if_the_worker_has_less_than_it_names)
{
    begin();
    ck_assert_int_eq(sync_block((struct rec_synced_block){.version = 21, .length = PART}), -ENODATA);
    ck_assert_int_eq(sync_block((struct rec_synced_block){.version = 20, .length = 2 * PART + 1}), -ENODATA);
    ck_assert_int_eq(sync_block((struct rec_synced_block){.index = 1, .version = 20, .length = 1}), -ENODATA);
    ck_ok(write_part(block(20, 3 * PART), 3 * PART)); /* tears the third part */
    ck_assert_int_eq(sync_block((struct rec_synced_block){.version = 20, .length = 4 * PART}), -ENODATA);
    ck_ok(sync_block((struct rec_synced_block){.version = 20, .from = 3 * PART, .length = 4 * PART}));
    end();
}

TEST(a_fence_refuses_its_epochs_also_for_blocks_that_are_not_here)
{
    struct rec_block next = block(21, 0);
    next.index = 1;
    begin();
    tell((struct rec_worker_drop){.size = INT64_MAX, .fenced_from = 20, .fenced_to = 21});
    ck_assert_int_eq(write_part(block(20, 2 * PART), 0), -CV_STALE_EPOCH);
    ck_assert_int_eq(write_part(next, 0), -CV_STALE_EPOCH);
    ck_assert_int_eq(read_part(block(20, 2 * PART), PART), PART);
    ck_ok(write_part(block(22, 2 * PART), 0));
    end();
}

TEST(the_oldest_fence_is_forgotten_at_the_bound)
{
    struct worker_fences *t;
    bounds_lower("worker_fences=2");
    ck_ok(worker_fences_new(&t));
    for (uint64_t epoch = 1; epoch <= 3; epoch++)
        ck_ok(worker_fences_add(t, INODE, epoch, epoch));
    for (uint64_t epoch = 1; epoch <= 4; epoch++)
        ck_assert_int_eq(worker_fences_has(t, INODE, epoch), epoch == 2 || epoch == 3);
    worker_fences_free(t);
}

TEST(a_truncation_shortens_the_last_block_and_ends_its_grant)
{
    struct rec_block cut = block(20, PART);
    cut.epoch = 21;
    begin();
    tell((struct rec_worker_drop){.size = PART, .epoch = 21});
    ck_assert_int_eq(read_part(cut, 0), PART);
    ck_assert_int_eq(read_part(block(20, 2 * PART), PART), -CV_STALE_EPOCH);
    ck_assert_int_eq(write_part(block(20, 2 * PART), 0), -CV_STALE_EPOCH);
    end();
}

TEST(a_write_from_before_a_loss_leaves_no_gap)
{
    struct msg_block_write m = {.block = block(20, 2 * PART), .offset = 3 * PART, .crc = crc32c(0, "x", 1), .boot = 2};
    begin();
    ck_assert_int_eq(result_of(ask(&p, MSG_block_write, msg_block_write_desc(), &m, "x", 1)), -CV_WRITES_LOST);
    m.offset = 2 * PART;
    ck_ok(result_of(ask(&p, MSG_block_write, msg_block_write_desc(), &m, "x", 1)));
    end();
}

TEST(a_write_that_has_expired_changes_nothing_and_learns_the_clock)
{
    struct write_clock known = {};
    struct msg_block_write m = {.block = block(20, 2 * PART), .crc = crc32c(0, "xyz", 3)};
    struct msg_block_write_response said;
    begin();
    m.expires = write_clock_at(&known, clock_ns());
    struct answer a = ask(&p, MSG_block_write, msg_block_write_desc(), &m, "xyz", 3);
    ck_ok(msg_block_write_response_decode(a.body, a.body_n, &said));
    ck_assert_int_eq(result_of(a), -ETIME);
    known = (struct write_clock){said.clock, clock_ns()};
    m.expires = write_clock_at(&known, clock_ns());
    ck_assert_int_eq(result_of(ask(&p, MSG_block_write, msg_block_write_desc(), &m, "xyz", 3)), -ETIME);
    ck_assert_int_eq(read_part(block(20, 2 * PART), 0), PART);
    m.expires = write_clock_at(&known, clock_ns() + 600 * NS_PER_S);
    ck_ok(result_of(ask(&p, MSG_block_write, msg_block_write_desc(), &m, "xyz", 3)));
    end();
}
