/* SPDX-License-Identifier: Apache-2.0 */
/* Writes and reads the compact rows and cells of load reports and of cv top's view (rows.h). */
#include "report/rows.h"

#include "base/bytes.h"
#include "base/cleanup.h"
#include "base/clock.h"

#define HEAD_BYTES 3
#define RATE_MAX   1e15 /* caps a rate, so that sums of many rates fit into 64 bits */

const struct field_desc field_descs[FIELDS_MAX] = {
#define CELL(number, name, unit, heading, meaning) [number] = {#name, heading, meaning, UNIT_##unit},
#include "report/fields.def"
#undef CELL
};

uint64_t field_rate(enum field field, uint64_t amount, uint64_t span_ns)
{
    double scale = field_descs[field].unit == UNIT_PER_S ? THOUSANDTHS : 1;
    return span_ns ? (uint64_t)min((double)amount * scale * (double)NS_PER_S / (double)span_ns, RATE_MAX) : 0;
}

uint64_t field_share(uint64_t part, uint64_t whole)
{
    uint64_t halves = whole ? (uint64_t)((double)min(part, whole) * 2 * THOUSANDTHS / (double)whole) : 0;
    return (halves + 1) / 2;
}

/* ---- writing ---- */

void rows_fini(struct rows *w)
{
    buf_fini(&w->bytes);
    *w = (struct rows){.cells_at = 0};
}

void rows_clear(struct rows *w)
{
    w->bytes.n = w->cells_at = 0;
}

struct text rows_bytes(const struct rows *w)
{
    return (struct text){(const char *)w->bytes.p, (uint32_t)w->bytes.n};
}

void rows_add(struct rows *w, enum row_kind kind)
{
    const uint8_t head[HEAD_BYTES] = {(uint8_t)kind};
    w->cells_at = buf_append(&w->bytes, head, sizeof(head)) < 0 ? 0 : w->bytes.n;
}

/* Returns space for up to n more bytes of the last row, or NULL. */
static uint8_t *reserve(struct rows *w, size_t n)
{
    if (!w->cells_at || w->bytes.n - w->cells_at + n > UINT16_MAX)
        return NULL;
    return w->bytes.capacity - w->bytes.n < n && buf_reserve(&w->bytes, n) < 0 ? NULL : w->bytes.p + w->bytes.n;
}

static void end_at(struct rows *w, const uint8_t *end)
{
    w->bytes.n = (size_t)(end - w->bytes.p);
    put_le16(w->bytes.p + w->cells_at - sizeof(uint16_t), (uint16_t)(w->bytes.n - w->cells_at));
}

void rows_number(struct rows *w, enum field field, uint64_t number)
{
    uint8_t *p = reserve(w, 1 + VARINT_BYTES_MAX);
    if (!p)
        return;
    *p = (uint8_t)(field * 2);
    end_at(w, varint_put(p + 1, number));
}

void rows_text(struct rows *w, enum field field, struct text text)
{
    uint32_t n = min(text.n, (uint32_t)CELL_TEXT_MAX);
    uint8_t *p = n ? reserve(w, 1 + VARINT_BYTES_MAX + n) : NULL;
    if (!p)
        return;
    *p = (uint8_t)(field * 2 + 1);
    end_at(w, mempcpy(varint_put(p + 1, n), text.p, n));
}

void rows_cell(struct rows *w, const struct cell *cell)
{
    if (cell->text.p)
        rows_text(w, cell->field, cell->text);
    else
        rows_number(w, cell->field, cell->number);
}

void rows_cells(struct rows *w, struct text cells)
{
    uint8_t *p = cells.n ? reserve(w, cells.n) : NULL;
    if (p)
        end_at(w, mempcpy(p, cells.p, cells.n));
}

void rows_append(struct rows *w, struct text rows)
{
    if (rows.n)
        (void)buf_append(&w->bytes, rows.p, rows.n);
    w->cells_at = 0;
}

/* ---- reading ---- */

bool row_next(struct text *rest, struct row *ret)
{
    if (rest->n < HEAD_BYTES)
        return false;
    uint32_t n = get_le16(rest->p + 1);
    if (n > rest->n - HEAD_BYTES)
        return false;
    *ret = (struct row){(uint8_t)rest->p[0], {rest->p + HEAD_BYTES, n}};
    *rest = (struct text){rest->p + HEAD_BYTES + n, rest->n - HEAD_BYTES - n};
    return true;
}

static inline bool take_cell(struct text *rest, struct cell *ret)
{
    if (!rest->n)
        return false;
    uint8_t tag = (uint8_t)rest->p[0];
    struct text after = {rest->p + 1, rest->n - 1};
    uint64_t value;
    if (!varint_take(&after, &value) || (tag & 1 && value > after.n))
        return false;
    uint32_t n = tag & 1 ? (uint32_t)value : 0;
    *ret = (struct cell){(enum field)(tag / 2), tag & 1 ? 0 : value, {tag & 1 ? after.p : NULL, n}};
    *rest = (struct text){after.p + n, after.n - n};
    return true;
}

bool cell_next(struct text *rest, struct cell *ret)
{
    return take_cell(rest, ret);
}

struct row row_first(struct text rows, enum row_kind kind)
{
    for (struct row row; row_next(&rows, &row);)
        if (row.kind == kind)
            return row;
    return (struct row){.kind = 0};
}

bool row_find(struct row row, enum field field, struct cell *ret)
{
    for (struct cell cell; take_cell(&row.cells, &cell);)
        if (cell.field == field) {
            *ret = cell;
            return true;
        }
    return false;
}

uint64_t row_number(struct row row, enum field field)
{
    struct cell cell;
    return row_find(row, field, &cell) ? cell.number : 0;
}

struct text row_text(struct row row, enum field field)
{
    struct cell cell;
    return row_find(row, field, &cell) && cell.text.p ? cell.text : TEXT("");
}
