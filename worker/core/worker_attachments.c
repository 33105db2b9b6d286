/* SPDX-License-Identifier: Apache-2.0 */
/* Fetches the list of attachments from the master, and opens each one's under file system at its first use. */
#include "worker/core/worker_attachments.h"

#include <errno.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "ufs/ufs_write.h"
#include "wire/meta_flags.h"
#include "worker/core/worker_usage.h"
#include "wire/freeze.h"

#define PARAMS_MAX 32
#define REQUEST_MS 10000
#define TICK_MS    1000

struct worker_attachment {
    struct list link;
    uint32_t id;
    char *uri;
    struct ufs_param params[PARAMS_MAX];
    unsigned param_count;
    struct ufs *ufs; /* NULL: not opened */
    struct ufs_counters counted;
    bool is_frozen;
    bool seen; /* the master's newest list has this attachment */
};

struct worker_attachments {
    struct loop *loop;
    struct worker_master *master;
    struct worker_metrics *metrics;
    struct list attachments, waiting; /* `waiting` has the callers that wait for the master's response */
    struct worker_call call;
    struct worker_usage usage;
    struct loop_timer tick;
    bool requesting, request_again, stopping;
    bool outdated; /* the last request has failed */
    unsigned closing;
    void (*written_back)(void *arg, uint32_t attachment);
    void *writeback_arg;
    void (*listed)(void *arg, const struct wire_list *attachments);
    void *listed_arg;
    void (*stopped)(void *arg);
    void *stopped_arg;
};

static void stopped_when_quiet(struct worker_attachments *m)
{
    if (m->stopping && !m->requesting && m->closing == 0 && m->stopped) {
        void (*stopped)(void *) = take(m->stopped);
        stopped(m->stopped_arg);
    }
}

/* ---- one attachment --------------------------------------------------------------------------------------------- */

static void count(struct worker_attachments *m, struct worker_attachment *x)
{
    if (!x->ufs || !m->metrics)
        return;
    const struct ufs_counters *now = ufs_counters(x->ufs);
    for (int v = 0; v < UFS_VERBS; v++)
        counter_add(&m->metrics->ufs_requests[v], now->requests[v] - x->counted.requests[v]);
    counter_add(&m->metrics->ufs_retries, now->retries - x->counted.retries);
    counter_add(&m->metrics->ufs_bytes_in, now->bytes_in - x->counted.bytes_in);
    x->counted = *now;
}

static void closed(void *arg)
{
    struct worker_attachments *m = arg;
    m->closing--;
    stopped_when_quiet(m);
}

static void forget(struct worker_attachments *m, struct worker_attachment *x)
{
    list_remove(&x->link);
    if (x->ufs) {
        count(m, x);
        m->closing++;
        ufs_close(x->ufs, closed, m);
    }
    for (unsigned i = 0; i < x->param_count; i++) {
        free((void *)(uintptr_t)x->params[i].name);
        free((void *)(uintptr_t)x->params[i].value);
    }
    free(x->uri);
    free(x);
}

static char *copy(struct text t)
{
    return strndup(t.p ? t.p : "", t.n);
}

static struct worker_attachment *attachment_new(const struct rec_attachment *r)
{
    struct worker_attachment *x = calloc(1, sizeof(*x));
    if (!x)
        return NULL;
    list_init(&x->link);
    x->id = r->attachment;
    x->is_frozen = r->freeze.state == FREEZE_FROZEN;
    x->uri = copy(r->uri);
    rec_for_each (attachment_param, p, &r->params) {
        if (x->param_count < PARAMS_MAX && !attachment_is_cache_param(p.name))
            x->params[x->param_count++] = (struct ufs_param){copy(p.name), copy(p.value)};
    }
    return x;
}

static bool same(const struct worker_attachment *a, const struct worker_attachment *b)
{
    if (strcmp(a->uri, b->uri) != 0 || a->param_count != b->param_count)
        return false;
    for (unsigned i = 0; i < a->param_count; i++)
        if (strcmp(a->params[i].name, b->params[i].name) != 0 || strcmp(a->params[i].value, b->params[i].value) != 0)
            return false;
    return true;
}

static struct worker_attachment *find(struct worker_attachments *m, uint32_t id)
{
    list_for_each (e, &m->attachments) {
        struct worker_attachment *x = list_entry(e, struct worker_attachment, link);
        if (x->id == id)
            return x;
    }
    return NULL;
}

bool worker_attachments_is_frozen(struct worker_attachments *m, uint32_t attachment)
{
    const struct worker_attachment *x = find(m, attachment);
    return x && x->is_frozen;
}

/* A store has refused the credentials that we got from the master. Fetch them again, since they may have changed. */
static void on_credentials_refused(void *arg)
{
    worker_attachments_refresh(arg);
}

static int open_attachment(struct worker_attachments *m, struct worker_attachment *x)
{
    char why[400];
    int r = ufs_open(m->loop, x->uri, x->params, x->param_count, &x->ufs, why, sizeof(why));
    x->counted = (struct ufs_counters){};
    if (r < 0)
        log_warn(r, "attachment %u: %s", x->id, why);
    else
        ufs_set_doubted(x->ufs, on_credentials_refused, m);
    return r;
}

/* Give a waiting caller the attachment's store. The store is opened at its first use, so a bad one is reported then,
 * and retried at the next. */
static void end_wait(struct worker_attachments *m, struct attachment_wait *w, int r)
{
    struct worker_attachment *x = find(m, w->attachment);
    if (r == 0 && !x)
        r = -ENOENT;
    if (r == 0 && !x->ufs)
        r = open_attachment(m, x);
    if (r < 0)
        w->done(w, r, NULL, false);
    else
        w->done(w, 0, x->ufs, ufs_abilities(x->ufs) & UFS_CHECKS_FIRST);
}

/* ---- from the master -------------------------------------------------------------------------------------------- */

/* Replace an attachment by x, which has other parameters. Running operations continue with the new ones. */
static void replace(struct worker_attachments *m, struct worker_attachment *old, struct worker_attachment *x)
{
    if (old->ufs && strcmp(old->uri, x->uri) == 0 && open_attachment(m, x) == 0) {
        x->counted = old->counted;
        m->closing++;
        ufs_replace(take(old->ufs), x->ufs, closed, m);
    }
    forget(m, old);
}

/* Notify the stores whose credentials were refused that there are no newer ones. */
static void notify_unchanged(struct worker_attachments *m)
{
    list_for_each_safe (e, &m->attachments) {
        struct worker_attachment *x = list_entry(e, struct worker_attachment, link);
        if (x->ufs)
            ufs_no_news(x->ufs);
    }
}

static void install(struct worker_attachments *m, const struct msg_worker_attachments_response *a)
{
    if (m->listed)
        m->listed(m->listed_arg, &a->attachments);
    list_for_each (e, &m->attachments)
        list_entry(e, struct worker_attachment, link)->seen = false;
    rec_for_each (attachment, r, &a->attachments) {
        struct worker_attachment *x = attachment_new(&r), *old = find(m, r.attachment);
        if (!x)
            break;
        if (r.flags & ATTACHMENT_WRITEBACK && m->written_back)
            m->written_back(m->writeback_arg, r.attachment);
        if (old && same(old, x)) {
            old->seen = true;
            old->is_frozen = x->is_frozen;
            forget(m, x);
            continue;
        }
        if (old)
            replace(m, old, x);
        x->seen = true;
        list_push_back(&m->attachments, &x->link);
    }
    list_for_each_safe (e, &m->attachments) {
        struct worker_attachment *x = list_entry(e, struct worker_attachment, link);
        if (!x->seen)
            forget(m, x);
    }
}

static void on_response(struct worker_call *call, int result, const struct rpc_frame *f)
{
    struct worker_attachments *m = container_of(call, struct worker_attachments, call);
    struct msg_worker_attachments_response a;
    m->requesting = false;
    if (result == 0)
        result = msg_worker_attachments_response_decode(f->body, f->header.body_len, &a);
    if (result == 0 && !m->stopping)
        install(m, &a);
    else if (!m->stopping && !m->outdated)
        log_warn(result, "fetch the attachments from the master");
    m->outdated = result < 0;
    struct list waiting = LIST_INIT(waiting);
    list_append_all(&waiting, &m->waiting);
    for (struct list *e; (e = list_pop_front(&waiting));)
        end_wait(m, list_entry(e, struct attachment_wait, link), m->stopping ? -CV_STOPPING : result);
    if (m->request_again && !m->stopping)
        worker_attachments_refresh(m);
    else if (!m->stopping)
        notify_unchanged(m);
    stopped_when_quiet(m);
}

void worker_attachments_refresh(struct worker_attachments *m)
{
    if (m->stopping || m->requesting) {
        m->request_again = true; /* the pending response may be older than the announced change */
        return;
    }
    m->requesting = true;
    m->request_again = false;
    m->call.done = on_response;
    struct msg_worker_attachments q = {};
    worker_master_call(m->master, &m->call, MSG_worker_attachments, msg_worker_attachments_desc(), &q,
                       clock_ns() + REQUEST_MS * NS_PER_MS);
}

void worker_attachments_on_writeback(struct worker_attachments *m, void (*seen)(void *arg, uint32_t attachment),
                                     void *arg)
{
    m->written_back = seen;
    m->writeback_arg = arg;
}

void worker_attachments_on_list(struct worker_attachments *m,
                                void (*listed)(void *arg, const struct wire_list *attachments), void *arg)
{
    m->listed = listed;
    m->listed_arg = arg;
}

void worker_attachments_get(struct worker_attachments *m, uint32_t attachment, struct attachment_wait *w)
{
    w->attachment = attachment;
    list_init(&w->link);
    if (m->stopping || find(m, attachment)) {
        end_wait(m, w, m->stopping ? -CV_STOPPING : 0);
        return;
    }
    list_push_back(&m->waiting, &w->link);
    if (!m->requesting)
        worker_attachments_refresh(m);
}

const struct ufs *worker_attachments_peek(struct worker_attachments *m, uint32_t attachment)
{
    const struct worker_attachment *x = find(m, attachment);
    return x ? x->ufs : NULL;
}

/* ---- lifetime ---- */

/* Add the requests to the under file systems since the last tick to the metrics. */
static void on_tick(struct loop_timer *timer)
{
    struct worker_attachments *m = container_of(timer, struct worker_attachments, tick);
    list_for_each (e, &m->attachments)
        count(m, list_entry(e, struct worker_attachment, link));
    worker_usage_report(&m->usage, m->master);
    /* retry: the master announces a change only once, and it may have removed a TTL. */
    if (m->outdated && !m->requesting)
        worker_attachments_refresh(m);
    loop_timer_start(m->loop, &m->tick, loop_now(m->loop) + TICK_MS * NS_PER_MS);
}

int worker_attachments_new(struct loop *loop, struct worker_master *master, struct worker_metrics *metrics,
                           struct worker_attachments **ret)
{
    struct worker_attachments *m = calloc(1, sizeof(*m));
    if (!m)
        return -ENOMEM;
    m->loop = loop;
    m->master = master;
    m->metrics = metrics;
    list_init(&m->attachments);
    list_init(&m->waiting);
    loop_timer_init(&m->tick, on_tick);
    loop_timer_start(loop, &m->tick, clock_ns() + TICK_MS * NS_PER_MS);
    *ret = m;
    return 0;
}

void worker_attachments_stop(struct worker_attachments *m, void (*stopped)(void *arg), void *arg)
{
    m->stopping = true;
    m->stopped = stopped;
    m->stopped_arg = arg;
    loop_timer_stop(m->loop, &m->tick);
    while (!list_empty(&m->attachments))
        forget(m, list_entry(m->attachments.next, struct worker_attachment, link));
    stopped_when_quiet(m);
}

struct worker_attachments *worker_attachments_free(struct worker_attachments *m)
{
    if (m)
        worker_usage_fini(&m->usage);
    free(m);
    return NULL;
}
