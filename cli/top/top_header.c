/* SPDX-License-Identifier: Apache-2.0 */
/* Draws the header of cv top, whose lines summarize the whole cluster. Each line has its most important part first, and
 * is clipped at the screen's edge. */
#include "cli/top/top_ui.h"

#define HALVES_FROM 60 /* from this width in columns, a header line has two halves */
#define HALF_MAX    100
#define HALF_WORDS  40 /* the columns that half a header line needs besides its graph */
#define GRAPH_MIN   8

/* Draws " label value unit", if the row has the value and it fits the line. */
static void add_figure(struct pen *p, const char *label, struct row row, enum field field, const char *unit)
{
    struct words value = top_format_of(row, field);
    struct cell cell;
    if (!row_find(row, field, &cell) || p->x + (int)(strlen(label) + strlen(value.s) + strlen(unit)) > p->end)
        return;
    pen_text(p, STYLE_DIM, text_of(label));
    pen_text(p, top_cell_style(row, field), text_of(value.s));
    pen_text(p, STYLE_DIM, text_of(unit));
}

static void add_count(struct pen *p, struct row cluster, enum field up, enum field all)
{
    unsigned style = row_number(cluster, up) < row_number(cluster, all) ? STYLE_RED | STYLE_BOLD : STYLE_PLAIN;
    pen_try(p, style, "  %s/%s %s", top_format(UNIT_NUMBER, row_number(cluster, up)).s,
            top_format(UNIT_NUMBER, row_number(cluster, all)).s, field_descs[all].name);
}

static struct words mode_of(const struct top_ui *ui)
{
    const struct top_history *h = &ui->history;
    struct words w = {""};
    if (!ui->live)
        snprintf(w.s, sizeof(w.s), "%s %u/%u", ui->frozen ? "PAUSED" : "REPLAY", top_history_find(h, ui->frame_ms) + 1,
                 h->count);
    else if (ui->frozen)
        snprintf(w.s, sizeof(w.s), "FROZEN -%.12s", top_format(UNIT_MS, ui->live->frame_ms - ui->frame_ms).s);
    else
        snprintf(w.s, sizeof(w.s), "%gs", ui->interval_ms / 1000.0);
    return w;
}

/* Draws the clock. Returns the column where the clock begins. */
static int draw_clock(const struct top_ui *ui, struct canvas *c, struct row viewer)
{
    const struct words clock = top_format_of(viewer, F_time), mode = mode_of(ui);
    const char *recording = ui->record_fd >= 0 ? "REC " : "";
    int x = c->width - (int)(strlen(recording) + strlen(clock.s) + 1 + strlen(mode.s));
    struct pen p = pen_at(c, 0, x);
    if (x < (int)sizeof("cv top DEGRADED"))
        return c->width;
    pen_text(&p, STYLE_RED | STYLE_BOLD, text_of(recording));
    pen_printf(&p, STYLE_PLAIN, "%s ", clock.s);
    pen_text(&p, ui->live && !ui->frozen ? STYLE_DIM : STYLE_YELLOW | STYLE_REVERSE, text_of(mode.s));
    return x - 1;
}

static void draw_title(const struct top_ui *ui, struct canvas *c, struct row viewer, struct row cluster)
{
    struct pen p = {c, 0, 0, draw_clock(ui, c, viewer)};
    struct text health = row_text(viewer, F_state), name = row_text(viewer, F_name),
                leader = row_text(cluster, F_leader);
    pen_text(&p, STYLE_BOLD, TEXT("cv top "));
    p.end -= (int)health.n;
    pen_try(&p, STYLE_PLAIN, " " TEXT_FMT "  ", TEXT_ARG(name));
    p.end += (int)health.n;
    pen_text(&p, STYLE_BOLD | (text_equal(health, TEXT("OK")) ? STYLE_GREEN : STYLE_RED), health);
    if (!leader.n || row_number(cluster, F_level))
        return;
    add_count(&p, cluster, F_masters_up, F_masters);
    add_count(&p, cluster, F_workers_up, F_workers);
    if (!pen_try(&p, STYLE_PLAIN, "  leader " TEXT_FMT, TEXT_ARG(leader)))
        return;
    add_figure(&p, "  term ", cluster, F_term, "");
    add_figure(&p, "  up ", cluster, F_uptime, "");
}

static void add_trend(const struct top_ui *ui, struct pen *p, enum field field, unsigned style, int width)
{
    uint64_t values[TREND_SECONDS] = {};
    struct text rest = top_frame(ui);
    struct row cluster = row_first(rest, ROW_CLUSTER);
    int n = 0;
    for (struct row row; n < TREND_SECONDS && row_next(&rest, &row);)
        if (row.kind == ROW_TREND)
            values[n++] = row_number(row, field);
    pen_printf(p, STYLE_BOLD, " %-6s", field_descs[field].name);
    pen_graph(p, row_number(cluster, F_level) ? STYLE_DIM : style, values, n, width);
    pen_printf(p, top_cell_style(cluster, field), " %5s", top_format_of(cluster, field).s);
    pen_text(p, STYLE_DIM, TEXT("/s"));
}

static void draw_space(struct pen p, struct row cluster, int width)
{
    int used = (int)((min(row_number(cluster, F_full), (uint64_t)THOUSANDTHS) * (uint64_t)width + THOUSANDTHS / 2) /
                     THOUSANDTHS);
    pen_text(&p, STYLE_BOLD, TEXT(" space "));
    pen_sign(&p, STYLE_BLUE, L'\u2588', '#', used);
    pen_sign(&p, STYLE_DIM, L'\u2591', '.', width - used);
    pen_printf(&p, top_cell_style(cluster, F_full), " %5s%% ", top_format_of(cluster, F_full).s);
    add_figure(&p, "  ", cluster, F_used, "");
    add_figure(&p, " of ", cluster, F_capacity, "");
    add_figure(&p, "  evict ", cluster, F_evict, "/s");
    add_figure(&p, "  inodes ", cluster, F_inodes, "");
    add_figure(&p, "  clients ", cluster, F_clients, "");
    add_figure(&p, "  leader RSS ", cluster, F_memory, "");
}

/* Draws the parts of the capacity. Returns false if the leader does not know them. */
static bool draw_parts(struct pen p, struct row cluster)
{
    add_figure(&p, " cached ", cluster, F_cached, "");
    add_figure(&p, "  pinned ", cluster, F_pinned, "");
    add_figure(&p, "  upload ", cluster, F_to_upload, "");
    add_figure(&p, "  scratch ", cluster, F_scratch, "");
    add_figure(&p, "  trash ", cluster, F_trash, "");
    add_figure(&p, "  free ", cluster, F_free, "");
    return p.x > 0;
}

static void draw_load(const struct top_ui *ui, struct canvas *c, struct row cluster)
{
    int half = min(c->width / 2 - 2, HALF_MAX), graph = max(half - HALF_WORDS, GRAPH_MIN);
    struct pen p = {c, 1, 0, half};
    add_trend(ui, &p, F_read, STYLE_GREEN, graph);
    add_figure(&p, "  hit ", cluster, F_hit, "%");
    p = pen_at(c, 1, half);
    add_trend(ui, &p, F_meta, STYLE_CYAN, graph);
    add_figure(&p, "  p99 ", cluster, F_p99, "");
    add_figure(&p, "  p50 ", cluster, F_p50, "");
    p = (struct pen){c, 2, 0, half};
    add_trend(ui, &p, F_write, STYLE_MAGENTA, graph);
    struct cell upload;
    add_figure(&p, "  unsaved ", cluster, row_find(cluster, F_to_upload, &upload) ? F_to_upload : F_dirty, "");
    add_figure(&p, " for ", cluster, F_oldest, "");
    p = pen_at(c, 2, half);
    add_trend(ui, &p, F_fetch, STYLE_YELLOW, graph);
    add_figure(&p, "  ", cluster, F_get, " GET");
    add_figure(&p, "  ", cluster, F_put, " PUT");
    add_figure(&p, "  cost ", cluster, F_cost, "/h");
    add_figure(&p, "  throttled ", cluster, F_throttled, "");
    draw_space(pen_at(c, 3, 0), cluster, graph);
}

static void draw_short_load(struct pen p, struct row cluster)
{
    add_figure(&p, " read ", cluster, F_read, "");
    add_figure(&p, " write ", cluster, F_write, "");
    add_figure(&p, " meta ", cluster, F_meta, "");
    add_figure(&p, " hit ", cluster, F_hit, "%");
    add_figure(&p, " space ", cluster, F_full, "%");
}

/* Shows the loss of the leader, or the worst problem. Returns false if there is neither. */
static bool draw_alarm(const struct top_ui *ui, struct pen p, struct row viewer, struct row cluster)
{
    struct text rest = top_frame(ui);
    struct row worst = {.kind = 0};
    struct cell silence;
    unsigned count = 0;
    if (row_find(viewer, F_silence, &silence)) {
        pen_printf(&p, STYLE_PLAIN, " %s %s, ", cluster.kind ? "leader lost" : "no leader for",
                   top_format(UNIT_MS, silence.number).s);
        pen_fit(&p, STYLE_PLAIN, row_text(viewer, F_text), p.end - p.x, false);
        pen_restyle(pen_at(p.canvas, p.y, 0), STYLE_RED | STYLE_BOLD | STYLE_REVERSE);
        return true;
    }
    for (struct row row; row_next(&rest, &row);)
        if (row.kind == ROW_EVENT && text_equal(row_text(row, F_state), TEXT("active")) && count++ == 0)
            worst = row;
    if (!count)
        return false;
    struct text code = row_text(worst, F_code), name = row_text(worst, F_name), text = row_text(worst, F_text);
    pen_printf(&p, top_cell_style(worst, F_code), " " TEXT_FMT, TEXT_ARG(code));
    if (name.n)
        pen_try(&p, STYLE_PLAIN, " " TEXT_FMT, TEXT_ARG(name));
    pen_try(&p, STYLE_PLAIN, ": " TEXT_FMT, TEXT_ARG(text));
    if (count > 1)
        pen_try(&p, STYLE_BOLD, " (and %u more)", count - 1);
    return true;
}

int top_header(const struct top_ui *ui, struct canvas *c, bool compact)
{
    struct row viewer = row_first(top_frame(ui), ROW_VIEWER), cluster = row_first(top_frame(ui), ROW_CLUSTER);
    int lines = compact || c->width < HALVES_FROM ? 2 : TOP_HEADER_LINES - 2;
    draw_title(ui, c, viewer, cluster);
    if (lines == 2)
        draw_short_load(pen_at(c, 1, 0), cluster);
    else
        draw_load(ui, c, cluster);
    if (lines > 2)
        lines += draw_parts(pen_at(c, lines, 0), cluster);
    return lines + draw_alarm(ui, pen_at(c, lines, 0), viewer, cluster);
}
