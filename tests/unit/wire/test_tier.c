/* SPDX-License-Identifier: Apache-2.0 */
/* Names of tiers, and the parameters tier, cache_share and ttl. */
#include "tests/unit/unit.h"

#include <errno.h>

#include "base/cleanup.h"
#include "attachment/tier.h"

static struct attachment_cache c;

static int set(const char *name, const char *value)
{
    return attachment_cache_set(&c, text_of(name), text_of(value), NULL);
}

TEST(parameters_are_set_and_taken_back)
{
    char text[TIER_SET_TEXT];
    ck_assert_int_eq(set("tier", "hdd,MEM,SSD") + set("cache_share", "100%") + set("ttl", "1d"), 3);
    ck_assert_str_eq(tier_set_format(c.tiers, text), "MEM,SSD,HDD");
    ck_assert(c.share_percent == 100 && c.ttl_ms == 86400000);
    ck_assert_int_eq(set("tier", "") + set("cache_share", "") + set("ttl", "") + set("region", "x"), 3);
    ck_assert(!c.tiers && !c.share_percent && !c.ttl_ms);
}

TEST(what_is_refused_changes_nothing)
{
    static const char *const bad[][2] = {
        {"tier", "TAPE"},        {"tier", "MEM,"},
        {"tier", ",SSD"},        {"tier", "MEM SSD"},
        {"cache_share", "0%"},   {"cache_share", "25"},
        {"cache_share", "356%"}, {"cache_share", "-5%"},
        {"ttl", "10"},           {"ttl", "0s"},
        {"ttl", "500ms"},        {"ttl", "4000d"},
        {"ttl", "never"},        {"ttl", "00000000000000000000000000000000001d"},
    };
    c = (struct attachment_cache){2, 7, 5000};
    for (size_t i = 0; i < array_size(bad); i++)
        ck_assert_msg(set(bad[i][0], bad[i][1]) == -EINVAL, "%s=%s", bad[i][0], bad[i][1]);
    ck_assert(c.tiers == 2 && c.share_percent == 7 && c.ttl_ms == 5000);
}
