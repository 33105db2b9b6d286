/* SPDX-License-Identifier: Apache-2.0 */
/* Converts a snapshot (frame) of cv top to JSON for scripts: exact values, the unit in each name, and null for a column
 * that a row lacks. */
#include <errno.h>
#include <time.h>

#include "cli/top/top_ui.h"

#define MEMBERS_MAX 32

static json_t *json_of_text(struct text text)
{
    char *copy cleanup(freep) = strndup(text.p, text.n);
    if (!copy || out_is_utf8(copy))
        return json_string(copy);
    char *escaped cleanup(freep) = out_printable(copy);
    return json_string(escaped);
}

static json_t *json_of_clock(uint64_t ms)
{
    time_t seconds = (time_t)(ms / 1000);
    struct words w = {""};
    struct tm tm;
    if (gmtime_r(&seconds, &tm))
        strftime(w.s, sizeof(w.s), "%FT%T", &tm);
    return json_sprintf("%s.%03uZ", w.s, (unsigned)(ms % 1000));
}

static json_t *json_of(struct row row, enum field field)
{
    struct cell c;
    if (!row_find(row, field, &c))
        return json_null();
    if (c.text.p)
        return json_of_text(c.text);
    switch (field_descs[field].unit) {
    case UNIT_ID: return json_string(top_format(UNIT_ID, c.number).s);
    case UNIT_CLOCK: return json_of_clock(c.number);
    case UNIT_PER_S:
    case UNIT_MONEY: return json_real((double)c.number / THOUSANDTHS);
    case UNIT_SHARE: return json_real((double)c.number * 100 / THOUSANDTHS);
    default: return json_integer((json_int_t)min(c.number, (uint64_t)INT64_MAX));
    }
}

json_t *top_json_row(const struct top_column *columns, struct row row, bool other_cells)
{
    json_t *object = json_object();
    bool done[FIELDS_MAX] = {false};
    struct text cells = row.cells;
    for (const struct top_column *c = columns; c->field; c++) {
        json_object_set_new(object, field_json_name(c->field).s, json_of(row, c->field));
        done[c->field] = true;
    }
    for (struct cell c; other_cells && cell_next(&cells, &c);)
        if (!done[c.field] && field_descs[c.field].unit != UNIT_HIDDEN)
            json_object_set_new(object, field_json_name(c.field).s, json_of(row, c.field));
    return object;
}

json_t *top_json(struct top_ui *ui, bool all_views)
{
    static const struct top_column of_viewer[] = {{F_time}, {F_name}, {F_state}, {F_silence}, {F_NONE}};
    static const struct top_column of_cluster[] = {{F_leader}, {F_read}, {F_write}, {F_fetch}, {F_evict},  {F_hit},
                                                   {F_meta},   {F_p50},  {F_p99},   {F_cost},  {F_oldest}, {F_NONE}};
    json_t *object = top_json_row(of_viewer, row_first(top_frame(ui), ROW_VIEWER), false);
    json_object_set_new(object, "cluster", top_json_row(of_cluster, row_first(top_frame(ui), ROW_CLUSTER), true));
    for (struct top_table *t = ui->tables; t < ui->tables + VIEWS; t++) {
        if (!all_views && t != ui->table)
            continue;
        json_t *rows = json_array();
        top_table_fill(t, top_frame(ui));
        for (uint32_t i = 0; i < t->count; i++)
            json_array_append_new(rows, top_json_row(t->columns, t->lines[i].row, !t->chosen));
        json_object_set_new(object, t->view->name, rows);
    }
    return object;
}

static int print_yaml(json_t *object, FILE *to)
{
    struct out_column columns[MEMBERS_MAX];
    uint32_t n = 0;
    for (void *i = json_object_iter(object); i && n < MEMBERS_MAX; i = json_object_iter_next(object, i))
        columns[n++] = (struct out_column){json_object_iter_key(i), OUT_JSON};
    struct out *o cleanup(out_free_p) = out_record(columns, n);
    for (uint32_t i = 0; i < n; i++)
        out_json(o, "", json_incref(json_object_get(object, columns[i].name)));
    fputs("---\n", to);
    return out_print(o, to, OUT_AS_YAML, false);
}

int top_json_print(json_t *object, enum out_form form, FILE *to)
{
    int r = object ? 0 : -ENOMEM;
    errno = EIO;
    if (r == 0 && form == OUT_AS_YAML)
        r = print_yaml(object, to);
    else if (r == 0 && (json_dumpf(object, to, JSON_COMPACT | JSON_ENSURE_ASCII | JSON_REAL_PRECISION(12)) < 0 ||
                        fputc('\n', to) == EOF))
        r = -errno;
    json_decref(object);
    return r;
}
