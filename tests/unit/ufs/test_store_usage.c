/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/unit/unit.h"

#include <errno.h>
#include <stdio.h>

#include "attachment/store_savings.h"
#include "base/bound.h"
#include "base/cleanup.h"
#include "report/served.h"
#include "ufs/ufs_meter.h"

TEST(requests_and_bytes_cost_their_prices_and_failures_nothing)
{
    struct store_prices p = {};
    union store_usage u = {.downloaded = 2ull << 30};
    u.requests[UFS_HEAD][OUTCOME_MISSING] = u.requests[UFS_LIST][OUTCOME_OK] = 1000;
    u.requests[UFS_PUT][OUTCOME_THROTTLED] = 1000;
    ck_assert_int_eq(store_prices_set(&p, TEXT("prices"), TEXT("read:0.0004, WRITE: .005,download:12.09")), 0);
    ck_assert_uint_eq(store_cost(&p, &u), 24185400);
}

TEST(savings_leave_out_uploads_and_a_team_pays_for_its_own_misses)
{
    struct store_prices p = {};
    union store_usage u = {.downloaded = 1000, .uploaded = 1ull << 30};
    u.requests[UFS_GET][OUTCOME_OK] = u.requests[UFS_PUT][OUTCOME_OK] = 100;
    const struct rec_served warm = {.opens = 300, .read_bytes = 3000, .jumps = 20};
    const struct rec_served cold = {.opens = 10, .read_bytes = 1000, .fetched_bytes = 600};
    struct rec_served all = warm;
    store_served_add(&all, &cold);
    ck_ok(store_prices_set(&p, TEXT("prices"), TEXT("read:0.001,write:0.01,upload:5")));
    const struct rec_savings s = store_savings(&p, &u, &all, &all);
    ck_assert(s.direct_low == 310 && s.direct == 340 && s.direct_high == 980 && s.spent == 100);
    ck_assert_uint_eq(store_savings(&p, &u, &all, &warm).fetched_bytes, 300);
    ck_assert_uint_eq(store_savings(&p, &u, &all, &cold).spent, 70);
}

TEST(readers_that_alternate_jump_once_each_and_what_a_kernel_reads_ahead_is_left_out)
{
    for (int may_be_ahead = 0; may_be_ahead < 2; may_be_ahead++) {
        struct served_runs runs = {};
        uint64_t bytes = 0, jumps = 0;
        for (uint64_t i = 0; i < 12; i++) {
            const uint64_t offset = i % 3 * 1000 + i / 3 * 10;
            bool jumped;
            bytes += served_runs_add(&runs, offset, offset + 10, may_be_ahead, &jumped);
            jumps += jumped;
        }
        ck_assert_uint_eq(jumps, 2);
        ck_assert_uint_eq(bytes, may_be_ahead ? 90 : 120);
    }
}

TEST(what_is_no_price_is_refused)
{
    static const char *const wrong[] = {
        "get", "get:", "get:-1", "get:1.2.3", "got:1", "get:0,5", "get:$1", ",", "get:99999999999999999999"};
    for (size_t i = 0; i < array_size(wrong); i++)
        ck_assert_msg(store_prices_set(&(struct store_prices){}, TEXT("prices"), text_of(wrong[i])) == -EINVAL, "%s",
                      wrong[i]);
}

TEST(a_new_month_keeps_only_the_one_before_it)
{
    struct store_months m = {.month = store_month_of(1703980800ull * 1000000000), .usage.uploaded = 7};
    ck_assert_uint_eq(m.month, 202312);
    store_months_roll_over(&m, 202401);
    store_months_roll_over(&m, 202312);
    ck_assert(m.month == 202401 && m.previous.uploaded == 7 && m.usage.uploaded == 0);
    m.usage.uploaded = 8;
    store_months_roll_over(&m, 202403);
    ck_assert_uint_eq(m.previous.uploaded, 0);
}

static void add_up(void *sum, struct text uri, const union store_usage *usage)
{
    store_usage_add(sum, usage);
}

TEST(the_meter_is_bounded_and_reports_each_request_once)
{
    static const char *const uris[] = {"a", "b", "c", "a"};
    union store_usage sum = {};
    ck_assert_int_eq(bounds_lower("ufs_meters=2"), 0);
    for (size_t i = 0; i < array_size(uris); i++)
        ufs_meter_count(uris[i], &(struct ufs_metered){.verb = UFS_PUT});
    ufs_meter_drain(add_up, &sum);
    ufs_meter_drain(add_up, &sum);
    ck_assert_uint_eq(store_usage_requests(&sum, UFS_PUT, OUTCOMES), 3);
}

static void add_team(void *sum, const struct rec_directory_usage *u)
{
    ck_assert_mem_eq(u->directory.p, "teams/red/", strlen("teams/red/"));
    *(uint64_t *)sum += u->requests;
}

TEST(directories_beyond_the_bound_count_for_one_above)
{
    uint64_t sum = 0;
    char key[40];
    ck_assert_int_eq(bounds_lower("ufs_meter_bytes=1024"), 0);
    for (int i = 0; i < 500; i++) {
        snprintf(key, sizeof(key), "teams/red/%d/file", i);
        ufs_meter_count("s3://b", &(struct ufs_metered){.key = key});
    }
    ufs_meter_drain_directories(add_team, &sum);
    ufs_meter_drain_directories(add_team, &sum);
    ck_assert_uint_eq(sum, 500);
}
