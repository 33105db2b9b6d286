/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Inside of cli/out/out.h. Each calls those below it:
 *
 *      out.c            cells, what is printed whole, what flows
 *      out_people.c     table and wide        out_scripts.c     json and yaml
 *      out_sheet.c      text on its way to a stream
 */
#pragma once

#include "cli/out/out.h"

enum cell_kind { CELL_NOTHING, CELL_TEXT, CELL_NUMBER, CELL_JSON };

/* A value as it was given; each form writes it in its own way. */
struct cell {
    uint64_t number;
    json_t *json;
    uint32_t text; /* where it begins in texts, zero-terminated */
    uint8_t kind, colour;
};

struct out_child {
    const char *name;
    struct out *out;
};

struct out_sheet {
    FILE *to;
    struct buf text;
    int error; /* the first one */
};

struct out {
    const struct out_column *columns;
    uint32_t n_columns;
    bool record, broken; /* broken: memory ran out; cells are no longer taken, columns would be off */
    struct cell *cells;  /* row by row */
    uint32_t n, capacity;
    struct buf texts;
    struct out_child *children;
    uint32_t n_children;

    /* Of a table that flows. */
    bool flows, begun; /* begun: rows have been printed */
    enum out_form form;
    bool colours;
    int *widths;
    struct out_sheet sheet;
};

static inline const char *out_cell_text(const struct out *o, const struct cell *c)
{
    return (const char *)o->texts.p + c->text;
}

/* ---- out_people.c ---- */

/* All of it: a table with headings, or a record with what is nested in it. */
void out_people(const struct out *o, struct out_sheet *s, enum out_form form, bool colour);

/* The widths columns want, of headings and of the rows that are there. */
void out_people_widths(const struct out *o, int *widths);
void out_people_headings(const struct out *o, struct out_sheet *s, enum out_form form, bool colour, const int *widths);
void out_people_rows(const struct out *o, struct out_sheet *s, enum out_form form, bool colour, const int *widths);

/* ---- out_scripts.c ---- */

void out_scripts(const struct out *o, struct out_sheet *s, enum out_form form);

/* The rows that are there, as elements of an array at the top of the document; begun: there were some before. */
void out_scripts_rows(const struct out *o, struct out_sheet *s, enum out_form form, bool begun);
void out_scripts_end(struct out_sheet *s, enum out_form form, bool begun);

/* ---- out_sheet.c ---- */

void out_put(struct out_sheet *s, const char *p, size_t n);
void out_no_memory(struct out_sheet *s);
void out_puts(struct out_sheet *s, const char *text);
void out_blanks(struct out_sheet *s, int n);
int out_sheet_flush(struct out_sheet *s); /* the first error, also of before */
void out_sheet_fini(struct out_sheet *s);
