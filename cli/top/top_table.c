/* SPDX-License-Identifier: Apache-2.0 */
/* Filters, sorts and lays out the rows of one view of cv top (top_table.h). */
#include "cli/top/top_table.h"

#include "base/array.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "base/hash.h"

#define TEXT_WIDTH  15 /* text columns shrink to this width before any column is dropped */
#define STORY_WIDTH 28 /* like TEXT_WIDTH, for the view's main text */
#define SLOW_NS     (10 * NS_PER_MS)
#define SLOWER_NS   (100 * NS_PER_MS)
#define COLD_SHARE  900

void top_table_init(struct top_table *t, const struct top_view *view)
{
    *t = (struct top_table){.view = view, .sort = view->sort};
    memcpy(t->columns, view->columns, sizeof(t->columns));
}

void top_table_fini(struct top_table *t)
{
    free(take(t->lines));
}

/* ---- filtering and sorting -------------------------------------------------------------------------------------- */

uint64_t top_row_key(struct row row)
{
    uint64_t key = 0;
    for (struct cell c; cell_next(&row.cells, &c);)
        if (c.field == F_id || c.field == F_inode)
            return hash_u64(c.number) | 1;
        else if (c.text.n && (c.field == F_job || c.field == F_layer || c.field == F_name || c.field == F_code))
            key = hash_bytes(key, c.text.p, c.text.n);
    return key | 1;
}

static bool contains(struct text text, struct text word)
{
    for (uint32_t at = 0; at + word.n <= text.n; at++)
        if ((text.p[at] | ' ') == (word.p[0] | ' ') && strncasecmp(text.p + at, word.p, word.n) == 0)
            return true;
    return false;
}

/* Returns whether the word occurs in the row. An identifier matches only as a whole, since its digits would match by
 * chance. */
static bool has_word(struct row row, struct text word)
{
    for (struct cell c; cell_next(&row.cells, &c);) {
        if (contains(c.text, word))
            return true;
        if (c.field != F_pid && c.field != F_inode && c.field != F_id)
            continue;
        const struct words number = top_format(field_descs[c.field].unit, c.number);
        if (text_equal(text_of(number.s), word))
            return true;
    }
    return false;
}

bool top_row_matches(struct row row, const char *pattern)
{
    for (const char *p = pattern; *p; p += *p == ' ') {
        bool unwanted = *p == '!';
        struct text word = {p + unwanted, (uint32_t)strcspn(p + unwanted, " ")};
        if (word.n && has_word(row, word) == unwanted)
            return false;
        p = word.p + word.n;
    }
    return true;
}

static int higher_first(uint64_t a, uint64_t b)
{
    return (a < b) - (a > b);
}

static bool is_problem(const struct top_line *line)
{
    return line->row.kind == ROW_EVENT && text_equal(row_text(line->row, F_kind), TEXT("health"));
}

static int compare_lines(const void *left, const void *right, void *table)
{
    const struct top_line *a = left, *b = right;
    const struct top_table *t = table;
    if (a->by.field != b->by.field)
        return a->by.field ? -1 : 1;
    int order = text_compare(a->by.text, b->by.text);
    order = order ? order : higher_first(a->by.number, b->by.number);
    if (order)
        return t->reversed ? -order : order;
    if (is_problem(a) || is_problem(b)) /* keep the frame's order, which has problems first, by severity */
        return (a->row.cells.p > b->row.cells.p) - (a->row.cells.p < b->row.cells.p);
    order = higher_first(a->ops, b->ops);
    order = order ? order : text_compare(a->name, b->name);
    return order ? order : higher_first(a->key, b->key);
}

static void add_line(struct top_table *t, struct row row)
{
    if (array_reserve(&t->lines, &t->capacity, t->count + 1, 64) < 0)
        return;
    struct top_line *line = &t->lines[t->count++];
    *line =
        (struct top_line){row, .name = row_text(row, F_name), .key = top_row_key(row), .ops = row_number(row, F_ops)};
    (void)row_find(row, t->sort, &line->by);
}

void top_table_fill(struct top_table *t, struct text frame)
{
    t->count = t->unfiltered = 0;
    for (struct row row; row_next(&frame, &row);) {
        t->unfiltered += row.kind == t->view->kind;
        if (row.kind == t->view->kind && top_row_matches(row, t->filter))
            add_line(t, row);
    }
    if (t->count)
        qsort_r(t->lines, t->count, sizeof(*t->lines), compare_lines, t);
    t->cursor = t->selected && t->count ? min(t->cursor, t->count - 1) : 0;
    if (t->count && t->lines[t->cursor].key == t->selected)
        return;
    for (uint32_t i = 0; i < t->count; i++)
        if (t->lines[i].key == t->selected)
            t->cursor = i;
}

void top_table_select(struct top_table *t, int64_t line)
{
    t->cursor = (uint32_t)max(min(line, (int64_t)t->count - 1), (int64_t)0);
    t->selected = t->count && line >= 0 ? t->lines[t->cursor].key : 0;
}

/* ---- widths ----------------------------------------------------------------------------------------------------- */

static void measure(struct top_table *t, const struct canvas *c)
{
    int widest[FIELDS_MAX] = {};
    uint64_t highest[FIELDS_MAX] = {};
    for (uint32_t i = 0; i < t->count; i++) {
        struct text cells = t->lines[i].row.cells;
        for (struct cell cell; cell_next(&cells, &cell);)
            if (cell.text.n)
                widest[cell.field] = max(widest[cell.field], canvas_measure(c, cell.text));
            else
                highest[cell.field] = max(highest[cell.field], cell.number);
    }
    for (int i = 0; t->columns[i].field; i++) {
        enum field f = t->columns[i].field;
        enum unit unit = field_descs[f].unit;
        int width = max(widest[f], max(unit_width(unit), (int)strlen(top_format(unit, highest[f]).s)));
        if (unit == UNIT_MS && highest[f] >= 60 * 1000ull) /* a shorter time may need more characters */
            width = max(width, (int)strlen("59m59s"));
        int heading = (int)strlen(top_column_heading(&t->columns[i])) + (f == t->sort && !t->unmarked);
        t->widest[i] = max(t->widest[i], max(width, heading));
    }
}

static int rank_of(const struct top_table *t, int i)
{
    return t->sorted_by_user && t->columns[i].field == t->sort ? 0 : t->columns[i].rank;
}

static int least_width(const struct top_table *t, int i, int width)
{
    enum field f = t->columns[i].field;
    int enough = f == F_code || (t->columns[i].rank == 0 && f != F_name) ? STORY_WIDTH : TEXT_WIDTH;
    return unit_is_text(field_descs[f].unit) ? min(t->widest[i], min(enough, width * 2 / 5 + 1)) : t->widest[i];
}

/* Distributes the spare width round-robin among the columns that need more. Returns the remainder. */
static int widen(struct top_table *t, int left)
{
    for (int before = 0; left > 0 && left != before;) {
        before = left;
        for (int i = 0; left > 0 && t->columns[i].field; i++)
            if (t->widths[i] && t->widths[i] < t->widest[i]) {
                t->widths[i]++;
                left--;
            }
    }
    return left;
}

int top_table_lay_out(struct top_table *t, const struct canvas *c, int width)
{
    int left = width, shown = 0;
    bool full = false;
    measure(t, c);
    memset(t->widths, 0, sizeof(t->widths));
    for (int rank = 0; rank <= TOP_COLUMNS_MAX && !full; rank++)
        for (int i = 0; t->columns[i].field && !full; i++) {
            int need = least_width(t, i, width);
            if (rank_of(t, i) != rank || (full = rank && need + 1 > left))
                continue;
            t->widths[i] = need;
            left -= need + 1;
            shown++;
        }
    left = widen(t, left);
    t->gap = left >= shown ? 2 : 1;
    return width - left + (t->gap - 1) * shown;
}

/* ---- drawing ---------------------------------------------------------------------------------------------------- */

unsigned top_level_style(uint64_t level)
{
    static const unsigned styles[] = {STYLE_GREEN, STYLE_DIM, STYLE_YELLOW | STYLE_BOLD, STYLE_RED | STYLE_BOLD};
    return styles[min(level, (uint64_t)LEVEL_BAD)];
}

static unsigned number_style(enum field field, uint64_t n)
{
    enum unit unit = field_descs[field].unit;
    if (field == F_hit)
        return n < COLD_SHARE ? STYLE_YELLOW : STYLE_PLAIN;
    if (!n || (unit == UNIT_MS && n < 1000))
        return STYLE_DIM;
    if (field == F_errors || field == F_damaged || field == F_failed || field == F_throttled)
        return STYLE_RED | STYLE_BOLD;
    if (unit == UNIT_NS && field != F_busy && field != F_total)
        return n >= SLOWER_NS ? STYLE_RED : n >= SLOW_NS ? STYLE_YELLOW : STYLE_PLAIN;
    if (unit == UNIT_BYTES_PER_S)
        return n >> 30 ? STYLE_GREEN | STYLE_BOLD : n >> 20 ? STYLE_CYAN : STYLE_PLAIN;
    return STYLE_PLAIN;
}

unsigned top_cell_style(struct row row, enum field field)
{
    uint64_t level = row_number(row, F_level);
    struct cell cell;
    if (field == F_state || field == F_code)
        return top_level_style(level);
    if (level == LEVEL_STALE || text_equal(row_text(row, F_state), TEXT("LOST")) || !row_find(row, field, &cell))
        return STYLE_DIM;
    return cell.text.p ? STYLE_PLAIN : number_style(field, cell.number);
}

void top_table_draw_heading(const struct top_table *t, struct pen p)
{
    p.x++;
    for (int i = 0; t->columns[i].field; i++) {
        const char *heading = top_column_heading(&t->columns[i]);
        bool text = unit_is_text(field_descs[t->columns[i].field].unit), up = text != t->reversed;
        bool marked = t->columns[i].field == t->sort && !t->unmarked;
        unsigned style = STYLE_BOLD | (marked ? STYLE_CYAN : 0);
        if (!t->widths[i])
            continue;
        struct pen cell = {p.canvas, p.y, p.x, p.x + t->widths[i]};
        cell.x += text ? 0 : t->widths[i] - (int)strlen(heading) - marked;
        pen_text(&cell, style, text_of(heading));
        pen_sign(&cell, style, up ? L'\u25b2' : L'\u25bc', up ? '^' : 'v', marked);
        p.x += t->widths[i] + t->gap;
    }
}

void top_table_draw_row(const struct top_table *t, struct row row, struct pen p)
{
    p.x++;
    for (int i = 0; t->columns[i].field; i++) {
        enum field f = t->columns[i].field;
        enum unit unit = field_descs[f].unit;
        if (!t->widths[i])
            continue;
        struct text text = row_text(row, f);
        if (unit_is_text(unit))
            pen_fit(&p, top_cell_style(row, f), text.n ? text : TEXT("-"), t->widths[i], unit == UNIT_PATH);
        else
            pen_printf(&p, top_cell_style(row, f), "%*s", t->widths[i], top_format_of(row, f).s);
        p.x += t->gap;
    }
}

int top_table_print(struct top_table *t, struct canvas *c, int width, bool colour)
{
    t->unmarked = true;
    width = top_table_lay_out(t, c, width);
    for (uint32_t i = 0; i <= t->count; i++) {
        int r = canvas_reset(c, width, 1);
        if (r < 0)
            return r;
        if (i == 0)
            top_table_draw_heading(t, pen_at(c, 0, 0));
        else
            top_table_draw_row(t, t->lines[i - 1].row, pen_at(c, 0, 0));
        canvas_print(c, 1, colour, stdout);
    }
    return 0;
}
