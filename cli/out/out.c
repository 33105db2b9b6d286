/* SPDX-License-Identifier: Apache-2.0 */
/* Stores the tables and records that commands print, as unformatted cells (out.h). A streaming table (out_flow())
 * prints and frees its cells FLOW_ROWS rows at a time. */
#include "cli/out/out.h"

#include <assert.h>
#include <errno.h>

#include "base/array.h"
#include "cli/out/out_internal.h"
#include "conf/json.h"

#define FLOW_ROWS 1000u /* the first batch also determines the column widths */

int out_form_parse(const char *name, enum out_form *ret)
{
    static const char *const names[] = {"table", "wide", "json", "yaml"};
    for (size_t i = 0; i < array_size(names); i++)
        if (strcmp(names[i], name) == 0) {
            *ret = (enum out_form)i;
            return 0;
        }
    return -EINVAL;
}

bool out_is_utf8(const char *s)
{
    for (const unsigned char *p = (const unsigned char *)s; *p;) {
        size_t n = utf8_length(p);
        if (n == 0)
            return false;
        p += n;
    }
    return true;
}

/* ---- construction ----------------------------------------------------------------------------------------------- */

struct out *out_table(const struct out_column *columns, uint32_t n)
{
    struct out *o = calloc(1, sizeof(*o));
    if (o) {
        o->columns = columns;
        o->n_columns = n;
    }
    return o;
}

struct out *out_record(const struct out_column *columns, uint32_t n)
{
    struct out *o = out_table(columns, n);
    if (o)
        o->record = true;
    return o;
}

static void forget_cells(struct out *o)
{
    for (uint32_t i = 0; i < o->n; i++)
        if (o->cells[i].kind == CELL_JSON)
            json_decref(o->cells[i].json);
    o->n = 0;
    o->texts.n = 0;
}

struct out *out_free(struct out *o)
{
    if (!o)
        return NULL;
    forget_cells(o);
    free(o->cells);
    buf_fini(&o->texts);
    for (uint32_t i = 0; i < o->n_children; i++)
        out_free(o->children[i].out);
    free(o->children);
    free(o->widths);
    out_sheet_fini(&o->sheet);
    free(o);
    return NULL;
}

/* ---- streaming -------------------------------------------------------------------------------------------------- */

void out_flow(struct out *o, FILE *to, enum out_form form, bool colour)
{
    if (!o)
        return;
    assert(!o->record && !o->n);
    o->flows = true;
    o->form = form;
    o->colours = colour;
    o->sheet.to = to;
    o->widths = calloc(o->n_columns, sizeof(*o->widths));
    o->broken |= !o->widths;
}

static void print_rows(struct out *o)
{
    if (o->form == OUT_AS_JSON || o->form == OUT_AS_YAML) {
        out_scripts_rows(o, &o->sheet, o->form, o->begun);
    } else {
        if (!o->begun) {
            out_people_widths(o, o->widths);
            out_people_headings(o, &o->sheet, o->form, o->colours, o->widths);
        }
        out_people_rows(o, &o->sheet, o->form, o->colours, o->widths);
    }
    o->begun |= o->n > 0;
    forget_cells(o);
}

static int print_end(struct out *o)
{
    bool scripts = o->form == OUT_AS_JSON || o->form == OUT_AS_YAML;
    if (o->n || !scripts) /* people get the headings even for a table without rows */
        print_rows(o);
    if (scripts)
        out_scripts_end(&o->sheet, o->form, o->begun);
    return out_sheet_flush(&o->sheet);
}

int out_error(const struct out *o)
{
    return !o || o->broken ? -ENOMEM : o->sheet.error;
}

bool out_begun(const struct out *o)
{
    return o && o->begun;
}

/* ---- cells ------------------------------------------------------------------------------------------------------ */

/* Returns whether the next column has this type. After a failed allocation cells are missing, so any type passes. */
static bool is_next(const struct out *o, enum out_type type)
{
    return !o || o->broken || o->columns[o->n % o->n_columns].type == type;
}

/* Adds a cell, with its text if there is one. Returns NULL without memory. */
static struct cell *add_cell(struct out *o, enum cell_kind kind, const char *text)
{
    if (!o || o->broken)
        return NULL;
    /* Print a full batch only when the next cell arrives. Until then, its last cell may still get a colour. */
    if (o->flows && o->n == FLOW_ROWS * o->n_columns)
        print_rows(o);
    int r = array_reserve(&o->cells, &o->capacity, o->n + 1, 64);
    size_t at = o->texts.n;
    if (r < 0 || at > UINT32_MAX || (text && buf_append(&o->texts, text, strlen(text) + 1) < 0)) {
        o->broken = true;
        return NULL;
    }
    assert(!o->record || o->n < o->n_columns);
    o->cells[o->n] = (struct cell){.kind = kind, .text = (uint32_t)at};
    return &o->cells[o->n++];
}

void out_text(struct out *o, const char *value)
{
    assert(!value || is_next(o, OUT_TEXT));
    add_cell(o, value ? CELL_TEXT : CELL_NOTHING, value);
}

void out_json(struct out *o, const char *shown, json_t *value)
{
    assert(is_next(o, OUT_JSON));
    struct cell *c = value ? add_cell(o, CELL_JSON, shown) : NULL;
    if (c)
        c->json = value;
    else
        json_decref(value);
    if (o && !value)
        o->broken = true; /* the value could not be allocated */
}

void out_text_of(struct out *o, struct text value)
{
    char s[4400];
    snprintf(s, sizeof(s), TEXT_FMT, TEXT_ARG(value));
    out_text(o, value.n ? s : NULL);
}

void out_id(struct out *o, uint64_t id)
{
    char s[32];
    snprintf(s, sizeof(s), "%016llx", (unsigned long long)id);
    out_text(o, id ? s : NULL);
}

void out_number(struct out *o, uint64_t value)
{
    assert(!o || o->broken || (!is_next(o, OUT_TEXT) && !is_next(o, OUT_JSON)));
    struct cell *c = add_cell(o, CELL_NUMBER, NULL);
    if (c)
        c->number = value;
}

void out_colour(struct out *o, enum out_colour colour)
{
    if (o && o->n)
        o->cells[o->n - 1].colour = (uint8_t)colour;
}

void out_nest(struct out *o, const char *name, struct out *child)
{
    struct out_child *children = o && child ? realloc(o->children, (o->n_children + 1) * sizeof(*children)) : NULL;
    if (!children) {
        if (o)
            o->broken = true;
        out_free(child);
        return;
    }
    assert(o->record);
    o->children = children;
    o->children[o->n_children++] = (struct out_child){.name = name, .out = child};
}

/* ---- printing --------------------------------------------------------------------------------------------------- */

static bool is_broken(const struct out *o)
{
    if (!o || o->broken)
        return true;
    for (uint32_t i = 0; i < o->n_children; i++)
        if (is_broken(o->children[i].out))
            return true;
    return false;
}

int out_print(struct out *o, FILE *to, enum out_form form, bool colour)
{
    if (is_broken(o)) {
        if (out_begun(o)) /* complete the document that is already on the stream */
            (void)print_end(o);
        return -ENOMEM;
    }
    assert(o->n % o->n_columns == 0); /* the cells must fill whole rows */
    if (o->flows)
        return print_end(o);
    struct out_sheet s cleanup(out_sheet_fini) = {.to = to};
    if (form == OUT_TABLE || form == OUT_WIDE)
        out_people(o, &s, form, colour);
    else
        out_scripts(o, &s, form);
    return out_sheet_flush(&s);
}
