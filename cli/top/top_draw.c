/* SPDX-License-Identifier: Apache-2.0 */
/* Draws the screen of cv top: the header, the tabs, a table or a page, and the footer. A small terminal gets a short
 * header, then fewer columns. */
#include "cli/top/top_ui.h"

#define WIDTH_MIN        20
#define HEIGHT_MIN       7
#define FULL_HEADER_FROM 16 /* a terminal with at least this many lines gets the full header */
#define ALL_TABS_FROM    80 /* a terminal with at least this many columns shows all tabs */

/* Returns whether a row of this kind shows trouble. Past events do not count as trouble. */
static bool has_trouble(struct text frame, enum row_kind kind)
{
    for (struct row row; row_next(&frame, &row);)
        if (row.kind == kind && row_number(row, F_level) == LEVEL_BAD && row_text(row, F_state).n)
            return true;
    return false;
}

static void draw_tabs(const struct top_ui *ui, struct pen p)
{
    for (int v = 0; v < VIEWS; v++) {
        bool current = ui->table == &ui->tables[v], trouble = has_trouble(top_frame(ui), top_views[v].kind);
        unsigned style = (trouble ? STYLE_RED : current ? STYLE_CYAN : 0) | (current ? STYLE_REVERSE | STYLE_BOLD : 0);
        pen_printf(&p, style, "%c%d", current ? '[' : ' ', v + 1);
        if (current || p.end >= ALL_TABS_FROM)
            pen_printf(&p, style, "%c%s", trouble ? '!' : ' ', top_views[v].title);
        else if (trouble)
            pen_text(&p, style, TEXT("!"));
        if (current)
            pen_text(&p, style, TEXT("]"));
        else if (ui->table == &ui->tables[v + 1])
            p.x++;
    }
    p.x++;
    pen_sign(&p, STYLE_DIM, L'\u2500', '-', p.end - p.x);
}

static const char *why_empty(const struct top_ui *ui)
{
    struct row cluster = row_first(top_frame(ui), ROW_CLUSTER);
    if (!cluster.kind)
        return "Waiting for the leader.";
    if (ui->table->unfiltered)
        return "No row matches the filter. Esc clears it.";
    if (ui->table->view->kind == ROW_HOT && row_number(cluster, F_restricted))
        return "Only administrators see the names of files.";
    return ui->table->view->empty;
}

static void draw_table(struct top_ui *ui, struct canvas *c, int top)
{
    struct top_table *t = ui->table;
    uint32_t lines = (uint32_t)ui->page_lines;
    if (ui->frozen) /* while the display is paused, fit the widths to each frame */
        memset(t->widest, 0, sizeof(t->widest));
    top_table_lay_out(t, c, c->width);
    top_table_draw_heading(t, pen_at(c, top++, 0));
    t->first = min(min(t->first, t->cursor), t->count - min(lines, t->count));
    if (t->cursor >= t->first + lines)
        t->first = t->cursor + 1 - lines;
    for (uint32_t i = t->first; i < min(t->first + lines, t->count); i++) {
        struct pen p = pen_at(c, top++, 0);
        top_table_draw_row(t, t->lines[i].row, p);
        if (i != t->cursor)
            continue;
        if (t->selected)
            pen_restyle(p, STYLE_REVERSE | (row_number(t->lines[i].row, F_level) == LEVEL_BAD ? STYLE_RED : 0));
        pen_text(&p, STYLE_BOLD, TEXT(">"));
    }
    if (!t->count) {
        struct pen p = pen_at(c, top, 1);
        pen_fit(&p, STYLE_DIM, text_of(why_empty(ui)), c->width - 1, false);
    }
}

static void draw_hints(const struct top_ui *ui, struct pen p)
{
    static const char *const hints[][12] = {
        [PAGE_TABLE] = {"? help", "q quit", "Enter detail", "/ search", "\\ filter", "<> sort", "Space freeze",
                        "[] step", "r record", "w why", "d dump"},
        [PAGE_DETAIL] = {"Esc back", "1-9 action", "Up/Down scroll", "Space freeze", "[] step"},
        [PAGE_HELP] = {"Esc back", "Up/Down scroll"},
        [PAGE_OUTPUT] = {"Esc back", "Up/Down scroll"},
    };
    if (ui->page == PAGE_TABLE && ui->table->filter[0])
        pen_printf(&p, STYLE_YELLOW | STYLE_BOLD, "filter: %s  ", ui->table->filter);
    for (const char *const *hint = hints[ui->page]; *hint && p.x + (int)strlen(*hint) <= p.end; hint++) {
        uint32_t key = pen_text(&p, STYLE_BOLD, (struct text){*hint, (uint32_t)strcspn(*hint, " ")});
        pen_printf(&p, STYLE_DIM, "%s  ", *hint + key);
    }
}

static void draw_footer(const struct top_ui *ui, struct pen p, int lines_below)
{
    static const char *const prompts[] = {
        [PROMPT_FILTER] = "filter: ", [PROMPT_SEARCH] = "search: ", [PROMPT_CONFIRM] = "type yes to run it: "};
    struct words place = {""};
    if (ui->prompt) {
        pen_text(&p, STYLE_YELLOW | STYLE_BOLD, text_of(prompts[ui->prompt]));
        int width = min(canvas_measure(p.canvas, text_of(ui->typed)), p.end - p.x - 1);
        pen_fit(&p, STYLE_PLAIN, text_of(ui->typed), width, true);
        pen_text(&p, STYLE_REVERSE, TEXT(" "));
        p.x++;
    }
    if (ui->prompt || ui->notice[0])
        return pen_fit(&p, STYLE_YELLOW | STYLE_BOLD, text_of(ui->notice), p.end - p.x, false);
    if (lines_below)
        snprintf(place.s, sizeof(place.s), " %d more", lines_below);
    else if (ui->page == PAGE_TABLE && ui->table->count > (uint32_t)ui->page_lines)
        snprintf(place.s, sizeof(place.s), " %u/%u", ui->table->cursor + 1, ui->table->count);
    p.end -= (int)strlen(place.s);
    draw_hints(ui, p);
    p = pen_at(p.canvas, p.y, p.end);
    pen_text(&p, STYLE_PLAIN, text_of(place.s));
}

void top_draw(struct top_ui *ui, struct canvas *c)
{
    if (c->width < WIDTH_MIN || c->height < HEIGHT_MIN) {
        struct pen p = pen_at(c, 0, 0);
        if (!pen_try(&p, STYLE_BOLD, "terminal too small: need %dx%d", WIDTH_MIN, HEIGHT_MIN))
            pen_printf(&p, STYLE_BOLD, "need %dx%d", WIDTH_MIN, HEIGHT_MIN);
        return;
    }
    bool compact = c->height < (ui->page == PAGE_TABLE ? FULL_HEADER_FROM : 2 * FULL_HEADER_FROM);
    int top = top_header(ui, c, compact), bottom = c->height - 1, lines_below = 0;
    draw_tabs(ui, pen_at(c, top++, 0));
    ui->page_lines = bottom - top - 1;
    if (ui->page == PAGE_TABLE)
        draw_table(ui, c, top);
    else
        lines_below = top_page(ui, c, top, bottom);
    draw_footer(ui, pen_at(c, bottom, 1), lines_below);
}
