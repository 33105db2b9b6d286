/* SPDX-License-Identifier: Apache-2.0 */
/* Formats the numbers of cv top for people, and names its fields for JSON (top_format.h). */
#include "cli/top/top_format.h"

#include <inttypes.h>
#include <stdio.h>
#include <time.h>

#include "cli/out/out.h"

static const struct {
    int width;
    const char *suffix;
} units[] = {
    [UNIT_HIDDEN] = {0, ""},      [UNIT_TEXT] = {0, ""},
    [UNIT_PATH] = {0, ""},        [UNIT_ID] = {16, ""},
    [UNIT_NUMBER] = {0, ""},      [UNIT_COUNT] = {5, ""},
    [UNIT_BYTES] = {5, "_bytes"}, [UNIT_BYTES_PER_S] = {5, "_bytes_per_s"},
    [UNIT_PER_S] = {5, "_per_s"}, [UNIT_SHARE] = {4, "_percent"},
    [UNIT_NS] = {6, "_ns"},       [UNIT_MONEY] = {5, "_per_hour"},
    [UNIT_MS] = {0, "_ms"},       [UNIT_CLOCK] = {8, ""},
};

bool unit_is_text(enum unit unit)
{
    return unit == UNIT_TEXT || unit == UNIT_PATH;
}

int unit_width(enum unit unit)
{
    return units[unit].width;
}

struct words field_json_name(enum field field)
{
    struct words w;
    snprintf(w.s, sizeof(w.s), "%s%s", field_descs[field].name, units[field_descs[field].unit].suffix);
    return w;
}

enum field field_by_name(const char *name)
{
    for (enum field f = 0; f < FIELDS_MAX; f++)
        if (field_descs[f].unit != UNIT_HIDDEN &&
            (!strcasecmp(name, field_descs[f].name) || !strcasecmp(name, field_json_name(f).s)))
            return f;
    return F_NONE;
}

static struct words scaled(double value, double step, const char *const *names)
{
    struct words w;
    unsigned i = 0;
    for (; value >= 999.5 && names[i + 1]; i++)
        value /= step;
    snprintf(w.s, sizeof(w.s), "%.*f%s", i == 0 || value >= 99.95 ? 0 : value >= 9.995 ? 1 : 2, value, names[i]);
    return w;
}

static struct words decimal(double value, int digits)
{
    struct words w;
    snprintf(w.s, sizeof(w.s), "%.*f", digits, value);
    return w;
}

struct words top_format(enum unit unit, uint64_t value)
{
    static const char *const counts[] = {"", "k", "M", "G", "T", "P", "E", NULL};
    static const char *const bytes[] = {"B", "K", "M", "G", "T", "P", "E", NULL};
    static const char *const times[] = {"ns", "us", "ms", "s", NULL};
    struct words w = {"0"};
    double whole = (double)value / THOUSANDTHS;
    time_t seconds = (time_t)(value / 1000);
    struct tm tm;
    if (unit == UNIT_MS && !seconds)
        return (struct words){"0s"};
    if (!value && unit != UNIT_ID)
        return w;
    switch (unit) {
    case UNIT_COUNT: return scaled((double)value, 1000, counts);
    case UNIT_BYTES:
    case UNIT_BYTES_PER_S: return scaled((double)value, 1024, bytes);
    case UNIT_PER_S: return whole < 0.95 ? decimal(whole, 1) : scaled(whole, 1000, counts);
    case UNIT_SHARE: return decimal(whole * 100, whole < 1);
    case UNIT_MONEY: return whole < 99 ? decimal(whole, 2) : scaled(whole, 1000, counts);
    case UNIT_NS: return scaled((double)value, 1000, times);
    case UNIT_MS: out_format_duration((uint64_t)seconds * 1000, w.s, sizeof(w.s)); break;
    case UNIT_ID: snprintf(w.s, sizeof(w.s), "%016" PRIx64, value); break;
    case UNIT_CLOCK:
        if (localtime_r(&seconds, &tm))
            strftime(w.s, sizeof(w.s), "%T", &tm);
        break;
    default: snprintf(w.s, sizeof(w.s), "%" PRIu64, value);
    }
    return w;
}

struct words top_format_of(struct row row, enum field field)
{
    struct cell cell;
    return row_find(row, field, &cell) ? top_format(field_descs[field].unit, cell.number) : (struct words){"-"};
}
