/* SPDX-License-Identifier: Apache-2.0 */
/* cv bench compare compares two saved runs, test by test. */
#include <fcntl.h>

#include "base/error.h"
#include "base/file.h"
#include "base/utf8.h"
#include "cli/bench/bench.h"

#define FILE_BYTES_MAX (1u << 20)
#define NOISE_PERCENT  5.0 /* a difference below this, or below either run's spread, is reported as "same" */

static double number(const json_t *test, const char *name)
{
    return max(json_number_value(json_object_get(test, name)), 0.0);
}

static const char *text(const json_t *object, const char *name)
{
    return json_string_value(json_object_get(object, name));
}

static const json_t *test_at(const json_t *run, size_t i)
{
    return json_array_get(json_object_get(run, "tests"), i);
}

static bool is_run(const json_t *run)
{
    for (size_t i = 0; test_at(run, i); i++)
        if (!text(test_at(run, i), "test") || number(test_at(run, i), "ops_per_s") <= 0)
            return false;
    return test_at(run, 0) && !test_at(run, 4ul * BENCH_TESTS_MAX);
}

static int load(struct cli *cli, const char *path, json_t **ret)
{
    struct buf bytes cleanup(buf_fini) = {}, content cleanup(buf_fini) = {};
    char why[128];
    uint32_t line;
    int r = file_read_whole(path, FILE_BYTES_MAX, &bytes);
    if (r == 0 && utf8_read(bytes.p, bytes.n, &content, &line, why, sizeof(why)) == 0)
        *ret = json_loadb((const char *)content.p, content.n, 0, NULL);
    if (r == 0 && !is_run(*ret))
        r = -CV_BAD_FORMAT;
    return r < 0 ? cli_fail(cli, r, "a file of cv bench DIR --save FILE", "read '%s'", path) : CLI_OK;
}

static const json_t *find_test(const json_t *run, const char *name)
{
    size_t i = 0;
    while (test_at(run, i) && strcmp(text(test_at(run, i), "test"), name) != 0)
        i++;
    return test_at(run, i);
}

static void add_rate(struct out *o, double rate, bool bytes)
{
    char shown[32], size[16];
    if (bytes)
        snprintf(shown, sizeof(shown), "%9s/s", format_size((uint64_t)rate, size, sizeof(size)));
    else
        snprintf(shown, sizeof(shown), "%9.0f/s", rate);
    out_json(o, shown, json_real(rate));
}

/* Adds the row of one test. Returns the second run's rate divided by the first run's. */
static double add_row(struct out *o, const json_t *first, const json_t *second)
{
    bool bytes = number(first, "bytes_per_s") > 0;
    const char *unit = bytes ? "bytes_per_s" : "ops_per_s";
    double ratio = number(second, unit) / number(first, unit);
    double noise = max(NOISE_PERCENT, max(number(first, "spread_percent"), number(second, "spread_percent"))) / 100;
    bool faster = ratio > 1 + noise, slower = ratio < 1 / (1 + noise);
    char shown[32];
    snprintf(shown, sizeof(shown), "%6.2fx", ratio);
    out_text(o, text(first, "test"));
    out_text(o, unit);
    add_rate(o, number(first, unit), bytes);
    add_rate(o, number(second, unit), bytes);
    out_json(o, shown, json_real(ratio));
    out_text(o, faster ? "faster" : slower ? "slower" : "same");
    out_colour(o, faster ? OUT_GOOD : slower ? OUT_BAD : OUT_DIM);
    bench_out_ns(o, (uint64_t)number(first, "p99"));
    bench_out_ns(o, (uint64_t)number(second, "p99"));
    return ratio;
}

static int compare(struct cli *cli, const json_t *first, const json_t *second, double least)
{
    static const struct out_column columns[] = {{"test", OUT_TEXT},      {"unit", OUT_TEXT, .wide = true},
                                                {"first", OUT_JSON},     {"second", OUT_JSON},
                                                {"ratio", OUT_JSON},     {"verdict", OUT_TEXT},
                                                {"first_p99", OUT_JSON}, {"second_p99", OUT_JSON}};
    struct out *o cleanup(out_free_p) = out_table(columns, array_size(columns));
    size_t common = 0, below = 0;
    for (size_t i = 0; test_at(first, i); i++) {
        const json_t *other = find_test(second, text(test_at(first, i), "test"));
        common += other != NULL;
        below += other && add_row(o, test_at(first, i), other) < least;
    }
    if (!common) {
        cli_say(cli, "cv bench compare: the two runs have no test in common\n");
        return CLI_FAILED;
    }
    int status = cli_print(cli, take(o));
    if (test_at(first, common) || test_at(second, common))
        cli_say(cli, "Tests that only one run has are left out.\n");
    if (!json_equal(json_object_get(first, "workload"), json_object_get(second, "workload")))
        cli_say(cli, "The runs differ in threads or sizes: see \"workload\" in the files.\n");
    if (below)
        cli_say(cli, "cv bench compare: %zu of %zu tests are below %.2fx\n", below, common, least);
    return below ? CLI_FAILED : status;
}

int cmd_bench_compare(struct cli *cli, int argc, char **argv)
{
    json_t *first cleanup(json_decrefp) = NULL, *second cleanup(json_decrefp) = NULL;
    double least = 0;
    for_each_flag (f, cli, "at-least") {
        char *end;
        least = strtod(f->value, &end);
        if (*end || !(least > 0))
            return cli_expected(cli, f, "a ratio such as 0.9");
    }
    if (argc != 2)
        return cli_usage(cli, "expected two files");
    if (load(cli, argv[0], &first) != CLI_OK || load(cli, argv[1], &second) != CLI_OK)
        return CLI_FAILED;
    return compare(cli, first, second, least);
}
