/* SPDX-License-Identifier: Apache-2.0 */
/* A piece tells its worker what was acknowledged when it set out. A piece that is slow must not make the worker drop
 * what came since. */
static enum { SOUND, commit_covers_gap } mutant;
#define SIZE_MUTANT(name) (mutant == (name))
#include "mutated/client/write/client_size.c" // NOLINT(bugprone-suspicious-include)

#include "client/api/client_api.h"
#include "tests/unit/client/client_data.h"

#define PART   100000u
#define WRITES (MSG_block_write & 0x3f)

static uint8_t part[PART];
static struct curvine *cv;
static struct curvine_file *f;

struct write {
    struct curvine_request q;
    struct client_waiter waiter;
};

static void begin(uint64_t base_bytes)
{
    memset(part, 0x5a, PART);
    rig_start(&rig, 1, 1, false);
    rig.marks = true;
    if (base_bytes)
        with_base(base_bytes);
    cv = rig_client(&rig);
    f = rig_open_file(cv, 0, O_RDWR);
}

/* timeout_ms 0: the default. */
static void write_begin(struct write *w, uint64_t offset, uint32_t timeout_ms)
{
    w->q = (struct curvine_request){.op = CURVINE_WRITE,
                                    .file = f,
                                    .offset = offset,
                                    .value = {(const char *)part, PART},
                                    .timeout_ms = timeout_ms};
    client_run_start(cv, &w->q, &w->waiter);
}

static int write_end(struct write *w)
{
    return client_run_wait(&w->q, &w->waiter);
}

/* It stays in the first worker until release(). */
static void write_slowly(struct write *w, uint64_t offset)
{
    rig.workers[0].hold_write = true;
    write_begin(w, offset, 0);
    wait_held_by(&rig.workers[0].held_write);
}

static void release(void)
{
    loop_call(rig.loop, rig_write_go, &rig.workers[0]);
}

static void expect_part(uint64_t offset)
{
    static uint8_t back[PART];
    ck_assert_int_eq(curvine_pread(f, back, PART, offset), PART);
    ck_assert_uint_eq(first_difference(back, part, PART), PART);
}

static int lose_volume(void *arg)
{
    rig.workers[0].blocks[0][0] = (struct rig_block){};
    return 0;
}

static void lose_block_under_first_piece(uint64_t base_bytes)
{
    struct write slow, quick;
    begin(base_bytes);
    write_slowly(&slow, PART);
    write_begin(&quick, 0, 300);
    const bool acknowledged = write_end(&quick) == PART;
    loop_call(rig.loop, lose_volume, NULL);
    release();
    ck_assert_int_eq(write_end(&slow), PART);
    if (acknowledged)
        expect_part(0);
    expect_part(PART);
    end_file(cv, f);
}

TEST(a_slow_first_piece_leaves_no_zeros_in_place_of_another_when_a_volume_fails)
{
    lose_block_under_first_piece(0);
}

TEST(a_slow_first_piece_leaves_no_bytes_of_the_bucket_in_place_of_another_when_a_volume_fails)
{
    lose_block_under_first_piece(RIG_BLOCK);
}

TEST(only_the_pieces_of_the_same_block_wait_for_its_first_and_then_they_go_together)
{
    struct write first, second;
    begin(0);
    write_slowly(&first, 0);
    write_begin(&second, PART, 0);
    ck_assert_int_eq(curvine_pwrite(f, part, PART, RIG_BLOCK), PART);
    ck_assert_int_eq(rig.workers[0].count[WRITES], 2);
    rig.workers[0].hold_write = true;
    release();
    ck_assert_int_eq(write_end(&first), PART);
    wait_held_by(&rig.workers[0].held_write);
    ck_assert_int_eq(curvine_pwrite(f, part, PART, 2L * PART), PART);
    release();
    ck_assert_int_eq(write_end(&second), PART);
    end_file(cv, f);
}

static void give_up_first_piece(_Atomic int *refusals)
{
    struct write first, second;
    begin(0);
    rig.workers[0].error[WRITES] = -CV_BUSY;
    *refusals = 1000;
    write_begin(&first, 0, 300);
    write_begin(&second, PART, 0);
    ck_assert_int_lt(write_end(&first), 0);
    *refusals = 0;
    ck_assert_int_eq(write_end(&second), PART);
    end_file(cv, f);
}

TEST(a_piece_goes_when_the_one_before_it_has_given_up_on_the_master)
{
    give_up_first_piece(&rig.refuse_grants);
}

TEST(a_piece_goes_when_the_one_before_it_has_given_up_on_the_worker)
{
    give_up_first_piece(&rig.workers[0].trouble[WRITES]);
}

static int refuse_held_grant(void *arg)
{
    if (rig.held_grant)
        rpc_respond(atomic_exchange(&rig.held_grant, NULL), -EIO, 0, NULL, NULL);
    return 0;
}

/* If the write outlived the first grant, it would ask for a second one, and get it. */
TEST(a_grant_that_gets_no_response_does_not_extend_the_deadline_of_its_write)
{
    struct write w;
    begin(0);
    rig.hold_grant = true;
    write_begin(&w, 0, 500);
    ck_error(write_end(&w), -CV_DEADLINE);
    rig.hold_grant = false;
    loop_call(rig.loop, refuse_held_grant, NULL);
    end_file(cv, f);
}

static int forget_grant(void *arg)
{
    for (unsigned i = 0; i < RIG_BLOCKS; i++)
        rig.files[0].rows[i].granted_to = 0;
    return 0;
}

/* Stores the data of the held write. Its answer is still to come. */
static int store_held(void *arg)
{
    ck_assert_int_eq(pwrite(rig.workers[0].fds[0], part, PART, PART), PART);
    return 0;
}

static int answer_held(void *arg)
{
    rpc_respond(atomic_exchange(&rig.workers[0].held_write, NULL), 0, 0, msg_block_write_response_desc(),
                &(struct msg_block_write_response){});
    return 0;
}

/* A new leader does not know our grant, and gives another epoch. The first contact under it cuts the block to what was
 * acknowledged. */
TEST(a_piece_that_is_acknowledged_after_a_new_epoch_has_truncated_it_goes_again)
{
    struct write slow;
    begin(0);
    ck_assert_int_eq(curvine_pwrite(f, part, PART, 0), PART);
    write_slowly(&slow, PART);
    loop_call(rig.loop, store_held, NULL);
    loop_call(rig.loop, forget_grant, NULL);
    rig.workers[0].error[WRITES] = -CV_BUSY; /* so that it asks for a grant */
    rig.workers[0].trouble[WRITES] = 1;
    ck_assert_int_eq(curvine_pwrite(f, part, PART, 2L * PART), PART);
    loop_call(rig.loop, answer_held, NULL);
    ck_assert_int_eq(write_end(&slow), PART);
    ck_ok(curvine_fsync(f));
    for (uint64_t i = 0; i < 3; i++)
        expect_part(i * PART);
    end_file(cv, f);
}

/* The rig's workers are those of 0.3: a reader's first contact cuts the block. */
TEST(a_grant_ahead_leaves_out_a_block_with_uncommitted_bytes)
{
    uint8_t byte;
    begin(0);
    ck_assert_int_eq(curvine_pwrite(f, part, PART, 2L * RIG_BLOCK), PART);
    ck_ok(rig_flush(cv, f));
    loop_call(rig.loop, forget_grant, NULL);
    ck_assert_int_eq(curvine_pwrite(f, part, PART, 0), PART);
    ck_assert_int_eq(curvine_pwrite(f, part, PART, 2L * RIG_BLOCK + PART), PART);
    ck_assert_int_eq(curvine_pwrite(f, part, PART, RIG_BLOCK), PART);
    struct curvine *other = rig_client(&rig);
    ck_assert_int_eq(curvine_pread(rig_open_file(other, 0, O_RDONLY), &byte, 1, 2L * RIG_BLOCK), 1);
    curvine_close(other);
    ck_ok(curvine_fsync(f));
    expect_part(2L * RIG_BLOCK + PART);
    end_file(cv, f);
}

TEST(grants_end_with_the_last_writer_though_a_reader_stays)
{
    begin(0);
    struct curvine_file *reader = rig_open_file(cv, 0, O_RDONLY);
    ck_assert_int_eq(curvine_pwrite(f, part, PART, 0), PART);
    ck_ok(curvine_file_close(f));
    f = rig_open_file(cv, 0, O_RDWR);
    ck_assert_int_eq(curvine_pwrite(f, part, PART, PART), PART);
    ck_assert_int_eq(rig.requested[MSG_write_grant & 0xff], 2);
    ck_ok(curvine_file_close(reader));
    end_file(cv, f);
}

/* After rig.hold_commit was set. */
static uint64_t size_of_timed_commit(void)
{
    wait_held();
    loop_call(rig.loop, rig_commit_go, &rig);
    return rig.files[0].size;
}

TEST(the_size_stops_before_a_slow_piece_of_a_write_that_crosses_blocks)
{
    const uint64_t size = RIG_BLOCK - PART / 2;
    struct write slow;
    begin(0);
    ck_assert_int_eq(curvine_pwrite(f, part, PART, size - PART), PART);
    ck_ok(rig_flush(cv, f));
    rig.hold_commit = true;
    write_slowly(&slow, size);
    ck_assert_uint_eq(size_of_timed_commit(), size);
    ck_assert_uint_eq(curvine_file_size(f), size);
    release();
    ck_assert_int_eq(write_end(&slow), PART);
    ck_ok(rig_flush(cv, f));
    ck_assert_uint_eq(rig.files[0].size, size + PART);
    end_file(cv, f);
}

static uint64_t size_committed_beside_slow_write(void)
{
    struct write slow;
    begin(0);
    ck_assert_int_eq(curvine_pwrite(f, part, PART, 0), PART);
    ck_ok(rig_flush(cv, f));
    rig.hold_commit = true;
    write_slowly(&slow, PART);
    ck_assert_int_eq(curvine_pwrite(f, part, PART, 2L * PART), PART);
    const uint64_t size = size_of_timed_commit();
    release();
    ck_assert_int_eq(write_end(&slow), PART);
    ck_ok(rig_flush(cv, f));
    ck_assert_uint_eq(rig.files[0].size, 3L * PART);
    end_file(cv, f);
    return size;
}

TEST(a_commit_leaves_out_a_write_that_has_overtaken_a_slow_one)
{
    ck_assert_uint_eq(size_committed_beside_slow_write(), PART);
}

TEST(the_mutant_that_commits_a_gap_is_caught)
{
    mutant = commit_covers_gap;
    ck_assert_uint_gt(size_committed_beside_slow_write(), PART);
    mutant = SOUND;
}

TEST(a_flush_commits_an_earlier_write_that_lies_beyond_a_later_slow_one)
{
    struct write far, slow;
    struct flush flush;
    begin(0);
    write_slowly(&far, RIG_BLOCK);
    struct rpc_request *held = atomic_exchange(&rig.workers[0].held_write, NULL);
    flush_begin(&flush, cv, f);
    write_slowly(&slow, 0);
    held = atomic_exchange(&rig.workers[0].held_write, held);
    release();
    ck_assert_int_eq(write_end(&far), PART);
    ck_ok(flush_end(&flush));
    ck_assert_uint_eq(rig.files[0].size, RIG_BLOCK + PART);
    rig.workers[0].held_write = held;
    release();
    ck_assert_int_eq(write_end(&slow), PART);
    end_file(cv, f);
}

TEST(the_size_stops_before_a_piece_that_has_failed)
{
    const uint64_t size = RIG_BLOCK - PART / 2;
    begin(0);
    ck_assert_int_eq(curvine_pwrite(f, part, PART, size - PART), PART);
    rig.workers[0].error[WRITES] = -EIO;
    rig.workers[0].trouble[WRITES] = 1;
    ck_assert_int_eq(curvine_pwrite(f, part, PART, size), -EIO);
    ck_ok(rig_flush(cv, f));
    ck_assert_uint_eq(rig.files[0].size, size);
    end_file(cv, f);
}

TEST(fsync_fails_once_if_the_worker_has_lost_a_block)
{
    begin(0);
    ck_assert_int_eq(curvine_pwrite(f, part, PART, 0), PART);
    loop_call(rig.loop, lose_volume, NULL);
    ck_assert_int_eq(curvine_fsync(f), -CV_WRITES_LOST);
    ck_assert_int_eq(curvine_pwrite(f, part, PART, RIG_BLOCK), PART);
    ck_ok(curvine_fsync(f));
    end_file(cv, f);
}

TEST(fsync_succeeds_if_another_client_has_truncated_the_lost_block_away)
{
    begin(0);
    ck_assert_int_eq(curvine_pwrite(f, part, PART, 0), PART);
    ck_ok(rig_flush(cv, f));
    struct curvine *other = rig_client(&rig);
    ck_ok(rig_truncate_file(other, 0, 0));
    curvine_close(other);
    loop_call(rig.loop, lose_volume, NULL);
    ck_ok(curvine_fsync(f));
    end_file(cv, f);
}

TEST(a_piece_that_is_refused_for_its_boot_goes_again)
{
    begin(0);
    ck_assert_int_eq(curvine_pwrite(f, part, PART, 0), PART);
    rig.workers[0].error[WRITES] = -CV_WRITES_LOST;
    rig.workers[0].trouble[WRITES] = 1;
    ck_assert_int_eq(curvine_pwrite(f, part, PART, 2L * PART), PART);
    end_file(cv, f);
}

TEST(an_append_does_not_overtake_one_that_fails)
{
    struct write failing, next;
    begin(0);
    ck_ok(curvine_file_close(f));
    f = rig_open_file(cv, 0, O_RDWR | O_APPEND);
    ck_assert_int_eq(curvine_pwrite(f, part, PART, 0), PART);
    write_slowly(&failing, 0);
    write_begin(&next, 0, 0);
    curvine_cancel(cv, &failing.q);
    ck_assert_int_eq(write_end(&failing), -CV_CANCELLED);
    ck_assert_int_eq(write_end(&next), PART);
    ck_assert_uint_eq(curvine_file_size(f), 2L * PART);
    expect_part(PART);
    release();
    end_file(cv, f);
}
