/* SPDX-License-Identifier: Apache-2.0 */
/* The table of cv top, with one row for each client, worker, master, bucket and job. */
#include "master/top/top_nodes.h"

#include <stdio.h>

#include "base/bound.h"
#include "base/clock.h"
#include "base/hash.h"

#define SILENT_PERIODS 3
#define LOST_PERIODS   10
#define PERIOD_MIN_MS  1000
#define OTHERS         0    /* the id of the row "(others)", which no session has */
#define FIGURES_BYTES  512  /* the size of one node's figures */
#define STALLED_MS     5000 /* a mount counts as stalled when a request has waited this long */
#define EVENTS_MAX     8    /* the most events taken from one report */

void top_nodes_init(struct top_nodes *t, uint64_t now_ns)
{
    memset(t, 0, sizeof(*t));
    t->began_ns = t->tick_ns = now_ns;
    list_init(&t->all);
    top_window_init(&t->window, now_ns);
}

static uint32_t bucket_of(uint64_t id)
{
    return hash_u64(id) % TOP_NODE_BUCKETS;
}

static bool is_others(enum row_kind kind, uint64_t id)
{
    return kind == ROW_CLIENT && id == OTHERS;
}

static void drop(struct top_nodes *t, struct top_node *n)
{
    struct top_node **at = &t->buckets[bucket_of(n->id)];
    while (*at != n)
        at = &(*at)->next;
    *at = n->next;
    t->clients -= n->kind == ROW_CLIENT && n->id != OTHERS;
    list_remove(&n->link);
    rows_fini(&n->about);
    rows_fini(&n->figures);
    free(n->past);
    free(n);
}

void top_nodes_fini(struct top_nodes *t)
{
    list_for_each_safe (e, &t->all)
        drop(t, list_entry(e, struct top_node, link));
    top_window_fini(&t->window);
    top_events_fini(&t->events);
}

/* ---- nodes and their states ------------------------------------------------------------------------------------- */

struct top_node *top_nodes_find(const struct top_nodes *t, enum row_kind kind, uint64_t id)
{
    struct top_node *n = t->buckets[bucket_of(id)];
    while (n && (n->id != id || n->kind != kind))
        n = n->next;
    return n;
}

struct top_node *top_nodes_get(struct top_nodes *t, enum row_kind kind, uint64_t id, uint64_t now_ns)
{
    struct top_node *n = top_nodes_find(t, kind, id), **bucket = &t->buckets[bucket_of(id)];
    bool counts = kind == ROW_CLIENT && id != OTHERS;
    if (!n) {
        if ((counts && t->clients >= bound(top_nodes)) || !(n = malloc(sizeof(*n))))
            return NULL;
        /* Add no event JOINED for the nodes that a new leader finds at once, nor for masters, which it finds only when
         * cv top runs. */
        bool old = now_ns == t->began_ns || kind == ROW_MASTER;
        *n = (struct top_node){.next = *bucket, .kind = kind, .id = id, .last_contact_ns = now_ns, .announced = old};
        *bucket = n;
        list_init(&n->link);
        list_push_back(&t->all, &n->link);
        t->clients += counts;
    }
    n->seen = true;
    return n;
}

struct rows *top_node_describe(struct top_node *n, struct text name)
{
    snprintf(n->name, sizeof(n->name), TEXT_FMT, (int)name.n, name.n ? name.p : "");
    rows_clear(&n->about);
    rows_add(&n->about, ROW_SELF);
    return &n->about;
}

static void add_event(struct top_nodes *t, const struct top_node *n, enum row_level level, const char *code,
                      const char *what, uint64_t now_ns)
{
    static const char *const nouns[] = {[ROW_CLIENT] = "client",
                                        [ROW_WORKER] = "worker",
                                        [ROW_MASTER] = "master",
                                        [ROW_BUCKET] = "bucket",
                                        [ROW_JOB] = "job"};
    struct text which = row_text(top_half(&n->about), n->kind == ROW_JOB ? F_job : F_mount);
    char text[600];
    snprintf(text, sizeof(text), "%s %.*s%s%s", nouns[n->kind], TEXT_ARG(which), which.n ? " " : "", what);
    top_events_add(&t->events, &(struct top_event){now_ns, level, text_of(n->name), text_of(code), text_of(text)});
}

void top_nodes_set_state(struct top_nodes *t, struct top_node *n, const char *state, enum row_level level,
                         struct text why, uint64_t now_ns)
{
    char what[300];
    if (strncmp(n->state, state, sizeof(n->state) - 1) != 0 &&
        (level || n->level || (n->kind == ROW_JOB && now_ns != t->began_ns))) {
        snprintf(what, sizeof(what), "%s %s%s" TEXT_FMT, strcmp(state, "failed") == 0 ? "has" : "is", state,
                 why.n ? ": " : "", (int)why.n, why.n ? why.p : "");
        add_event(t, n, level, "STATE", what, now_ns);
    }
    snprintf(n->state, sizeof(n->state), "%s", state);
    n->level = level;
}

static uint64_t age_ms(const struct top_node *n, uint64_t now_ns)
{
    return (now_ns - min(n->last_contact_ns, now_ns)) / NS_PER_MS;
}

static bool quiet_for(const struct top_node *n, uint64_t periods, uint64_t now_ns)
{
    return n->down || age_ms(n, now_ns) >= periods * max(n->period_ms, (uint64_t)PERIOD_MIN_MS);
}

/* Returns whether the node's arrival and departure are events. Programs and jobs come and go all the time; mounts and
 * daemons do not. */
static bool is_notable(const struct top_node *n)
{
    return n->kind != ROW_JOB && row_text(top_half(&n->about), F_mount).p[0] != '[';
}

static void sweep_one(struct top_nodes *t, struct top_node *n, uint64_t now_ns)
{
    if (!n->seen) {
        if (n->kind == ROW_CLIENT && !n->closed && quiet_for(n, SILENT_PERIODS, now_ns))
            add_event(t, n, LEVEL_WARN, "EXPIRED", "lost its session", now_ns);
        else if (is_notable(n))
            add_event(t, n, LEVEL_OK, "LEFT", "left", now_ns);
        return drop(t, n);
    }
    if (!n->announced && is_notable(n))
        add_event(t, n, LEVEL_OK, "JOINED", "joined", now_ns);
    /* A worker is lost after master.worker_down_ms, as for its health code. Other nodes are lost when their reports
     * stop. */
    bool lost = n->kind == ROW_WORKER ? n->down : quiet_for(n, LOST_PERIODS, now_ns);
    if (lost && !n->lost)
        add_event(t, n, LEVEL_BAD, "LOST", "does not answer", now_ns);
    else if (!lost && n->lost)
        add_event(t, n, LEVEL_OK, "BACK", "is back", now_ns);
    n->lost = lost;
    n->announced = true;
    n->seen = false;
}

void top_nodes_sweep(struct top_nodes *t, enum row_kind kind, uint64_t now_ns)
{
    list_for_each_safe (e, &t->all) {
        struct top_node *n = list_entry(e, struct top_node, link);
        if (n->kind == kind && !is_others(kind, n->id))
            sweep_one(t, n, now_ns);
    }
}

/* ---- reports ---------------------------------------------------------------------------------------------------- */

static bool is_rate(enum field field)
{
    return field_descs[field].unit == UNIT_PER_S || field_descs[field].unit == UNIT_BYTES_PER_S;
}

static void add_cache_use(struct top_node *n, uint64_t network)
{
    n->recent_read = n->recent_read / 2 + n->load.read;
    n->recent_fetch = n->recent_fetch / 2 + n->load.fetch;
    if (!n->load.read)
        return;
    uint64_t missed = field_share(n->recent_fetch, n->recent_read);
    rows_number(&n->figures, F_hit, THOUSANDTHS - missed);
    rows_text(&n->figures, F_route,
              text_of(missed > THOUSANDTHS / 2     ? "bucket"
                      : network > n->load.read / 2 ? "network"
                                                   : "local"));
}

static void take_figures(struct top_node *n, struct row self)
{
    uint64_t span_ns = row_number(self, F_span), network = 0;
    n->load = (struct top_load){};
    rows_clear(&n->figures);
    rows_add(&n->figures, ROW_SELF);
    self.cells.n = min(self.cells.n, (uint32_t)FIGURES_BYTES);
    for (struct cell c; cell_next(&self.cells, &c);) {
        if (is_rate(c.field))
            c.number = field_rate(c.field, c.number, span_ns);
        switch (c.field) {
        case F_span: continue;
        case F_spent: c = (struct cell){F_cpu, field_rate(F_spent, c.number, span_ns) / NS_PER_MS}; break;
        case F_read: n->load.read = c.number; break;
        case F_write: n->load.write = c.number; break;
        case F_fetch: n->load.fetch = c.number; break;
        case F_evict: n->load.evict = c.number; break;
        case F_network: network = c.number; break;
        default: break;
        }
        rows_cell(&n->figures, &c);
    }
    add_cache_use(n, network);
}

static void add_to_others(struct top_nodes *t, struct row self)
{
    for (struct cell c; cell_next(&self.cells, &c);)
        if (is_rate(c.field))
            t->others[c.field] += c.number;
}

static void take_event(struct top_nodes *t, const struct top_node *n, struct row row, uint64_t at_ns)
{
    const struct top_event event = {
        .at_ns = at_ns - min(row_number(row, F_age) * NS_PER_MS, at_ns),
        .level = row_number(row, F_level) == LEVEL_BAD ? LEVEL_BAD : LEVEL_WARN,
        .name = text_of(n->name),
        .code = row_text(row, F_code),
        .text = row_text(row, F_text),
        .from_log = true,
    };
    top_events_add(&t->events, &event);
}

/* Updates a client's state from its report. A mount that waits for a worker or a bucket still reports every second. */
static void update_client_state(struct top_nodes *t, struct top_node *n, uint64_t at_ns)
{
    if (row_number(top_half(&n->figures), F_wait) >= STALLED_MS)
        top_nodes_set_state(t, n, "stalled", LEVEL_WARN, TEXT("a program waits for its answer"), at_ns);
    else
        top_nodes_set_state(t, n, "ok", LEVEL_OK, TEXT(""), at_ns);
}

void top_nodes_report(struct top_nodes *t, enum row_kind kind, uint64_t id, struct text report, bool last,
                      uint64_t at_ns)
{
    struct top_node *n = top_nodes_find(t, kind, id);
    uint32_t events = 0;
    if (n) {
        n->last_contact_ns = at_ns;
        n->closed = last;
    }
    for (struct row row; row_next(&report, &row);)
        if (row.kind == ROW_OP)
            top_window_op(&t->window, row);
        else if (row.kind == ROW_HOT)
            top_window_heat(&t->window, row);
        else if (row.kind == ROW_EVENT && n && events++ < EVENTS_MAX)
            take_event(t, n, row, at_ns);
        else if (row.kind == ROW_SELF && n && !last)
            take_figures(n, row);
        else if (row.kind == ROW_SELF && kind == ROW_CLIENT)
            add_to_others(t, row);
    if (n && kind == ROW_CLIENT)
        update_client_state(t, n, at_ns);
}

static void tick_others(struct top_nodes *t, uint64_t now_ns)
{
    struct rows amounts cleanup(rows_fini) = {.cells_at = 0};
    struct top_node *n = top_nodes_get(t, ROW_CLIENT, OTHERS, now_ns);
    bool any = false;
    if (!n)
        return;
    rows_add(&amounts, ROW_SELF);
    rows_number(&amounts, F_span, max(now_ns - t->tick_ns, (uint64_t)NS_PER_S));
    for (enum field f = 0; f < FIELDS_MAX; f++) {
        if (t->others[f] || f == F_read || f == F_write)
            rows_number(&amounts, f, t->others[f]);
        any |= t->others[f] != 0;
        t->others[f] = 0;
    }
    if (!any)
        return drop(t, n);
    rows_text(top_node_describe(n, TEXT("(others)")), F_text, TEXT("programs that ended, and clients without a row"));
    n->last_contact_ns = now_ns;
    take_figures(n, top_half(&amounts));
}

void top_nodes_tick(struct top_nodes *t, uint64_t now_ns)
{
    tick_others(t, now_ns);
    top_window_tick(&t->window, now_ns);
    t->tick_ns = now_ns;
}

/* ---- the view --------------------------------------------------------------------------------------------------- */

struct top_sums top_nodes_sum(const struct top_nodes *t, enum row_kind kind, uint64_t now_ns)
{
    struct top_sums s = {};
    struct cell dirty;
    list_for_each (e, &t->all) {
        const struct top_node *n = list_entry(e, struct top_node, link);
        if (n->kind != kind)
            continue;
        s.count++;
        if (kind == ROW_WORKER && row_find(top_half(&n->about), F_dirty, &dirty))
            s.dirty += dirty.number;
        else if (kind == ROW_WORKER)
            s.uncounted++;
        s.up += !n->lost && !n->down;
        if (quiet_for(n, SILENT_PERIODS, now_ns))
            continue;
        s.load.read += n->load.read;
        s.load.write += n->load.write;
        s.load.fetch += n->load.fetch;
        s.load.evict += n->load.evict;
        s.recent_read += n->recent_read;
        s.recent_hit += n->recent_read - min(n->recent_fetch, n->recent_read);
    }
    return s;
}

static void write_node(const struct top_node *n, uint64_t now_ns, uint64_t wall_ns, struct rows *w)
{
    bool silent = quiet_for(n, SILENT_PERIODS, now_ns), lost = n->down || (silent && n->lost);
    struct row figures = top_half(&n->figures);
    rows_add(w, n->kind);
    rows_number(w, F_id, n->id);
    rows_number(w, F_level, lost ? LEVEL_BAD : silent ? LEVEL_STALE : n->level);
    rows_text(w, F_name, text_of(n->name));
    rows_text(w, F_state, text_of(lost ? "LOST" : silent ? "silent" : n->state[0] ? n->state : "ok"));
    rows_number(w, F_age, age_ms(n, now_ns));
    rows_cells(w, top_half(&n->about).cells);
    if (n->kind == ROW_CLIENT)
        rows_number(w, F_open, n->open);
    if (silent) {
        rows_number(w, F_seen, wall_ns / NS_PER_MS - age_ms(n, now_ns));
        rows_text(w, F_version, row_text(figures, F_version));
        rows_text(w, F_path, row_text(figures, F_path));
        return;
    }
    if (n->started_wall_ns)
        rows_number(w, F_uptime, (wall_ns - min(n->started_wall_ns, wall_ns)) / NS_PER_MS);
    rows_cells(w, figures.cells);
}

void top_nodes_write(const struct top_nodes *t, uint64_t now_ns, uint64_t wall_ns, struct rows *w)
{
    list_for_each (e, &t->all)
        write_node(list_entry(e, struct top_node, link), now_ns, wall_ns, w);
}
