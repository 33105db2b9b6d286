/* SPDX-License-Identifier: Apache-2.0 */
/* libcurvine's part of the rules for replicas (docs/operating/disks.md), on one block with two of them. */
#include "tests/unit/client/client_data.h"

#define PART 100000u
#define ROW  (rig.files[0].rows[0])

static struct curvine *cv;
static struct curvine_file *f;
static struct rig_worker *first, *second;

static int write_part(uint64_t number, uint8_t value)
{
    static uint8_t bytes[PART];
    memset(bytes, value, PART);
    ssize_t n = curvine_pwrite(f, bytes, PART, number * PART);
    return n == PART ? 0 : (int)n;
}

/* Returns its first byte, or an error. */
static int read_part(struct curvine_file *file, uint64_t number)
{
    static uint8_t bytes[PART];
    ssize_t n = curvine_pread(file, bytes, PART, number * PART);
    return n == PART ? bytes[0] : (int)n;
}

static void refuse(struct rig_worker *w, uint16_t type, int times)
{
    w->error[type & 0x3f] = -CV_DATA_DAMAGED;
    w->trouble[type & 0x3f] = times;
}

/* Part 0 is written with ones, and committed. */
static void begin(bool local)
{
    rig_start(&rig, 2, 2, local);
    rig.marks = true;
    cv = rig_client(&rig);
    f = rig_open_file(cv, 0, O_RDWR);
    ck_ok(write_part(0, 1));
    ck_ok(rig_flush(cv, f));
    first = &rig.workers[ROW.replicas[0] != rig.workers[0].id];
    second = &rig.workers[first == rig.workers];
}

TEST(a_write_succeeds_without_a_replica_only_when_the_master_has_marked_it)
{
    begin(false);
    refuse(second, MSG_block_write, 1000);
    rig.refuses_marks = true;
    ck_error(write_part(1, 2), -CV_DATA_DAMAGED);
    rig.refuses_marks = false;
    ck_ok(write_part(1, 2));
    ck_assert(ROW.lone && ROW.replicas[0] == first->id);
    end_file(cv, f);
}

TEST(an_fsync_succeeds_without_a_replica_only_when_the_master_has_marked_it)
{
    begin(false);
    refuse(second, MSG_block_sync, 1000);
    rig.refuses_marks = true;
    ck_error(curvine_fsync(f), -CV_DATA_DAMAGED);
    rig.refuses_marks = false;
    ck_ok(curvine_fsync(f));
    ck_assert(ROW.lone && ROW.replicas[0] == first->id);
    ck_assert_uint_eq(rig.mark_flags, STALE_UNSYNCED);
    end_file(cv, f);
}

TEST(the_master_knows_of_an_overwrite_before_any_replica_and_appends_leave_the_row_settled)
{
    begin(false);
    ck_ok(write_part(1, 2));
    ck_ok(curvine_fsync(f));
    ck_assert(!ROW.unsettled);
    ck_ok(write_part(0, 3));
    ck_assert(first->was_unsettled && second->was_unsettled);
    end_file(cv, f);
}

TEST(a_commit_that_covers_a_failed_write_unsettles_the_row)
{
    begin(false);
    refuse(second, MSG_block_write, 1000);
    rig.refuses_marks = true;
    ck_error(write_part(1, 2), -CV_DATA_DAMAGED); /* only the first replica has it */
    refuse(second, MSG_block_write, 0);
    ck_ok(write_part(2, 3));
    ck_assert(!second->was_unsettled);
    ck_ok(rig_flush(cv, f));
    ck_assert(ROW.unsettled);
    end_file(cv, f);
}

TEST(a_writer_reports_to_workers_and_the_master_which_version_was_acknowledged)
{
    begin(false);
    ck_assert_uint_eq(first->min_epoch, 0);
    ck_assert_uint_eq(ROW.min_epoch, ROW.version);
    ck_ok(write_part(1, 2));
    ck_assert_uint_eq(first->min_epoch, ROW.version);
    end_file(cv, f);
}

TEST(a_reader_leaves_the_first_replica_of_an_unsettled_row_only_when_the_master_has_marked_it)
{
    char byte;
    begin(false);
    ck_ok(write_part(0, 2));
    ck_ok(rig_flush(cv, f));
    refuse(first, MSG_block_read, 1000);
    rig.refuses_marks = true;
    struct curvine_request q = {.op = CURVINE_READ, .file = f, .length = 1, .buffer = &byte, .timeout_ms = 300};
    ck_assert_int_lt(curvine_run(cv, &q), 0);
    ck_assert_int_eq(second->count[MSG_block_read & 0x3f], 0);
    rig.refuses_marks = false;
    ck_assert_int_eq(read_part(f, 0), 2);
    ck_assert(ROW.lone && ROW.replicas[0] == second->id);
    ck_assert_uint_eq(rig.mark_flags, STALE_READ);
    end_file(cv, f);
}

TEST(a_reader_gives_up_its_descriptor_and_its_chunks_of_a_stale_replica)
{
    for (int local = 0; local < 2; local++) {
        begin(local);
        ck_ok(write_part(0, 2));
        ck_ok(rig_flush(cv, f));
        const uint64_t epoch = ROW.epoch;
        struct curvine *other = rig_client(&rig);
        struct curvine_file *reader = rig_open_file(other, 0, O_RDONLY);
        ck_assert_int_eq(read_part(reader, 0), 2);
        refuse(first, MSG_block_write, 1000);
        ck_ok(write_part(0, 3));
        ck_ok(rig_flush(cv, f));
        until(read_part(reader, 0) == 3);
        ck_assert_uint_eq(ROW.epoch, epoch);
        ck_ok(curvine_file_close(reader));
        curvine_close(other);
        end_file(cv, f);
    }
}
