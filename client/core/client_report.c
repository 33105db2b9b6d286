/* SPDX-License-Identifier: Apache-2.0 */
/* Counts a handle's operations, bytes and latencies, and reports them to the master for cv top. */
#include "client/session/client_report.h"

#include <errno.h>
#include <pthread.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/slow.h"
#include "client/client_open_file.h"
#include "client/core/client_files.h"
#include "client/core/client_inode.h"
#include "client/core/client_internal.h"
#include "report/heat.h"
#include "report/served.h"
#include "wire/writeback_flags.h"

#define SHARDS       64 /* concurrent readers seldom share a shard, so they do not contend for its lock or its memory */
#define SHARD_SLOTS  64
#define HOT_REPORTED 16    /* the most inodes in one report */
#define SPAN_MIN_MS  500   /* rates over a shorter time would be spikes */
#define WAITS        128   /* long calls to workers that are remembered */
#define WAIT_PARTS   8     /* a call to a worker is long if this many such calls would make an operation slow */
#define SLOW_NAME    1024u /* bytes of a path in a slow operation */
#define CALL_TYPES   127   /* slots of a hash table that has room for every message type that a client sends */

struct shard {
    pthread_mutex_t lock; /* guards all fields of the shard */
    bool used;            /* the shard was used since the last report */
    struct heat total, slots[SHARD_SLOTS];
};

/* The statistics of one operation, which are created at its first use. */
struct op {
    uint16_t type;
    struct histogram ns;
};

struct client_report {
    struct shard shards[SHARDS];
    /* Statistics by message and by operation; any thread. */
    struct op *_Atomic calls[CALL_TYPES], *_Atomic content[CURVINE_OP_COUNT];
    /* Bytes received by message from workers of other hosts, and of this host; the count of failed requests. */
    struct counter network, local, errors;
    const struct client_report_mount *_Atomic mount;
    struct reporter reporter;
    struct served served;
    pthread_mutex_t waits_lock; /* guards the fields below */
    struct long_wait {
        uint64_t inode, worker, ns, ended_ns;
        bool queried_store;
    } waits[WAITS];
    uint64_t wait_count;
    struct rows slow; /* the slow operations for the next report */
    uint64_t slow_count, slow_skipped;
};

static const char *const content_names[CURVINE_OP_COUNT] = {
    [CURVINE_RELEASE] = "release", [CURVINE_READ] = "read",     [CURVINE_WRITE] = "write",
    [CURVINE_FSYNC] = "fsync",     [CURVINE_FLUSH] = "flush",   [CURVINE_ALLOCATE] = "allocate",
    [CURVINE_SEEK] = "seek",       [CURVINE_ADVISE] = "advise",
};

struct client_report *client_report_new(void)
{
    struct client_report *p = calloc(1, sizeof(*p));
    if (!p)
        return NULL;
    for (unsigned i = 0; i < SHARDS; i++)
        pthread_mutex_init(&p->shards[i].lock, NULL);
    pthread_mutex_init(&p->waits_lock, NULL);
    reporter_init(&p->reporter, clock_ns());
    return p;
}

void client_report_free(struct client_report *p)
{
    if (!p)
        return;
    for (unsigned i = 0; i < SHARDS; i++)
        pthread_mutex_destroy(&p->shards[i].lock);
    for (unsigned i = 0; i < CALL_TYPES; i++)
        free(p->calls[i]);
    for (unsigned i = 0; i < CURVINE_OP_COUNT; i++)
        free(p->content[i]);
    pthread_mutex_destroy(&p->waits_lock);
    rows_fini(&p->slow);
    served_fini(&p->served);
    reporter_fini(&p->reporter);
    free(p);
}

/* ---- counting --------------------------------------------------------------------------------------------------- */

static void count(struct client_report *p, const struct heat *h)
{
    static _Atomic unsigned threads;
    static _Thread_local unsigned thread;
    if (!p || !heat_weight(h))
        return;
    if (!thread)
        thread = ++threads;
    struct shard *s = &p->shards[thread % SHARDS];
    pthread_mutex_lock(&s->lock);
    s->used = true;
    heat_sum(&s->total, h);
    heat_count(s->slots, SHARD_SLOTS, h);
    pthread_mutex_unlock(&s->lock);
}

static struct op *op_at(struct op *_Atomic *slot, uint16_t type)
{
    struct op *op = *slot;
    struct op *made = op ? NULL : calloc(1, sizeof(*made));
    if (!made)
        return op;
    made->type = type;
    if (atomic_compare_exchange_strong(slot, &op, made))
        return made;
    free(made);
    return op;
}

static struct op *op_of_call(struct client_report *p, uint16_t type)
{
    for (unsigned i = 0; i < CALL_TYPES; i++) {
        struct op *op = op_at(&p->calls[(type + i) % CALL_TYPES], type);
        if (!op || op->type == type)
            return op;
    }
    return NULL;
}

/* Returns whether the cluster failed. "No such file" and its like are normal results. */
static bool is_failure(int result)
{
    int e = result < 0 ? cv_error_errno(result) : 0;
    return e == EIO || e == ETIMEDOUT || e == ENOSPC || e == EHOSTUNREACH || e == ENOMEM;
}

/* Returns whether the request is a long poll. Its duration is then not counted as latency, nor its timeout as a
 * failure. */
static bool waits_for_news(uint16_t type)
{
    return type == MSG_locks_wait || type == MSG_writeback_wait;
}

/* Reads the name from the message, since the caller's texts may be gone. Messages about a name begin like a lookup. */
static struct text name_in(uint16_t type, const struct buf *body)
{
    const struct wire_desc *d = type ? message_desc(type) : NULL;
    struct msg_lookup m;
    if (!d || (type != MSG_walk && (d->field_count < 3 || strcmp(d->fields[1].name, "parent") != 0)) ||
        msg_lookup_decode(body->p, body->n, &m) < 0)
        return TEXT("");
    return (struct text){m.name.p, min(m.name.n, SLOW_NAME)};
}

/* Queues a slow operation for the session's next report. A mount sends these when it checks in, but a program does
 * not check in, and may use several clusters. */
static void keep_slow(struct curvine *cv, struct rec_history_entry e, enum hop hop, uint64_t began_ns)
{
    struct client_report *p = cv->report;
    struct buf hops cleanup(buf_fini) = {}, entry cleanup(buf_fini) = {};
    char host[64] = "";
    bool queried_store = false;
    if (rec_hop_append(&hops, &(struct rec_hop){text_of(hop_names[hop]), clock_ns() - began_ns}) < 0)
        return;
    gethostname(host, sizeof(host) - 1);
    e.wall_ns = clock_wall_ns();
    e.host = text_of(host);
    e.pid = cv->pid;
    e.program = text_of(cv->program);
    e.user = geteuid() + 1ull;
    e.hops = wire_list_of(&hops, 1);
    e.worker_id = hop == HOP_data ? client_waited_for(cv, e.inode, began_ns, &queried_store) : 0;
    e.queried_store = queried_store;
    pthread_mutex_lock(&p->waits_lock);
    e.skipped = p->slow_skipped++;
    if (p->slow_count++ < SLOW_PER_SECOND && rec_history_entry_encode(&e, &entry) == 0) {
        rows_add(&p->slow, ROW_SLOW);
        rows_text(&p->slow, F_text, (struct text){(const char *)entry.p, (uint32_t)entry.n});
        p->slow_skipped = 0;
    }
    pthread_mutex_unlock(&p->waits_lock);
}

void client_report_request(struct curvine *cv, const struct curvine_request *q, uint16_t type, const struct buf *body,
                           uint64_t inode, uint64_t began_ns)
{
    struct client_report *p = cv->report;
    if (!p || waits_for_news(type) || (!type && (q->op >= CURVINE_OP_COUNT || !content_names[q->op])))
        return;
    struct op *op = type ? op_of_call(p, type) : op_at(&p->content[q->op], 0);
    const uint64_t ns = clock_ns() - began_ns, bytes = !type && q->result > 0 ? (uint64_t)q->result : 0;
    if (slow_is(ns) && q->op && !p->mount) { /* a mount logs the kernel's requests instead */
        const struct rec_history_entry e = {.op = text_of(type ? message_name(type) : content_names[q->op]),
                                            .error = (uint32_t)-min(q->result, 0),
                                            .path = name_in(type, body),
                                            .inode = inode};
        keep_slow(cv, e, type ? HOP_master : HOP_data, began_ns);
    }
    if (op) {
        counter_add_shared(&op->ns.buckets[histogram_bucket(ns)], 1);
        counter_add_shared(&op->ns.sum, ns);
    }
    if (is_failure(q->result))
        counter_add_shared(&p->errors, 1);
    count(p, &(struct heat){.inode = inode,
                            .read = q->op == CURVINE_READ ? bytes : 0,
                            .write = q->op == CURVINE_WRITE ? bytes : 0,
                            .meta = type != 0});
}

void client_report_read(struct curvine *cv, uint64_t inode, uint64_t bytes)
{
    count(cv->report, &(struct heat){.inode = inode, .read = bytes});
}

static void count_served(struct curvine *cv, uint32_t attachment, enum served_count what, uint64_t n)
{
    struct counter *counts = cv->report && n ? served_counters(&cv->report->served, attachment) : NULL;
    if (counts)
        counter_add_shared(&counts[what], n);
}

void client_report_received(struct curvine *cv, const struct rec_block *block, uint64_t bytes, uint64_t missed,
                            bool is_local)
{
    if (cv->report)
        counter_add_shared(is_local ? &cv->report->local : &cv->report->network, bytes);
    count(cv->report, &(struct heat){.inode = block->inode, .fetch = missed});
    count_served(cv, block->attachment, SERVED_FETCHED_BYTES, missed);
}

void client_report_filled(struct curvine *cv, uint64_t inode, uint32_t attachment, const struct rpc_frame *f)
{
    struct msg_block_fill_response a;
    if (!f || msg_block_fill_response_decode(f->body, f->header.body_len, &a) < 0)
        return;
    count(cv->report, &(struct heat){.inode = inode, .fetch = a.missed});
    count_served(cv, attachment, SERVED_FETCHED_BYTES, a.missed);
    cv->content->fetched_bytes += a.missed;
}

/* Counts an open for `cv cost`. The kernel may serve the reads from its cache, but a direct reader would fetch a small
 * file at each open. */
void client_report_opened(struct curvine *cv, uint32_t attachment, uint64_t size)
{
    count_served(cv, attachment, SERVED_OPENS, 1);
    count_served(cv, attachment, SERVED_OPENED_BYTES, size);
    count_served(cv, attachment, SERVED_READ_BYTES, size <= SERVED_WHOLE_BYTES ? size : 0);
}

void client_report_served(struct curvine_file *f, uint64_t offset, uint64_t end)
{
    const struct client_report *p = f->cv->report;
    const uint64_t size = f->inode->layout.size;
    bool jumped;
    if (!p || size <= SERVED_WHOLE_BYTES || offset == end)
        return;
    const uint64_t bytes = served_runs_add(&f->runs, offset, end, p->mount && end < size, &jumped);
    count_served(f->cv, f->attachment, SERVED_READ_BYTES, bytes);
    count_served(f->cv, f->attachment, SERVED_JUMPS, jumped);
}

void client_report_waited(struct curvine *cv, uint64_t inode, uint64_t worker, uint64_t ns, bool queried_store)
{
    struct client_report *p = cv->report;
    if (!p || !slow_is(ns * WAIT_PARTS))
        return;
    pthread_mutex_lock(&p->waits_lock);
    p->waits[p->wait_count++ % WAITS] = (struct long_wait){inode, worker, ns, clock_ns(), queried_store};
    pthread_mutex_unlock(&p->waits_lock);
}

uint64_t client_waited_for(struct curvine *cv, uint64_t inode, uint64_t since_ns, bool *ret_queried_store)
{
    struct client_report *p = cv->report;
    struct long_wait longest = {};
    if (!p)
        return 0;
    pthread_mutex_lock(&p->waits_lock);
    for (const struct long_wait *w = p->waits; w < p->waits + WAITS; w++)
        if (w->ended_ns >= since_ns && (!w->inode || w->inode == inode) && w->ns > longest.ns)
            longest = *w;
    pthread_mutex_unlock(&p->waits_lock);
    *ret_queried_store = longest.queried_store;
    return longest.worker;
}

/* ---- reporting -------------------------------------------------------------------------------------------------- */

static void add_hot(struct client_report *p, struct rows *w)
{
    struct heat all[4 * SHARD_SLOTS] = {};
    for (struct shard *s = p->shards; s < p->shards + SHARDS; s++) {
        pthread_mutex_lock(&s->lock);
        for (unsigned i = 0; s->used && i < SHARD_SLOTS; i++) {
            heat_count(all, array_size(all), &s->slots[i]);
            s->slots[i] = (struct heat){};
        }
        s->used = false;
        pthread_mutex_unlock(&s->lock);
    }
    uint32_t n = heat_sort(all, array_size(all));
    for (uint32_t i = 0; i < n && i < HOT_REPORTED; i++)
        heat_pack(&all[i], w);
}

static void add_slow(struct client_report *p, struct rows *w)
{
    pthread_mutex_lock(&p->waits_lock);
    if (p->slow_count)
        rows_append(w, rows_bytes(&p->slow));
    rows_clear(&p->slow);
    p->slow_count = 0;
    pthread_mutex_unlock(&p->waits_lock);
}

static void add_ops(struct client_report *p, struct reporter *r, bool own)
{
    const struct op *op;
    for (unsigned i = 0; i < CURVINE_OP_COUNT; i++)
        if ((op = p->content[i]))
            reporter_op(r, LAYER_LIBRARY, content_names[i], &op->ns, own);
    for (unsigned i = 0; i < CALL_TYPES; i++)
        if ((op = p->calls[i]))
            reporter_op(r, LAYER_CALL, message_name(op->type), &op->ns, own);
}

static struct heat total_of(struct client_report *p)
{
    struct heat total = {};
    for (struct shard *s = p->shards; s < p->shards + SHARDS; s++) {
        pthread_mutex_lock(&s->lock);
        heat_sum(&total, &s->total);
        pthread_mutex_unlock(&s->lock);
    }
    return total;
}

int curvine_get_counters(struct curvine *cv, struct curvine_counters *ret, size_t size)
{
    struct client_report *p = cv->report;
    if (client_is_inherited(cv) || !p)
        return p ? -CV_FORKED : -ENOMEM;
    const struct heat total = total_of(p);
    const struct curvine_counters counters = {
        .read_bytes = total.read,
        .written_bytes = total.write,
        .missed_bytes = total.fetch,
        .network_bytes = counter_get(&p->network) + counter_get(&p->local),
        .name_hits = cv->name_hits,
        .name_misses = cv->name_misses,
        .master_requests = cv->master_requests,
        .errors = counter_get(&p->errors),
    };
    memset(ret, 0, size);
    memcpy(ret, &counters, min(size, sizeof(counters)));
    return (int)min(size, sizeof(counters));
}

/* Returns whether this handle is a worker's, which reads files to upload them. Reports leave those reads out, since
 * they would raise the hit rate. */
static bool is_upload(const struct curvine *cv)
{
    return strcmp(cv->program, WRITEBACK_PROGRAM) == 0;
}

void client_report_figures(struct curvine *cv, struct reporter *r)
{
    struct client_report *p = cv->report;
    if (!p)
        return;
    const struct client_report_mount *mount = p->mount;
    const struct heat total = total_of(p);
    if (mount)
        mount->rows(mount, r);
    add_ops(p, r, !mount);
    reporter_self(r);
    reporter_total(r, F_read, is_upload(cv) ? 0 : total.read);
    reporter_total(r, F_write, total.write);
    reporter_total(r, F_fetch, is_upload(cv) ? 0 : total.fetch);
    reporter_total(r, F_meta, total.meta);
    reporter_total(r, F_network, counter_get(&p->network));
    reporter_total(r, F_errors, counter_get(&p->errors));
    if (mount)
        mount->cells(mount, r);
}

struct text client_report_next(struct curvine *cv, bool last, void (*first)(struct curvine *cv, struct rows *rows))
{
    struct client_report *p = cv->report;
    if (!p || (!last && clock_ns() - p->reporter.reported_ns < SPAN_MIN_MS * NS_PER_MS))
        return TEXT("");
    reporter_begin(&p->reporter);
    first(cv, &p->reporter.rows);
    add_hot(p, &p->reporter.rows);
    add_slow(p, &p->reporter.rows);
    if (!is_upload(cv))
        served_pack(&p->served, &p->reporter.rows);
    if (p->mount)
        reporter_log(&p->reporter);
    client_report_figures(cv, &p->reporter);
    return rows_bytes(&p->reporter.rows);
}

static int nothing(void *arg)
{
    return 0;
}

void client_report_set_mount(struct curvine *cv, const struct client_report_mount *m)
{
    if (cv->report)
        cv->report->mount = m;
    loop_call(cv->loop, nothing, NULL); /* waits for a report that still uses the former mount */
}
