/* SPDX-License-Identifier: Apache-2.0 */
/* Allocation and holes in libcurvine, against a small cluster in the process (client_rig.h). */
#include "tests/unit/client/client_data.h"

#define SPACE (MSG_block_space & 0x3f)
#define HOLES (MSG_block_holes & 0x3f)

static struct rig_worker *const worker = &rig.workers[0];

/* An empty file, open for both. */
static struct curvine_file *begin(struct curvine **cv, unsigned replicas)
{
    rig_start(&rig, replicas, replicas, false);
    rig.counts = true;
    *cv = rig_client(&rig);
    return rig_open_file(*cv, 0, O_RDWR);
}

static void expect_zeros(struct curvine_file *f, uint64_t offset, size_t n)
{
    char *p = malloc(n), *none = calloc(1, n);
    ck_assert_int_eq(curvine_pread(f, p, n, offset), n);
    ck_assert_mem_eq(p, none, n);
    free(p);
    free(none);
}

TEST(allocating_is_one_request_a_block_to_each_replica)
{
    struct curvine *cv;
    struct curvine_file *f = begin(&cv, 2);
    ck_assert_int_eq(curvine_allocate(f, CURVINE_ALLOCATE_ROOM, 100, 5 << 20), 0);
    for (int w = 0; w < 2; w++)
        ck_assert_int_eq(rig.workers[w].spaces[BLOCK_ALLOCATE], 3);
    ck_assert_uint_eq(curvine_file_size(f), (5 << 20) + 100);
    expect_zeros(f, 0, 5 << 20);
    ck_assert_int_eq(curvine_allocate(f, CURVINE_KEEP_SIZE, 20 << 20, 1), 0);
    ck_assert_uint_eq(curvine_file_size(f), (5 << 20) + 100);
    ck_assert_int_eq(curvine_allocate(f, 8, 0, 1), -EOPNOTSUPP); /* collapse */
    ck_assert_int_eq(curvine_allocate(f, CURVINE_PUNCH_HOLE, 0, 1), -EOPNOTSUPP);
    ck_assert_int_eq(curvine_allocate(f, 0, 0, 0), -EINVAL);
    ck_assert_int_eq(curvine_allocate(f, 0, INT64_MAX, 2), -EFBIG);
    end_file(cv, f);
    ck_assert_uint_eq(rig.files[0].size, (5 << 20) + 100);
}

TEST(allocating_for_want_of_space_changes_nothing)
{
    struct curvine *cv;
    struct curvine_file *f = begin(&cv, 1);
    ck_assert_int_eq(curvine_pwrite(f, "x", 1, 5000), 1);
    worker->full_from = 2;
    ck_assert_int_eq(curvine_allocate(f, CURVINE_ALLOCATE_ROOM, 0, 9 << 20), -CV_NO_SPACE);
    ck_assert_int_gt(worker->spaces[BLOCK_ALLOCATE], 0);
    ck_assert_int_ge(worker->spaces[BLOCK_PUNCH], worker->spaces[BLOCK_ALLOCATE]); /* given back */
    ck_assert_uint_eq(curvine_file_size(f), 5001);
    char c;
    ck_assert_int_eq(curvine_pread(f, &c, 1, 5000), 1);
    ck_assert_int_eq(c, 'x');
    worker->full_from = 0;
    worker->error[SPACE] = -EOPNOTSUPP;
    worker->trouble[SPACE] = 1;
    ck_assert_int_eq(curvine_allocate(f, CURVINE_ALLOCATE_ROOM, 0, 1 << 20), -EOPNOTSUPP);
    end_file(cv, f);
}

TEST(small_files_are_allocated_punched_and_zeroed_where_they_are)
{
    struct curvine *cv;
    struct curvine_file *f = begin(&cv, 1);
    uint64_t at = 0;
    ck_assert_int_eq(curvine_pwrite(f, "0123456789", 10, 0), 10);
    ck_assert_int_eq(curvine_allocate(f, CURVINE_PUNCH_HOLE | CURVINE_KEEP_SIZE, 2, 3), 0);
    ck_assert_int_eq(curvine_allocate(f, CURVINE_ZEROS | CURVINE_KEEP_SIZE, 8, 50), 0);
    ck_assert_uint_eq(curvine_file_size(f), 10);
    ck_assert_int_eq(curvine_allocate(f, CURVINE_ALLOCATE_ROOM, 5, 15), 0);
    ck_assert_uint_eq(curvine_file_size(f), 20);
    char got[20];
    ck_assert_int_eq(curvine_pread(f, got, 20, 0), 20);
    ck_assert_mem_eq(got,
                     "01\0\0\0"
                     "567\0\0\0\0\0\0\0\0\0\0\0\0",
                     20);
    ck_assert_int_eq(curvine_seek(f, CURVINE_SEEK_HOLE, &at), 0);
    ck_assert_uint_eq(at, 20);
    ck_assert_int_eq(worker->count[SPACE], 0);
    end_file(cv, f);
    ck_assert_uint_eq(rig.files[0].inline_n, 20);
}

TEST(holes_are_counted_for_who_makes_them_only)
{
    struct curvine *cv;
    struct curvine_file *f = begin(&cv, 1);
    static char data[1 << 20];
    for (uint64_t at = 0; at < 5 << 20; at += sizeof(data))
        ck_assert_int_eq(curvine_pwrite(f, data, sizeof(data), at), sizeof(data));
    ck_assert_int_eq(rig_flush(cv, f), 0);
    ck_assert_int_eq(worker->count[HOLES], 0);
    ck_assert_uint_eq(rig.told_holes, 0);
    worker->holes = 4096;
    ck_assert_int_eq(curvine_pwrite(f, data, 10, 7 << 20), 10); /* behind a gap */
    ck_assert_int_eq(rig_flush(cv, f), 0);
    ck_assert_int_eq(worker->count[HOLES], 1);
    ck_assert_uint_eq(rig.told_holes, 4097);
    worker->error[HOLES] = -CV_NO_SPACE; /* whatever: the commit goes without it */
    worker->trouble[HOLES] = 1;
    ck_assert_int_eq(curvine_pwrite(f, data, 10, 9 << 20), 10);
    ck_assert_int_eq(rig_flush(cv, f), 0);
    ck_assert_uint_eq(rig.told_holes, 4097);
    end_file(cv, f);
}

TEST(allocating_space_has_no_holes_counted)
{
    struct curvine *cv;
    struct curvine_file *f = begin(&cv, 1);
    ck_assert_int_eq(curvine_allocate(f, CURVINE_ALLOCATE_ROOM, 0, 4 * RIG_BLOCK), 0);
    ck_assert_int_eq(rig_flush(cv, f), 0);
    ck_assert_int_eq(worker->count[HOLES], 0);
    worker->holes = 4096;
    ck_assert_int_eq(curvine_allocate(f, CURVINE_PUNCH_HOLE | CURVINE_KEEP_SIZE, 0, 4096), 0);
    ck_assert_int_eq(rig_flush(cv, f), 0);
    ck_assert_int_eq(worker->count[HOLES], 1);
    worker->holes = 0;
    ck_assert_int_eq(curvine_allocate(f, CURVINE_ALLOCATE_ROOM, 0, 4096), 0);
    ck_assert_int_eq(rig_flush(cv, f), 0);
    ck_assert_int_eq(worker->count[HOLES], 2);
    end_file(cv, f);
}

TEST(what_is_written_while_holes_are_counted_is_counted_again)
{
    struct curvine *cv;
    struct flush flush;
    struct curvine_file *f = begin(&cv, 1);
    static char data[1 << 20];
    ck_assert_int_eq(curvine_pwrite(f, data, sizeof(data), 0), sizeof(data));
    ck_assert_int_eq(rig_flush(cv, f), 0);
    worker->holes = 4096;
    worker->hold_holes = true;
    ck_assert_int_eq(curvine_allocate(f, CURVINE_PUNCH_HOLE | CURVINE_KEEP_SIZE, 0, 4096), 0);
    flush_begin(&flush, cv, f);
    wait_held_by(&worker->held_holes);
    ck_assert_int_eq(curvine_pwrite(f, data, 4096, 0), 4096);
    ck_assert_int_eq(loop_call(rig.loop, rig_holes_go, worker), 0); /* as it was before */
    ck_assert_int_eq(flush_end(&flush), 0);
    ck_assert_uint_eq(rig.told_holes, 4097);
    worker->holes = 0;
    ck_assert_int_eq(rig_flush(cv, f), 0);
    ck_assert_uint_eq(rig.told_holes, 4098); /* one more than none */
    end_file(cv, f);
}

TEST(a_write_that_a_count_of_holes_has_overtaken_is_counted_again)
{
    struct curvine *cv;
    struct curvine_file *f = begin(&cv, 1);
    static char data[8192];
    struct flush w = {
        .q = {.op = CURVINE_WRITE, .file = f, .offset = 1 << 20, .value = {data, sizeof(data)}, .done = on_flushed}};
    sem_init(&w.done, 0, 0);
    ck_assert_int_eq(curvine_pwrite(f, data, sizeof(data), 0), sizeof(data));
    worker->hold_write = true;
    curvine_submit(cv, &w.q);
    wait_held_by(&worker->held_write);
    ck_assert_int_eq(curvine_pwrite(f, data, sizeof(data), RIG_BLOCK), sizeof(data));
    until(rig.told_holes == 1); /* the tick's commit found none */
    worker->holes = 4096;
    ck_assert_int_eq(loop_call(rig.loop, rig_write_go, worker), 0);
    ck_assert_int_eq(flush_end(&w), sizeof(data));
    ck_assert_int_eq(rig_flush(cv, f), 0);
    ck_assert_uint_eq(rig.told_holes, 1 + 4097);
    end_file(cv, f);
}

static uint64_t seek(struct curvine_file *f, enum curvine_whence whence, uint64_t at)
{
    int r = curvine_seek(f, whence, &at);
    ck_assert(r == 0 || r == -ENXIO);
    return r ? UINT64_MAX : at;
}

TEST(an_unknown_range_is_data)
{
    struct curvine *cv;
    struct curvine_file *f = begin(&cv, 1);
    uint64_t size = 8 * RIG_BLOCK;
    ck_assert_int_eq(rig_truncate_file(cv, 0, size), 0);
    ck_assert_uint_eq(seek(f, CURVINE_SEEK_DATA, 0), UINT64_MAX);
    ck_assert_uint_eq(seek(f, CURVINE_SEEK_HOLE, 5), 5);
    ck_assert_uint_eq(seek(f, CURVINE_SEEK_HOLE, size), UINT64_MAX);
    worker->holes = 8192;
    ck_assert_int_eq(curvine_pwrite(f, "x", 1, 3 * RIG_BLOCK + 10000), 1);
    ck_assert_uint_eq(seek(f, CURVINE_SEEK_DATA, 0), 3 * RIG_BLOCK + 8192);
    ck_assert_uint_eq(seek(f, CURVINE_SEEK_HOLE, 3 * RIG_BLOCK + 9000), 3 * RIG_BLOCK + 10001);
    worker->error[HOLES] = -CV_UNKNOWN_MESSAGE;
    worker->trouble[HOLES] = 1;
    ck_assert_uint_eq(seek(f, CURVINE_SEEK_DATA, 0), 3 * RIG_BLOCK);
    end_file(cv, f);
}
