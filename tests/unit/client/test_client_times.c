/* SPDX-License-Identifier: Apache-2.0 */
/* libcurvine: mtime and ctime of files that are written, set, and committed. */
#include "tests/unit/client/client_data.h"

static struct curvine_attr set_mtime(struct curvine *cv, struct curvine_file *f, uint64_t ns)
{
    struct curvine_request q = {.op = CURVINE_SETATTR, .file = f, .valid = CURVINE_SET_MTIME, .mtime_ns = ns};
    ck_assert_int_eq(curvine_run(cv, &q), 0);
    return q.attr;
}

static struct curvine_attr attr_of(struct curvine *cv, struct curvine_file *f)
{
    struct curvine_request q = {.op = CURVINE_GETATTR, .file = f};
    ck_assert_int_eq(curvine_run(cv, &q), 0);
    return q.attr;
}

static void write_some(struct curvine_file *f, size_t n)
{
    static const char bytes[10000] = {1};
    ck_assert_int_eq(curvine_pwrite(f, bytes, n, 0), n);
}

/* Content that is inline, and that is in blocks. */
static const size_t sizes[] = {10, 10000};

TEST(a_time_that_is_set_outlives_the_commit_of_earlier_writes_and_no_later_write)
{
    rig_start(&rig, 1, 1, true);
    struct curvine *cv = rig_client(&rig);
    for (unsigned i = 0; i < array_size(sizes); i++) {
        static const int64_t given[] = {1000, -1000, INT64_MAX / 2};
        struct curvine_file *f = rig_open_file(cv, i, O_RDWR);
        for (size_t k = 0; k < array_size(given); k++) {
            uint64_t before = clock_wall_ns();
            write_some(f, sizes[i]);
            ck_assert_uint_ge(attr_of(cv, f).mtime_ns, before);
            struct curvine_attr a = set_mtime(cv, f, (uint64_t)given[k]);
            ck_assert_int_eq((int64_t)a.mtime_ns, given[k]);
            ck_assert_int_eq((int64_t)attr_of(cv, f).mtime_ns, given[k]);
            ck_assert_int_eq(rig_flush(cv, f), 0);
            ck_assert_int_eq((int64_t)rig.files[i].mtime_ns, given[k]);
            ck_assert_uint_eq(attr_of(cv, f).ctime_ns, a.ctime_ns);
            write_some(f, sizes[i]);
            a = attr_of(cv, f);
            ck_assert(a.mtime_ns >= before && a.mtime_ns <= clock_wall_ns() + NS_PER_MS && a.ctime_ns == a.mtime_ns);
            ck_assert_int_eq(rig_flush(cv, f), 0);
            ck_assert_uint_eq(rig.files[i].mtime_ns, a.mtime_ns);
        }
        ck_assert_int_eq(curvine_file_close(f), 0);
    }
    curvine_close(cv);
    rig_stop(&rig);
}

TEST(allocating_and_punching_date_a_file_also_where_there_is_nothing_to_do)
{
    static const uint32_t how[] = {CURVINE_ALLOCATE_ROOM, CURVINE_KEEP_SIZE, CURVINE_PUNCH_HOLE | CURVINE_KEEP_SIZE,
                                   CURVINE_ZEROS | CURVINE_KEEP_SIZE};
    rig_start(&rig, 1, 1, true);
    struct curvine *cv = rig_client(&rig);
    for (unsigned i = 0; i < array_size(sizes); i++) {
        struct curvine_file *f = rig_open_file(cv, i, O_RDWR);
        write_some(f, sizes[i]);
        for (unsigned k = 0; k < array_size(how); k++) {
            uint64_t offset = how[k] == CURVINE_ALLOCATE_ROOM ? 0 : 10000, before = clock_wall_ns();
            set_mtime(cv, f, 5);
            ck_assert_int_eq(curvine_allocate(f, how[k], offset, 10), 0);
            ck_assert_uint_ge(attr_of(cv, f).mtime_ns, before);
            ck_assert_int_eq(rig_flush(cv, f), 0);
            ck_assert_uint_ge(rig.files[i].mtime_ns, before);
        }
        ck_assert_int_eq(curvine_file_close(f), 0);
    }
    curvine_close(cv);
    rig_stop(&rig);
}

TEST(a_time_that_is_set_while_a_commit_is_under_way_counts)
{
    rig_start(&rig, 1, 1, true);
    rig.files[0].mtime_ns = 5;
    struct curvine *cv = rig_client(&rig);
    struct curvine_file *f = rig_open_file(cv, 0, O_RDWR);
    struct flush y;
    write_some(f, 10000);
    rig.hold_commit = true;
    flush_begin(&y, cv, f);
    wait_held();
    set_mtime(cv, f, 1000);
    loop_call(rig.loop, rig_commit_go, &rig); /* the master takes it after the time was set */
    ck_assert_int_eq(flush_end(&y), 0);
    ck_assert_uint_eq(attr_of(cv, f).mtime_ns, 1000);
    ck_assert_uint_eq(rig.files[0].mtime_ns, 1000);
    end_file(cv, f);
}
