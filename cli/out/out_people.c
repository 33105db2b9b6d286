/* SPDX-License-Identifier: Apache-2.0 */
/* Prints tables and records for people: aligned, with readable sizes and times. */
#include <ctype.h>
#include <inttypes.h>
#include <time.h>
#include <wchar.h>

#include "base/clock.h"
#include "base/printable.h"
#include "cli/out/out_internal.h"
#include "conf/json.h"

static const char *const colours[] = {
    [OUT_PLAIN] = "", [OUT_GOOD] = "\033[32m", [OUT_WARN] = "\033[33m", [OUT_BAD] = "\033[31m", [OUT_DIM] = "\033[2m",
};
#define COLOUR_HEADING "\033[1m"
#define COLOUR_END     "\033[0m"

/* ---- cells ------------------------------------------------------------------------------------------------------ */

/* A formatted cell. p points to the cell's text or to small, or else to the allocated string `made`. */
struct shown {
    const char *p;
    int width; /* the text's width in terminal columns */
    char small[64];
    char *made;
};

static void shown_fini(struct shown *s)
{
    free(s->made);
}

char *out_printable(const char *s)
{
    const size_t size = 4 * strlen(s) + 1;
    char *shown = malloc(size);
    if (shown)
        printable_copy(text_of(s), shown, size);
    return shown;
}

char *out_format_duration(uint64_t ms, char *out, size_t size)
{
    static const struct {
        uint64_t ms;
        const char *name;
    } units[] = {{86400000, "d"}, {3600000, "h"}, {60000, "m"}, {1000, "s"}, {1, "ms"}};
    size_t i = 0;
    while (i + 1 < array_size(units) && ms < units[i].ms)
        i++;
    uint64_t whole = ms / units[i].ms, rest = ms % units[i].ms;
    int n = snprintf(out, size, "%" PRIu64 "%s", whole, units[i].name);
    if (i < 3 && rest / units[i + 1].ms) /* "1m30s", but not "3s250ms" */
        snprintf(out + n, size - (size_t)n, "%" PRIu64 "%s", rest / units[i + 1].ms, units[i + 1].name);
    return out;
}

/* Returns the number of terminal columns of s, which is UTF-8. */
static int width_of(const char *s)
{
    wchar_t wide[512];
    size_t n = mbstowcs(wide, s, array_size(wide));
    int width = n < array_size(wide) ? wcswidth(wide, n) : -1;
    return width >= 0 ? width : (int)strlen(s);
}

/* Returns the length of s if it is all printable ASCII, else -1. */
static int plain_length(const char *s)
{
    const char *p = s;
    while (*p >= 0x20 && *p < 0x7f)
        p++;
    return *p ? -1 : (int)(p - s);
}

/* Writes two digits and one more character. */
static char *put_two_digits(char *p, int value, char then)
{
    p[0] = (char)('0' + value / 10 % 10);
    p[1] = (char)('0' + value % 10);
    p[2] = then;
    return p + 3;
}

static void show_time(uint64_t ns, char *out, size_t size)
{
    struct tm tm;
    struct timespec time = ns_to_timespec(ns);
    localtime_r(&time.tv_sec, &tm);
    int year = tm.tm_year + 1900;
    if (year < 1000 || year > 9999) {
        strftime(out, size, "%F %T", &tm);
        return;
    }
    char *p = put_two_digits(put_two_digits(out, year / 100, '-') - 1, year, '-');
    p = put_two_digits(put_two_digits(p, tm.tm_mon + 1, '-'), tm.tm_mday, ' ');
    put_two_digits(put_two_digits(put_two_digits(p, tm.tm_hour, ':'), tm.tm_min, ':'), tm.tm_sec, '\0');
}

static void show_number(uint64_t value, enum out_type type, char *out, size_t size)
{
    switch (type) {
    case OUT_SIZE: format_size(value, out, size); break;
    case OUT_DURATION: out_format_duration(value, out, size); break;
    case OUT_BOOL: snprintf(out, size, "%s", value ? "yes" : "no"); break;
    case OUT_TIME: show_time(value, out, size); break;
    default: snprintf(out, size, "%" PRIu64, value);
    }
}

/* Formats a cell for people. The caller frees ret with shown_fini(). ret->p is NULL without memory. */
static void show(const struct out *o, const struct cell *c, enum out_type type, struct shown *ret)
{
    *ret = (struct shown){.p = "-", .width = 1};
    if (c->kind == CELL_NOTHING)
        return;
    if (c->kind == CELL_NUMBER) {
        show_number(c->number, type, ret->small, sizeof(ret->small));
        ret->p = ret->small;
        ret->width = (int)strlen(ret->small);
        return;
    }
    ret->p = out_cell_text(o, c);
    ret->width = plain_length(ret->p);
    if (ret->width >= 0)
        return;
    ret->p = ret->made = out_printable(ret->p);
    ret->width = ret->p ? width_of(ret->p) : 0;
}

/* Pads the cell to width. The last cell of a line gets no trailing blanks. */
static void put_padded(struct out_sheet *s, const struct shown *c, int width, bool right, bool last, const char *colour)
{
    int pad = width - c->width;
    if (!c->p) {
        out_no_memory(s);
        return;
    }
    if (right)
        out_blanks(s, pad);
    if (*colour)
        out_puts(s, colour);
    out_puts(s, c->p);
    if (*colour)
        out_puts(s, COLOUR_END);
    if (!right && !last)
        out_blanks(s, pad);
}

static const char *name_of(const struct out_column *column)
{
    return column->heading ? column->heading : column->name;
}

static void heading_of(const char *name, bool capitals, struct shown *ret)
{
    *ret = (struct shown){};
    size_t i = 0;
    for (; name[i] && i + 1 < sizeof(ret->small); i++)
        ret->small[i] = name[i] == '_' ? ' ' : capitals ? (char)toupper((unsigned char)name[i]) : name[i];
    ret->p = ret->small;
    ret->width = (int)i;
}

/* ---- tables ----------------------------------------------------------------------------------------------------- */

static bool is_right(enum out_type type)
{
    return type == OUT_NUMBER || type == OUT_SIZE || type == OUT_DURATION;
}

static bool is_shown(const struct out_column *c, enum out_form form)
{
    return form == OUT_WIDE || !c->wide;
}

/* Returns the last column that this form shows. */
static uint32_t last_column(const struct out *o, enum out_form form)
{
    uint32_t last = 0;
    for (uint32_t i = 0; i < o->n_columns; i++)
        if (is_shown(&o->columns[i], form))
            last = i;
    return last;
}

void out_people_widths(const struct out *o, int *widths)
{
    for (uint32_t i = 0; i < o->n_columns; i++)
        widths[i] = (int)strlen(name_of(&o->columns[i]));
    for (uint32_t i = 0; i < o->n; i++) {
        struct shown c cleanup(shown_fini);
        uint32_t column = i % o->n_columns;
        show(o, &o->cells[i], o->columns[column].type, &c);
        widths[column] = max(widths[column], c.width);
    }
}

void out_people_headings(const struct out *o, struct out_sheet *s, enum out_form form, bool colour, const int *widths)
{
    uint32_t last = last_column(o, form);
    for (uint32_t i = 0; i <= last; i++) {
        struct shown c;
        if (!is_shown(&o->columns[i], form))
            continue;
        heading_of(name_of(&o->columns[i]), true, &c);
        put_padded(s, &c, widths[i], is_right(o->columns[i].type), i == last, colour ? COLOUR_HEADING : "");
        out_puts(s, i == last ? "\n" : "  ");
    }
}

void out_people_rows(const struct out *o, struct out_sheet *s, enum out_form form, bool colour, const int *widths)
{
    uint32_t last = last_column(o, form);
    for (uint32_t i = 0; i < o->n; i++) {
        struct shown c cleanup(shown_fini) = {};
        uint32_t column = i % o->n_columns;
        if (!is_shown(&o->columns[column], form))
            continue;
        show(o, &o->cells[i], o->columns[column].type, &c);
        put_padded(s, &c, widths[column], is_right(o->columns[column].type), column == last,
                   colour ? colours[o->cells[i].colour] : "");
        out_puts(s, column == last ? "\n" : "  ");
    }
}

/* ---- records ---------------------------------------------------------------------------------------------------- */

static void put_fields(const struct out *o, struct out_sheet *s, enum out_form form, bool colour)
{
    int width = 0;
    for (uint32_t i = 0; i < o->n; i++)
        width = max(width, (int)strlen(name_of(&o->columns[i])));
    for (uint32_t i = 0; i < o->n; i++) {
        struct shown name, value cleanup(shown_fini) = {};
        if (!is_shown(&o->columns[i], form))
            continue;
        heading_of(name_of(&o->columns[i]), false, &name);
        put_padded(s, &name, width + 2, false, false, colour ? COLOUR_HEADING : "");
        show(o, &o->cells[i], o->columns[i].type, &value);
        put_padded(s, &value, 0, false, true, colour ? colours[o->cells[i].colour] : "");
        out_puts(s, "\n");
    }
}

void out_people(const struct out *o, struct out_sheet *s, enum out_form form, bool colour)
{
    if (o->record) {
        put_fields(o, s, form, colour);
    } else {
        int *widths cleanup(freep) = calloc(o->n_columns, sizeof(*widths));
        if (!widths) {
            out_no_memory(s);
            return;
        }
        out_people_widths(o, widths);
        out_people_headings(o, s, form, colour, widths);
        out_people_rows(o, s, form, colour, widths);
    }
    for (uint32_t i = 0; i < o->n_children; i++) {
        struct shown name;
        heading_of(o->children[i].name, false, &name);
        out_puts(s, "\n");
        put_padded(s, &name, 0, false, true, colour ? COLOUR_HEADING : "");
        out_puts(s, "\n");
        out_people(o->children[i].out, s, form, colour);
    }
}
