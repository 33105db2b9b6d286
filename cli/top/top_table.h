/* SPDX-License-Identifier: Apache-2.0 */
/* The table that cv top shows for one view: the rows of a frame, filtered, sorted, and laid out for the screen's
 * width. */
#pragma once

#include "cli/top/top_canvas.h"
#include "cli/top/top_format.h"
#include "cli/top/top_views.h"

#define TOP_TYPED_BYTES 1024

struct top_table {
    const struct top_view *view;
    struct top_column columns[TOP_COLUMNS_MAX + 1];
    bool chosen; /* the user has chosen the columns with --columns */
    enum field sort;
    bool sorted_by_user, reversed; /* unless reversed, texts ascend and numbers descend */
    bool unmarked;                 /* no mark at the sorted column, since scripts read the headings */
    char filter[TOP_TYPED_BYTES];

    struct top_line {
        struct row row; /* borrows from the frame */
        struct cell by; /* the cell by which the line is sorted; field F_NONE: absent */
        struct text name;
        uint64_t key, ops;
    } * lines;
    uint32_t count, unfiltered, capacity;

    uint32_t cursor, first; /* the selected line, and the line at the top of the screen */
    uint64_t selected;      /* top_row_key() of the row that the cursor follows; 0: the cursor stays at the top */
    /* The widest cell of each column so far, so that columns do not jump back and forth. */
    int widest[TOP_COLUMNS_MAX];
    int widths[TOP_COLUMNS_MAX]; /* 0: the column does not fit */
    int gap;
};

void top_table_init(struct top_table *t, const struct top_view *view);
void top_table_fini(struct top_table *t);

void top_table_fill(struct top_table *t, struct text frame);
void top_table_select(struct top_table *t, int64_t line); /* clamps line to the table */

/* Fits the columns into `width`. Returns the width that is used. */
int top_table_lay_out(struct top_table *t, const struct canvas *c, int width);
void top_table_draw_heading(const struct top_table *t, struct pen p);
void top_table_draw_row(const struct top_table *t, struct row row, struct pen p);
/* Prints the heading and all rows on stdout. Errors: -ENOMEM. */
int top_table_print(struct top_table *t, struct canvas *c, int width, bool colour);

/* Returns a key that identifies the row's subject across frames. */
uint64_t top_row_key(struct row row);
/* Returns whether each word of the pattern occurs in one of the row's texts or identifiers, ignoring case. A word
 * after '!' must not occur. */
bool top_row_matches(struct row row, const char *pattern);

unsigned top_level_style(uint64_t level);
unsigned top_cell_style(struct row row, enum field field);
