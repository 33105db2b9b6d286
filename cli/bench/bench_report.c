/* SPDX-License-Identifier: Apache-2.0 */
/* Prints a benchmark's results, with the machine and the sizes that it ran with. Of several runs it shows the median
 * one. */
#include <inttypes.h>
#include <sys/utsname.h>

#include "base/clock.h"
#include "base/error.h"
#include "cli/bench/bench.h"
#include "cli/progress/interrupt.h"

#define LIMIT_PERCENT 75 /* a less busy resource does not limit a test */

void bench_out_ns(struct out *o, uint64_t ns)
{
    char shown[32];
    if (ns < NS_PER_MS)
        snprintf(shown, sizeof(shown), "%6.1f us", (double)ns / NS_PER_US);
    else if (ns < NS_PER_S)
        snprintf(shown, sizeof(shown), "%6.2f ms", (double)ns / NS_PER_MS);
    else
        snprintf(shown, sizeof(shown), "%6.2f s", (double)ns / NS_PER_S);
    out_json(o, shown, json_integer((json_int_t)ns));
}

static double per_second(const struct bench_result *r, uint64_t amount)
{
    return (double)amount * NS_PER_S / (double)r->ns;
}

static int by_rate(const void *a, const void *b)
{
    const struct bench_result *x = a, *y = b;
    return (per_second(x, x->ops) > per_second(y, y->ops)) - (per_second(x, x->ops) < per_second(y, y->ops));
}

static void add_row(struct out *o, struct bench_row *row)
{
    qsort(row->runs, row->run_count, sizeof(row->runs[0]), by_rate);
    const struct bench_result *r = &row->runs[(row->run_count - 1) / 2], *worst = row->runs,
                              *best = &row->runs[row->run_count - 1];
    double rate = per_second(r, r->ops);
    char shown[32];
    snprintf(shown, sizeof(shown), "%9.*f", rate < 100, rate);
    out_text(o, row->test);
    out_number(o, r->ops);
    out_number(o, r->ns / NS_PER_MS);
    out_json(o, shown, json_real(rate));
    if (r->bytes)
        out_number(o, (uint64_t)per_second(r, r->bytes));
    else
        out_text(o, NULL);
    bench_out_ns(o, r->p50_ns);
    bench_out_ns(o, r->p90_ns);
    bench_out_ns(o, r->p99_ns);
    bench_out_ns(o, r->max_ns);
    out_number(o, (uint64_t)(100 * (per_second(best, best->ops) - per_second(worst, worst->ops)) / rate));
    char limit[64];
    snprintf(limit, sizeof(limit), "%s, %u%%", r->limit.what, r->limit.percent);
    out_text(o, !r->limit.what[0] ? NULL : r->limit.percent < LIMIT_PERCENT ? "latency, or another host" : limit);
}

static void add_workload(struct out *o, const struct bench_options *w)
{
    char shown[256], small[64] = "", size[16], block[16];
    if (w->files)
        snprintf(small, sizeof(small), ", %" PRIu64 " files of %s", w->files,
                 format_size(w->small_bytes, size, sizeof(size)));
    snprintf(shown, sizeof(shown), "%" PRIu64 " threads, %s in blocks of %s%s%s", w->threads,
             format_size(w->big_bytes, size, sizeof(size)), format_size(w->block_bytes, block, sizeof(block)), small,
             w->direct ? ", O_DIRECT" : "");
    out_json(o, shown,
             json_pack("{sIsIsIsIsIsb}", "threads", (json_int_t)w->threads, "size", (json_int_t)w->big_bytes, "block",
                       (json_int_t)w->block_bytes, "files", (json_int_t)w->files, "small", (json_int_t)w->small_bytes,
                       "direct", w->direct));
}

static struct out *report(struct bench *b)
{
    static const struct out_column columns[] = {{"target", OUT_TEXT},   {"through", OUT_TEXT},
                                                {"machine", OUT_TEXT},  {"time", OUT_TIME, .wide = true},
                                                {"workload", OUT_JSON}, {"runs", OUT_NUMBER}};
    static const struct out_column of_tests[] = {{"test", OUT_TEXT},
                                                 {"ops", OUT_NUMBER, .wide = true},
                                                 {"took", OUT_DURATION, .wide = true},
                                                 {"ops_per_s", OUT_JSON},
                                                 {"bytes_per_s", OUT_SIZE},
                                                 {"p50", OUT_JSON},
                                                 {"p90", OUT_JSON, .wide = true},
                                                 {"p99", OUT_JSON},
                                                 {"max", OUT_JSON},
                                                 {"spread_percent", OUT_NUMBER, .wide = true},
                                                 {"limit", OUT_TEXT}};
    struct out *o = out_record(columns, array_size(columns)), *tests = out_table(of_tests, array_size(of_tests));
    struct utsname host = {};
    char machine[256];
    (void)uname(&host);
    snprintf(machine, sizeof(machine), "%s, %ld cores, Linux %s, cv " CV_VERSION, host.nodename,
             sysconf(_SC_NPROCESSORS_ONLN), host.release);
    out_text(o, b->target);
    out_text(o, b->through);
    out_text(o, machine);
    out_number(o, clock_wall_ns());
    add_workload(o, &b->o);
    out_number(o, b->o.runs);
    for (uint32_t i = 0; i < b->row_count; i++)
        add_row(tests, &b->rows[i]);
    out_nest(o, "tests", tests);
    return o;
}

static int save(struct bench *b)
{
    struct out *o cleanup(out_free_p) = report(b);
    FILE *f = fopen(b->o.save, "we");
    int r = f ? out_print(o, f, OUT_AS_JSON, false) : -errno;
    if (f && fclose(f) != 0 && r == 0)
        r = -errno;
    return r < 0 ? cli_fail(b->cli, r, NULL, "write '%s'", b->o.save) : CLI_OK;
}

static const char *hint_for(const struct bench *b, int r)
{
    if (r == -ENOSPC || r == -CV_NO_SPACE || r == -EDQUOT)
        return "a smaller --size, or fewer --files";
    if (r == -EROFS || r == -CV_READ_ONLY_MOUNT)
        return "a directory that takes writes; for a bucket that is only read: cv bench ufs URI --object KEY";
    return r == -EINVAL && b->o.direct ? "without --direct, which not every file system takes" : NULL;
}

int bench_report(struct bench *b, int r, const char *why)
{
    bench_watch_end();
    int status = b->row_count ? cli_print(b->cli, report(b)) : CLI_OK;
    if (r == 0)
        return b->o.save && save(b) != CLI_OK ? CLI_FAILED : status;
    if (r == -ECANCELED) {
        cli_say(b->cli, "cv bench: %s\n", interrupted() ? "interrupted" : "stopped at --timeout");
        return CLI_FAILED;
    }
    return cli_fail(b->cli, r, hint_for(b, r), "%s in %s%s%s", b->failed ? b->failed : "prepare", b->target,
                    why && *why ? ": " : "", why ? why : "");
}
