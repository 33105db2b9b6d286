/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the times that users type, and warns of sizes without a unit (units.h). */
#include "cli/units.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/printable.h"
#include "base/text.h"

int parse_typed_ms(const char *text, uint64_t *ret_ms)
{
    return unit_is_missing(text) || unit_resembles_months(text) ? -EINVAL : parse_duration_ms(text, ret_ms);
}

void unit_warn_of_size(const char *what, const char *value)
{
    if (unit_is_missing(value))
        print_text(stderr, "cv: %s%s has no unit, so it counts bytes; for gibibytes, write %sGiB\n", what, value,
                   value);
}

bool unit_is_time_of_day(const char *text)
{
    return strchr(text, ':') && !strchr(text, '-');
}

int parse_age_ms(const char *text, uint64_t *ret_ms)
{
    static const char *const forms[] = {"%R", "%T", "%F %T", "%F %R", "%F", "%FT%R", "%FT%T", "%FT%T%z"};
    const uint64_t now_ms = clock_wall_ns() / NS_PER_MS;
    const time_t now = (time_t)(now_ms / 1000);
    for (size_t i = 0; i < array_size(forms); i++) {
        struct tm tm;
        localtime_r(&now, &tm);
        tm = (struct tm){.tm_year = tm.tm_year, .tm_mon = tm.tm_mon, .tm_mday = tm.tm_mday, .tm_isdst = -1};
        const char *end = strptime(text, forms[i], &tm);
        if (!end || *end)
            continue;
        struct tm day_before = tm;
        day_before.tm_mday--;
        const long offset_s = tm.tm_gmtoff;
        time_t then = strchr(forms[i], 'z') ? timegm(&tm) - offset_s : mktime(&tm);
        if (then > now && unit_is_time_of_day(text))
            then = mktime(&day_before);
        *ret_ms = now_ms - min(now_ms, (uint64_t)max(then, (time_t)0) * 1000);
        return 0;
    }
    return parse_typed_ms(text, ret_ms);
}
