/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cv top shows the cluster's activity on a live screen. It draws "frames". A frame is a snapshot of the cluster: the
 * leader's rows of figures (report/rows.h), the health, and a ROW_VIEWER with what cv top itself adds, such as the
 * time. Frames are self-contained, so the screen shows a live, an earlier and a recorded one in the same way. Each line
 * calls those below it:
 *
 *      cmd_top.c        options                              cmd_stats.c     cv stats and cv profile
 *      dash_screen.c    the interactive loop                 dash_batch.c    --once, --batch
 *      dash_keys.c      the key bindings
 *      dash_draw.c      the screen: tabs, table, footer
 *      dash_header.c    the lines about the cluster          dash_page.c     detail, help, output of an action
 *      dash_state.c     which frame and row are shown        dash_json.c     a frame for scripts
 *      dash_live.c      frames of the running cluster        dash_table.c    filter, order and widths
 *      dash_feed.c      the thread that polls the leader     dash_views.c    columns and actions of each view
 *      dash_child.c     other commands of cv                 dash_history.c  earlier frames, and recordings
 *      dash_term.c      the terminal: curses                 dash_options.c  options that all three share
 *      dash_canvas.c    a grid of characters                 dash_format.c   formatting of cells
 */
#pragma once

#include "cli/top/dash_history.h"
#include "cli/top/dash_live.h"
#include "cli/top/dash_options.h"
#include "cli/top/dash_table.h"

#define DASH_POINTS 120 /* the points of a graph */

enum dash_page { PAGE_TABLE, PAGE_DETAIL, PAGE_HELP, PAGE_OUTPUT };
enum dash_prompt { PROMPT_NONE, PROMPT_FILTER, PROMPT_SEARCH, PROMPT_CONFIRM };

struct dash {
    struct cli *cli;
    bool writable, ascii, quit;
    bool all_views; /* --batch was given without a view, so print all views */

    /* The source of frames. */
    struct dash_live *live; /* NULL: a replay */
    uint32_t interval_ms;   /* the polling interval; in a replay, how long one recorded second takes */
    struct dash_history history;
    int record_fd;

    /* The state of the display. */
    struct buf frame;
    uint64_t frame_ms;
    bool frozen;
    struct dash_table tables[VIEWS], *table;
    enum dash_page page, page_before;
    int scroll, page_lines; /* the page's scroll offset; the screen lines available for a page or for rows */
    enum dash_prompt prompt;
    char typed[DASH_TYPED_BYTES], search[DASH_TYPED_BYTES];
    char notice[512]; /* the message in the footer, until the next key */

    /* The key of the row that the detail page shows, and the graphs of its figures up to the frame at graphs_ms. */
    uint64_t detail_key, graphs_ms;
    uint64_t graphs[DASH_GRAPHS][DASH_POINTS];

    struct dash_child action;
};

static inline struct text dash_frame(const struct dash *d)
{
    return (struct text){(const char *)d->frame.p, (uint32_t)d->frame.n};
}

/* Run cv top interactively, or in batch mode. Both return an exit status. count 0 means no limit. */
int dash_screen(struct dash *d);
int dash_batch(struct dash *d, uint64_t count, int width);

void dash_key(struct dash *d, int key);

/* Draws the whole screen. dash_draw.c and the files below it do no I/O. */
void dash_draw(struct dash *d, struct canvas *c);
int dash_header(const struct dash *d, struct canvas *c, bool compact); /* returns its number of lines */
#define DASH_HEADER_LINES 5
/* Draws a page. Returns how many of its lines are below the screen. */
int dash_page(struct dash *d, struct canvas *c, int top, int bottom);

/* Defined in dash_state.c. */
int dash_show(struct dash *d, uint32_t index); /* shows a frame of the history. Errors: of dash_history_load() */
int dash_take(struct dash *d);     /* adopts the newest live frame. Errors: of recording it, which ends the recording */
void dash_refresh(struct dash *d); /* call after the frame, view, order or filter has changed */
void dash_open_detail(struct dash *d);
bool dash_detail_row(const struct dash *d, struct row *ret); /* false: the row is not in this frame */
void dash_notice(struct dash *d, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* These functions convert to JSON (dash_json.c), and return NULL if memory runs out. */
json_t *dash_json(struct dash *d, bool all_views);
json_t *dash_json_row(const struct dash_column *columns, struct row row, bool other_cells);
/* Prints `object` as one line or one YAML document, and frees it. */
int dash_json_print(json_t *object, enum out_form form, FILE *to);
