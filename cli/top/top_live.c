/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the frames of cv top from the leader's rows and the output of cv health (top_live.h). */
#include "cli/top/top_live.h"

#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"

#define CHECK_MS       30000
#define CHECK_SOON_MS  10000 /* the interval of health checks while something is wrong */
#define CHECK_PAUSE_MS 2000
#define EARLIER_EVENTS 256

/* ---- health ----------------------------------------------------------------------------------------------------- */

static struct text member(const json_t *object, const char *key)
{
    return text_of(json_string_value(json_object_get(object, key)));
}

static void add_problem(struct rows *w, const json_t *problem)
{
    bool muted = member(problem, "muted_until").n, notice = text_equal(member(problem, "state"), TEXT("NOTICE"));
    rows_add(w, ROW_EVENT);
    rows_number(w, F_level, muted ? LEVEL_STALE : notice ? LEVEL_WARN : LEVEL_BAD);
    rows_text(w, F_kind, TEXT("health"));
    rows_text(w, F_state, text_of(muted ? "muted" : "active"));
    rows_text(w, F_code, member(problem, "code"));
    rows_text(w, F_name, member(problem, "subject"));
    rows_text(w, F_text, member(problem, "problem"));
    rows_text(w, F_action, member(problem, "action"));
}

static void take_health(struct top_live *l)
{
    const struct top_child *c = &l->check;
    json_t *problems = json_loadb((const char *)c->output.p, c->output.n, 0, NULL);
    l->checked = true;
    l->health = c->status == CLI_OK            ? "OK"
                : c->status == CLI_DEGRADED    ? "DEGRADED"
                : c->status == CLI_UNREACHABLE ? "DOWN"
                                               : "";
    rows_clear(&l->problems);
    for (size_t i = 0; i < json_array_size(problems); i++)
        add_problem(&l->problems, json_array_get(problems, i));
    json_decref(problems);
}

/* Returns a hash that changes when a daemon or bucket gets into trouble or out of it. It is 0 while all is well. */
static uint64_t states_of(struct text rows)
{
    uint64_t sum = 0;
    for (struct row row; row_next(&rows, &row);)
        if (row.kind == ROW_WORKER || row.kind == ROW_MASTER || row.kind == ROW_BUCKET)
            sum += hash_u64(row_number(row, F_id)) * row_number(row, F_level);
    return sum;
}

static void check_health(struct top_live *l)
{
    uint64_t states = states_of(rows_bytes(&l->frame)), waited_ms = clock_ms() - l->checked_ms;
    uint64_t due_ms = l->recheck || states != l->checked_states ? CHECK_PAUSE_MS
                      : strcmp(l->health, "OK") != 0            ? CHECK_SOON_MS
                                                                : CHECK_MS;
    if (l->check.pid || (l->checked_ms && waited_ms < due_ms))
        return;
    l->checked_ms = clock_ms();
    l->checked_states = states;
    l->recheck = false;
    if (top_child_start(&l->check, false) < 0) {
        l->checked = true;
        l->health = "";
    }
}

/* ---- frames ----------------------------------------------------------------------------------------------------- */

static bool is_load(enum field field)
{
    enum unit unit = field_descs[field].unit;
    return unit == UNIT_BYTES_PER_S || unit == UNIT_PER_S || unit == UNIT_NS || unit == UNIT_MONEY || field == F_hit ||
           field == F_cpu || field == F_route;
}

void top_rows_aged(struct text rows, uint64_t silence_ms, struct rows *w)
{
    for (struct row row; row_next(&rows, &row);) {
        struct text state = row_text(row, F_state);
        bool past = row.kind == ROW_EVENT || row.kind == ROW_TREND; /* rows about the past stay true without a leader */
        bool lost = text_equal(state, TEXT("leader")) || text_equal(state, TEXT("LOST"));
        rows_add(w, row.kind);
        if (!past)
            rows_number(w, F_level, lost ? LEVEL_BAD : LEVEL_STALE);
        for (struct cell c; cell_next(&row.cells, &c);) {
            c.number += c.field == F_age ? silence_ms : 0;
            if (!past && c.field == F_state)
                c.text = text_of(lost ? "LOST" : "unknown");
            if (past || (c.field != F_level && !is_load(c.field)))
                rows_cell(w, &c);
        }
    }
}

static void add_silence(const struct top_live *l, struct rows *w)
{
    const struct option_list *masters = &l->cluster->masters;
    struct buf why cleanup(buf_fini) = {};
    if (l->news.error == -CV_DAEMON_TOO_OLD)
        (void)buf_printf(&why, "%s", cv_error_text(l->news.error));
    else
        for (uint32_t i = 0; i < masters->n; i++)
            (void)buf_printf(&why, "%s%s", i ? ", " : "trying ", masters->items[i]);
    rows_number(w, F_silence, l->news.silence_ms);
    rows_text(w, F_text, (struct text){(const char *)why.p, (uint32_t)why.n});
}

/* Copies the events and the graphs from the last frame when the leader changes. A new leader begins without them, just
 * when the user wants to know why it was elected. */
static void keep_the_past(struct top_live *l, struct row cluster)
{
    const uint64_t leadership = row_number(cluster, F_leadership);
    struct text rest = rows_bytes(&l->frame);
    unsigned count = 0;
    if (leadership == l->leadership)
        return;
    l->leadership = leadership;
    l->earlier_ms = l->frame_ms;
    rows_clear(&l->earlier);
    rows_clear(&l->earlier_trend);
    for (struct row row; row_next(&rest, &row);) {
        bool event = row.kind == ROW_EVENT && row_number(row, F_id) && count++ < EARLIER_EVENTS;
        struct rows *w = event ? &l->earlier : &l->earlier_trend;
        if (!event && row.kind != ROW_TREND)
            continue;
        rows_add(w, row.kind);
        rows_cells(w, row.cells);
    }
}

static unsigned trend_seconds(struct text rows)
{
    unsigned count = 0;
    for (struct row row; row_next(&rows, &row);)
        count += row.kind == ROW_TREND;
    return count;
}

/* A new leader has only a few seconds of history for the graphs. Fills in the older seconds from what earlier leaders
 * have reported. */
static void add_earlier_trend(const struct top_live *l, struct text rows, struct rows *w)
{
    struct text rest = rows_bytes(&l->earlier_trend);
    struct row row;
    for (unsigned all = trend_seconds(rest) + trend_seconds(rows); all > TREND_SECONDS && row_next(&rest, &row);)
        all--;
    rows_append(w, rest);
}

static void make_frame(struct top_live *l)
{
    struct text rows = {(const char *)l->news.rows.p, (uint32_t)l->news.rows.n}, problems = rows_bytes(&l->problems);
    struct rows *w = &l->frame;
    uint64_t wall_ms = clock_wall_ns() / NS_PER_MS;
    bool outdated = !l->news.error && strcmp(l->health, "DOWN") == 0;
    keep_the_past(l, row_first(rows, ROW_CLUSTER));
    l->frame_ms = max(l->origin_ms + clock_ms(), l->frame_ms + 1);
    rows_clear(w);
    rows_add(w, ROW_VIEWER);
    rows_number(w, F_time, wall_ms);
    rows_text(w, F_name, text_of(l->cluster->name));
    rows_text(w, F_state, text_of(l->news.error ? "DOWN" : outdated ? "" : l->health));
    if (l->news.error)
        add_silence(l, w);
    for (struct row row; !outdated && row_next(&problems, &row);) {
        rows_add(w, ROW_EVENT);
        rows_cells(w, row.cells);
        rows_number(w, F_time, wall_ms);
        rows_number(w, F_age, clock_ms() - l->checked_ms);
    }
    add_earlier_trend(l, rows, w);
    if (l->news.error)
        top_rows_aged(rows, l->news.silence_ms, w);
    else
        rows_append(w, rows);
    top_rows_aged(rows_bytes(&l->earlier), l->frame_ms - l->earlier_ms, w);
}

bool top_live_step(struct top_live *l)
{
    bool news = top_feed_take(l->feed, &l->news);
    if (top_child_read(&l->check)) {
        news |= !l->checked && l->frame_ms; /* show the first health result at once */
        take_health(l);
    }
    if (news) {
        make_frame(l);
        check_health(l);
    }
    return news;
}

void top_live_fds(const struct top_live *l, struct pollfd fds[TOP_LIVE_FDS])
{
    fds[0] = (struct pollfd){top_feed_fd(l->feed), POLLIN};
    fds[1] = (struct pollfd){top_child_fd(&l->check), POLLIN};
}

int top_live_start(struct top_live *l, const struct cli *cli, const struct cluster_options *cluster,
                   uint32_t interval_ms)
{
    l->cluster = cluster;
    l->health = "";
    l->origin_ms = clock_wall_ns() / NS_PER_MS - clock_ms();
    int r = top_command(cli, "health --json", (struct row){.kind = 0}, &l->check.words);
    if (r < 0)
        return r;
    check_health(l);
    return top_feed_start(&cluster->masters, interval_ms, &l->feed);
}

void top_live_stop(struct top_live *l)
{
    top_feed_stop(take(l->feed));
    top_child_fini(&l->check);
    buf_fini(&l->news.rows);
    rows_fini(&l->frame);
    rows_fini(&l->problems);
    rows_fini(&l->earlier);
    rows_fini(&l->earlier_trend);
}
