/* SPDX-License-Identifier: Apache-2.0 */
/* The views of cv top, as tables: their columns, and the commands that go with a row. */
#pragma once

#include "report/rows.h"

#define TOP_COLUMNS_MAX 28
#define TOP_ACTIONS_MAX 10 /* a view's actions, of which nine at most are valid at once */
#define TOP_GRAPHS      4

enum { VIEW_MOUNTS, VIEW_WORKERS, VIEW_MASTERS, VIEW_JOBS, VIEW_BUCKETS, VIEW_HOT, VIEW_OPS, VIEW_EVENTS, VIEWS };

struct top_column {
    enum field field;    /* F_NONE ends a list */
    int rank;            /* a narrow screen drops the highest ranks first */
    const char *heading; /* NULL: the field's default heading */
};

struct top_action {
    const char *label, *command;   /* `command` is a pattern for top_command() */
    bool (*valid)(struct row row); /* whether the action applies to a row; NULL: always */
    bool changes;                  /* the action changes the cluster, so it needs --rw and a confirmation */
};

extern const struct top_view {
    const char *name, *title; /* `name` is for arguments and JSON, and `title` for the view's tab */
    enum row_kind kind;
    enum field sort;
    const char *empty, *same_as;
    enum field graphs[TOP_GRAPHS];
    struct top_column columns[TOP_COLUMNS_MAX + 1];
    struct top_action actions[TOP_ACTIONS_MAX + 1];
} top_views[VIEWS];

/* Returns the n-th action that is valid for this row, or NULL. */
const struct top_action *top_view_action(const struct top_view *view, struct row row, int n);

const char *top_column_heading(const struct top_column *column);
