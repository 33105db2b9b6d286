/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cv top shows the cluster's activity on a live screen. It draws "frames". A frame is a snapshot of the cluster: the
 * leader's rows of figures (report/rows.h), the health, and a ROW_VIEWER with what cv top itself adds, such as the
 * time. Frames are self-contained, so the screen shows a live, an earlier and a recorded one in the same way. Each line
 * calls those below it:
 *
 *      cmd_top.c       options                              cmd_stats.c    cv stats and cv profile
 *      top_screen.c    the interactive loop                 top_batch.c    --once, --batch
 *      top_keys.c      the key bindings
 *      top_draw.c      the screen: tabs, table, footer
 *      top_header.c    the lines about the cluster          top_page.c     detail, help, output of an action
 *      top_state.c     which frame and row are shown        top_json.c     a frame for scripts
 *      top_live.c      frames of the running cluster        top_table.c    filter, order and widths
 *      top_feed.c      the thread that polls the leader     top_views.c    columns and actions of each view
 *      top_child.c     other commands of cv                 top_history.c  earlier frames, and recordings
 *      top_term.c      the terminal: curses                 top_options.c  options that all three share
 *      top_canvas.c    a grid of characters                 top_format.c   formatting of cells
 */
#pragma once

#include "cli/top/top_history.h"
#include "cli/top/top_live.h"
#include "cli/top/top_options.h"
#include "cli/top/top_table.h"

#define TOP_POINTS 120 /* the points of a graph */

enum top_page { PAGE_TABLE, PAGE_DETAIL, PAGE_HELP, PAGE_OUTPUT };
enum top_prompt { PROMPT_NONE, PROMPT_FILTER, PROMPT_SEARCH, PROMPT_CONFIRM };

struct top_ui {
    struct cli *cli;
    bool writable, ascii, quit;
    bool all_views; /* --batch was given without a view, so print all views */

    /* The source of frames. */
    struct top_live *live; /* NULL: a replay */
    uint32_t interval_ms;  /* the polling interval; in a replay, how long one recorded second takes */
    struct top_history history;
    int record_fd;

    /* The state of the display. */
    struct buf frame;
    uint64_t frame_ms;
    bool frozen;
    struct top_table tables[VIEWS], *table;
    enum top_page page, page_before;
    int scroll, page_lines; /* the page's scroll offset; the screen lines available for a page or for rows */
    enum top_prompt prompt;
    char typed[TOP_TYPED_BYTES], search[TOP_TYPED_BYTES];
    char notice[512]; /* the message in the footer, until the next key */

    /* The key of the row that the detail page shows, and the graphs of its figures up to the frame at graphs_ms. */
    uint64_t detail_key, graphs_ms;
    uint64_t graphs[TOP_GRAPHS][TOP_POINTS];

    struct top_child action;
};

static inline struct text top_frame(const struct top_ui *ui)
{
    return (struct text){(const char *)ui->frame.p, (uint32_t)ui->frame.n};
}

/* Run cv top interactively, or in batch mode. Both return an exit status. count 0 means no limit. */
int top_screen(struct top_ui *ui);
int top_batch(struct top_ui *ui, uint64_t count, int width);

void top_key(struct top_ui *ui, int key);

/* Draws the whole screen. top_draw.c and the files below it do no I/O. */
void top_draw(struct top_ui *ui, struct canvas *c);
int top_header(const struct top_ui *ui, struct canvas *c, bool compact); /* returns its number of lines */
#define TOP_HEADER_LINES 6
/* Draws a page. Returns how many of its lines are below the screen. */
int top_page(struct top_ui *ui, struct canvas *c, int top, int bottom);

/* Defined in top_state.c. */
int top_show(struct top_ui *ui, uint32_t index); /* shows a frame of the history. Errors: of top_history_load() */
int top_take(struct top_ui *ui); /* adopts the newest live frame. Errors: of recording it, which ends the recording */
void top_refresh(struct top_ui *ui); /* call after the frame, view, order or filter has changed */
void top_open_detail(struct top_ui *ui);
bool top_detail_row(const struct top_ui *ui, struct row *ret); /* false: the row is not in this frame */
void top_notice(struct top_ui *ui, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* These functions convert to JSON (top_json.c), and return NULL if memory runs out. */
json_t *top_json(struct top_ui *ui, bool all_views);
json_t *top_json_row(const struct top_column *columns, struct row row, bool other_cells);
/* Prints `object` as one line or one YAML document, and frees it. */
int top_json_print(json_t *object, enum out_form form, FILE *to);
