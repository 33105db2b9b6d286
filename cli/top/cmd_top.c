/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cv top shows the cluster's activity on a live screen. This file parses the options, and connects to the cluster or
 * opens a recording. top_ui.h has the overview.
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
#include "cli/top/top_ui.h"
#include "cli/top/top_term.h"

struct top_args {
    const char *view, *sort, *filter, *record, *replay, *at;
    char *columns;
    uint64_t count;
    bool batch;
};

static int read_args(struct top_ui *ui, int argc, char **argv, struct top_args *a)
{
    int status = top_read_pace(ui->cli, TOP_INTERVAL_MAX_MS, &ui->interval_ms, &a->count);
    if (status != CLI_OK)
        return status;
    if (argc > 1)
        return cli_usage(ui->cli, "takes one view at most");
    if (a->replay && a->record)
        return cli_usage(ui->cli, "--record and --replay exclude each other");
    if (a->at && !a->replay)
        return cli_usage(ui->cli, "--at needs --replay");
    if (a->filter && strlen(a->filter) >= TOP_TYPED_BYTES)
        return cli_usage(ui->cli, "--filter takes %d bytes at most", TOP_TYPED_BYTES - 1);
    a->view = argv[0];
    if (!a->batch && !a->count && (ui->cli->form == OUT_AS_JSON || ui->cli->form == OUT_AS_YAML))
        a->count = 1;
    return CLI_OK;
}

/* Finds a column by its name, JSON name or heading. Reports an unknown name, and returns NULL. */
static const struct top_column *find_column(const struct top_ui *ui, const char *name)
{
    const struct top_view *view = ui->table->view;
    struct buf all cleanup(buf_fini) = {};
    for (const struct top_column *c = view->columns; c->field; c++) {
        if (c->field == field_by_name(name) || strcasecmp(name, top_column_heading(c)) == 0)
            return c;
        (void)buf_printf(&all, " %s", field_descs[c->field].name);
    }
    cli_usage(ui->cli, "the view %s has no column '%s'; it has:%.*s", view->name, name, (int)all.n,
              all.p ? (char *)all.p : "");
    return NULL;
}

static int choose_columns(struct top_ui *ui, char *list)
{
    struct top_table *t = ui->table;
    int n = 0;
    memset(t->columns, 0, sizeof(t->columns));
    t->chosen = true;
    for (const char *name; (name = strsep(&list, ",")); n++) {
        const struct top_column *c = find_column(ui, name + strspn(name, " "));
        if (!c)
            return CLI_USAGE;
        if (n == TOP_COLUMNS_MAX)
            return cli_usage(ui->cli, "--columns takes %d names at most", TOP_COLUMNS_MAX);
        t->columns[n] = (struct top_column){c->field, n, c->heading};
    }
    return CLI_OK;
}

static int choose_view(struct top_ui *ui, const struct top_args *a)
{
    const char *view = !a->view || strcasecmp(a->view, "clients") == 0 ? "mounts" : a->view;
    for (int v = 0; v < VIEWS; v++) {
        top_table_init(&ui->tables[v], &top_views[v]);
        if (strcasecmp(view, top_views[v].name) == 0)
            ui->table = &ui->tables[v];
        if (a->filter && (!a->view || ui->table == &ui->tables[v]))
            snprintf(ui->tables[v].filter, TOP_TYPED_BYTES, "%s", a->filter);
    }
    if (!ui->table)
        return cli_usage(ui->cli,
                         "there is no view '%s'; there are: mounts workers masters jobs buckets hot ops events", view);
    ui->all_views = !a->view && !a->columns;
    if (a->sort) {
        ui->table->reversed = a->sort[0] == '-';
        const struct top_column *c = find_column(ui, a->sort + ui->table->reversed);
        if (!c)
            return CLI_USAGE;
        ui->table->sort = c->field;
        ui->table->sorted_by_user = true;
    }
    return a->columns ? choose_columns(ui, a->columns) : CLI_OK;
}

static int open_replay(struct top_ui *ui, const struct top_args *a)
{
    uint64_t at_ms = 0;
    if (a->at && top_parse_time(a->at, &at_ms) < 0)
        return cli_usage(ui->cli, "--at %s: expected the time since the recording began, such as 90s", a->at);
    int r = top_history_open(&ui->history, a->replay);
    if (r == -EILSEQ || r == -ENODATA)
        return cli_fail(ui->cli, -EINVAL, "cv top --record FILE makes one", "'%s' is %s", a->replay,
                        r == -EILSEQ ? "not a recording" : "a recording without frames");
    if (r < 0)
        return cli_fail(ui->cli, r, NULL, "read '%s'", a->replay);
    ui->frozen = a->at != NULL;
    (void)top_show(ui, top_history_find(&ui->history, ui->history.entries[0].at_ms + at_ms));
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

static int open_live(struct top_ui *ui, const struct top_args *a, struct top_live *live)
{
    const struct config *config;
    if (cli_config(ui->cli, &config) < 0)
        return CLI_USAGE;
    int status = check_cluster(ui->cli, config_options(config, cluster));
    if (status != CLI_OK)
        return status;
    int r = a->record ? top_history_record(&ui->history, a->record) : -1;
    if (a->record && r < 0)
        return cli_fail(ui->cli, r, r == -EEXIST ? "name a new file" : NULL, "record to '%s'", a->record);
    ui->record_fd = r;
    ui->live = live;
    r = top_live_start(live, ui->cli, config_options(config, cluster), ui->interval_ms);
    return r < 0 ? cli_fail(ui->cli, r, NULL, "connect to the masters") : CLI_OK;
}

static void top_fini(struct top_ui *ui)
{
    top_child_fini(&ui->action);
    for (int v = 0; v < VIEWS; v++)
        top_table_fini(&ui->tables[v]);
    top_history_fini(&ui->history);
    buf_fini(&ui->frame);
    closep(&ui->record_fd);
}

int cmd_top(struct cli *cli, int argc, char **argv)
{
    struct top_live live cleanup(top_live_stop) = {.feed = NULL};
    struct top_ui ui cleanup(top_fini) = {
        .cli = cli, .ascii = top_needs_ascii(), .interval_ms = 1000, .history = TOP_HISTORY_NONE, .record_fd = -1};
    struct top_args a = {.batch = cli_flag(cli, "batch"),
                         .sort = cli_value(cli, "sort"),
                         .filter = cli_value(cli, "filter"),
                         .columns = cli_value(cli, "columns"),
                         .record = cli_value(cli, "record"),
                         .replay = cli_value(cli, "replay"),
                         .at = cli_value(cli, "at")};
    ui.ascii = ui.ascii || cli_flag(cli, "ascii");
    ui.writable = cli_flag(cli, "rw");
    int status = read_args(&ui, argc, argv, &a);
    if (status != CLI_OK)
        return status;
    status = choose_view(&ui, &a);
    if (status == CLI_OK)
        status = a.replay ? open_replay(&ui, &a) : open_live(&ui, &a, &live);
    if (status != CLI_OK)
        return status;
    top_run_on();
    if (!a.batch && !a.count && term_start(cli->colour) == 0)
        return top_screen(&ui);
    /* Without a terminal only one frame is printed, so that a script ends, unless its flags request more. */
    return top_batch(&ui, a.batch || a.count || a.record || a.replay ? a.count : 1, top_print_width(cli));
}
