/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Makes a recording of cv top from a text, so that tests can compare whole screens.
 *
 *      cv-scene FILE < SCENE
 *
 *      client|name=gpu-1|read=1024        a row: its kind, then cells by their names in report/fields.def
 *      viewer|time=1700000000000          ends a frame. With a cell "silence" the frame has the rows of the one before, aged
 */
#include <err.h>
#include <stdio.h>

#include "base/error.h"
#include "cli/top/top_format.h"
#include "cli/top/top_history.h"
#include "cli/top/top_live.h"

static enum row_kind kind_of(const char *name)
{
    static const char *const names[] = {
        [ROW_OP] = "op",       [ROW_HOT] = "hot",       [ROW_EVENT] = "event",   [ROW_CLUSTER] = "cluster",
        [ROW_TREND] = "trend", [ROW_CLIENT] = "client", [ROW_WORKER] = "worker", [ROW_MASTER] = "master",
        [ROW_JOB] = "job",     [ROW_BUCKET] = "bucket", [ROW_VIEWER] = "viewer"};
    for (size_t kind = 0; kind < array_size(names); kind++)
        if (names[kind] && strcmp(names[kind], name) == 0)
            return (enum row_kind)kind;
    errx(2, "no kind of row '%s'", name);
}

static void add_row(struct rows *w, enum row_kind kind, char *cells)
{
    rows_add(w, kind);
    for (char *value; (value = strsep(&cells, "|"));) {
        const char *name = strsep(&value, "=");
        enum field field = strcmp(name, "level") == 0 ? F_level : field_by_name(name);
        if (!field || !value)
            errx(2, "no cell '%s'", name);
        if (unit_is_text(field_descs[field].unit))
            rows_text(w, field, text_of(value));
        else
            rows_number(w, field, strtoull(value, NULL, 0));
    }
}

static int add_frame(struct top_history *h, char *viewer, struct text rows)
{
    struct rows frame cleanup(rows_fini) = {.cells_at = 0};
    add_row(&frame, ROW_VIEWER, viewer);
    const struct row row = row_first(rows_bytes(&frame), ROW_VIEWER);
    uint64_t at_ms = row_number(row, F_time), silence_ms = row_number(row, F_silence);
    if (silence_ms)
        top_rows_aged(rows, silence_ms, &frame);
    else
        rows_append(&frame, rows);
    return top_history_add(h, at_ms, rows_bytes(&frame));
}

int main(int argc, char **argv)
{
    struct top_history history cleanup(top_history_fini) = TOP_HISTORY_NONE;
    struct rows rows cleanup(rows_fini) = {.cells_at = 0};
    enum row_kind before = ROW_VIEWER;
    char line[CELL_TEXT_MAX];
    int r = 0;
    if (argc != 2)
        errx(2, "usage: cv-scene FILE < SCENE");
    while (r == 0 && fgets(line, sizeof(line), stdin)) {
        char *cells = line;
        line[strcspn(line, "\n")] = '\0';
        enum row_kind kind = kind_of(strsep(&cells, "|"));
        if (kind != ROW_VIEWER && before == ROW_VIEWER)
            rows_clear(&rows);
        if (kind == ROW_VIEWER)
            r = add_frame(&history, cells, rows_bytes(&rows));
        else
            add_row(&rows, kind, cells);
        before = kind;
    }
    if (r < 0 || (r = top_history_record(&history, argv[1])) < 0)
        errx(1, "%s: %s", argv[1], cv_error_text(r));
    return close(r) < 0;
}
