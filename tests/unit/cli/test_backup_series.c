/* SPDX-License-Identifier: Apache-2.0 */
/* Which backups are the newest, and stay, when clocks were wrong. */
#include "tests/unit/unit.h"

#include "base/cleanup.h"
#include "base/clock.h"
#include "cli/backup/backup_series.h"

#define HOUR_MS (3600ull * 1000)
#define TODAY   20000 /* days since 1970 */

static uint64_t last_index;

/* As a schedule does it. Returns its entry in the log. */
static uint64_t back_up(struct backup_series *s, uint64_t day, uint64_t hour, uint32_t incarnation)
{
    struct backup_series listed = {};
    struct backup_entry fresh = {.index = ++last_index, .incarnation = incarnation, .kept = true};
    const char *newest;
    backup_name((struct uuid){{1}}, (day * 24 + hour) * HOUR_MS * NS_PER_MS, fresh.name);
    for (uint32_t i = 0; i <= s->count; i++) {
        const struct backup_entry *e = i < s->count ? &s->all[i] : &fresh;
        ck_assert_int_eq(e->kept ? backup_series_add(&listed, text_of(e->name), true) : 0, 0);
        for (uint32_t k = 0; k < listed.count; k++)
            if (strcmp(listed.all[k].name, e->name) == 0) {
                listed.all[k].index = e->index;
                listed.all[k].incarnation = e->incarnation;
            }
    }
    backup_series_fini(s);
    *s = listed;
    backup_series_order(s);
    ck_assert_int_eq(backup_series_newest(s, NULL, &newest), 0);
    ck_assert_str_eq(newest, fresh.name);
    backup_series_thin(s, fresh.name, 2, HOUR_MS);
    return fresh.index;
}

static bool is_kept(const struct backup_series *s, uint64_t index)
{
    for (uint32_t i = 0; i < s->count; i++)
        if (s->all[i].index == index)
            return s->all[i].kept;
    return false;
}

TEST(a_backup_from_the_future_is_not_the_newest_and_expires)
{
    struct backup_series s cleanup(backup_series_fini) = {};
    const uint64_t future = back_up(&s, TODAY + 365, 0, 1);
    for (uint64_t day = 0; day < 70; day++)
        back_up(&s, TODAY + day, 0, 1);
    ck_assert(!is_kept(&s, future));
}

TEST(a_clock_that_is_wrong_every_other_hour_costs_one_daily_backup)
{
    static const uint64_t wrong_days[] = {TODAY + 365, 0};
    for (size_t w = 0; w < array_size(wrong_days); w++) {
        struct backup_series s cleanup(backup_series_fini) = {};
        uint64_t daily[7];
        for (uint64_t day = 0; day < array_size(daily); day++)
            daily[day] = back_up(&s, TODAY - 6 + day, 0, 1);
        for (uint64_t hour = 1; hour < 24; hour++)
            back_up(&s, hour % 2 ? wrong_days[w] : TODAY, hour, 1);
        for (size_t day = 1; day < array_size(daily); day++)
            ck_assert_msg(is_kept(&s, daily[day]), "day %zu", day);
    }
}

TEST(a_restored_cluster_makes_newer_backups_though_its_log_is_shorter)
{
    struct backup_series s cleanup(backup_series_fini) = {};
    last_index = 1000;
    back_up(&s, TODAY + 1, 0, 1);
    last_index = 10;
    back_up(&s, TODAY, 0, 2);
}
