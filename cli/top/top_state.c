/* SPDX-License-Identifier: Apache-2.0 */
/* Tracks which frame cv top displays, and the graphs of the row on its detail page. */
#include <stdarg.h>

#include "cli/top/top_ui.h"

void top_notice(struct top_ui *ui, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(ui->notice, sizeof(ui->notice), format, args);
    va_end(args);
}

static bool find_row(const struct top_ui *ui, struct text frame, struct row *ret)
{
    for (struct row row; row_next(&frame, &row);)
        if (row.kind == ui->table->view->kind && top_row_key(row) == ui->detail_key) {
            *ret = row;
            return true;
        }
    return false;
}

bool top_detail_row(const struct top_ui *ui, struct row *ret)
{
    return find_row(ui, top_frame(ui), ret);
}

static void add_point(struct top_ui *ui, struct text frame)
{
    struct row row = {.kind = 0};
    (void)find_row(ui, frame, &row);
    for (int g = 0; g < TOP_GRAPHS; g++) {
        memmove(ui->graphs[g], ui->graphs[g] + 1, (TOP_POINTS - 1) * sizeof(ui->graphs[g][0]));
        ui->graphs[g][TOP_POINTS - 1] = row_number(row, ui->table->view->graphs[g]);
    }
}

/* Updates the graphs of the detail page. When the display moves forward in time, only the frames that the graphs lack
 * are decompressed. */
static void update_graphs(struct top_ui *ui)
{
    struct buf frame cleanup(buf_fini) = {};
    uint32_t shown = top_history_find(&ui->history, ui->frame_ms);
    if (ui->graphs_ms == ui->frame_ms)
        return;
    if (ui->graphs_ms > ui->frame_ms) {
        memset(ui->graphs, 0, sizeof(ui->graphs));
        ui->graphs_ms = 0;
    }
    for (uint32_t i = shown - min(shown, (uint32_t)TOP_POINTS); i < shown; i++)
        if (ui->history.entries[i].at_ms > ui->graphs_ms && top_history_load(&ui->history, i, &frame) == 0)
            add_point(ui, (struct text){(const char *)frame.p, (uint32_t)frame.n});
    add_point(ui, top_frame(ui));
    ui->graphs_ms = ui->frame_ms;
}

void top_refresh(struct top_ui *ui)
{
    top_table_fill(ui->table, top_frame(ui));
    if (ui->page == PAGE_DETAIL)
        update_graphs(ui);
}

void top_open_detail(struct top_ui *ui)
{
    if (!ui->table->count)
        return;
    top_table_select(ui->table, ui->table->cursor);
    ui->detail_key = ui->table->selected;
    ui->page = PAGE_DETAIL;
    ui->scroll = 0;
    ui->graphs_ms = UINT64_MAX;
    update_graphs(ui);
}

int top_show(struct top_ui *ui, uint32_t index)
{
    if (index >= ui->history.count)
        return 0;
    int r = top_history_load(&ui->history, index, &ui->frame);
    if (r < 0)
        top_notice(ui, "frame %u is damaged: the one before stays on the screen", index + 1);
    ui->frame_ms = ui->history.entries[index].at_ms;
    top_refresh(ui);
    return r;
}

int top_take(struct top_ui *ui)
{
    struct text frame = rows_bytes(&ui->live->frame);
    int r = 0;
    if (top_history_add(&ui->history, ui->live->frame_ms, frame) == 0 && ui->record_fd >= 0)
        r = top_history_write(&ui->history, ui->history.count - 1, ui->record_fd);
    if (r < 0)
        close(take_fd(ui->record_fd));
    if (ui->frozen && ui->frame.n)
        return r;
    ui->frame.n = 0;
    (void)buf_append(&ui->frame, frame.p, frame.n);
    ui->frame_ms = ui->live->frame_ms;
    top_refresh(ui);
    return r;
}
