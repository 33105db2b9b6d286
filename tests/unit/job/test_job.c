/* SPDX-License-Identifier: Apache-2.0 */
/* Jobs without a cluster: lists, filters, ranges, and the window that makes counters exact. */
#include "tests/unit/unit.h"

#include <sched.h>
#include <stdio.h>

#include "base/bound.h"
#include "base/error.h"
#include "job/job_run.h"
#include "job/job_why.h"

TEST(job_paths_come_back_and_a_truncated_list_is_refused)
{
    static const char *const given[] = {"/a/bc", "/a/b", "", "/a/b", "/a/bcd"};
    struct job_paths p = {};
    char path[JOB_PATH_SIZE] = "";
    for (size_t i = 0; i < array_size(given); i++)
        ck_ok(job_paths_add(&p, given[i]));
    struct text rest = {(char *)p.encoded.p, (uint32_t)p.encoded.n};
    for (size_t i = 0; i < array_size(given); i++) {
        ck_error(job_paths_next(&(struct text){rest.p, 2}, path), -CV_BAD_MESSAGE);
        ck_assert_int_eq(job_paths_next(&rest, path), 1);
        ck_assert_str_eq(path, given[i]);
    }
    ck_assert_int_eq(job_paths_next(&rest, path), 0);
    ck_error(job_paths_next(&TEXT("\0\0no end"), path), -CV_BAD_MESSAGE);
    ck_error(job_paths_next(&TEXT("\x40\0shares too much\0"), path), -CV_BAD_MESSAGE);
    buf_fini(&p.encoded);
    ck_assert(job_path_is_plain("a/.../.b") && !job_path_is_plain("a/../b") && !job_path_is_plain("/a") &&
              !job_path_is_plain("a/"));
}

TEST(job_why_ends_with_the_whole_text_of_every_error)
{
    static const int errors[] = {
#define CV_ERR(name, code, errno_value, text) -CV_##name,
#include "base/error.def"
#undef CV_ERR
    };
    char why[JOB_WHY_SIZE];
    job_why(why, -CV_WRONG_CLUSTER, "list %s", ":/a");
    ck_assert_str_eq(why, "list :/a: belongs to another cluster");
    for (size_t i = 0; i < array_size(errors); i++) {
        job_why(why, errors[i], "list %1000s", ":/a");
        ck_assert_uint_eq(strlen(why), JOB_WHY_SIZE - 1);
        ck_assert_str_eq(strchr(why, ':') + 2, cv_error_text(errors[i]));
    }
}

TEST(job_patterns_match_names_at_any_depth_and_paths_from_the_top)
{
    static const struct {
        const char *pattern, *name;
        bool matches;
    } cases[] = {
        {"*.jpg", "a/b/c.jpg", true}, {"*.jpg", "c.jpgx", false},  {"tmp", "a/tmp/x", true},
        {"tmp/", "a/tmp", false},     {"tmp/", "a/tmp/x/y", true}, {"a/*.c", "a/x.c", true},
        {"a/*.c", "b/a/x.c", false},  {"/x", "a/x", false},        {"/x", "x", true},
    };
    for (size_t i = 0; i < 2 * array_size(cases); i++) {
        struct buf list cleanup(buf_fini) = {};
        const bool exclude = i % 2;
        ck_ok(rec_job_pattern_append(&list, &(struct rec_job_pattern){exclude, text_of(cases[i / 2].pattern)}));
        const struct rec_job_spec spec = {.patterns = wire_list_of(&list, 1)};
        ck_assert_msg(job_wants_name(&spec, cases[i / 2].name) == (cases[i / 2].matches != exclude), "case %zu", i);
    }
}

TEST(job_ranges_stay_inside_the_file)
{
    struct job_range r = job_range_of(&(struct rec_job_spec){.offset = 5, .length = UINT64_MAX}, 9);
    ck_assert(r.begin == 5 && r.end == 9);
    r = job_range_of(&(struct rec_job_spec){.offset = 50}, 9);
    ck_assert(r.begin == 9 && r.end == 9);
    r = job_range_of(&(struct rec_job_spec){.length = 50, .from_end = 1}, 9);
    ck_assert(r.begin == 0 && r.end == 9);
}

enum { FILES = 700, PARTS = 3, PART_BYTES = 10, FAILS_EVERY = 7 };

struct fake {
    struct job_run *run;
    struct rec_job job;
    _Atomic int parts_until_stop;
};

static int fake_walk(void *arg)
{
    struct fake *f = arg;
    int r = 0;
    for (uint32_t i = f->job.cursor_path; r == 0 && i < FILES; i++) {
        struct job_item *item = job_item_new(i, ":", "/file", "");
        item->is_file = true;
        item->bytes = PARTS * PART_BYTES;
        r = job_run_add(f->run, item);
    }
    return r;
}

static int fake_begin(void *arg, struct job_item *item)
{
    item->parts = PARTS;
    return 0;
}

static int fake_part(void *arg, struct job_item *item, uint32_t number)
{
    struct fake *f = arg;
    if (--f->parts_until_stop <= 0) {
        job_run_stop(f->run, 0, NULL);
        return -ECANCELED;
    }
    if (item->path_number % FAILS_EVERY == 0 && number == 1) {
        sched_yield(); /* others overtake it */
        return -EIO;
    }
    job_run_count(f->run, item, &(struct rec_job_counters){.bytes = PART_BYTES});
    return 0;
}

static _Atomic unsigned in_groups, groups;

/* It lets the walker finish first. Every seventh file is left to its parts. */
static int fake_group(void *arg, struct job_item **items, unsigned n)
{
    struct fake *f = arg;
    struct job_run_view v;
    groups++;
    in_groups += n;
    ck_assert(in_groups <= JOB_GROUP_MAX);
    until_within(100, (job_run_view(f->run, &v, NULL), v.counted));
    for (unsigned i = 0; i < n; i++)
        items[i]->parts = items[i]->path_number % FAILS_EVERY ? 0 : PARTS;
    in_groups -= n;
    return 0;
}

TEST(job_run_begins_small_files_in_groups_and_fails_them_one_by_one)
{
    static const struct job_steps steps = {fake_walk, NULL, fake_part, .group = fake_group};
    struct fake f = {.parts_until_stop = FILES};
    struct job_run_view v;
    ck_ok(job_run_start(&(struct job_run_options){&steps, &f, .threads = 8, .grouped_max = 1, .from = &f.job}, &f.run));
    ck_assert(job_run_wait(f.run, UINT32_MAX));
    job_run_view(f.run, &v, NULL);
    job_run_free(f.run);
    ck_assert_uint_le(groups, FILES / JOB_GROUP_MAX + 2);
    ck_assert_uint_eq(v.now.failed, FILES / FAILS_EVERY);
    ck_assert_uint_eq(v.now.bytes, (FILES - v.now.failed) * PARTS * PART_BYTES);
}

TEST(job_run_counts_each_file_once_however_often_it_is_stopped)
{
    static const struct job_steps steps = {fake_walk, fake_begin, fake_part};
    struct buf notes cleanup(buf_fini) = {};
    struct fake f = {};
    struct job_run_view v;
    ck_ok(bounds_lower("job_window=16"));
    do {
        f.parts_until_stop = 100;
        ck_ok(
            job_run_start(&(struct job_run_options){.steps = &steps, .arg = &f, .threads = 8, .from = &f.job}, &f.run));
        ck_assert(job_run_wait(f.run, UINT32_MAX));
        const uint32_t more = job_run_view(f.run, &v, &notes);
        job_run_free(f.run);
        ck_assert(v.now.bytes <= v.bytes_total && v.now.files + v.now.failed <= v.files_total);
        ck_assert_uint_le(v.files_total - v.cursor_path, bound(job_window) + 1);
        f.job = (struct rec_job){.cursor_path = v.cursor_path, .settled = v.settled, .notes = f.job.notes + more};
    } while (v.cursor_path < FILES);
    ck_assert_uint_eq(v.now.failed, FILES / FAILS_EVERY);
    ck_assert_uint_eq(f.job.notes, v.now.failed);
    ck_assert_uint_eq(v.now.files, FILES - v.now.failed);
    ck_assert_uint_eq(v.now.bytes, v.now.files * PARTS * PART_BYTES);
    ck_assert_uint_eq(v.bytes_total, FILES * PARTS * PART_BYTES);
}
