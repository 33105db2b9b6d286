/* SPDX-License-Identifier: Apache-2.0 */
/* libcurvine's data path towards the master: commits, flush and fsync, another leader, other clients. */
#include "tests/unit/client/client_data.h"

#include "base/bound.h"
#include "client/client_open_file.h"
#include "client/core/client_inode.h"
#include "client/write/client_write.h"
#include "client/write/client_writer.h"
#include "tests/unit/client/client_tick.h"
#include "wire/objects.h"

/* The append knew its place and waited for the inline content to go to a block when the file became empty. */
TEST(what_waits_to_be_appended_goes_behind_the_new_end)
{
    rig_start(&rig, 1, 1, true);
    struct curvine *cv = rig_client(&rig);
    struct curvine_file *f = rig_open_file(cv, 0, O_RDWR | O_APPEND);
    char bytes[5000] = {1};
    ck_assert_int_eq(curvine_pwrite(f, bytes, 100, 0), 100);
    ck_assert_int_eq(rig_flush(cv, f), 0);
    rig.workers[0].error[MSG_block_write & 0x3f] = -CV_BUSY;
    rig.workers[0].trouble[MSG_block_write & 0x3f] = 4;
    struct flush w = {.q = {.op = CURVINE_WRITE, .file = f, .value = {bytes, sizeof(bytes)}, .done = on_flushed}};
    sem_init(&w.done, 0, 0);
    curvine_submit(cv, &w.q);
    ck_assert_int_eq(rig_truncate_file(cv, 0, 0), 0);
    ck_assert_int_eq(flush_end(&w), sizeof(bytes));
    ck_assert_int_eq(curvine_file_close(f), 0);
    ck_assert_uint_eq(rig.files[0].size, sizeof(bytes));
    curvine_close(cv);
    rig_stop(&rig);
}

static int size_committed(void *file)
{
    return (int)((struct curvine_file *)file)->inode->writer->committed_size;
}

/* The time of this tick is before the first write, so only the file's growth can start a commit. */
static int tick_early(void *file)
{
    client_writer_tick(((struct curvine_file *)file)->inode, 0);
    return 0;
}

TEST(a_file_for_a_bucket_commits_its_first_part_at_once_and_later_ones_at_the_next_tick)
{
    enum { PART = 2 << 20 };
    static char bytes[PART];
    ck_assert_int_eq(bounds_lower("writeback_early_bytes=2097152"), 0);
    for (int in_bucket = 0; in_bucket < 2; in_bucket++) {
        rig_start(&rig, 1, 1, true);
        rig.attr_flags = in_bucket ? ATTR_IN_BUCKET : 0;
        struct curvine *cv = rig_client(&rig);
        struct curvine_file *f = rig_open_file(cv, 0, O_RDWR | O_DIRECT);
        loop_call(cv->loop, stop_tick, cv);
        ck_assert_int_eq(curvine_pwrite(f, bytes, PART, 0), PART);
        ck_assert_int_eq(loop_call(cv->loop, size_committed, f), in_bucket ? PART : 0);
        ck_assert_int_eq(rig_flush(cv, f), 0);
        ck_assert_int_eq(curvine_pwrite(f, bytes, PART / 2, PART), PART / 2);
        loop_call(cv->loop, tick_early, f);
        ck_assert_int_eq(loop_call(cv->loop, size_committed, f), PART);
        ck_assert_int_eq(curvine_pwrite(f, bytes, PART / 2, PART + PART / 2), PART / 2);
        ck_assert_int_eq(loop_call(cv->loop, size_committed, f), PART);
        loop_call(cv->loop, tick_early, f);
        ck_assert_int_eq(loop_call(cv->loop, size_committed, f), in_bucket ? 2 * PART : PART);
        ck_assert_int_eq(curvine_file_close(f), 0);
        curvine_close(cv);
        rig_stop(&rig);
    }
}

TEST(files_are_opened_again_for_a_leader_that_knows_no_handles)
{
    rig_start(&rig, 1, 1, true);
    struct curvine *cv = rig_client(&rig);
    struct curvine_file *f = rig_open_file(cv, 0, O_RDWR), *g = rig_open_file(cv, 1, O_RDWR);
    char bytes[10000] = {1};
    ck_assert_int_eq(curvine_pwrite(f, bytes, sizeof(bytes), 0), sizeof(bytes));
    ck_assert_int_eq(curvine_pwrite(g, bytes, 100, 0), 100); /* inline */
    loop_call(rig.loop, rig_forget_handles, &rig);
    ck_assert_int_eq(curvine_pwrite(f, bytes, sizeof(bytes), 2 * RIG_BLOCK), sizeof(bytes)); /* needs a grant */
    ck_assert_int_eq(curvine_fsync(f), 0);
    ck_assert_int_eq(curvine_file_close(f), 0);
    ck_assert_int_eq(curvine_file_close(g), 0); /* the commit that closes is refused first */
    ck_assert_uint_eq(rig.files[0].size, 2 * RIG_BLOCK + 10000);
    ck_assert_uint_eq(rig.files[1].inline_n, 100);
    ck_assert_int_eq(rig.files[0].opens, 0);
    ck_assert_int_eq(rig.files[1].opens, 0);
    curvine_close(cv);
    rig_stop(&rig);
}

/* The same where the leader takes handles of the one before: nothing is opened again. */
TEST(handles_are_reported_to_a_new_leader)
{
    rig_start(&rig, 1, 1, true);
    rig.takes_handles = true;
    struct curvine *cv = rig_client(&rig);
    struct curvine_file *f = rig_open_file(cv, 0, O_RDWR), *g = rig_open_file(cv, 1, O_RDWR | O_TRUNC);
    char bytes[10000] = {1};
    ck_assert_int_eq(curvine_pwrite(f, bytes, sizeof(bytes), 0), sizeof(bytes));
    ck_assert_int_eq(curvine_pwrite(g, bytes, 100, 0), 100);
    loop_call(rig.loop, rig_forget_handles, &rig);
    ck_assert_int_eq(curvine_pwrite(f, bytes, sizeof(bytes), 2 * RIG_BLOCK), sizeof(bytes)); /* needs a grant */
    ck_assert_int_eq(curvine_fsync(f), 0);
    ck_assert_int_eq(curvine_file_close(g), 0);
    ck_assert_int_eq(curvine_file_close(f), 0);
    ck_assert_int_eq(rig.requested[MSG_open & 0xff], 2);
    ck_assert_int_ge(rig.requested[MSG_reassert & 0xff], 1);
    ck_assert_int_eq(rig.files[0].opens, 0);
    ck_assert_int_eq(rig.files[1].opens, 0);
    curvine_close(cv);
    rig_stop(&rig);
}

/* Early answers, and then another generation: what was written since the last fsync may be gone. Told once. */
TEST(fsync_says_that_what_was_acknowledged_early_may_be_lost)
{
    rig_start(&rig, 1, 1, true);
    rig.acks_early = true;
    rig.generation = 7;
    struct curvine *cv = rig_client(&rig);
    struct curvine_file *f = rig_open_file(cv, 0, O_RDWR), *g = rig_open_file(cv, 1, O_RDWR);
    struct curvine_request flush = {.op = CURVINE_FLUSH, .file = f},
                           sync = {.op = CURVINE_FSYNC, .inode = CURVINE_ROOT};
    char bytes[10000] = {1};
    ck_assert_int_eq(curvine_pwrite(f, bytes, sizeof(bytes), 0), sizeof(bytes));
    ck_assert_int_eq(curvine_fsync(f), 0);
    ck_assert_int_eq(curvine_run(cv, &sync), 0);
    rig.generation = 8; /* nothing was in the air */
    ck_assert_int_eq(curvine_fsync(f), 0);
    ck_assert_int_eq(curvine_run(cv, &sync), 0);
    ck_assert_int_eq(curvine_pwrite(f, bytes, sizeof(bytes), 0), sizeof(bytes));
    ck_assert_int_eq(curvine_run(cv, &flush), 0);
    rig.generation = 9;
    ck_assert_int_eq(curvine_run(cv, &sync), -CV_ACK_LOST);
    ck_assert_int_eq(curvine_run(cv, &sync), 0);
    ck_assert_int_eq(curvine_fsync(g), 0); /* nothing of it was written */
    ck_assert_int_eq(curvine_fsync(f), -CV_ACK_LOST);
    ck_assert_int_eq(curvine_fsync(f), 0);
    ck_assert_int_eq(curvine_file_close(f), 0);
    ck_assert_int_eq(curvine_file_close(g), 0);
    curvine_close(cv);
    rig_stop(&rig);
}

TEST(fsync_requests_a_majority_where_responses_leave_before_it)
{
    for (int early = 0; early < 2; early++) {
        rig_start(&rig, 1, 1, true);
        rig.acks_early = early;
        struct curvine *cv = rig_client(&rig);
        struct curvine_file *f = rig_open_file(cv, 0, O_RDWR);
        char bytes[10000] = {1};
        ck_assert_int_eq(curvine_pwrite(f, bytes, sizeof(bytes), 0), sizeof(bytes));
        ck_assert_int_eq(curvine_fsync(f), 0);
        ck_assert_int_eq(rig.durable_asked, early);
        ck_assert_int_eq(curvine_fsync(f),
                         0); /* nothing was written: the last answer may not be durable all the same */
        ck_assert_int_eq(rig.durable_asked, 2 * early);
        ck_assert_int_eq(curvine_file_close(f), 0);
        ck_assert_int_eq(rig.durable_asked, 2 * early); /* closing promises nothing */
        curvine_close(cv);
        rig_stop(&rig);
    }
}

TEST(a_refused_commit_is_reported)
{
    rig_start(&rig, 1, 1, true);
    struct curvine *cv = rig_client(&rig);
    struct curvine_file *f = rig_open_file(cv, 0, O_RDWR);
    char bytes[10000] = {1};
    ck_assert_int_eq(curvine_pwrite(f, bytes, sizeof(bytes), 0), sizeof(bytes));
    rig.refuse_commit = 1;
    ck_assert_int_eq(curvine_fsync(f), -CV_STALE_EPOCH);
    ck_assert_int_eq(curvine_pwrite(f, bytes, sizeof(bytes), 10000), sizeof(bytes));
    ck_assert_int_eq(curvine_fsync(f), 0);
    end_file(cv, f);
}

static int close_as(struct curvine *cv, struct curvine_file *f, uint32_t closer)
{
    return curvine_run(cv, &(struct curvine_request){.op = CURVINE_FLUSH, .file = f, .flags = closer});
}

/* On a mount, exec(2), exit(2) and dup2(2) close descriptors too, and drop the result. */
TEST(a_close_that_nobody_checks_hides_no_refused_commit)
{
    rig_start(&rig, 1, 1, true);
    struct curvine *cv = rig_client(&rig);
    struct curvine_file *f = rig_open_file(cv, 0, O_RDWR);
    char bytes[10000] = {1};
    rig.refuse_commit = 1;
    ck_assert_int_eq(curvine_pwrite(f, bytes, sizeof(bytes), 0), sizeof(bytes));
    ck_assert_int_eq(close_as(cv, f, CLIENT_FLUSH_BY_OTHER), -CV_STALE_EPOCH);
    ck_assert_int_eq(close_as(cv, f, CLIENT_FLUSH_BY_OPENER), -CV_STALE_EPOCH);
    ck_ok(close_as(cv, f, CLIENT_FLUSH_BY_OPENER));
    ck_ok(curvine_file_close(rig_open_file(cv, 0, O_RDWR)));
    ck_assert_int_eq(curvine_fsync(f), -CV_STALE_EPOCH);
    ck_ok(curvine_fsync(f));
    end_file(cv, f);
}

static int forget_grants(void *arg)
{
    for (unsigned b = 0; b < RIG_BLOCKS; b++)
        rig.files[0].rows[b].granted_to = 0;
    return 0;
}

/* As after a new leader: the master has forgotten who has the block and gives it anew, while a commit is on its way. */
TEST(a_commit_that_a_grant_overtakes_goes_again)
{
    rig_start(&rig, 1, 1, true);
    struct curvine *cv = rig_client(&rig);
    struct curvine_file *f = rig_open_file(cv, 0, O_RDWR);
    struct flush a;
    char bytes[10000] = {1};
    ck_assert_int_eq(curvine_pwrite(f, bytes, sizeof(bytes), 0), sizeof(bytes));
    rig.hold_commit = true;
    flush_begin(&a, cv, f);
    wait_held();
    loop_call(rig.loop, forget_grants, NULL);
    rig.workers[0].error[MSG_block_write & 0x3f] = -CV_BUSY; /* so that it asks for a grant */
    rig.workers[0].trouble[MSG_block_write & 0x3f] = 1;
    ck_assert_int_eq(curvine_pwrite(f, bytes, 100, 0), 100);
    ck_assert_uint_eq(rig.requested[MSG_write_grant & 0xff], 2);
    loop_call(rig.loop, rig_commit_go, &rig);
    ck_assert_int_eq(flush_end(&a), 0);
    ck_assert_int_eq(curvine_fsync(f), 0);
    ck_assert_uint_eq(rig.files[0].rows[0].valid, 10000);
    end_file(cv, f);
}

/* A file of 100 bytes, and a write that makes it too large to be inline. */
static const char small[100] = {1, [99] = 2}, large[10000] = {3};

static void grow_begin(struct flush *w, struct curvine *cv, struct curvine_file *f, uint64_t at)
{
    *w = (struct flush){
        .q = {.op = CURVINE_WRITE, .file = f, .offset = at, .value = {large, sizeof(large)}, .done = on_flushed}};
    sem_init(&w->done, 0, 0);
    curvine_submit(cv, &w->q);
}

static void expect_grown(struct curvine *cv, struct curvine_file *f, uint64_t at)
{
    char got[sizeof(small)];
    ck_assert_int_eq(curvine_pread(f, got, sizeof(got), 0), sizeof(got));
    ck_assert_mem_eq(got, small, sizeof(small));
    ck_ok(curvine_fsync(f));
    ck_assert_uint_ge(rig.files[0].rows[0].valid, sizeof(small));
    ck_assert_uint_eq(rig.files[0].size, at + sizeof(large));
    end_file(cv, f);
}

TEST(an_inline_commit_that_the_first_grant_overtakes_is_no_error)
{
    rig_start(&rig, 1, 1, true);
    struct curvine *cv = rig_client(&rig);
    struct curvine_file *f = rig_open_file(cv, 0, O_RDWR);
    struct flush a, w;
    ck_assert_int_eq(curvine_pwrite(f, small, sizeof(small), 0), sizeof(small));
    rig.hold_commit = true;
    flush_begin(&a, cv, f);
    wait_held();
    grow_begin(&w, cv, f, sizeof(small));
    ck_assert_int_eq(flush_end(&w), sizeof(large));
    loop_call(rig.loop, rig_commit_go, &rig);
    ck_ok(flush_end(&a));
    expect_grown(cv, f, sizeof(small));
}

/* The commit deletes the master's copy, which may have been fsynced. */
TEST(inline_content_that_the_master_has_is_synced_in_its_block_before_the_commit)
{
    for (int told = 0; told < 2; told++) {
        rig_start(&rig, 1, 1, true);
        struct curvine *cv = rig_client(&rig);
        struct curvine_file *f = rig_open_file(cv, 0, O_RDWR);
        struct rig_worker *w = &rig.workers[0];
        ck_assert_int_eq(curvine_pwrite(f, small, sizeof(small), 0), sizeof(small));
        if (told)
            ck_ok(curvine_fsync(f));
        w->error[MSG_block_sync & 0x3f] = -CV_BUSY;
        w->trouble[MSG_block_sync & 0x3f] = told;
        ck_assert_int_eq(curvine_pwrite(f, large, sizeof(large), sizeof(small)), sizeof(large));
        ck_assert_int_eq(w->count[MSG_block_sync & 0x3f], 2 * told);
        expect_grown(cv, f, sizeof(small));
    }
}

/* The master still names the inline content alone. */
TEST(a_layout_that_comes_while_inline_content_moves_to_a_block_takes_nothing_away)
{
    rig_start(&rig, 1, 1, true);
    struct curvine *cv = rig_client(&rig);
    struct curvine_file *f = rig_open_file(cv, 0, O_RDWR);
    struct flush w;
    char c;
    ck_assert_int_eq(curvine_pwrite(f, small, sizeof(small), 0), sizeof(small));
    ck_ok(rig_flush(cv, f));
    rig.workers[0].hold_write = true;
    grow_begin(&w, cv, f, RIG_BLOCK);
    until(rig.workers[0].held_write);
    int asked = rig.requested[MSG_layout & 0xff];
    until(curvine_pread(f, &c, 1, 0) == 1 &&
          rig.requested[MSG_layout & 0xff] >= asked + 2); /* the first was answered */
    loop_call(rig.loop, rig_write_go, &rig.workers[0]);
    ck_assert_int_eq(flush_end(&w), sizeof(large));
    expect_grown(cv, f, RIG_BLOCK);
}

/* What the master says of the block meanwhile has the new epoch, and not what was written under the old one. */
TEST(a_layout_between_a_grant_and_its_response_takes_nothing_away)
{
    rig_start(&rig, 1, 1, true);
    struct curvine *cv = rig_client(&rig);
    struct curvine_file *f = rig_open_file(cv, 0, O_RDWR);
    struct flush w = {.q = {.op = CURVINE_WRITE, .file = f, .value = {"x", 1}, .done = on_flushed}};
    char bytes[10000] = {1}, got[100];
    ck_assert_int_eq(curvine_pwrite(f, bytes, sizeof(bytes), 0), sizeof(bytes));
    loop_call(rig.loop, forget_grants, NULL);
    rig.workers[0].error[MSG_block_write & 0x3f] = -CV_BUSY;
    rig.workers[0].trouble[MSG_block_write & 0x3f] = 1;
    rig.hold_grant = true;
    sem_init(&w.done, 0, 0);
    curvine_submit(cv, &w.q);
    int asked = rig.requested[MSG_layout & 0xff];
    uint64_t until = unit_deadline_ns(20);
    while (!atomic_load(&rig.held_grant) || rig.requested[MSG_layout & 0xff] < asked + 2) { /* the first was answered */
        ck_assert_uint_lt(clock_ns(), until);
        ck_assert_int_eq(curvine_pread(f, got, sizeof(got), 0), sizeof(got)); /* who reads renews the lease */
        usleep(10000);
    }
    loop_call(rig.loop, rig_grant_go, &rig);
    ck_assert_int_eq(flush_end(&w), 1);
    ck_assert_int_eq(curvine_fsync(f), 0);
    ck_assert_uint_eq(rig.files[0].rows[0].valid, 10000);
    end_file(cv, f);
}

TEST(what_another_writer_took_away_is_an_error_and_not_said_to_be_there)
{
    rig_start(&rig, 1, 1, true);
    struct curvine *cv = rig_client(&rig), *others = rig_client(&rig);
    struct curvine_file *f = rig_open_file(cv, 0, O_RDWR), *theirs = rig_open_file(others, 0, O_RDWR);
    char bytes[10000] = {1};
    rig.hold_commit = true; /* the master does not hear of it in time */
    ck_assert_int_eq(curvine_pwrite(f, bytes, 10000, 0), 10000);
    ck_assert_int_eq(curvine_pwrite(theirs, bytes, 5000, 0), 5000);
    ck_assert_int_eq(curvine_pwrite(f, bytes, 10, 0), 10);
    until(atomic_load(&rig.held_commit));
    loop_call(rig.loop, rig_commit_go, &rig);
    ck_error(curvine_fsync(f), -CV_STALE_EPOCH);
    ck_ok(curvine_fsync(f));
    ck_assert_uint_le(rig.files[0].rows[0].valid, 5000);
    curvine_file_close(theirs);
    curvine_close(others);
    end_file(cv, f);
}

TEST(what_was_written_after_another_host_truncated_the_file_is_not_lost_in_silence)
{
    rig_start(&rig, 1, 1, true);
    struct curvine *cv = rig_client(&rig), *others = rig_client(&rig);
    struct curvine_file *f = rig_open_file(cv, 0, O_RDWR), *theirs = rig_open_file(others, 0, O_RDWR);
    char bytes[10000] = {1};
    ck_assert_int_eq(curvine_pwrite(f, bytes, 10000, 0), 10000);
    ck_ok(curvine_fsync(f));
    struct curvine_request cut = {.op = CURVINE_SETATTR, .file = theirs, .valid = CURVINE_SET_SIZE};
    ck_ok(curvine_run(others, &cut));
    ck_assert_int_eq(curvine_pwrite(f, bytes, 10, 5000), 10); /* no block gets longer by it */
    ck_error(curvine_fsync(f), -CV_STALE_EPOCH);
    ck_assert_int_eq(curvine_pwrite(f, bytes, 10, 5000), 10);
    ck_ok(curvine_fsync(f));
    ck_assert_uint_eq(rig.files[0].rows[0].valid, 5010);
    curvine_file_close(theirs);
    curvine_close(others);
    end_file(cv, f);
}

TEST(each_handle_is_notified_once_that_what_was_written_is_lost)
{
    rig_start(&rig, 1, 1, true);
    struct curvine *cv = rig_client(&rig);
    struct curvine_file *f = rig_open_file(cv, 0, O_RDWR), *other = rig_open_file(cv, 0, O_RDWR);
    struct curvine_file *reader = rig_open_file(cv, 0, O_RDONLY);
    char bytes[10000] = {1};
    ck_assert_int_eq(curvine_pwrite(f, bytes, sizeof(bytes), 0), sizeof(bytes));
    rig.refuse_commit = 1;
    ck_error(curvine_fsync(f), -CV_STALE_EPOCH);
    struct curvine_file *later = rig_open_file(cv, 0, O_RDWR);
    ck_ok(curvine_fsync(f));
    ck_ok(curvine_fsync(later)); /* somebody knew it when this was opened */
    ck_error(curvine_fsync(other), -CV_STALE_EPOCH);
    ck_ok(curvine_fsync(other));
    ck_ok(rig_flush(cv, reader));
    ck_error(curvine_fsync(reader), -CV_STALE_EPOCH);
    ck_ok(curvine_fsync(reader));

    rig.workers[0].boot = 7;
    ck_assert_int_eq(curvine_pwrite(f, bytes, sizeof(bytes), 0), sizeof(bytes));
    rig.workers[0].boot = 8;
    ck_error(curvine_fsync(other), -CV_WRITES_LOST);
    ck_error(curvine_fsync(f), -CV_WRITES_LOST); /* it was this one's */
    ck_error(rig_flush(cv, later), -CV_WRITES_LOST);
    ck_ok(curvine_fsync(f));
    ck_ok(curvine_fsync(other));
    ck_ok(curvine_fsync(later));
    curvine_file_close(later);
    curvine_file_close(other);
    curvine_file_close(reader);
    end_file(cv, f);
}

TEST(an_error_that_was_reported_to_nobody_waits_for_the_next_open)
{
    rig_start(&rig, 1, 1, true);
    struct curvine *cv = rig_client(&rig);
    struct curvine_file *f = rig_open_file(cv, 0, O_RDWR), *next, *last;
    char bytes[10000] = {1};
    rig.refuse_commit = 1;
    ck_assert_int_eq(curvine_pwrite(f, bytes, sizeof(bytes), 0), sizeof(bytes));
    until(rig.refuse_commit == 0); /* of the tick */
    struct curvine_request q = {.op = CURVINE_GETATTR, .inode = RIG_FIRST_INODE};
    ck_ok(curvine_run(cv, &q)); /* its answer is behind that of the commit */
    next = rig_open_file(cv, 0, O_RDONLY);
    ck_error(curvine_fsync(next), -CV_STALE_EPOCH);
    last = rig_open_file(cv, 0, O_RDONLY);
    ck_ok(curvine_fsync(last));
    ck_error(curvine_fsync(f), -CV_STALE_EPOCH);
    curvine_file_close(next);
    curvine_file_close(last);
    end_file(cv, f);
}

static void fsync_begin(struct flush *y, struct curvine *cv, struct curvine_file *f, uint32_t timeout_ms)
{
    *y = (struct flush){.q = {.op = CURVINE_FSYNC, .file = f, .done = on_flushed, .timeout_ms = timeout_ms}};
    sem_init(&y->done, 0, 0);
    curvine_submit(cv, &y->q);
}

TEST(an_fsync_that_is_cancelled_ends_at_once_and_the_sync_goes_on)
{
    rig_start(&rig, 1, 1, true);
    struct curvine *cv = rig_client(&rig);
    struct curvine_file *f = rig_open_file(cv, 0, O_RDWR);
    struct flush y, again;
    struct rig_worker *w = &rig.workers[0];
    char bytes[10000] = {1};
    ck_assert_int_eq(curvine_pwrite(f, bytes, sizeof(bytes), 0), sizeof(bytes));
    w->hold_sync = true;
    fsync_begin(&y, cv, f, 3600000);
    until(w->held_sync);
    curvine_cancel(cv, &y.q);
    ck_error(flush_end(&y), -CV_CANCELLED);
    fsync_begin(&again, cv, f, 60000); /* joins the one under way */
    loop_call(rig.loop, rig_sync_go, w);
    ck_ok(flush_end(&again));
    ck_assert_int_eq(w->count[MSG_block_sync & 0x3f], 1);
    ck_ok(curvine_fsync(f));
    ck_assert_int_eq(w->count[MSG_block_sync & 0x3f], 1); /* nothing was left to do */

    /* What it finds is not lost because nobody waited for it. */
    w->boot = 7;
    ck_assert_int_eq(curvine_pwrite(f, bytes, sizeof(bytes), 0), sizeof(bytes));
    w->boot = 8;
    w->hold_sync = true;
    fsync_begin(&y, cv, f, 60000);
    until(w->held_sync);
    curvine_cancel(cv, &y.q);
    ck_error(flush_end(&y), -CV_CANCELLED);
    loop_call(rig.loop, rig_sync_go, w);
    ck_error(curvine_fsync(f), -CV_WRITES_LOST);
    ck_ok(curvine_fsync(f));
    end_file(cv, f);
}

TEST(a_handle_is_closed_while_a_sync_nobody_waits_for_is_under_way)
{
    rig_start(&rig, 1, 1, true);
    struct curvine *cv = rig_client(&rig);
    struct curvine_file *f = rig_open_file(cv, 0, O_RDWR);
    struct flush y;
    struct rig_worker *w = &rig.workers[0];
    char bytes[10000] = {1};
    ck_assert_int_eq(curvine_pwrite(f, bytes, sizeof(bytes), 0), sizeof(bytes));
    w->hold_sync = true;
    fsync_begin(&y, cv, f, 60000);
    until(w->held_sync);
    curvine_cancel(cv, &y.q);
    ck_error(flush_end(&y), -CV_CANCELLED);
    ck_ok(curvine_file_close(f));
    curvine_close(cv);
    loop_call(rig.loop, rig_sync_go, w);
    rig_stop(&rig);
}

/* Two flushes; the second one's write came after the commit that fails had left. */
static void two_flushes(int error, int *first, int *second)
{
    rig_start(&rig, 1, 1, true);
    rig.held_error = error;
    struct curvine *cv = rig_client(&rig);
    struct curvine_file *f = rig_open_file(cv, 0, O_RDWR);
    struct flush a, b;
    char bytes[10000] = {1};
    ck_assert_int_eq(curvine_pwrite(f, bytes, sizeof(bytes), 0), sizeof(bytes));
    rig.hold_commit = true;
    flush_begin(&a, cv, f);
    wait_held();
    ck_assert_int_eq(curvine_pwrite(f, bytes, sizeof(bytes), 10000), sizeof(bytes));
    flush_begin(&b, cv, f);
    loop_call(rig.loop, rig_commit_go, &rig);
    *first = flush_end(&a);
    *second = flush_end(&b);
    if (*second == 0)
        ck_assert_uint_eq(rig.files[0].size, 20000);
    end_file(cv, f);
}

TEST(a_flush_behind_a_commit_that_nobody_answers_waits_for_its_own)
{
    int first, second;
    two_flushes(-CV_DEADLINE, &first, &second);
    ck_assert_int_eq(first, -CV_DEADLINE);
    ck_assert_int_eq(second, 0);
}

TEST(a_flush_behind_a_commit_that_is_refused_fails_too)
{
    int first, second;
    two_flushes(-CV_STALE_EPOCH, &first, &second);
    ck_assert_int_eq(first, -CV_STALE_EPOCH);
    ck_assert_int_eq(second, -CV_STALE_EPOCH);
}

TEST(a_write_behind_a_commit_that_is_refused_is_reported_to_the_next_flush)
{
    rig_start(&rig, 1, 1, true);
    rig.held_error = -CV_STALE_EPOCH;
    struct curvine *cv = rig_client(&rig);
    struct curvine_file *f = rig_open_file(cv, 0, O_RDWR);
    struct flush a;
    char bytes[10000] = {1};
    ck_assert_int_eq(curvine_pwrite(f, bytes, sizeof(bytes), 0), sizeof(bytes));
    rig.hold_commit = true;
    flush_begin(&a, cv, f);
    wait_held();
    ck_assert_int_eq(curvine_pwrite(f, bytes, sizeof(bytes), 10000), sizeof(bytes));
    loop_call(rig.loop, rig_commit_go, &rig);
    ck_assert_int_eq(flush_end(&a), -CV_STALE_EPOCH);
    ck_assert_int_eq(rig_flush(cv, f), -CV_STALE_EPOCH);
    end_file(cv, f);
}

TEST(more_blocks_than_a_commit_can_name_go_with_several)
{
    rig_start(&rig, 1, 1, true);
    struct curvine *cv = rig_client(&rig);
    struct curvine_file *f = rig_open_file(cv, 0, O_RDWR);
    char bytes[2] = {1, 2};
    for (uint64_t b = 0; b < RIG_BLOCKS; b++)
        ck_assert_int_eq(curvine_pwrite(f, bytes, 1, b * RIG_BLOCK), 1);
    ck_assert_int_eq(rig_flush(cv, f), 0);
    ck_assert_int_eq(curvine_pwrite(f, bytes, 2, 0), 2);
    rig.hold_commit = true; /* of the tick: what is written meanwhile goes with the next one */
    wait_held();
    for (uint64_t b = 0; b < RIG_BLOCKS; b++)
        ck_assert_int_eq(curvine_pwrite(f, bytes, 2, b * RIG_BLOCK), 2);
    loop_call(rig.loop, rig_commit_go, &rig);
    ck_assert_int_eq(rig_flush(cv, f), 0);
    for (unsigned b = 0; b < RIG_BLOCKS; b++)
        ck_assert_uint_eq(rig.files[0].rows[b].valid, 2);
    end_file(cv, f);
}

TEST(fsync_reaches_every_worker_that_was_written_to)
{
    rig_start(&rig, RIG_WORKERS, 1, true);
    struct curvine *cv = rig_client(&rig);
    struct curvine_file *f = rig_open_file(cv, 0, O_RDWR);
    unsigned written = 0;
    for (uint64_t b = 0; b < 100; b++)
        ck_assert_int_eq(curvine_pwrite(f, "x", 1, b * RIG_BLOCK), 1);
    ck_assert_int_eq(curvine_fsync(f), 0);
    for (unsigned w = 0; w < RIG_WORKERS; w++) {
        written += rig.workers[w].count[MSG_block_write & 0x3f] > 0;
        ck_assert_int_eq(rig.workers[w].count[MSG_block_sync & 0x3f], rig.workers[w].count[MSG_block_write & 0x3f] > 0);
    }
    ck_assert_uint_gt(written, 20);
    ck_assert_int_eq(curvine_fsync(f), 0); /* nothing to do */
    ck_assert_int_eq(rig.workers[0].count[MSG_block_sync & 0x3f], 1);
    end_file(cv, f);
}

/* As `cp a b; sync b` does. */
static void write_and_close(uint64_t blocks)
{
    struct curvine *cv = rig_client(&rig);
    struct curvine_file *f = rig_open_file(cv, 0, O_RDWR);
    for (uint64_t b = 0; b < blocks; b++)
        ck_assert_int_eq(curvine_pwrite(f, "x", 1, b * RIG_BLOCK + INLINE_MAX), 1);
    ck_ok(curvine_file_close(f));
    curvine_close(cv);
}

static int count_of(unsigned worker, uint16_t type)
{
    return rig.workers[worker].count[type & 0x3f];
}

TEST(fsync_reaches_what_was_written_before_the_file_was_opened)
{
    rig_start(&rig, RIG_WORKERS, 1, true);
    write_and_close(10);
    struct curvine *cv = rig_client(&rig);
    struct curvine_file *f = rig_open_file(cv, 0, O_RDONLY);
    ck_ok(curvine_fsync(f));
    ck_ok(curvine_fsync(f)); /* nothing is left to do */
    for (unsigned w = 0; w < RIG_WORKERS; w++)
        ck_assert_int_eq(count_of(w, MSG_block_sync), count_of(w, MSG_block_write) > 0);
    end_file(cv, f);
}

TEST(fsync_by_a_reader_commits_what_an_open_writer_wrote)
{
    rig_start(&rig, 1, 1, true);
    struct curvine *cv = rig_client(&rig);
    struct curvine_file *writer = rig_open_file(cv, 0, O_WRONLY), *reader = rig_open_file(cv, 0, O_RDONLY);
    for (uint64_t size = 100; size <= 10000; size *= 10) { /* inline, and in a block */
        ck_assert_int_eq(curvine_pwrite(writer, "x", 1, size - 1), 1);
        ck_ok(curvine_fsync(reader));
        ck_assert_uint_eq(rig.files[0].size, size);
    }
    ck_ok(curvine_file_close(reader));
    end_file(cv, writer);
}

TEST(fsync_of_a_large_file_reaches_the_workers_that_its_opening_did_not_name)
{
    rig_start(&rig, RIG_WORKERS, 1, true);
    write_and_close(10);
    rig.open_blocks = 2;
    for (unsigned w = 0; w < RIG_WORKERS; w++)
        rig.workers[w].dead = !count_of(w, MSG_block_write); /* they hold up nothing */
    struct curvine *cv = rig_client(&rig);
    struct curvine_file *f = rig_open_file(cv, 0, O_RDONLY);
    ck_ok(curvine_fsync(f));
    for (unsigned w = 0; w < RIG_WORKERS; w++)
        ck_assert_int_eq(count_of(w, MSG_block_sync), !rig.workers[w].dead);
    end_file(cv, f);
}

TEST(fsync_of_older_data_fails_while_its_worker_is_down_and_not_when_it_is_out)
{
    rig_start(&rig, 1, 1, true);
    write_and_close(1);
    rig.workers[0].dead = true;
    struct curvine *cv = rig_client(&rig);
    struct curvine_file *f = rig_open_file(cv, 0, O_RDONLY);
    struct flush y;
    fsync_begin(&y, cv, f, 300);
    ck_assert_int_lt(flush_end(&y), 0);
    rig.workers[0].out = true;
    ck_ok(curvine_fsync(f));
    end_file(cv, f);
}

TEST(fsync_reports_once_that_a_workers_host_restarted_since_the_first_write)
{
    rig_start(&rig, 1, 1, true);
    struct curvine *cv = rig_client(&rig);
    struct curvine_file *f = rig_open_file(cv, 0, O_RDWR);
    rig.workers[0].boot = 7;
    ck_assert_int_eq(curvine_pwrite(f, "a", 1, INLINE_MAX + 0), 1);
    ck_assert_int_eq(curvine_fsync(f), 0);
    rig.workers[0].boot = 8; /* nothing was left to be synced */
    ck_assert_int_eq(curvine_pwrite(f, "b", 1, INLINE_MAX + 0), 1);
    ck_assert_int_eq(curvine_fsync(f), 0);
    ck_assert_int_eq(curvine_pwrite(f, "c", 1, INLINE_MAX + 0), 1);
    rig.workers[0].boot = 9;
    ck_assert_int_eq(curvine_pwrite(f, "d", 1, INLINE_MAX + 1), 1);
    ck_assert_int_eq(curvine_fsync(f), -CV_WRITES_LOST);
    ck_assert_int_eq(curvine_pwrite(f, "e", 1, INLINE_MAX + 2), 1);
    ck_assert_int_eq(curvine_fsync(f), 0);
    /* A sync that does not succeed for another reason forgets nothing. */
    ck_assert_int_eq(curvine_pwrite(f, "f", 1, INLINE_MAX + 3), 1);
    rig.workers[0].boot = 10;
    rig.workers[0].error[MSG_block_sync & 0x3f] = -EIO;
    rig.workers[0].trouble[MSG_block_sync & 0x3f] = 1;
    ck_assert_int_eq(curvine_fsync(f), -EIO);
    ck_assert_int_eq(curvine_pwrite(f, "g", 1, INLINE_MAX + 4), 1);
    ck_assert_int_eq(curvine_fsync(f), -CV_WRITES_LOST);
    end_file(cv, f);
}

TEST(what_another_client_writes_is_seen_within_its_lease)
{
    rig_start(&rig, 1, 1, true);
    struct curvine *a = rig_client(&rig), *b = rig_client(&rig);
    struct curvine_file *f = rig_open_file(a, 0, O_RDWR), *g = rig_open_file(b, 0, O_RDONLY);
    char bytes[8192], back[8192];
    for (int round = 'a'; round < 'd'; round++) {
        memset(bytes, round, sizeof(bytes));
        ck_assert_int_eq(curvine_pwrite(f, bytes, sizeof(bytes), 0), sizeof(bytes));
        ck_assert_int_eq(rig_flush(a, f), 0);
        uint64_t until = unit_deadline_ns(20);
        do
            ck_assert_uint_lt(clock_ns(), until);
        while (curvine_pread(g, back, sizeof(back), 0) != sizeof(back) || memcmp(bytes, back, sizeof(back)) != 0);
    }
    curvine_file_close(f);
    curvine_file_close(g);
    curvine_close(a);
    curvine_close(b);
    rig_stop(&rig);
}

TEST(the_size_reaches_the_master_while_a_file_is_written)
{
    rig_start(&rig, 1, 1, true);
    struct curvine *cv = rig_client(&rig);
    struct curvine_file *f = rig_open_file(cv, 0, O_RDWR);
    char bytes[8192] = {1};
    ck_assert_int_eq(curvine_pwrite(f, bytes, sizeof(bytes), 0), sizeof(bytes));
    uint64_t until = unit_deadline_ns(20);
    while (atomic_load(&rig.requested[MSG_write_commit & 0xff]) == 0) {
        ck_assert_uint_lt(clock_ns(), until);
        usleep(10000);
    }
    end_file(cv, f);
}

static bool awaits_upload(struct rpc_request *q)
{
    const bool waits = q->header.type == MSG_rmdir;
    if (waits)
        rpc_respond(q, rig.requested[MSG_write_commit & 0xff] >= 2 ? -ENOTEMPTY : -CV_STORE_FIRST, 0, NULL, NULL);
    return waits;
}

/* There are more of them than the session has slots, and the upload waits for this client's writes. */
TEST(changes_that_wait_for_an_upload_do_not_keep_its_writer_from_committing)
{
    static struct flush changes[100];
    char bytes[10000] = {1};
    rig_start(&rig, 1, 1, true);
    rig.intercepts = awaits_upload;
    struct curvine *cv = rig_client(&rig);
    struct curvine_file *f = rig_open_file(cv, 0, O_RDWR), *g = rig_open_file(cv, 1, O_RDWR);
    for (struct flush *c = changes; c < changes + array_size(changes); c++) {
        *c = (struct flush){.q = {.op = CURVINE_RMDIR, .inode = CURVINE_ROOT, .name = {"d", 1}, .done = on_flushed}};
        sem_init(&c->done, 0, 0);
        curvine_submit(cv, &c->q);
    }
    ck_assert_int_eq(curvine_pwrite(f, bytes, sizeof(bytes), 0), sizeof(bytes));
    ck_assert_int_eq(curvine_pwrite(g, bytes, sizeof(bytes), 0), sizeof(bytes));
    struct flush first, second;
    rig.hold_commit = true;
    flush_begin(&first, cv, f);
    until(atomic_load(&rig.held_commit));
    flush_begin(&second, cv, g); /* it waits for the slot of the first */
    loop_call(rig.loop, rig_commit_go, &rig);
    ck_ok(flush_end(&first));
    ck_ok(flush_end(&second));
    for (size_t i = 0; i < array_size(changes); i++)
        ck_assert_int_eq(flush_end(&changes[i]), -ENOTEMPTY);
    ck_ok(curvine_file_close(f));
    ck_ok(curvine_file_close(g));
    curvine_close(cv);
    rig_stop(&rig);
}

static _Atomic bool is_uploaded;

static bool awaits_flag(struct rpc_request *q)
{
    const bool waits = q->header.type == MSG_rmdir;
    if (waits)
        rpc_respond(q, is_uploaded ? -ENOTEMPTY : -CV_STORE_FIRST, 0, NULL, NULL);
    return waits;
}

static int lose_lock(void *file)
{
    ((struct curvine_file *)file)->lock_lost = true;
    return 0;
}

TEST(a_change_that_ends_without_its_slot_leaves_it_to_the_next)
{
    ck_ok(bounds_lower("client_changes=2"));
    rig_start(&rig, 1, 1, true);
    rig.intercepts = awaits_flag;
    struct curvine *cv = rig_client(&rig);
    struct curvine_file *f = rig_open_file(cv, 0, O_RDWR);
    const struct curvine_request removal = {.op = CURVINE_RMDIR, .inode = CURVINE_ROOT, .name = {"d", 1}};
    struct flush changes[] = {
        {removal},
        {{.op = CURVINE_SETATTR, .inode = curvine_file_inode(f), .file = f, .valid = CURVINE_SET_SIZE}},
        {removal}};
    for (struct flush *c = changes; c < changes + array_size(changes); c++) {
        c->q.done = on_flushed;
        sem_init(&c->done, 0, 0);
        curvine_submit(cv, &c->q);
        rig_size(cv, 1); /* so it has reached the queue */
    }
    loop_call(cv->loop, lose_lock, f);
    is_uploaded = true;
    ck_error(flush_end(&changes[0]), -ENOTEMPTY);
    ck_error(flush_end(&changes[1]), -CV_LOCK_LOST);
    ck_error(flush_end(&changes[2]), -ENOTEMPTY);
    curvine_file_close(f);
    curvine_close(cv);
    rig_stop(&rig);
}

static bool delays_truncation(struct rpc_request *q)
{
    struct msg_open m;
    const bool waits = q->header.type == MSG_open && msg_open_decode(q->body, q->header.body_len, &m) == 0 &&
                       m.flags & O_TRUNC && !is_uploaded;
    if (waits)
        rpc_respond(q, -CV_STORE_FIRST, 0, NULL, NULL);
    return waits;
}

/* Otherwise the truncation could overtake the commit of that write, and the master would refuse the commit. */
TEST(a_write_waits_for_a_truncation_that_began_before_its_file_was_open)
{
    static const char bytes[10000] = {1};
    rig_start(&rig, 1, 1, true);
    rig.intercepts = delays_truncation;
    struct curvine *cv = rig_client(&rig);
    struct flush truncation = {{.op = CURVINE_OPEN, .inode = RIG_FIRST_INODE, .flags = O_WRONLY | O_TRUNC}};
    struct flush writing = {{.op = CURVINE_WRITE, .value = {bytes, sizeof(bytes)}}};
    truncation.q.done = writing.q.done = on_flushed;
    sem_init(&truncation.done, 0, 0);
    sem_init(&writing.done, 0, 0);
    curvine_submit(cv, &truncation.q);
    struct curvine_file *f = writing.q.file = rig_open_file(cv, 0, O_RDWR);
    curvine_submit(cv, &writing.q);
    rig_size(cv, 1);
    rig_size(cv, 1); /* a grant would have been asked for by now */
    ck_assert_int_eq(rig.requested[MSG_write_grant & 0xff], 0);
    is_uploaded = true;
    ck_ok(flush_end(&truncation));
    ck_assert_int_eq(flush_end(&writing), sizeof(bytes));
    ck_ok(curvine_file_close(truncation.q.file));
    ck_ok(curvine_file_close(f));
    ck_assert_uint_eq(rig.files[0].size, sizeof(bytes));
    curvine_close(cv);
    rig_stop(&rig);
}
