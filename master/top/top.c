/* SPDX-License-Identifier: Apache-2.0 */
/* The thread that aggregates the reports of clients and workers, and serves cv top. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "base/bound.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "master/history/master_history.h"
#include "master/top/top_internal.h"
#include "rpc/rpc_server.h"

#define TICK_NS     NS_PER_S
#define WATCHED_NS  (15 * NS_PER_S) /* longer than the longest interval between cv top's requests */
#define PATIENCE_NS NS_PER_S        /* how long the first request waits for the other masters */

/* The header of a queued report. */
struct report_header {
    uint64_t id, at_ns;
    uint32_t bytes;
    uint8_t kind;
    bool last;
};

/* A request on its way to this thread and back. */
struct requester {
    struct loop_job job;
    struct list link;
    struct top *top;
    struct loop *home;
    struct rpc_request *rpc;
    bool administrator;
    int result;
    struct rows rows;
};

/* ---- reports ---------------------------------------------------------------------------------------------------- */

void top_post(struct top *t, enum row_kind kind, uint64_t id, struct text report, bool last)
{
    struct report_header l = {id, clock_ns(), report.n, (uint8_t)kind, last};
    pthread_mutex_lock(&t->lock);
    if (l.bytes > REPORT_BYTES_MAX || t->inbox.n + l.bytes > bound(top_inbox_bytes) / 4 * 3)
        /* Drop the content: the rest of the queue is reserved for empty reports, which show that a node is alive. */
        l.bytes = 0;
    if (t->inbox.n < bound(top_inbox_bytes) && buf_reserve(&t->inbox, sizeof(l) + l.bytes) == 0) {
        (void)buf_append(&t->inbox, &l, sizeof(l));
        (void)buf_append(&t->inbox, l.bytes ? report.p : "", l.bytes);
    }
    pthread_mutex_unlock(&t->lock);
}

static void empty_inbox(struct top *t)
{
    struct buf empty = {t->taken.p, 0, t->taken.capacity};
    struct report_header l;
    pthread_mutex_lock(&t->lock);
    t->taken = t->inbox;
    t->inbox = empty;
    pthread_mutex_unlock(&t->lock);
    for (size_t at = 0; t->term && at < t->taken.n; at += sizeof(l) + l.bytes) {
        memcpy(&l, t->taken.p + at, sizeof(l));
        const struct text report = {(const char *)t->taken.p + at + sizeof(l), l.bytes};
        top_nodes_report(&t->nodes, l.kind, l.id, report, l.last, l.at_ns);
    }
}

static void report_self(struct top *t, uint64_t now_ns)
{
    if (top_masters_self(t, now_ns))
        top_nodes_report(&t->nodes, ROW_MASTER, t->status->core->node, top_sources_own_report(t), false, now_ns);
}

static void keep_event(void *arg, const struct top_event *event)
{
    const struct master_status *s = arg;
    const uint32_t colon = event->name.n && event->name.p[0] == ':'; /* a job's name begins with a colon */
    const bool is_path = event->name.n > colon && event->name.p[colon] == '/';
    const struct rec_history_entry e = {.wall_ns = master_clock_wall_ns(&s->core->clock) - (clock_ns() - event->at_ns),
                                        .host = is_path ? TEXT("") : event->name,
                                        .path = is_path ? (struct text){event->name.p + colon, event->name.n - colon}
                                                        : TEXT(""),
                                        .op = event->code,
                                        .about = event->text,
                                        .level = (uint8_t)event->level};
    master_history_add(s->history, event->from_log ? HISTORY_LOG_LINES : HISTORY_EVENTS, &e);
}

static void begin_term(struct top *t, uint64_t term, uint64_t now_ns)
{
    char text[64];
    top_nodes_fini(&t->nodes);
    top_nodes_init(&t->nodes, now_ns);
    t->term = term;
    /* Give this leadership a random id, because cv top keeps the events of earlier leaders. The term would not do,
     * because a restarted master may keep it. */
    t->leadership = (uint32_t)hash_u64(term + now_ns);
    t->nodes.events.serial = (uint64_t)t->leadership << 32;
    t->nodes.events.on_event = keep_event;
    t->nodes.events.arg = t->status;
    t->ticks = t->watched_ns = t->masters.known_ns = 0;
    const struct top_node *self = term ? top_masters_self(t, now_ns) : NULL;
    if (!self)
        return;
    snprintf(text, sizeof(text), "master leads in term %" PRIu64, term);
    top_events_add(&t->nodes.events, &(struct top_event){t->status->core->led_since_ns, LEVEL_OK, text_of(self->name),
                                                         TEXT("ELECTED"), text_of(text)});
    report_self(t, now_ns);
}

/* Updates the aggregates. Returns whether this master leads. */
static bool catch_up(struct top *t, uint64_t now_ns)
{
    uint64_t term = t->status->core->leading;
    if (term != t->term)
        begin_term(t, term, now_ns);
    if (term) {
        top_sources_sessions(t, now_ns);
        top_sources_workers(t, now_ns);
        top_buckets_collect(t, now_ns);
        top_jobs_collect(t, now_ns);
    }
    empty_inbox(t); /* apply the reports after new nodes got their rows, and before closed ones are removed */
    top_nodes_sweep(&t->nodes, ROW_CLIENT, now_ns);
    top_nodes_sweep(&t->nodes, ROW_WORKER, now_ns);
    top_nodes_sweep(&t->nodes, ROW_BUCKET, now_ns);
    top_nodes_sweep(&t->nodes, ROW_JOB, now_ns);
    return term != 0;
}

static bool is_watched(const struct top *t, uint64_t now_ns)
{
    return t->watched_ns && now_ns - t->watched_ns < WATCHED_NS;
}

static void on_tick(struct loop_timer *timer)
{
    struct top *t = container_of(timer, struct top, tick);
    uint64_t now = clock_ns();
    loop_timer_start(t->loop, timer, now + TICK_NS);
    if (catch_up(t, now)) {
        report_self(t, now);
        top_buckets_tick(t, now);
        top_nodes_tick(&t->nodes, now);
        t->trend[t->ticks++ % TREND_SECONDS] = top_view_load(t, now);
    }
    if (is_watched(t, now))
        top_masters_query(t);
    else
        top_masters_hang_up(t);
}

/* ---- requests --------------------------------------------------------------------------------------------------- */

/* Sends the finished response. Runs on the request's network loop. */
static void on_response_ready(struct loop_job *job)
{
    struct requester *a = container_of(job, struct requester, job);
    const struct iovec data = {a->rows.bytes.p, min(a->rows.bytes.n, (size_t)FRAME_DATA_MAX)};
    a->top->requester_count--;
    if (a->result < 0)
        master_core_refuse(a->top->status->core, a->rpc, a->result);
    else
        rpc_respond_data(a->rpc, 0, 0, NULL, NULL, &data, 1);
    rows_fini(&a->rows);
    free(a);
}

static void send_back(struct requester *a, int result)
{
    a->result = result;
    a->job.run = on_response_ready;
    loop_post(a->home, &a->job);
}

static void respond_to_all(struct top *t)
{
    loop_timer_stop(t->loop, &t->patience);
    for (struct list *e; (e = list_pop_front(&t->requesters));) {
        struct requester *a = list_entry(e, struct requester, link);
        int r = t->stopping ? -CV_STOPPING : t->term ? 0 : -CV_NOT_LEADER;
        if (r == 0)
            top_view_write(t, a->administrator, clock_ns(), &a->rows);
        send_back(a, r);
    }
}

static void on_patience(struct loop_timer *timer)
{
    respond_to_all(container_of(timer, struct top, patience));
}

static void on_settled(struct top *t)
{
    respond_to_all(t);
    if (t->ending)
        loop_stop(t->loop);
}

static void on_request(struct loop_job *job)
{
    struct requester *a = container_of(job, struct requester, job);
    struct top *t = a->top;
    uint64_t now = clock_ns();
    if (t->stopping)
        return send_back(a, -CV_STOPPING);
    if (a->rpc->header.type == MSG_top_report) {
        rows_append(&a->rows, top_sources_own_report(t));
        return send_back(a, 0);
    }
    if (is_watched(t, now) && t->term == t->status->core->leading)
        empty_inbox(t); /* only apply the reports; the periodic tick finds the nodes that joined or left */
    else if (!catch_up(t, now))
        return send_back(a, -CV_NOT_LEADER);
    list_push_back(&t->requesters, &a->link);
    if (!is_watched(t, now)) {
        top_masters_query(t);
        loop_timer_start(t->loop, &t->patience, now + PATIENCE_NS);
    }
    t->watched_ns = now;
    if (!loop_timer_running(&t->patience))
        respond_to_all(t);
}

void top_request(struct top *t, struct loop *home, struct rpc_request *rpc, int administrator)
{
    int r = t->requester_count >= bound(top_askers) ? -CV_BUSY : administrator;
    struct requester *a = r < 0 ? NULL : malloc(sizeof(*a));
    if (!a)
        return master_core_refuse(t->status->core, rpc, r < 0 ? r : -ENOMEM);
    *a = (struct requester){.job.run = on_request, .top = t, .home = home, .rpc = rpc, .administrator = r};
    list_init(&a->link);
    t->requester_count++;
    loop_post(t->loop, &a->job);
}

/* ---- lifetime --------------------------------------------------------------------------------------------------- */

int top_new(struct master_status *status, struct metrics *metrics, uint32_t io_backend, struct top **ret)
{
    struct top *t = calloc(1, sizeof(*t));
    if (!t)
        return -ENOMEM;
    t->status = status;
    t->metrics = metrics;
    t->masters.settled = on_settled;
    pthread_mutex_init(&t->lock, NULL);
    list_init(&t->requesters);
    loop_timer_init(&t->tick, on_tick);
    loop_timer_init(&t->patience, on_patience);
    top_nodes_init(&t->nodes, clock_ns());
    reporter_init(&t->reporter, clock_ns());
    reporter_keep_log();
    const struct loop_options o = {
        .name = "top", .backend = (enum loop_backend)io_backend, .queue_entries = 4 * RPC_LEADER_MAX};
    int r = loop_new(&o, &t->loop);
    if (r < 0) {
        top_free(t);
        return r;
    }
    *ret = t;
    return 0;
}

static int start_here(void *arg)
{
    struct top *t = arg;
    loop_timer_start(t->loop, &t->tick, clock_ns() + TICK_NS);
    return 0;
}

int top_start(struct top *t)
{
    int r = loop_start(t->loop);
    t->started = r == 0;
    return r < 0 ? r : loop_call(t->loop, start_here, t);
}

static int stop_here(void *arg)
{
    struct top *t = arg;
    t->stopping = true;
    loop_timer_stop(t->loop, &t->tick);
    top_masters_hang_up(t);
    respond_to_all(t);
    return 0;
}

void top_stop(struct top *t)
{
    if (t->started)
        loop_call(t->loop, stop_here, t);
}

static int end_here(void *arg)
{
    struct top *t = arg;
    stop_here(t);
    t->ending = true;
    if (!t->masters.pending)
        loop_stop(t->loop);
    return 0;
}

struct top *top_free(struct top *t)
{
    if (!t)
        return NULL;
    if (t->started) {
        loop_call(t->loop, end_here, t);
        loop_join(t->loop);
    }
    loop_free(t->loop);
    for (unsigned i = 0; i < TOP_PATHS; i++)
        buf_fini(&t->paths[i].text);
    top_nodes_fini(&t->nodes);
    reporter_fini(&t->reporter);
    buf_fini(&t->inbox);
    buf_fini(&t->taken);
    pthread_mutex_destroy(&t->lock);
    free(t);
    return NULL;
}
