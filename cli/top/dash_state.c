/* SPDX-License-Identifier: Apache-2.0 */
/* Tracks which frame cv top displays, and the graphs of the row on its detail page. */
#include <stdarg.h>

#include "cli/top/dash.h"

void dash_notice(struct dash *d, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(d->notice, sizeof(d->notice), format, args);
    va_end(args);
}

static bool find_row(const struct dash *d, struct text frame, struct row *ret)
{
    for (struct row row; row_next(&frame, &row);)
        if (row.kind == d->table->view->kind && dash_row_key(row) == d->detail_key) {
            *ret = row;
            return true;
        }
    return false;
}

bool dash_detail_row(const struct dash *d, struct row *ret)
{
    return find_row(d, dash_frame(d), ret);
}

static void add_point(struct dash *d, struct text frame)
{
    struct row row = {.kind = 0};
    (void)find_row(d, frame, &row);
    for (int g = 0; g < DASH_GRAPHS; g++) {
        memmove(d->graphs[g], d->graphs[g] + 1, (DASH_POINTS - 1) * sizeof(d->graphs[g][0]));
        d->graphs[g][DASH_POINTS - 1] = row_number(row, d->table->view->graphs[g]);
    }
}

/* Updates the graphs of the detail page. When the display moves forward in time, only the frames that the graphs lack
 * are decompressed. */
static void update_graphs(struct dash *d)
{
    struct buf frame cleanup(buf_fini) = {0};
    uint32_t shown = dash_history_find(&d->history, d->frame_ms);
    if (d->graphs_ms == d->frame_ms)
        return;
    if (d->graphs_ms > d->frame_ms) {
        memset(d->graphs, 0, sizeof(d->graphs));
        d->graphs_ms = 0;
    }
    for (uint32_t i = shown - min(shown, (uint32_t)DASH_POINTS); i < shown; i++)
        if (d->history.entries[i].at_ms > d->graphs_ms && dash_history_load(&d->history, i, &frame) == 0)
            add_point(d, (struct text){(const char *)frame.p, (uint32_t)frame.n});
    add_point(d, dash_frame(d));
    d->graphs_ms = d->frame_ms;
}

void dash_refresh(struct dash *d)
{
    dash_table_fill(d->table, dash_frame(d));
    if (d->page == PAGE_DETAIL)
        update_graphs(d);
}

void dash_open_detail(struct dash *d)
{
    if (!d->table->count)
        return;
    dash_table_select(d->table, d->table->cursor);
    d->detail_key = d->table->selected;
    d->page = PAGE_DETAIL;
    d->scroll = 0;
    d->graphs_ms = UINT64_MAX;
    update_graphs(d);
}

int dash_show(struct dash *d, uint32_t index)
{
    if (index >= d->history.count)
        return 0;
    int r = dash_history_load(&d->history, index, &d->frame);
    if (r < 0)
        dash_notice(d, "frame %u is damaged: the one before stays on the screen", index + 1);
    d->frame_ms = d->history.entries[index].at_ms;
    dash_refresh(d);
    return r;
}

int dash_take(struct dash *d)
{
    struct text frame = rows_bytes(&d->live->frame);
    int r = 0;
    if (dash_history_add(&d->history, d->live->frame_ms, frame) == 0 && d->record_fd >= 0)
        r = dash_history_write(&d->history, d->history.count - 1, d->record_fd);
    if (r < 0)
        close(take_fd(d->record_fd));
    if (d->frozen && d->frame.n)
        return r;
    d->frame.n = 0;
    (void)buf_append(&d->frame, frame.p, frame.n);
    d->frame_ms = d->live->frame_ms;
    dash_refresh(d);
    return r;
}
