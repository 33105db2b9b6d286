/* SPDX-License-Identifier: Apache-2.0 */
/* cv log audit prints the latest audit lines of all masters, oldest first. */
#include <inttypes.h>
#include <time.h>

#include "base/clock.h"
#include "base/error.h"
#include "cli/log/log_view.h"
#include "cli/rpc/cluster_view.h"
#include "cli/rpc/process_list.h"
#include "client/rpc/client_query.h"

#define REQUEST_MS 10000

static const char *member(const json_t *line, const char *name)
{
    return json_string_value(json_object_get(line, name));
}

/* Returns the time of an audit line, or 0 if the line is truncated. */
static uint64_t time_of(const json_t *line)
{
    struct tm tm = {};
    const char *time = member(line, "time"), *fraction = time ? strptime(time, "%Y-%m-%dT%H:%M:%S.", &tm) : NULL;
    return fraction ? (uint64_t)timegm(&tm) * NS_PER_S + strtoull(fraction, NULL, 10) : 0;
}

static int read_audit(struct cli *cli, struct log_view *v, struct query_client *query_client, const char *master,
                      bool refused)
{
    const struct msg_audit_log m = {.head = cli_head(), .refused = refused, .count = (uint32_t)v->lines};
    struct question q = {.address = master,
                         .type = MSG_audit_log,
                         .desc = msg_audit_log_desc(),
                         .message = &m,
                         .deadline_ns = clock_ns() + cli_timeout_ms(cli, REQUEST_MS) * NS_PER_MS};
    struct msg_audit_log_response a = {};
    question_start(query_client, &q);
    question_wait(&q);
    int r = q.result < 0 ? q.result : msg_audit_log_response_decode(q.body.p, q.body.n, &a);
    for (const char *end; a.lines.n && (end = memchr(a.lines.p, '\n', a.lines.n));) {
        uint32_t n = (uint32_t)(end + 1 - a.lines.p);
        json_t *line = json_loadb(a.lines.p, n, 0, NULL);
        log_view_add(v, (struct log_entry){.wall_ns = time_of(line), .line = line, .master = master});
        a.lines = (struct text){end + 1, a.lines.n - n};
    }
    buf_fini(&q.body);
    return r;
}

static void add_audit_row(struct out *o, const struct log_entry *e)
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
    const bool changes = cli_flag(cli, "changes"), refused = cli_flag(cli, "refused");
    struct log_view v cleanup(log_view_fini) = log_view_of_flags(cli);
    struct cluster_view masters cleanup(cluster_view_fini) = {.count = 0};
    uint32_t missing = 0;
    int status = cluster_view_poll(cli, MASTERS_ABSENT_MS, &masters);
    if (status != CLI_OK)
        return status;
    if (!masters.responses)
        return cli_fail(cli, -CV_UNREACHABLE, cli_start_hint(cli), "no master answers");
    for (const struct master_says *m = masters.list; m < masters.list + masters.count; m++) {
        int r = m->error;
        if (r == 0 && (changes || !refused))
            r = read_audit(cli, &v, masters.query_client, m->address, false);
        if (r == 0 && (refused || !changes))
            r = read_audit(cli, &v, masters.query_client, m->address, true);
        if (r == -EPERM)
            return cli_fail(cli, r, AS_ADMINISTRATOR, "read the audit log");
        if (r < 0)
            cli_fail(cli, r, NULL, "the lines of the master at %s are missing", m->address);
        missing += r < 0;
    }
    status = cli_print(cli, log_view_table(&v, out_table(columns, array_size(columns)), add_audit_row));
    return status == CLI_OK && missing ? CLI_DEGRADED : status;
}
