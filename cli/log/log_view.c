/* SPDX-License-Identifier: Apache-2.0 */
/* Filters the entries of cv log by time, and prints the latest ones (log_view.h). */
#include "cli/log/log_view.h"

#include "base/clock.h"
#include "cli/units.h"

#define LINES 50

static uint64_t time_of(const struct flag *age, uint64_t otherwise)
{
    const uint64_t now = clock_wall_ns();
    return age ? now - min(age->number, now / NS_PER_MS) * NS_PER_MS : otherwise;
}

struct log_view log_view_of_flags(const struct cli *cli)
{
    const uint64_t since_ns = time_of(cli_flag(cli, "since"), 0);
    const struct flag *until = cli_flag(cli, "until");
    uint64_t until_ns = time_of(until, UINT64_MAX);
    /* Ignore an --until whose time of day is still to come, as in 08:00 to 10:00 typed at nine. */
    if (until_ns < since_ns && unit_is_time_of_day(until->value))
        until_ns = UINT64_MAX;
    return (struct log_view){.since_ns = since_ns,
                             .until_ns = until_ns,
                             .lines = cli_number(cli, "lines", since_ns ? LOG_LINES_MAX : LINES)};
}

void log_view_fini(struct log_view *v)
{
    for (size_t i = 0; i < v->entries.n / sizeof(struct log_entry); i++)
        json_decref(((struct log_entry *)v->entries.p)[i].line);
    buf_fini(&v->entries);
}

void log_view_add(struct log_view *v, struct log_entry e)
{
    bool wanted = e.wall_ns > v->since_ns && e.wall_ns <= v->until_ns;
    if (wanted && buf_append(&v->entries, &e, sizeof(e)) == 0)
        return;
    v->out_of_memory |= wanted;
    json_decref(e.line);
}

static int by_time(const void *a, const void *b)
{
    const struct log_entry *x = a, *y = b;
    return (x->wall_ns > y->wall_ns) - (x->wall_ns < y->wall_ns);
}

struct out *log_view_table(struct log_view *v, struct out *o, void (*add_row)(struct out *o, const struct log_entry *e))
{
    struct log_entry *entries = (struct log_entry *)v->entries.p;
    size_t count = v->entries.n / sizeof(*entries);
    if (count)
        qsort(entries, count, sizeof(*entries), by_time);
    for (size_t i = count - min(count, v->lines); i < count; i++)
        add_row(o, &entries[i]);
    return v->out_of_memory ? out_free(o) : o;
}
