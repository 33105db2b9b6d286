/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The cells and the output buffer behind the tables that commands print (out.h). Each file calls those below it:
 *
 *      out.c            cells, and printing them at once or as a stream
 *      out_people.c     table and wide        out_scripts.c     json and yaml
 *      out_sheet.c      the output buffer
 */
#pragma once

#include "cli/out/out.h"

enum cell_kind { CELL_NOTHING, CELL_TEXT, CELL_NUMBER, CELL_JSON };

/* An unformatted value. Each form formats it differently. */
struct cell {
    uint64_t number;
    json_t *json;
    uint32_t text; /* offset of a zero-terminated string in texts */
    uint8_t kind, colour;
};

struct out_child {
    const char *name;
    struct out *out;
};

struct out_sheet {
    FILE *to;
    struct buf text;
    int error; /* the first write error */
};

struct out {
    const struct out_column *columns;
    uint32_t n_columns;
    bool record, broken; /* broken: memory ran out; later cells are dropped so that columns do not shift */
    struct cell *cells;  /* row by row */
    uint32_t n, capacity;
    struct buf texts;
    struct out_child *children;
    uint32_t n_children;

    /* The fields below serve a table that is printed while it grows (out_flow()). */
    bool flows, begun; /* flows: rows are printed as they are added; begun: some have been printed */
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

/* Prints a whole table with headings, or a record with its children. */
void out_people(const struct out *o, struct out_sheet *s, enum out_form form, bool colour);

/* Computes the column widths from the headings and the rows that are currently stored. */
void out_people_widths(const struct out *o, int *widths);
void out_people_headings(const struct out *o, struct out_sheet *s, enum out_form form, bool colour, const int *widths);
void out_people_rows(const struct out *o, struct out_sheet *s, enum out_form form, bool colour, const int *widths);

/* ---- out_scripts.c ---- */

void out_scripts(const struct out *o, struct out_sheet *s, enum out_form form);

/* Prints the currently stored rows as elements of the top-level array. begun means that rows were printed before. */
void out_scripts_rows(const struct out *o, struct out_sheet *s, enum out_form form, bool begun);
void out_scripts_end(struct out_sheet *s, enum out_form form, bool begun);

/* ---- out_sheet.c ---- */

void out_put(struct out_sheet *s, const char *p, size_t n);
void out_no_memory(struct out_sheet *s);
void out_puts(struct out_sheet *s, const char *text);
void out_blanks(struct out_sheet *s, int n);
int out_sheet_flush(struct out_sheet *s); /* returns the first error, even of an earlier write */
void out_sheet_fini(struct out_sheet *s);
