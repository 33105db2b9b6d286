/* SPDX-License-Identifier: Apache-2.0 */
/* cv stats and cv profile show the activity of one mount of this host. Its cv-fuse serves counters on a unix socket
 * (fuse/daemon/cvfs_report.h), and both commands show the difference of two samples. They touch neither the mount nor
 * the cluster. */
#include <errno.h>
#include <limits.h>
#include <sys/un.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/printable.h"
#include "cli/host/mounts.h"
#include "cli/top/top_ui.h"
#include "io/net.h"
#include "report/reporter.h"

#define RESPONSE_MS     5000
#define INTERVAL_MAX_MS 3600000
#define HEADING_EVERY   20 /* lines between two headings on a terminal */

// clang-format off
static const struct top_view stats_view = {
    .kind = ROW_SELF,
    .columns = {{F_time, 0}, {F_ops, 1}, {F_mean, 4}, {F_p99, 8}, {F_read, 2}, {F_write, 3}, {F_network, 9}, {F_fetch, 5},
                {F_meta, 6}, {F_round_trip, 7}, {F_errors, 11}, {F_queue, 13}, {F_cpu, 10}, {F_memory, 12}},
};
static const struct top_view profile_view = {
    .kind = ROW_OP, .sort = F_total,
    .columns = {{F_name, 0, "OPERATION"}, {F_count, 1}, {F_ops, 7}, {F_mean, 3}, {F_p50, 6}, {F_p99, 5}, {F_max, 8},
                {F_total, 2}, {F_share, 4}},
};
static const struct {
    const char *name, *title;
} layers[] = {
    {LAYER_MOUNT,   "Requests of the kernel"},
    {LAYER_CALL,    "Requests to the master"},
    {LAYER_LIBRARY, "Reads and writes that waited for the cluster"},
};
// clang-format on

struct watch {
    struct cli *cli;
    char point[PATH_MAX];
    pid_t pid;
    uint32_t interval_ms;
    uint64_t count, printed;
    bool total; /* show the totals since the mount began */
    char samples[2][REPORT_BYTES_MAX];
    struct text before, now;
    struct rows rows;
    struct top_table table;
    struct canvas canvas;
};

static void watch_fini(struct watch *w)
{
    rows_fini(&w->rows);
    top_table_fini(&w->table);
    canvas_fini(&w->canvas);
}

/* ---- samples ---------------------------------------------------------------------------------------------------- */

/* Finds the mount that contains a path. */
static int find_mount(struct watch *w, const char *path)
{
    static const char hint[] = "cv mount lists the mounts of this host; cv top shows those of all hosts";
    struct host_mount m = {.ours = false};
    if (path[0] == ':')
        return cli_usage(w->cli, "'%s' is a path of the namespace: name the directory where it is mounted", path);
    int r = mounts_absolute(path, w->point, sizeof(w->point));
    if (r < 0)
        return cli_fail(w->cli, r, hint, "'%s'", path);
    for (char *slash; mounts_find(w->point, &m) < 0 && (slash = strrchr(w->point, '/'));)
        *slash = '\0';
    if (!m.ours)
        return cli_fail(w->cli, -EINVAL, hint, "'%s' is not in a mount of Curvine", path);
    w->pid = mounts_server(w->point, NULL, NULL, 0);
    return w->pid ? CLI_OK : cli_fail(w->cli, -CV_UNREACHABLE, hint, "no cv-fuse serves '%s'", w->point);
}

static int receive(const struct watch *w, char *buffer)
{
    uint32_t ms = cli_timeout_ms(w->cli, RESPONSE_MS);
    const struct timeval limit = {ms / 1000, (suseconds_t)(ms % 1000) * 1000};
    struct sockaddr_un a = {.sun_family = AF_UNIX};
    struct net_credentials peer;
    int n = 1 + snprintf(a.sun_path + 1, sizeof(a.sun_path) - 1, REPORT_SOCKET, w->pid);
    int fd cleanup(closep) = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);
    if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof(limit)) < 0 ||
        setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof(limit)) < 0 ||
        connect(fd, (struct sockaddr *)&a, (socklen_t)(sizeof(a.sun_family) + (size_t)n)) < 0)
        return -errno;
    if (net_credentials(fd, &peer) < 0 || peer.pid != w->pid) /* any process could bind this socket's name */
        return -ECONNREFUSED;
    ssize_t got = TEMP_FAILURE_RETRY(recv(fd, buffer, REPORT_BYTES_MAX, 0));
    return got < 0 ? -errno : got == 0 ? -CV_CLOSED : (int)got;
}

static int sample(struct watch *w)
{
    char *buffer = w->samples[w->now.p == w->samples[0]];
    int r = receive(w, buffer);
    if (r == -EAGAIN)
        return cli_fail(w->cli, -CV_UNREACHABLE, "is the process stopped?", "cv-fuse of '%s' (pid %d) does not answer",
                        w->point, w->pid);
    if (r < 0 && w->now.p)
        return cli_fail(w->cli, -CV_CLOSED, NULL, "cv-fuse of '%s' has ended", w->point);
    if (r < 0)
        return cli_fail(w->cli, r, "if it was mounted before an upgrade, mount it again", "ask cv-fuse of '%s'",
                        w->point);
    w->before = w->now;
    w->now = (struct text){buffer, (uint32_t)r};
    return CLI_OK;
}

static uint64_t growth(const struct watch *w, enum field field)
{
    return row_number(row_first(w->now, ROW_SELF), field) - row_number(row_first(w->before, ROW_SELF), field);
}

static bool is_of(struct row row, const char *layer)
{
    return row.kind == ROW_OP && text_equal(row_text(row, F_layer), text_of(layer));
}

/* Returns the latencies of the operations between the two samples. An empty name selects all operations of the
 * layer. */
static struct times times_of(const struct watch *w, const char *layer, struct text name)
{
    struct text samples[2] = {w->now, w->before};
    struct times t[2] = {};
    for (int i = 0; i < 2; i++)
        for (struct row row; row_next(&samples[i], &row);)
            if (is_of(row, layer) && (!name.n || text_equal(row_text(row, F_name), name)))
                times_add_packed(&t[i], row);
    times_subtract(&t[0], &t[1]);
    return t[0];
}

static bool for_scripts(const struct watch *w)
{
    return w->cli->form == OUT_AS_JSON || w->cli->form == OUT_AS_YAML;
}

/* ---- cv stats --------------------------------------------------------------------------------------------------- */

static struct row stats_row(struct watch *w)
{
    static const enum field rates[] = {F_ops, F_read, F_write, F_network, F_fetch, F_meta, F_errors};
    const struct times mount = times_of(w, LAYER_MOUNT, TEXT("")), calls = times_of(w, LAYER_CALL, TEXT(""));
    uint64_t span_ns = growth(w, F_span);
    rows_clear(&w->rows);
    rows_add(&w->rows, ROW_SELF);
    rows_number(&w->rows, F_time, clock_wall_ns() / NS_PER_MS);
    for (size_t i = 0; i < array_size(rates); i++)
        rows_number(&w->rows, rates[i], field_rate(rates[i], growth(w, rates[i]), span_ns));
    times_describe(&mount, &w->rows);
    if (calls.count)
        rows_number(&w->rows, F_round_trip, calls.spent_ns / calls.count);
    rows_number(&w->rows, F_cpu, field_rate(F_spent, growth(w, F_spent), span_ns) / NS_PER_MS);
    rows_number(&w->rows, F_memory, row_number(row_first(w->now, ROW_SELF), F_memory));
    rows_number(&w->rows, F_queue, row_number(row_first(w->now, ROW_SELF), F_queue));
    return row_first(rows_bytes(&w->rows), ROW_SELF);
}

static int print_stats(struct watch *w)
{
    struct row row = stats_row(w);
    if (for_scripts(w))
        return top_json_print(top_json_row(w->table.columns, row, false), w->cli->form, stdout);
    bool heading = w->printed == 0 || (w->printed % HEADING_EVERY == 0 && isatty(STDOUT_FILENO));
    int r = canvas_reset(&w->canvas, top_table_lay_out(&w->table, &w->canvas, top_print_width(w->cli)), 2);
    if (r < 0)
        return r;
    if (heading)
        top_table_draw_heading(&w->table, pen_at(&w->canvas, 0, 0));
    top_table_draw_row(&w->table, row, pen_at(&w->canvas, heading, 0));
    canvas_print(&w->canvas, 1 + heading, w->cli->colour, stdout);
    return 0;
}

/* ---- cv profile ------------------------------------------------------------------------------------------------- */

static void fill_layer(struct watch *w, const char *layer)
{
    uint64_t all_ns = times_of(w, layer, TEXT("")).spent_ns;
    struct text rest = w->now;
    rows_clear(&w->rows);
    for (struct row row; row_next(&rest, &row);) {
        const struct times t = is_of(row, layer) ? times_of(w, layer, row_text(row, F_name)) : (struct times){};
        if (!t.count)
            continue;
        rows_add(&w->rows, ROW_OP);
        rows_text(&w->rows, F_name, row_text(row, F_name));
        rows_text(&w->rows, F_layer, text_of(layer));
        rows_number(&w->rows, F_count, t.count);
        rows_number(&w->rows, F_ops, field_rate(F_ops, t.count, growth(w, F_span)));
        times_describe(&t, &w->rows);
        rows_number(&w->rows, F_total, t.spent_ns);
        rows_number(&w->rows, F_share, field_share(t.spent_ns, all_ns));
    }
    top_table_fill(&w->table, rows_bytes(&w->rows));
}

static int print_profile_json(struct watch *w)
{
    json_t *ops = json_array();
    for (size_t l = 0; l < array_size(layers); l++) {
        fill_layer(w, layers[l].name);
        for (uint32_t i = 0; i < w->table.count; i++)
            json_array_append_new(ops, top_json_row(w->table.columns, w->table.lines[i].row, true));
    }
    json_int_t span_ms = (json_int_t)(growth(w, F_span) / NS_PER_MS);
    return top_json_print(json_pack("{s:I,s:o}", "span_ms", span_ms, "ops", ops), w->cli->form, stdout);
}

static int print_profile(struct watch *w)
{
    char span[32];
    bool any = false;
    int r = 0;
    if (for_scripts(w))
        return print_profile_json(w);
    out_format_duration(w->total ? growth(w, F_span) / NS_PER_MS : w->interval_ms, span, sizeof(span));
    fputs(w->printed ? "\n" : "", stdout);
    print_text(stdout, "%s  %s %s\n", top_format(UNIT_CLOCK, clock_wall_ns() / NS_PER_MS).s,
               w->total ? "since it was mounted:" : "the last", span);
    /* Give all tables the same first column. */
    w->table.widest[0] = max(w->table.widest[0], (int)strlen("write_commit"));
    for (size_t l = 0; r == 0 && l < array_size(layers); l++) {
        fill_layer(w, layers[l].name);
        if (!w->table.count)
            continue;
        any = true;
        print_text(stdout, "%s\n", layers[l].title);
        r = top_table_print(&w->table, &w->canvas, top_print_width(w->cli), w->cli->colour);
    }
    if (!any)
        puts("No request ended. What the kernel serves from its own caches does not show here.");
    return r;
}

/* ---- both ------------------------------------------------------------------------------------------------------- */

static int repeat(struct watch *w, int (*print)(struct watch *w))
{
    int status = sample(w), r = 0;
    uint64_t due_ns = clock_ns();
    if (status != CLI_OK || w->total)
        return status != CLI_OK ? status : cli_printed(w->cli, print(w));
    top_run_on();
    for (; r == 0 && (!w->count || w->printed < w->count); w->printed++) {
        due_ns += w->interval_ms * NS_PER_MS;
        if (due_ns < clock_ns()) /* the process was suspended */
            due_ns = clock_ns() + w->interval_ms * NS_PER_MS;
        const struct timespec due = ns_to_timespec(due_ns);
        clock_nanosleep(CLOCK_BOOTTIME, TIMER_ABSTIME, &due, NULL);
        if ((status = sample(w)) != CLI_OK)
            return status;
        if ((r = print(w)) == 0 && fflush(stdout) != 0)
            r = -errno;
    }
    return cli_printed(w->cli, r);
}

static int run(struct cli *cli, int argc, char **argv, const struct top_view *view, uint32_t interval_ms,
               int (*print)(struct watch *w))
{
    struct watch w cleanup(watch_fini) = {.cli = cli, .interval_ms = interval_ms, .canvas.ascii = true};
    w.total = cli_flag(cli, "total");
    int status = top_read_pace(cli, INTERVAL_MAX_MS, &w.interval_ms, &w.count);
    if (status != CLI_OK)
        return status;
    if (argc != 1)
        return cli_usage(cli, "takes one mount point; cv mount lists them");
    if (w.total && w.count > 1)
        return cli_usage(cli, "--total prints once: leave out --count");
    top_table_init(&w.table, view);
    status = find_mount(&w, argv[0]);
    return status != CLI_OK ? status : repeat(&w, print);
}

int cmd_stats(struct cli *cli, int argc, char **argv)
{
    return run(cli, argc, argv, &stats_view, 1000, print_stats);
}

int cmd_profile(struct cli *cli, int argc, char **argv)
{
    return run(cli, argc, argv, &profile_view, 2000, print_profile);
}
