/* SPDX-License-Identifier: Apache-2.0 */
/* cv log slow, events and removed print the leader's history of slow requests, events and removals. The history is
 * small, so cv fetches all entries of a kind, and filters them itself. */
#include <limits.h>
#include <pwd.h>
#include <sys/stat.h>
#include <time.h>

#include "base/clock.h"
#include "base/error.h"
#include "cli/log/log_view.h"
#include "cli/rpc/process_list.h"
#include "report/rows.h"
#include "wire/membership.h"
#include "base/syntax/address.h"

struct history {
    struct log_view view;
    char path[PATH_MAX]; /* the path to filter by; empty: any */
    const char *host;
    uint64_t user;      /* the uid + 1 to filter by; 0: any */
    struct buf bodies;  /* struct buf: the responses, which the view borrows from */
    uint64_t oldest_ns; /* the time of the oldest entry; 0: there are none */
    uint32_t damaged;
};

static void history_fini(struct history *h)
{
    for (size_t i = 0; i < h->bodies.n / sizeof(struct buf); i++)
        buf_fini((struct buf *)h->bodies.p + i);
    buf_fini(&h->bodies);
    log_view_fini(&h->view);
}

/* ---- selecting ---- */

static struct text next_name(struct text *path)
{
    while (path->n && path->p[0] == '/')
        *path = (struct text){path->p + 1, path->n - 1};
    const char *slash = path->n ? memchr(path->p, '/', path->n) : NULL;
    const struct text name = {path->p, slash ? (uint32_t)(slash - path->p) : path->n};
    if (name.n)
        *path = (struct text){path->p + name.n, path->n - name.n};
    return name;
}

/* Returns whether `path` is at or below `wanted`, or with or_above also above it. A component whose name the leader
 * could not find (UNKNOWN_NAME) matches any name. */
static bool path_matches(struct text path, struct text wanted, bool or_above)
{
    if (!path.n)
        return false;
    for (;;) {
        const struct text name = next_name(&path), wanted_name = next_name(&wanted);
        if (!name.n || !wanted_name.n)
            return !wanted_name.n || or_above;
        const bool is_any = name.n > strlen(UNKNOWN_NAME) && memcmp(name.p, UNKNOWN_NAME, strlen(UNKNOWN_NAME)) == 0;
        if (!is_any && !text_equal(name, wanted_name))
            return false;
    }
}

/* Returns whether a process's name belongs to the given host. Workers and masters are named host:port. */
static bool is_host(struct text name, const char *host)
{
    const size_t n = strlen(host);
    return address_has_host(name, text_of(host)) ||
           (name.n && name.n >= n && memcmp(name.p, host, n) == 0 && (name.n == n || name.p[n] == ':'));
}

static bool is_wanted(const struct history *h, enum history_stream stream, const struct rec_history_entry *e)
{
    const bool or_above = stream != HISTORY_SLOW;
    if (h->user && e->user != h->user)
        return false;
    if (h->host && !is_host(e->host, h->host) && !is_host(e->worker, h->host))
        return false;
    return !h->path[0] || path_matches(e->path, text_of(h->path), or_above) ||
           path_matches(e->new_path, text_of(h->path), or_above);
}

static int read_stream(struct history *h, struct curvine *cv, enum history_stream stream)
{
    struct msg_slow_log m = {cli_head(), (uint8_t)stream};
    do {
        struct msg_slow_log_response a;
        struct buf body = {};
        int r = cli_query(cv, MSG_slow_log, &m, &body, &a) ?: buf_append(&h->bodies, &body, sizeof(body));
        if (r < 0) {
            buf_fini(&body);
            return r;
        }
        rec_for_each (history_entry, e, &a.entries) {
            h->oldest_ns = min(h->oldest_ns ?: UINT64_MAX, e.wall_ns);
            if (is_wanted(h, stream, &e))
                log_view_add(&h->view, (struct log_entry){.wall_ns = e.wall_ns, .history = e});
        }
        h->damaged += a.damaged;
        m.before = a.earlier;
    } while (m.before);
    return 0;
}

static int find_user(struct cli *cli, const char *name, uint64_t *ret)
{
    const struct passwd *user = getpwnam(name);
    char *end;
    const uint64_t uid = strtoull(name, &end, 10);
    if (!user && (*end || !*name || uid > UINT32_MAX))
        return cli_usage(cli, "--user: this host has no user '%s'; give the uid", name);
    *ret = (user ? user->pw_uid : uid) + 1;
    return CLI_OK;
}

/* As cli_any_path(), but the last components of a local path need not exist any more. */
static int find_path(struct cli *cli, const char *argument, char *out, size_t size)
{
    char there[PATH_MAX];
    struct stat st;
    size_t n = (size_t)snprintf(there, sizeof(there), "%s", argument);
    if (n >= sizeof(there) || argument[0] == ':' || strstr(argument, "://"))
        return cli_any_path(cli, argument, out, size);
    while (n && lstat(there, &st) < 0 && errno == ENOENT) {
        const char *slash = memrchr(there, '/', n - 1);
        n = slash ? (size_t)(slash + 1 - there) : 0;
        there[n] = '\0';
    }
    const int status = cli_start_of_path(cli, n ? there : ".", argument, out, size);
    if (status == CLI_OK)
        snprintf(out + strlen(out), size - strlen(out), "/%s", argument + n);
    return status;
}

/* Fetches the history's streams from `first` to `last`. Returns an exit status. */
static int history_read(struct cli *cli, struct history *h, int argc, char **argv, enum history_stream first,
                        enum history_stream last)
{
    struct curvine *cv cleanup(curvine_closep) = NULL;
    const char *user = cli_value(cli, "user");
    int r = 0;
    *h = (struct history){log_view_of_flags(cli), .host = cli_value(cli, "host")};
    if (argc > 1)
        return cli_usage(cli, "expected one path at most");
    int status = argc ? find_path(cli, argv[0], h->path, sizeof(h->path)) : CLI_OK;
    if (status == CLI_OK && user)
        status = find_user(cli, user, &h->user);
    if (status != CLI_OK || (status = cli_connect(cli, &cv)) != CLI_OK)
        return status;
    for (enum history_stream stream = first; r == 0 && stream <= last; stream++)
        r = read_stream(h, cv, stream);
    if (r < 0)
        return cli_fail(cli, r, r == -EPERM ? AS_ADMINISTRATOR : NULL, "read the %s",
                        first == HISTORY_SLOW ? "slow operations" : "history");
    if (h->damaged)
        cli_say(cli, "%u pages of the history are damaged, and left out\n", h->damaged);
    return CLI_OK;
}

/* ---- printing ---- */

static int history_print(struct cli *cli, const struct history *h, struct out *o)
{
    const int status = cli_print(cli, o);
    char when[32];
    struct tm tm;
    if (status != CLI_OK || cli->form >= OUT_AS_JSON || !h->oldest_ns)
        return status;
    strftime(when, sizeof(when), "%F %T", localtime_r(&(time_t){(time_t)(h->oldest_ns / NS_PER_S)}, &tm));
    cli_say(cli, "this history reaches back to %s\n", when);
    return status;
}

static void add_path(struct out *o, struct text path)
{
    char text[2 * PATH_MAX];
    snprintf(text, sizeof(text), ":" TEXT_FMT, TEXT_ARG(path));
    out_text(o, path.n ? text : NULL);
}

static void add_user(struct out *o, uint64_t user)
{
    if (user)
        out_user(o, (uint32_t)(user - 1));
    else
        out_text(o, NULL);
}

/* Adds two cells in ms: a request's total time, and the time of each of its stages (hops). The text for people omits
 * stages below a millisecond. */
static void add_hops(struct out *o, const struct wire_list *hops)
{
    char shown[256] = "", name[32], time[32];
    json_t *exact = json_object();
    uint64_t total_ns = 0;
    rec_for_each (hop, hop, hops) {
        size_t at = strlen(shown);
        total_ns += hop.ns;
        snprintf(name, sizeof(name), TEXT_FMT, TEXT_ARG(hop.name));
        json_object_set_new(exact, name, json_integer((json_int_t)(hop.ns / NS_PER_MS)));
        if (hop.ns >= NS_PER_MS)
            snprintf(shown + at, sizeof(shown) - at, "%s%s %s", at ? ", " : "", name,
                     out_format_duration(hop.ns / NS_PER_MS, time, sizeof(time)));
    }
    out_number(o, total_ns / NS_PER_MS);
    out_json(o, shown, exact);
}

static void add_slow_row(struct out *o, const struct log_entry *entry)
{
    const struct rec_history_entry *e = &entry->history;
    out_number(o, e->wall_ns);
    out_text(o, process_role_name(e->role));
    out_text_of(o, e->host);
    out_number(o, e->pid);
    out_number(o, e->skipped);
    out_text_of(o, e->op);
    out_text(o, e->error ? cv_error_name(-(int)(e->error & INT16_MAX)) : "ok");
    add_hops(o, &e->hops);
    out_text_of(o, e->about);
    add_user(o, e->user);
    out_text_of(o, e->program);
    add_path(o, e->path);
    out_text_of(o, e->worker);
    out_text_of(o, e->store);
}

int cmd_log_slow(struct cli *cli, int argc, char **argv)
{
    static const struct out_column columns[] = {{"time", OUT_TIME},
                                                {"role", OUT_TEXT},
                                                {"host", OUT_TEXT},
                                                {"pid", OUT_NUMBER, .wide = true},
                                                {"skipped", OUT_NUMBER, .wide = true},
                                                {"op", OUT_TEXT},
                                                {"result", OUT_TEXT},
                                                {"took", OUT_DURATION},
                                                {"hops", OUT_JSON},
                                                {"about", OUT_TEXT},
                                                {"user", OUT_JSON, .wide = true},
                                                {"program", OUT_TEXT},
                                                {"path", OUT_TEXT},
                                                {"worker", OUT_TEXT},
                                                {"store", OUT_TEXT}};
    struct history h cleanup(history_fini) = {};
    const int status = history_read(cli, &h, argc, argv, HISTORY_SLOW, HISTORY_SLOW);
    if (status != CLI_OK)
        return status;
    return history_print(cli, &h, log_view_table(&h.view, out_table(columns, array_size(columns)), add_slow_row));
}

static void add_event_row(struct out *o, const struct log_entry *entry)
{
    const struct rec_history_entry *e = &entry->history;
    out_number(o, e->wall_ns);
    out_text(o, e->level == LEVEL_BAD ? "error" : e->level == LEVEL_OK ? "info" : "warning");
    out_colour(o, e->level == LEVEL_BAD ? OUT_BAD : e->level == LEVEL_OK ? OUT_PLAIN : OUT_WARN);
    out_text_of(o, e->host);
    add_path(o, e->path);
    out_number(o, e->skipped);
    out_text_of(o, e->op);
    out_text_of(o, e->about);
}

int cmd_log_events(struct cli *cli, int argc, char **argv)
{
    static const struct out_column columns[] = {{"time", OUT_TIME},
                                                {"level", OUT_TEXT},
                                                {"host", OUT_TEXT},
                                                {"path", OUT_TEXT},
                                                {"skipped", OUT_NUMBER, .wide = true},
                                                {"code", OUT_TEXT},
                                                {"text", OUT_TEXT}};
    struct history h cleanup(history_fini) = {};
    const int status = history_read(cli, &h, argc, argv, HISTORY_EVENTS, HISTORY_LOG_LINES);
    if (status != CLI_OK)
        return status;
    return history_print(cli, &h, log_view_table(&h.view, out_table(columns, array_size(columns)), add_event_row));
}

static void add_removal_row(struct out *o, const struct log_entry *entry)
{
    const struct rec_history_entry *e = &entry->history;
    out_number(o, e->wall_ns);
    add_user(o, e->user);
    out_text_of(o, e->key);
    out_text_of(o, e->host);
    out_number_if(o, e->pid, e->pid);
    out_text_of(o, e->program);
    out_text_of(o, e->op);
    out_number(o, e->count);
    add_path(o, e->path);
    add_path(o, e->new_path);
}

int cmd_log_removed(struct cli *cli, int argc, char **argv)
{
    static const struct out_column reach[] = {{"reaches_back_to", OUT_TIME}};
    static const struct out_column columns[] = {{"time", OUT_TIME},
                                                {"user", OUT_JSON},
                                                {"key", OUT_TEXT},
                                                {"host", OUT_TEXT},
                                                {"pid", OUT_NUMBER, .wide = true},
                                                {"program", OUT_TEXT},
                                                {"op", OUT_TEXT},
                                                {"names", OUT_NUMBER},
                                                {"path", OUT_TEXT},
                                                {"new_path", OUT_TEXT}};
    struct history h cleanup(history_fini) = {};
    const int status = history_read(cli, &h, argc, argv, HISTORY_REMOVALS, HISTORY_REMOVALS);
    if (status != CLI_OK)
        return status;
    struct out *rows = log_view_table(&h.view, out_table(columns, array_size(columns)), add_removal_row);
    if (cli->form < OUT_AS_JSON && !h.oldest_ns)
        cli_say(cli, "the history has no removal at all\n");
    if (cli->form < OUT_AS_JSON)
        return history_print(cli, &h, rows);
    struct out *o = out_record(reach, array_size(reach));
    out_number_if(o, h.oldest_ns, h.oldest_ns);
    out_nest(o, "removals", rows);
    return cli_print(cli, o);
}
