/* SPDX-License-Identifier: Apache-2.0 */
/* cv log audit and cv log slow. Both print the latest entries, oldest first. */
#include <inttypes.h>
#include <time.h>

#include "base/clock.h"
#include "base/error.h"
#include "cli/ask/cluster_view.h"
#include "cli/ask/roster.h"
#include "client/client_ask.h"

#define LINES            50
#define ASK_MS           10000
#define AS_ADMINISTRATOR "as root, or as the user the masters run as"

struct entry {
    uint64_t wall_ns;
    json_t *line; /* of the audit log */
    const char *master;
    struct rec_slow_op slow;
};

struct view {
    uint64_t lines, since_ns;
    bool changes, refused;
    struct buf entries; /* struct entry */
    bool out_of_memory;
};

static void view_fini(struct view *v)
{
    for (size_t i = 0; i < v->entries.n / sizeof(struct entry); i++)
        json_decref(((struct entry *)v->entries.p)[i].line);
    buf_fini(&v->entries);
}

static void view_add(struct view *v, struct entry e)
{
    bool wanted = e.wall_ns > v->since_ns;
    if (wanted && buf_append(&v->entries, &e, sizeof(e)) == 0)
        return;
    v->out_of_memory |= wanted;
    json_decref(e.line);
}

static int by_time(const void *a, const void *b)
{
    const struct entry *x = a, *y = b;
    return (x->wall_ns > y->wall_ns) - (x->wall_ns < y->wall_ns);
}

static int view_print(struct cli *cli, struct view *v, struct out *o,
                      void (*add_row)(struct out *o, const struct entry *e))
{
    struct entry *entries = (struct entry *)v->entries.p;
    size_t count = v->entries.n / sizeof(*entries);
    if (count)
        qsort(entries, count, sizeof(*entries), by_time);
    for (size_t i = count - min(count, v->lines); i < count; i++)
        add_row(o, &entries[i]);
    return cli_print(cli, v->out_of_memory ? out_free(o) : o);
}

static struct view view_of_flags(const struct cli *cli)
{
    const uint64_t now = clock_wall_ns(), ms = cli_number(cli, "since", 0);
    const uint64_t since_ns = cli_flag(cli, "since") ? now - min(ms, now / NS_PER_MS) * NS_PER_MS : 0;
    return (struct view){.changes = cli_flag(cli, "changes"),
                         .refused = cli_flag(cli, "refused"),
                         .since_ns = since_ns,
                         .lines = cli_number(cli, "lines", since_ns ? LOG_LINES_MAX : LINES)};
}

/* ---- audit ----------------------------------------------------------------------------------------------------------- */

static const char *member(const json_t *line, const char *name)
{
    return json_string_value(json_object_get(line, name));
}

/* 0 for a line that was cut short. */
static uint64_t time_of(const json_t *line)
{
    struct tm tm = {0};
    const char *time = member(line, "time"), *fraction = time ? strptime(time, "%Y-%m-%dT%H:%M:%S.", &tm) : NULL;
    return fraction ? (uint64_t)timegm(&tm) * NS_PER_S + strtoull(fraction, NULL, 10) : 0;
}

static int read_audit(struct cli *cli, struct view *v, struct asker *asker, const char *master, bool refused)
{
    const struct msg_audit_log m = {.head = cli_head(), .refused = refused, .count = (uint32_t)v->lines};
    struct question q = {.address = master,
                         .type = MSG_audit_log,
                         .desc = msg_audit_log_desc(),
                         .message = &m,
                         .deadline_ns = clock_ns() + cli_timeout_ms(cli, ASK_MS) * NS_PER_MS};
    struct msg_audit_log_answer a = {0};
    question_start(asker, &q);
    question_wait(&q);
    int r = q.result < 0 ? q.result : msg_audit_log_answer_decode(q.body.p, q.body.n, &a);
    for (const char *end; a.lines.n && (end = memchr(a.lines.p, '\n', a.lines.n));) {
        uint32_t n = (uint32_t)(end + 1 - a.lines.p);
        json_t *line = json_loadb(a.lines.p, n, 0, NULL);
        view_add(v, (struct entry){.wall_ns = time_of(line), .line = line, .master = master});
        a.lines = (struct text){end + 1, a.lines.n - n};
    }
    buf_fini(&q.body);
    return r;
}

static void add_audit_row(struct out *o, const struct entry *e)
{
    const json_t *uid = json_object_get(e->line, "uid");
    const char *result = member(e->line, "result");
    out_number(o, e->wall_ns);
    if (uid)
        out_user(o, (uint32_t)json_integer_value(uid));
    else
        out_text(o, NULL);
    out_text(o, member(e->line, "key"));
    out_text(o, member(e->line, "host"));
    out_number(o, (uint64_t)json_integer_value(json_object_get(e->line, "pid")));
    out_text(o, member(e->line, "peer"));
    out_text(o, e->master);
    out_text(o, member(e->line, "op"));
    out_text(o, result);
    out_colour(o, result && strcmp(result, "ok") == 0 ? OUT_GOOD : OUT_BAD);
    out_text(o, member(e->line, "about"));
}

int cmd_log_audit(struct cli *cli, int argc, char **argv)
{
    static const struct out_column columns[] = {{"time", OUT_TIME},
                                                {"user", OUT_JSON},
                                                {"key", OUT_TEXT},
                                                {"host", OUT_TEXT},
                                                {"pid", OUT_NUMBER, .wide = true},
                                                {"peer", OUT_TEXT, .wide = true},
                                                {"master", OUT_TEXT, .wide = true},
                                                {"op", OUT_TEXT},
                                                {"result", OUT_TEXT},
                                                {"about", OUT_TEXT}};
    struct view v cleanup(view_fini) = view_of_flags(cli);
    struct cluster_view masters cleanup(cluster_view_fini) = {.count = 0};
    uint32_t missing = 0;
    int status = cluster_view_look(cli, MASTERS_ABSENT_MS, &masters);
    if (status != CLI_OK)
        return status;
    if (!masters.answers)
        return cli_fail(cli, -CV_UNREACHABLE, cli_start_hint(cli), "no master answers");
    for (const struct master_says *m = masters.list; m < masters.list + masters.count; m++) {
        int r = m->error;
        if (r == 0 && (v.changes || !v.refused))
            r = read_audit(cli, &v, masters.asker, m->address, false);
        if (r == 0 && (v.refused || !v.changes))
            r = read_audit(cli, &v, masters.asker, m->address, true);
        if (r == -EPERM)
            return cli_fail(cli, r, AS_ADMINISTRATOR, "read the audit log");
        if (r < 0)
            cli_fail(cli, r, NULL, "the lines of the master at %s are missing", m->address);
        missing += r < 0;
    }
    status = view_print(cli, &v, out_table(columns, array_size(columns)), add_audit_row);
    return status == CLI_OK && missing ? CLI_DEGRADED : status;
}

/* ---- slow ------------------------------------------------------------------------------------------------------------ */

/* Two cells: the sum, and the hops in ms. People are spared those below a millisecond. */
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

static void add_slow_row(struct out *o, const struct entry *e)
{
    const struct rec_slow_op *s = &e->slow;
    out_number(o, s->wall_ns);
    out_text(o, roster_role_name(s->role));
    out_text_of(o, s->host);
    out_number(o, s->pid);
    out_number(o, s->skipped);
    out_text_of(o, s->op);
    out_text(o, s->error ? cv_error_name(-(int)s->error) : "ok");
    add_hops(o, &s->hops);
    out_text_of(o, s->about);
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
                                                {"about", OUT_TEXT}};
    struct view v cleanup(view_fini) = view_of_flags(cli);
    struct curvine *cv cleanup(curvine_closep) = NULL;
    struct buf body cleanup(buf_fini) = {0};
    struct msg_slow_log_answer a;
    int status = cli_connect(cli, &cv);
    if (status != CLI_OK)
        return status;
    int r = client_ask(cv, MSG_slow_log, msg_slow_log_desc(), &(struct msg_slow_log){cli_head()}, 0, &body);
    if (r < 0 || (r = msg_slow_log_answer_decode(body.p, body.n, &a)) < 0)
        return cli_fail(cli, r,
                        r == -EPERM                ? AS_ADMINISTRATOR
                        : r == -CV_UNKNOWN_MESSAGE ? "cv upgrade status"
                                                   : NULL,
                        "read the slow operations");
    rec_for_each (slow_op, op, &a.ops)
        view_add(&v, (struct entry){.wall_ns = op.wall_ns, .slow = op});
    return view_print(cli, &v, out_table(columns, array_size(columns)), add_slow_row);
}
