/* SPDX-License-Identifier: Apache-2.0 */
/* Reports, and what the leader makes of them. The tests give the time. */
#include "tests/unit/unit.h"

#include <errno.h>
#include <stdio.h>

#include "base/bound.h"
#include "base/log.h"
#include "base/random.h"
#include "master/top/top_nodes.h"
#include "report/reporter.h"

#define SECOND(n) ((1000 + (uint64_t)(n)) * NS_PER_S)

static struct top_nodes nodes;
static struct rows report, view;

static void see(uint64_t id, unsigned second)
{
    struct top_node *n = top_nodes_get(&nodes, ROW_CLIENT, id, SECOND(second));
    if (n)
        rows_text(top_node_describe(n, TEXT("host")), F_mount, TEXT("/mnt"));
}

static void tell(uint64_t id, unsigned second, uint64_t span_s, uint64_t read, uint64_t fetch)
{
    rows_clear(&report);
    rows_add(&report, ROW_SELF);
    rows_number(&report, F_span, span_s * NS_PER_S);
    rows_number(&report, F_read, read);
    rows_number(&report, F_fetch, fetch);
    top_nodes_report(&nodes, ROW_CLIENT, id, rows_bytes(&report), false, SECOND(second));
}

static struct row tick(unsigned second, enum row_kind kind)
{
    top_nodes_sweep(&nodes, ROW_CLIENT, SECOND(second));
    top_nodes_tick(&nodes, SECOND(second));
    rows_clear(&view);
    top_nodes_write(&nodes, SECOND(second), SECOND(second), &view);
    top_window_write_ops(&nodes.window, SECOND(second), &view);
    top_events_write(&nodes.events, true, SECOND(second), SECOND(second), &view);
    return row_first(rows_bytes(&view), kind);
}

/* Of all rows of a kind, joined. */
static const char *texts(enum row_kind kind, enum field field)
{
    static char all[1024];
    struct text rest = rows_bytes(&view);
    int n = 0;
    all[0] = '\0';
    for (struct row row; row_next(&rest, &row);)
        if (row.kind == kind)
            n +=
                snprintf(all + n, sizeof(all) - (size_t)n, "%s" TEXT_FMT, n ? " " : "", TEXT_ARG(row_text(row, field)));
    return all;
}

TEST(rows_keep_their_bytes)
{
    rows_add(&report, ROW_CLIENT);
    rows_number(&report, F_read, 300);
    rows_text(&report, F_name, TEXT("xy"));
    ck_assert(text_equal(rows_bytes(&report), TEXT("\x07\x07\x00\x28\xac\x02\x05\x02xy")));
}

TEST(a_silent_client_dims_is_lost_and_comes_back)
{
    top_nodes_init(&nodes, SECOND(0));
    see(7, 1);
    tell(7, 1, 2, 8000, 2000);
    struct row row = tick(1, ROW_CLIENT);
    ck_assert_uint_eq(row_number(row, F_read), 4000);
    ck_assert_uint_eq(row_number(row, F_hit), 750);
    for (unsigned age = 1; age < 13; age++) {
        see(7, 1 + age);
        row = tick(1 + age, ROW_CLIENT);
        ck_assert_str_eq(texts(ROW_CLIENT, F_state), age < 3 ? "ok" : age < 10 ? "silent" : "LOST");
        ck_assert_uint_eq(row_number(row, F_age), age * 1000ull);
        ck_assert_uint_eq(top_nodes_sum(&nodes, ROW_CLIENT, SECOND(1 + age)).load.read, age < 3 ? 4000 : 0);
    }
    see(7, 14);
    top_nodes_report(&nodes, ROW_CLIENT, 7, TEXT(""), false, SECOND(14));
    tick(14, ROW_CLIENT);
    ck_assert_str_eq(texts(ROW_CLIENT, F_state), "ok");
    ck_assert(!tick(80, ROW_CLIENT).kind);
    ck_assert_str_eq(texts(ROW_EVENT, F_code), "JOINED LOST BACK EXPIRED");
}

TEST(clients_beyond_the_bound_count_in_the_sum)
{
    ck_ok(bounds_lower("top_nodes=2"));
    top_nodes_init(&nodes, SECOND(0));
    for (uint64_t id = 1; id <= 10; id++) {
        see(id, 1);
        tell(id, 1, 1, 100, 0);
    }
    tick(1, ROW_CLIENT);
    ck_assert_str_eq(texts(ROW_CLIENT, F_name), "host host (others)");
    ck_assert_uint_eq(top_nodes_sum(&nodes, ROW_CLIENT, SECOND(1)).load.read, 1000);
    ck_assert(!tick(2, ROW_CLIENT).kind);
}

TEST(percentiles_are_of_all_reports_in_the_window)
{
    static struct histogram h;
    struct reporter r cleanup(reporter_fini);
    reporter_init(&r, clock_ns());
    top_nodes_init(&nodes, SECOND(0));
    for (uint64_t us = 1; us <= 1000; us++) {
        histogram_add(&h, us * NS_PER_US);
        if (us % 100)
            continue;
        reporter_begin(&r);
        reporter_op(&r, LAYER_MOUNT, "read", &h, true);
        top_nodes_report(&nodes, ROW_CLIENT, us, rows_bytes(&r.rows), false, SECOND(0));
    }
    for (unsigned second = 1; second <= TOP_WINDOW; second++) {
        struct row row = tick(second, ROW_OP);
        ck_assert_uint_eq(row_number(row, F_ops), 1000 * THOUSANDTHS / second);
        ck_assert_uint_eq(row_number(row, F_mean), 500500);
        ck_assert_double_eq_tol((double)row_number(row, F_p50), 500000, 25000);
        ck_assert_double_eq_tol((double)row_number(row, F_p99), 990000, 50000);
    }
    ck_assert(!tick(TOP_WINDOW + 1, ROW_OP).kind);
    ck_assert_uint_eq(nodes.window.op_count, 0);
}

TEST(heavy_inodes_stand_out_of_a_long_scan)
{
    struct heat slots[64] = {};
    for (uint64_t i = 0; i < 100000; i++)
        heat_count(slots, array_size(slots), &(struct heat){.inode = i % 20 < 3 ? 1 + i % 20 : 100 + i, .read = 1});
    ck_assert_uint_eq(heat_sort(slots, array_size(slots)), array_size(slots));
    for (int i = 0; i < 3; i++)
        ck_assert(slots[i].inode <= 3 && slots[i].read > 4900 && slots[i].read <= 5000);
    ck_assert_uint_eq(slots[3].read, 1);
}

TEST(log_lines_are_counted_and_do_not_push_out_other_events)
{
    struct reporter r cleanup(reporter_fini);
    ck_ok(bounds_lower("top_events=2"));
    reporter_init(&r, clock_ns());
    reporter_keep_log();
    top_nodes_init(&nodes, SECOND(0));
    for (unsigned second = 1; second <= 6; second++) {
        see(7, second);
        (void)log_warn(-EIO, "%c: read inode %u", 'a' + min(second, 4u), second);
        reporter_begin(&r);
        reporter_log(&r);
        top_nodes_report(&nodes, ROW_CLIENT, 7, rows_bytes(&r.rows), false, SECOND(second));
        tick(second, ROW_EVENT);
    }
    ck_assert_str_eq(texts(ROW_EVENT, F_code), "EIO JOINED");
    ck_assert_uint_eq(row_number(row_first(rows_bytes(&view), ROW_EVENT), F_repeats), 3);
    rows_clear(&view);
    top_events_write(&nodes.events, false, SECOND(6), SECOND(6), &view);
    ck_assert_str_eq(texts(ROW_EVENT, F_code), "JOINED");
}

TEST(damaged_reports_leave_the_view_small_and_well_formed)
{
    struct prng p = {1};
    struct times t = {.count = 1, .buckets[HISTOGRAM_BUCKETS - 1] = 1};
    ck_ok(bounds_lower("least"));
    top_nodes_init(&nodes, SECOND(0));
    tell(7, 0, 1, UINT64_MAX, 1);
    heat_pack(&(struct heat){1, 2, 3, 4, 5}, &report);
    rows_add(&report, ROW_OP);
    rows_text(&report, F_name, TEXT("read"));
    times_pack(&t, &report);
    bool good = true;
    for (unsigned i = 0; i < 5000; i++) {
        uint32_t n = 1 + prng_below(&p, (uint32_t)report.bytes.n);
        char *bytes cleanup(freep) = malloc(n);
        memcpy(bytes, report.bytes.p, n);
        bytes[prng_below(&p, n)] = (char)prng_next(&p);
        see(7, i);
        top_nodes_report(&nodes, ROW_CLIENT, 7 + i % 2, (struct text){bytes, n}, false, SECOND(i));
        good &= row_number(tick(i, ROW_CLIENT), F_id) == 7 && view.bytes.n < 2000;
    }
    ck_assert(good);
    top_nodes_fini(&nodes);
}
