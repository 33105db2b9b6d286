/* SPDX-License-Identifier: Apache-2.0 */
/* Growable buffers, and the parsing of sizes and durations (text.h). */
#include "base/text.h"

#include <ctype.h>
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>

#include "base/array.h"
#include "base/cleanup.h"

void buf_fini(struct buf *b)
{
    free(b->p);
    *b = (struct buf){};
}

int buf_reserve(struct buf *b, size_t extra)
{
    size_t need;
    if (__builtin_add_overflow(b->n, extra, &need))
        return -ENOMEM;
    return array_reserve(&b->p, &b->capacity, need, 256);
}

int buf_append(struct buf *b, const void *p, size_t n)
{
    int r = buf_reserve(b, n);
    if (r < 0)
        return r;
    if (n)
        memcpy(b->p + b->n, p, n);
    b->n += n;
    return 0;
}

int buf_printf(struct buf *b, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    int n = vsnprintf(NULL, 0, format, args);
    va_end(args);
    if (n < 0)
        return -EINVAL;
    int r = buf_reserve(b, (size_t)n + 1);
    if (r < 0)
        return r;
    va_start(args, format);
    vsnprintf((char *)b->p + b->n, (size_t)n + 1, format, args);
    va_end(args);
    b->n += (size_t)n;
    return 0;
}

/* A value is a number and a unit from a table, in any case. With a unit above the smallest, the number may have a
 * fraction, which is rounded down. */
struct unit {
    const char *name;
    uint64_t factor;
};

static int parse_with_units(const char *s, const struct unit *units, size_t n_units, uint64_t *ret)
{
    if (!isdigit((unsigned char)*s))
        return -EINVAL;
    char *end;
    errno = 0;
    unsigned long long value = strtoull(s, &end, 10);
    if (errno)
        return -EINVAL;
    uint64_t numerator = 0, denominator = 1;
    if (*end == '.' && isdigit((unsigned char)end[1]))
        for (end++; isdigit((unsigned char)*end) && denominator <= UINT64_MAX / 10; end++, denominator *= 10)
            numerator = numerator * 10 + (uint64_t)(*end - '0');
    while (*end == ' ')
        end++;
    for (size_t i = 0; i < n_units; i++)
        if (strcasecmp(end, units[i].name) == 0) {
            const uint64_t fraction = (uint64_t)((unsigned __int128)numerator * units[i].factor / denominator);
            uint64_t scaled;
            if (__builtin_mul_overflow((uint64_t)value, units[i].factor, &scaled) ||
                __builtin_add_overflow(scaled, fraction, &scaled))
                return -EINVAL;
            /* A fraction must not round to 0, which often means "no limit". */
            if ((denominator > 1 && units[i].factor == 1) || (numerator && !scaled))
                return -EINVAL;
            *ret = scaled;
            return 0;
        }
    return -EINVAL;
}

int parse_size(const char *s, uint64_t *ret)
{
    static const struct unit units[] = {
        // clang-format off
        {"", 1}, {"b", 1},
        {"k", 1ull << 10}, {"kb", 1ull << 10}, {"ki", 1ull << 10}, {"kib", 1ull << 10},
        {"m", 1ull << 20}, {"mb", 1ull << 20}, {"mi", 1ull << 20}, {"mib", 1ull << 20},
        {"g", 1ull << 30}, {"gb", 1ull << 30}, {"gi", 1ull << 30}, {"gib", 1ull << 30},
        {"t", 1ull << 40}, {"tb", 1ull << 40}, {"ti", 1ull << 40}, {"tib", 1ull << 40},
        {"p", 1ull << 50}, {"pb", 1ull << 50}, {"pi", 1ull << 50}, {"pib", 1ull << 50},
        // clang-format on
    };
    return parse_with_units(s, units, array_size(units), ret);
}

int parse_duration_ms(const char *s, uint64_t *ret)
{
    static const struct unit units[] = {
        {"", 1}, {"ms", 1}, {"s", 1000}, {"m", 60000}, {"min", 60000}, {"h", 3600000}, {"d", 86400000},
    };
    return parse_with_units(s, units, array_size(units), ret);
}

char *format_size(uint64_t bytes, char *out, size_t size)
{
    static const char *const names[] = {"B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"};
    double value = (double)bytes;
    size_t i = 0;
    while (value >= 1024 && i + 1 < array_size(names)) {
        value /= 1024;
        i++;
    }
    if (i == 0)
        snprintf(out, size, "%llu B", (unsigned long long)bytes);
    else
        snprintf(out, size, value < 10 ? "%.2f %s" : value < 100 ? "%.1f %s" : "%.0f %s", value, names[i]);
    return out;
}
