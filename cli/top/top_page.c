/* SPDX-License-Identifier: Apache-2.0 */
/* Draws the scrolling pages that replace the table in cv top: the detail of a row, help, and the output of an
 * action. */
#include "cli/top/top_ui.h"

#define FIGURE_WIDTH 40
#define LABEL_WIDTH  9

/* A page that is being drawn. Only its lines between `top` and `bottom` are on the screen. */
struct sheet {
    struct canvas *canvas;
    int top, bottom, y;
};

static struct pen next_line(struct sheet *s)
{
    int y = s->y++;
    return pen_at(s->canvas, y >= s->top && y < s->bottom ? y : -1, 1);
}

/* Draws text from the pen's position onwards, and wraps it at blanks where possible. */
static void add_wrapped(struct sheet *s, struct pen p, unsigned style, struct text text)
{
    for (int indent = min(p.x, s->canvas->width / 2);; p = next_line(s), p.x = indent) {
        struct pen trial = {p.canvas, -1, p.x, p.end};
        uint32_t n = pen_text(&trial, style, text);
        const char *blank = n < text.n ? memrchr(text.p, ' ', n + 1) : NULL;
        n = blank ? (uint32_t)(blank + 1 - text.p) : n;
        bool stuck = !n && p.x == indent;
        pen_text(&p, style, (struct text){text.p, n});
        text = (struct text){text.p + n, text.n - n};
        if (!text.n || stuck)
            return;
    }
}

static void add_lines(struct sheet *s, struct text text)
{
    while (text.n) {
        const char *end = memchr(text.p, '\n', text.n);
        uint32_t n = end ? (uint32_t)(end - text.p) : text.n;
        add_wrapped(s, next_line(s), STYLE_PLAIN, (struct text){text.p, n});
        n += end != NULL;
        text = (struct text){text.p + n, text.n - n};
    }
}

static void add_command(struct sheet *s, struct pen p, const struct cli *cli, const char *pattern, struct row row)
{
    struct buf words cleanup(buf_fini) = {}, line cleanup(buf_fini) = {};
    if (top_command(cli, pattern, row, &words) == 0)
        add_wrapped(s, p, STYLE_CYAN, top_command_line(&words, &line));
}

/* ---- detail ----------------------------------------------------------------------------------------------------- */

static const enum field in_order[] = {
#define CELL(number, name, unit, heading, meaning) F_##name,
#include "report/fields.def"
#undef CELL
};

/* Adds the text cells of a row. Short texts share a line. */
static void add_texts(struct sheet *s, struct row row)
{
    struct pen p = next_line(s);
    struct cell cell;
    for (size_t i = 0; i < array_size(in_order); i++) {
        const struct field_desc *f = &field_descs[in_order[i]];
        if ((!unit_is_text(f->unit) && f->unit != UNIT_ID) || !row_find(row, in_order[i], &cell))
            continue;
        const struct words id = top_format(UNIT_ID, cell.number);
        struct text text = cell.text.p ? cell.text : text_of(id.s);
        int width = canvas_measure(s->canvas, text);
        if (p.x > 1 && p.x + (int)strlen(f->name) + 1 + width > p.end)
            p = next_line(s);
        pen_printf(&p, STYLE_DIM, "%s ", f->name);
        add_wrapped(s, p, top_cell_style(row, cell.field) | STYLE_BOLD, text);
        p.x += width + 2;
    }
}

static void add_graphs(const struct top_ui *ui, struct sheet *s, struct row row)
{
    const enum field *graphs = ui->table->view->graphs;
    for (int g = 0; g < TOP_GRAPHS && graphs[g]; g++) {
        const struct field_desc *f = &field_descs[graphs[g]];
        struct pen p = next_line(s);
        pen_printf(&p, STYLE_BOLD, "%-*s", LABEL_WIDTH, f->heading);
        int width = min(p.end - p.x - (int)sizeof(" 1.00ms  peak 1.00ms"), TOP_POINTS);
        uint64_t peak = pen_graph(&p, g % 2 ? STYLE_CYAN : STYLE_GREEN, ui->graphs[g], TOP_POINTS, width);
        pen_printf(&p, top_cell_style(row, graphs[g]), " %6s", top_format_of(row, graphs[g]).s);
        if (width > 0)
            pen_printf(&p, STYLE_DIM, "  peak %s", top_format(f->unit, peak).s);
    }
}

static void add_figures(struct sheet *s, struct row row)
{
    int across = max(s->canvas->width / FIGURE_WIDTH, 1), n = 0;
    struct pen p = next_line(s);
    struct cell cell;
    for (size_t i = 0; i < array_size(in_order); i++) {
        const struct field_desc *f = &field_descs[in_order[i]];
        if (f->unit < UNIT_NUMBER || !row_find(row, in_order[i], &cell))
            continue;
        const char *unit = f->unit == UNIT_SHARE                                  ? "%"
                           : f->unit == UNIT_PER_S || f->unit == UNIT_BYTES_PER_S ? "/s"
                                                                                  : "";
        if (n % across == 0)
            p = next_line(s);
        p.x = n++ % across * FIGURE_WIDTH;
        p.end = p.x + FIGURE_WIDTH;
        pen_printf(&p, top_cell_style(row, cell.field), "%*s%s ", LABEL_WIDTH - (int)strlen(unit),
                   top_format(f->unit, cell.number).s, unit);
        pen_text(&p, STYLE_DIM, text_of(f->meaning));
    }
}

static void add_actions(const struct top_ui *ui, struct sheet *s, struct row row)
{
    const struct top_action *a;
    for (int n = 0; (a = top_view_action(ui->table->view, row, n)); n++) {
        bool locked = a->changes && !ui->writable;
        s->y += n == 0;
        struct pen p = next_line(s);
        pen_printf(&p, locked ? STYLE_DIM : STYLE_BOLD, "[%d] ", n + 1);
        pen_printf(&p, locked ? STYLE_DIM : STYLE_PLAIN, "%s%s ", a->label, locked ? " (--rw)" : "");
        p.x = max(p.x, min(FIGURE_WIDTH + 1, p.end / 2));
        add_command(s, p, NULL, a->command, row);
    }
}

static void add_same_as(const struct top_ui *ui, struct sheet *s, struct row row)
{
    struct pen p = next_line(s);
    pen_text(&p, STYLE_DIM, TEXT("same as: "));
    add_command(s, p, ui->cli, ui->table->view->same_as, row);
}

static void add_detail(const struct top_ui *ui, struct sheet *s)
{
    struct sheet foot = {s->canvas};
    struct row row;
    if (!top_detail_row(ui, &row))
        return add_lines(s, TEXT("This row is not there at this time. [ steps back."));
    add_same_as(ui, &foot, row); /* this call only counts the lines */
    int foot_top = max(s->bottom - foot.y, (s->top + s->bottom + 1) / 2);
    add_same_as(ui, &(struct sheet){s->canvas, foot_top, s->bottom, foot_top}, row);
    s->bottom = foot_top;
    add_texts(s, row);
    add_graphs(ui, s, row);
    add_actions(ui, s, row);
    add_figures(s, row);
}

/* ---- help and output -------------------------------------------------------------------------------------------- */

static void add_help(const struct top_ui *ui, struct sheet *s)
{
    add_lines(s, TEXT("1-8 Tab  choose a view; e: events\n"
                      "Up Down  choose a row; also PgUp, PgDn, Home, End, j, k\n"
                      "Enter    detail of the row, and its actions; w: cv why\n"
                      "< > F6   sort by the previous or next column; i: invert the order\n"
                      "/ F3     search; n: next match\n"
                      "\\ F4     filter: all words must occur, and no !word\n"
                      "Space    freeze or continue; frames are still collected\n"
                      "[ ]      one frame back or forward; { }: one minute\n"
                      "+ -      longer or shorter interval; of a replay: faster or slower\n"
                      "r        record to a file, with the last ten minutes\n"
                      "d        dump this frame to a file, as JSON\n"
                      "Esc q    go back; q: quit\n\n"));
    for (const struct top_column *c = ui->table->columns; c->field; c++) {
        struct pen p = next_line(s);
        pen_printf(&p, STYLE_BOLD, "%-*s ", LABEL_WIDTH - 1, top_column_heading(c));
        add_wrapped(s, p, STYLE_PLAIN, text_of(field_descs[c->field].meaning));
    }
}

static void add_output(const struct top_ui *ui, struct sheet *s)
{
    const struct top_child *c = &ui->action;
    struct buf line cleanup(buf_fini) = {};
    struct pen p = next_line(s);
    pen_text(&p, STYLE_DIM, TEXT("$ "));
    add_wrapped(s, p, STYLE_CYAN | STYLE_BOLD, top_command_line(&c->words, &line));
    if (ui->prompt == PROMPT_CONFIRM)
        return add_lines(s, TEXT("This command changes the cluster."));
    add_lines(s, (struct text){(const char *)c->output.p, (uint32_t)c->output.n});
    p = next_line(s);
    if (c->pid)
        pen_text(&p, STYLE_YELLOW, TEXT("running; Esc interrupts it"));
    else
        pen_printf(&p, c->status ? STYLE_RED : STYLE_GREEN, "exit status %d", c->status);
}

static void add_page(const struct top_ui *ui, struct sheet *s)
{
    if (ui->page == PAGE_DETAIL)
        add_detail(ui, s);
    else if (ui->page == PAGE_HELP)
        add_help(ui, s);
    else
        add_output(ui, s);
}

int top_page(struct top_ui *ui, struct canvas *c, int top, int bottom)
{
    struct canvas nowhere = {.width = c->width, .ascii = c->ascii};
    struct sheet trial = {&nowhere, top, bottom, top};
    add_page(ui, &trial);
    int hidden = max(trial.y - trial.bottom, 0);
    ui->scroll = max(min(ui->scroll, hidden), 0);
    add_page(ui, &(struct sheet){c, top, bottom, top - ui->scroll});
    return hidden - ui->scroll;
}
