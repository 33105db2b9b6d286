/* SPDX-License-Identifier: Apache-2.0 */
/* The engine of cv bench on a target in memory: which operations it makes, and what it reports of them. */
#include "tests/unit/unit.h"

#include "cli/bench/bench.h"

enum { PAGES = 777 };
static uint8_t content[PAGES * BENCH_PAGE];
static uint32_t reads[PAGES], in_order;
static struct bench b;

static int fake_open(struct bench_target *t, const char *name, int flags, union bench_file *ret)
{
    return 0;
}

static int nothing(struct bench_target *t, union bench_file f)
{
    return 0;
}

static int64_t fake_read(struct bench_target *t, union bench_file f, void *p, size_t n, uint64_t offset)
{
    static uint64_t next;
    in_order += offset == next;
    next = offset + n;
    reads[offset / BENCH_PAGE]++;
    memcpy(p, content + offset, n);
    return (int64_t)n;
}

static int64_t short_write(struct bench_target *t, union bench_file f, const void *p, size_t n, uint64_t offset)
{
    memcpy(content + offset, p, min(n, 3000ul));
    return (int64_t)min(n, 3000ul);
}

static int run(const char *name, const struct bench_steps *steps)
{
    struct bench_target target = {fake_open, nothing, fake_read, .write = short_write, .sync = nothing};
    return bench_run(&b, &(struct bench_test){name, steps, &target, 1, PAGES, BENCH_PAGE});
}

TEST(bench_random_reads_take_each_page_once_and_notice_a_wrong_one)
{
    uint32_t once = 0;
    ck_ok(run(NULL, &bench_write));
    ck_ok(run("random", &bench_random_read));
    for (int i = 0; i < PAGES; i++)
        once += reads[i] == 1;
    ck_assert(once == PAGES && in_order < PAGES / 10);
    ck_assert(b.row_count == 1 && b.rows[0].runs[0].bytes == sizeof(content));
    memcpy(content + 5ul * BENCH_PAGE, content, BENCH_PAGE);
    ck_error(run("read", &bench_read), -CV_BAD_CHECKSUM);
    ck_assert_str_eq(b.failed, "read");
}

static int every_fiftieth_waits(struct bench_thread *t, uint64_t i)
{
    return i % 50 ? 0 : usleep(20000);
}

TEST(bench_percentiles_are_of_all_threads)
{
    ck_ok(bench_run(&b,
                    &(struct bench_test){"waits", &(struct bench_steps){.step = every_fiftieth_waits}, NULL, 7, 1000}));
    const struct bench_result *r = &b.rows[0].runs[0];
    ck_assert_uint_eq(r->ops, 1000);
    ck_assert(r->p90_ns < 20 * NS_PER_MS && 20 * NS_PER_MS <= r->p99_ns && r->p99_ns <= r->max_ns &&
              r->max_ns <= r->ns);
}
