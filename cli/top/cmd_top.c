/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cv top shows the cluster's activity on a live screen. This file parses the options, and connects to the cluster or
 * opens a recording. dash.h has the overview.
 *
 * Rates of nodes cover one second, and those of buckets, hot and ops cover five. A file may show as open a second late,
 * or a second too long. Beyond 16,384 clients, the rest share the row "(others)". In a directory with more than 32,768
 * entries, a written file may show by its inode. A new leader begins without events and graphs, but a running cv top
 * keeps them.
 */
#include <errno.h>

#include "base/error.h"
#include "cli/rpc/cluster_view.h"
#include "cli/rpc/connect.h"
#include "cli/top/dash.h"
#include "cli/top/dash_term.h"

struct top_args {
    const char *view, *sort, *filter, *record, *replay, *at;
    char *columns;
    uint64_t count;
    bool batch;
};

static int read_args(struct dash *d, int argc, char **argv, struct top_args *a)
{
    int status = dash_read_pace(d->cli, DASH_INTERVAL_MAX_MS, &d->interval_ms, &a->count);
    if (status != CLI_OK)
        return status;
    if (argc > 1)
        return cli_usage(d->cli, "takes one view at most");
    if (a->replay && a->record)
        return cli_usage(d->cli, "--record and --replay exclude each other");
    if (a->at && !a->replay)
        return cli_usage(d->cli, "--at needs --replay");
    if (a->filter && strlen(a->filter) >= DASH_TYPED_BYTES)
        return cli_usage(d->cli, "--filter takes %d bytes at most", DASH_TYPED_BYTES - 1);
    a->view = argv[0];
    if (!a->batch && !a->count && (d->cli->form == OUT_AS_JSON || d->cli->form == OUT_AS_YAML))
        a->count = 1;
    return CLI_OK;
}

/* Finds a column by its name, JSON name or heading. Reports an unknown name, and returns NULL. */
static const struct dash_column *find_column(const struct dash *d, const char *name)
{
    const struct dash_view *view = d->table->view;
    struct buf all cleanup(buf_fini) = {0};
    for (const struct dash_column *c = view->columns; c->field; c++) {
        if (c->field == field_by_name(name) || strcasecmp(name, dash_column_heading(c)) == 0)
            return c;
        (void)buf_printf(&all, " %s", field_descs[c->field].name);
    }
    cli_usage(d->cli, "the view %s has no column '%s'; it has:%.*s", view->name, name, (int)all.n,
              all.p ? (char *)all.p : "");
    return NULL;
}

static int choose_columns(struct dash *d, char *list)
{
    struct dash_table *t = d->table;
    int n = 0;
    memset(t->columns, 0, sizeof(t->columns));
    t->chosen = true;
    for (const char *name; (name = strsep(&list, ",")); n++) {
        const struct dash_column *c = find_column(d, name + strspn(name, " "));
        if (!c)
            return CLI_USAGE;
        if (n == DASH_COLUMNS_MAX)
            return cli_usage(d->cli, "--columns takes %d names at most", DASH_COLUMNS_MAX);
        t->columns[n] = (struct dash_column){c->field, n, c->heading};
    }
    return CLI_OK;
}

static int choose_view(struct dash *d, const struct top_args *a)
{
    const char *view = !a->view || strcasecmp(a->view, "clients") == 0 ? "mounts" : a->view;
    for (int v = 0; v < VIEWS; v++) {
        dash_table_init(&d->tables[v], &dash_views[v]);
        if (strcasecmp(view, dash_views[v].name) == 0)
            d->table = &d->tables[v];
        if (a->filter && (!a->view || d->table == &d->tables[v]))
            snprintf(d->tables[v].filter, DASH_TYPED_BYTES, "%s", a->filter);
    }
    if (!d->table)
        return cli_usage(d->cli, "there is no view '%s'; there are: mounts workers masters jobs buckets hot ops events",
                         view);
    d->all_views = !a->view && !a->columns;
    if (a->sort) {
        d->table->reversed = a->sort[0] == '-';
        const struct dash_column *c = find_column(d, a->sort + d->table->reversed);
        if (!c)
            return CLI_USAGE;
        d->table->sort = c->field;
        d->table->sorted_by_user = true;
    }
    return a->columns ? choose_columns(d, a->columns) : CLI_OK;
}

static int open_replay(struct dash *d, const struct top_args *a)
{
    uint64_t at_ms = 0;
    if (a->at && dash_parse_time(a->at, &at_ms) < 0)
        return cli_usage(d->cli, "--at %s: expected the time since the recording began, such as 90s", a->at);
    int r = dash_history_open(&d->history, a->replay);
    if (r == -EILSEQ || r == -ENODATA)
        return cli_fail(d->cli, -EINVAL, "cv top --record FILE makes one", "'%s' is %s", a->replay,
                        r == -EILSEQ ? "not a recording" : "a recording without frames");
    if (r < 0)
        return cli_fail(d->cli, r, NULL, "read '%s'", a->replay);
    d->frozen = a->at != NULL;
    (void)dash_show(d, dash_history_find(&d->history, d->history.entries[0].at_ms + at_ms));
    return CLI_OK;
}

/* Fails if no master listens, since the cluster is then stopped or the address is wrong. A cluster without a leader
 * passes, because it is worth watching. */
static int check_cluster(struct cli *cli, const struct cluster_options *cluster)
{
    struct cluster_view masters cleanup(cluster_view_fini) = {.count = 0};
    int status = cluster_view_glance(cli, &masters);
    if (status == CLI_OK && cluster_view_absent(&masters))
        return cli_fail(cli, -CV_UNREACHABLE, cli_start_hint(cli), "no master at %s", cluster->masters.items[0]);
    return status;
}

static int open_live(struct dash *d, const struct top_args *a, struct dash_live *live)
{
    const struct config *config;
    if (cli_config(d->cli, &config) < 0)
        return CLI_USAGE;
    int status = check_cluster(d->cli, config_options(config, cluster));
    if (status != CLI_OK)
        return status;
    int r = a->record ? dash_history_record(&d->history, a->record) : -1;
    if (a->record && r < 0)
        return cli_fail(d->cli, r, r == -EEXIST ? "name a new file" : NULL, "record to '%s'", a->record);
    d->record_fd = r;
    d->live = live;
    r = dash_live_start(live, d->cli, config_options(config, cluster), d->interval_ms);
    return r < 0 ? cli_fail(d->cli, r, NULL, "connect to the masters") : CLI_OK;
}

static void dash_fini(struct dash *d)
{
    dash_child_fini(&d->action);
    for (int v = 0; v < VIEWS; v++)
        dash_table_fini(&d->tables[v]);
    dash_history_fini(&d->history);
    buf_fini(&d->frame);
    closep(&d->record_fd);
}

int cmd_top(struct cli *cli, int argc, char **argv)
{
    struct dash_live live cleanup(dash_live_stop) = {.feed = NULL};
    struct dash d cleanup(dash_fini) = {
        .cli = cli, .ascii = dash_needs_ascii(), .interval_ms = 1000, .history = DASH_HISTORY_NONE, .record_fd = -1};
    struct top_args a = {.batch = cli_flag(cli, "batch"),
                         .sort = cli_value(cli, "sort"),
                         .filter = cli_value(cli, "filter"),
                         .columns = cli_value(cli, "columns"),
                         .record = cli_value(cli, "record"),
                         .replay = cli_value(cli, "replay"),
                         .at = cli_value(cli, "at")};
    d.ascii = d.ascii || cli_flag(cli, "ascii");
    d.writable = cli_flag(cli, "rw");
    int status = read_args(&d, argc, argv, &a);
    if (status != CLI_OK)
        return status;
    status = choose_view(&d, &a);
    if (status == CLI_OK)
        status = a.replay ? open_replay(&d, &a) : open_live(&d, &a, &live);
    if (status != CLI_OK)
        return status;
    dash_run_on();
    if (!a.batch && !a.count && term_start(cli->colour) == 0)
        return dash_screen(&d);
    /* Without a terminal only one frame is printed, so that a script ends, unless its flags request more. */
    return dash_batch(&d, a.batch || a.count || a.record || a.replay ? a.count : 1, dash_print_width(cli));
}
