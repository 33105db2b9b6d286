/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The thread that opens the stores of attachments, and detects those that are down. The *probe* is one LIST of the
 * attachment's top directory, on a new connection. While the store is down, the leader repeats the probe until the
 * store responds.
 */
#include "master/attachments/master_ufs.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>

#include "attachment/attachment_prefetch.h"
#include "attachment/attachment_writeback.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "master/attachments/master_left_out.h"
#include "master/attachments/master_ufs_internal.h"
#include "ufs/ufs_write.h"
#include "wire/meta_flags.h"

#define RECHECK_NS (5 * NS_PER_S) /* the interval of test requests (probes) after a failure */
#define SILENT_NS  (2 * NS_PER_S) /* a store that is silent this long while a request waits gets a test request */
#define PROBE_NS   (3 * NS_PER_S) /* a store that does not respond to the test request within this time is down */
#define PARAMS_MAX 32

struct attachment {
    struct list link;
    uint32_t id;
    struct ufs *ufs;
    struct buf params; /* the parameters that the store was opened with */
    bool doubted;      /* the store refuses the keys, and the job `renew` checks for new ones */
    bool closed;
    bool restores; /* listings restore attributes from the objects' metadata */
    enum master_ufs_guess guess;
    bool writable;
    struct master_ufs *of;
    struct loop_job renew;
    struct loop_timer recheck, verdict; /* timers for the next test request, and for the deadline of the current one */
    bool probing;
    bool silent; /* the store counts as down only because it was silent, so any response makes it up again */
    uint64_t probed_ns;
    uint64_t up_ns, down_ns; /* when a test request last found the store up; since when it is down, or 0 */
    uint64_t failed_ns;      /* when a request last failed; 0: a request has succeeded since */
    char probe_said[400];
    char failing[400];           /* the store's last error message; under the lock */
    uint64_t stale_responses;    /* responses with stale metadata since the store began to fail; under the lock */
    struct master_ufs_slow slow; /* the slowest directory to list; under the lock */
    struct {
        /* This minute's lookups that waited to refresh stale metadata; the minute's end. */
        uint64_t count, minute_ends_ns;
        uint64_t many, until_ns; /* the last count that reached EXPIRED_MANY, and until when it is reported */
    } expired;                   /* guarded by master_ufs.lock */
    struct left_out left_out;    /* guarded by master_ufs.lock */
};

int master_ufs_new(uint32_t io_backend, struct master_ufs **ret)
{
    struct master_ufs *u cleanup(master_ufs_free_p) = calloc(1, sizeof(*u));
    if (!u)
        return -ENOMEM;
    list_init(&u->attachments);
    list_init(&u->checks);
    pthread_mutex_init(&u->lock, NULL);
    struct loop_options lo = {.name = "ufs", .backend = (enum loop_backend)io_backend, .file_threads = 4};
    int r = loop_new(&lo, &u->loop);
    if (r < 0)
        return r;
    *ret = take(u);
    return 0;
}

struct master_ufs *master_ufs_free(struct master_ufs *u)
{
    if (!u)
        return NULL;
    assert(!u->started && list_empty(&u->attachments));
    loop_free(u->loop);
    pthread_mutex_destroy(&u->lock);
    free(u);
    return NULL;
}

int master_ufs_start(struct master_ufs *u)
{
    int r = loop_start(u->loop);
    u->started = r == 0;
    return r;
}

struct loop *master_ufs_loop(struct master_ufs *u)
{
    return u->loop;
}

void master_ufs_set_describe(struct master_ufs *u,
                             int (*describe)(void *arg, uint32_t attachment, struct rec_attachment *ret,
                                             struct buf *texts),
                             void *arg)
{
    u->describe = describe;
    u->arg = arg;
}

/* ---- stopping: cancel the checks, close the attachments, then stop the loop ------------------------------------- */

void master_ufs_stop_if_done(struct master_ufs *u)
{
    if (u->stopping && list_empty(&u->checks) && u->closing == 0)
        loop_stop(u->loop);
}

static void ufs_closed(void *arg)
{
    struct master_ufs *u = arg;
    u->closing--;
    master_ufs_stop_if_done(u);
}

void master_ufs_close(struct master_ufs *u, struct ufs *ufs)
{
    u->closing++;
    ufs_close(ufs, ufs_closed, u);
}

static void add_counters(struct ufs_counters *to, const struct ufs_counters *c)
{
    for (int i = 0; i < UFS_VERBS; i++)
        to->requests[i] += c->requests[i];
    to->retries += c->retries;
    to->failures += c->failures;
}

static void close_attachment(struct master_ufs *u, struct attachment *m)
{
    loop_timer_stop(u->loop, &m->recheck);
    loop_timer_stop(u->loop, &m->verdict);
    pthread_mutex_lock(&u->lock);
    if (m->ufs)
        add_counters(&u->closed, ufs_counters(m->ufs));
    list_remove(&m->link);
    pthread_mutex_unlock(&u->lock);
    if (m->ufs)
        master_ufs_close(u, m->ufs);
    left_out_fini(&m->left_out);
    m->ufs = NULL;
    if (m->params.p)
        explicit_bzero(m->params.p, m->params.n); /* the parameters may contain secrets */
    buf_fini(&m->params);
    m->closed = true;
    if (!m->doubted) /* otherwise the pending job `renew` frees the attachment */
        free(m);
}

static int refuse_on_loop(void *arg)
{
    struct master_ufs *u = arg;
    u->refusing = true;
    list_for_each_safe (e, &u->checks)
        ufs_cancel(&list_entry(e, struct master_ufs_check, link)->op);
    return 0;
}

void master_ufs_refuse(struct master_ufs *u)
{
    if (u->started)
        loop_call(u->loop, refuse_on_loop, u);
}

static int stop_on_loop(void *arg)
{
    struct master_ufs *u = arg;
    refuse_on_loop(u);
    u->stopping = true;
    list_for_each_safe (e, &u->attachments)
        close_attachment(u, list_entry(e, struct attachment, link));
    master_ufs_stop_if_done(u);
    return 0;
}

void master_ufs_stop(struct master_ufs *u)
{
    if (!u->started)
        return;
    loop_call(u->loop, stop_on_loop, u);
    loop_join(u->loop);
    u->started = false;
}

/* ---- parameters ---- */

char *master_ufs_copy_text(struct text t)
{
    if (t.n && memchr(t.p, 0, t.n))
        return NULL;
    return strndup(t.n ? t.p : "", t.n);
}

int master_ufs_copy_params(const struct wire_list *list, struct ufs_param **ret, unsigned *count)
{
    if (list->count > PARAMS_MAX)
        return -EINVAL;
    struct ufs_param *p = calloc(list->count + HOST_SETTINGS_MAX, sizeof(*p));
    int r = p ? 0 : -ENOMEM;
    *ret = p;
    *count = 0;
    rec_for_each (attachment_param, e, list) {
        if (r < 0)
            continue;
        p[*count].name = master_ufs_copy_text(e.name);
        p[*count].value = master_ufs_copy_text(e.value);
        if (!p[*count].name || !p[*count].value)
            r = -EINVAL;
        ++*count;
    }
    return r;
}

void master_ufs_free_params(struct ufs_param *p, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        if (p[i].value)
            explicit_bzero((char *)(uintptr_t)p[i].value, strlen(p[i].value)); /* may be a secret */
        free((char *)(uintptr_t)p[i].name);
        free((char *)(uintptr_t)p[i].value);
    }
    free(p);
}

/* ---- attachments ------------------------------------------------------------------------------------------------ */

static struct attachment *find(struct master_ufs *u, uint32_t id)
{
    list_for_each (e, &u->attachments) {
        struct attachment *m = list_entry(e, struct attachment, link);
        if (m->id == id)
            return m;
    }
    return NULL;
}

void master_ufs_attachments_changed(struct master_ufs *u)
{
    atomic_store(&u->attachments_changed, true);
}

/* ---- is the store down? ---- */

/* Marks the store as down. It keeps the error of a user's request, which is more informative than that of the test
 * request. */
static void set_down(struct attachment *m, bool silent)
{
    loop_timer_stop(m->of->loop, &m->verdict);
    if (!m->failing[0] || m->silent)
        master_ufs_note(m->of, m->id, -CV_UFS_FAILED,
                        *m->probe_said ? m->probe_said : "the store has not responded for 5 s");
    m->down_ns = clock_ns();
    m->silent = silent;
}

/* A running test request that checks whether a store is up. It may outlive its attachment. */
struct probe {
    struct ufs_op op;
    struct master_ufs *u;
    uint32_t id;
    bool may_be_empty;
};

/* Handles the end of a test request. After a success, the message of an earlier failure stays for a while, because its
 * user may still query it. */
static void probe_ended(struct ufs_op *op)
{
    struct probe *p cleanup(freep) = container_of(op, struct probe, op);
    struct attachment *m = find(p->u, p->id);
    if (!m)
        return;
    m->probing = false;
    if (op->result == 0 || (op->result == -ENOENT && p->may_be_empty)) {
        m->up_ns = clock_ns();
        loop_timer_stop(p->u->loop, &m->verdict);
        if (m->down_ns || m->up_ns >= m->failed_ns + RECHECK_NS)
            master_ufs_note(p->u, p->id, 0, "");
    } else if (op->result != -ECANCELED) {
        memcpy(m->probe_said, op->message, sizeof(m->probe_said));
        if (!op->transient || m->down_ns)
            set_down(m, op->transient);
    }
}

static void on_probe_deadline(struct loop_timer *timer)
{
    struct attachment *m = container_of(timer, struct attachment, verdict);
    if (m->ufs && ufs_last_contact_ns(m->ufs) >= m->probed_ns)
        m->up_ns = clock_ns();
    else
        set_down(m, true);
}

static void probe(struct master_ufs *u, uint32_t id)
{
    struct ufs *ufs;
    struct attachment *m = master_ufs_of(u, id, &ufs) < 0 ? NULL : find(u, id);
    if (!m || loop_timer_running(&m->verdict))
        return;
    m->probed_ns = clock_ns();
    if (!m->down_ns)
        loop_timer_start(u->loop, &m->verdict, m->probed_ns + PROBE_NS);
    struct probe *p = m->probing ? NULL : malloc(sizeof(*p));
    if (!p)
        return;
    *p = (struct probe){{.deadline_ns = m->probed_ns + PROBE_NS, .response_ms = CHECK_NS / NS_PER_MS},
                        u,
                        id,
                        !(ufs_abilities(ufs) & UFS_CAN_RENAME)};
    m->probing = true;
    m->probe_said[0] = '\0';
    ufs_check(ufs, &p->op, probe_ended);
}

static void on_recheck(struct loop_timer *timer)
{
    struct attachment *m = container_of(timer, struct attachment, recheck);
    loop_timer_start(m->of->loop, timer, clock_ns() + RECHECK_NS);
    probe(m->of, m->id); /* this frees m if it was detached */
}

bool master_ufs_is_down(struct master_ufs *u, uint32_t id)
{
    assert_on_loop(u->loop);
    const struct attachment *m = find(u, id);
    if (m && m->silent && m->ufs && ufs_last_contact_ns(m->ufs) > m->down_ns)
        master_ufs_note(u, id, 0, "");
    return m && m->down_ns;
}

void master_ufs_awaited(struct master_ufs *u, uint32_t id, uint64_t since_ns)
{
    const struct attachment *m = find(u, id);
    if (m && m->ufs && !m->down_ns && clock_ns() >= max(since_ns, ufs_last_contact_ns(m->ufs)) + SILENT_NS)
        probe(u, id);
}

bool master_ufs_is_up(struct master_ufs *u, uint32_t id, uint64_t since_ns)
{
    const struct attachment *m = find(u, id);
    if (!m || m->up_ns >= since_ns)
        return true;
    probe(u, id);
    return false;
}

/* ---- opening ---- */

static int find_or_add(struct master_ufs *u, uint32_t id, struct attachment **ret)
{
    *ret = find(u, id);
    if (*ret)
        return 0;
    struct attachment *m = calloc(1, sizeof(*m));
    if (!m)
        return -ENOMEM;
    m->id = id;
    left_out_init(&m->left_out);
    loop_timer_init(&m->recheck, on_recheck);
    loop_timer_init(&m->verdict, on_probe_deadline);
    m->of = u;
    pthread_mutex_lock(&u->lock);
    list_push_back(&u->attachments, &m->link);
    pthread_mutex_unlock(&u->lock);
    *ret = m;
    return 0;
}

static void on_keys_refused(void *arg);

static int open_ufs(struct master_ufs *u, struct attachment *m, const struct rec_attachment *row, struct ufs **ret,
                    char *message, size_t size)
{
    struct ufs_param *params = NULL;
    unsigned count = 0;
    char *uri = master_ufs_copy_text(row->uri);
    int r = master_ufs_copy_params(&row->params, &params, &count);
    if (r == 0 && !uri)
        r = -ENOMEM;
    if (r == 0)
        r = ufs_open(u->loop, uri, params, count, ret, message, size);
    master_ufs_free_params(params, count);
    free(uri);
    m->params.n = 0;
    if (r == 0 && row->params.bytes)
        r = buf_append(&m->params, row->params.p, row->params.bytes);
    if (r == 0)
        ufs_set_doubted(*ret, on_keys_refused, m);
    return r;
}

static bool restores(const struct rec_attachment *row)
{
    struct attachment_writeback writeback = {.no_attributes = !(row->flags & ATTACHMENT_WRITEBACK)};
    rec_for_each (attachment_param, p, &row->params)
        (void)attachment_writeback_set(&writeback, p.name, p.value, NULL);
    return !writeback.no_attributes;
}

static enum master_ufs_guess guess_of(const struct rec_attachment *row, const struct ufs *ufs)
{
    bool off = false, heads = restores(row) && !(ufs && ufs_abilities(ufs) & UFS_LISTS_METADATA);
    rec_for_each (attachment_param, p, &row->params) {
        off |= attachment_prefetch_is_off(p.name, p.value);
        heads |= text_equal(p.name, TEXT("times")) && text_equal(p.value, TEXT("metadata"));
    }
    return off ? GUESS_NOTHING : heads ? GUESS_LISTED : GUESS_ALL;
}

static int open_attachment(struct master_ufs *u, struct attachment *m, const struct rec_attachment *row)
{
    m->restores = restores(row);
    m->writable = row->mode != ATTACHMENT_CACHE || row->flags & ATTACHMENT_WRITABLE;
    char message[sizeof(m->failing)] = "the attachment's parameters are damaged";
    struct ufs *ufs = NULL;
    int r = open_ufs(u, m, row, &ufs, message, sizeof(message));
    m->guess = guess_of(row, ufs);
    pthread_mutex_lock(&u->lock);
    m->ufs = ufs;
    pthread_mutex_unlock(&u->lock);
    if (r < 0 && r != -ENOMEM) /* a missing store must not look like a missing name below it */
        r = -CV_UFS_FAILED;
    master_ufs_note(u, m->id, r, message);
    m->down_ns = r == -CV_UFS_FAILED ? clock_ns() : 0;
    m->silent = false;
    return r;
}

/* ---- changed attachments ---------------------------------------------------------------------------------------- */

/* Reopens the store if its parameters have changed. Running requests continue with the new ones. */
static void renew(struct master_ufs *u, struct attachment *m, const struct rec_attachment *row)
{
    struct ufs *old = m->ufs;
    m->guess = guess_of(row, old);
    m->writable = row->mode != ATTACHMENT_CACHE || row->flags & ATTACHMENT_WRITABLE;
    if (!old ||
        (row->params.bytes == m->params.n && (!m->params.n || memcmp(row->params.p, m->params.p, m->params.n) == 0)))
        return;
    if (open_attachment(u, m, row) < 0) {
        master_ufs_close(u, old);
        return;
    }
    u->closing++;
    ufs_replace(old, m->ufs, ufs_closed, u);
}

static void renew_or_close(struct master_ufs *u, struct attachment *m)
{
    struct rec_attachment row;
    struct buf texts = {};
    int r = u->describe(u->arg, m->id, &row, &texts);
    if (r == 0)
        renew(u, m, &row);
    else if (r == -ENOENT)
        close_attachment(u, m);
    if (texts.p)
        explicit_bzero(texts.p, texts.n);
    buf_fini(&texts);
}

static void poll_for_changes(struct master_ufs *u)
{
    if (atomic_exchange(&u->attachments_changed, false))
        list_for_each_safe (e, &u->attachments)
            renew_or_close(u, list_entry(e, struct attachment, link));
}

/* Checks whether the attachment has new keys. The job is posted when the store refuses the old ones. */
static void renew_run(struct loop_job *job)
{
    struct attachment *m = container_of(job, struct attachment, renew);
    struct master_ufs *u = m->of;
    m->doubted = false;
    u->closing--;
    if (m->closed) {
        free(m);
        master_ufs_stop_if_done(u);
        return;
    }
    const struct ufs *before = m->ufs;
    uint32_t id = m->id;
    renew_or_close(u, m);
    if (find(u, id) == m && m->ufs && m->ufs == before)
        ufs_no_news(m->ufs);
}

static void on_keys_refused(void *arg)
{
    struct attachment *m = arg;
    if (m->doubted)
        return;
    m->doubted = true;
    m->of->closing++; /* a stop must wait until the job has run */
    m->renew.run = renew_run;
    loop_post(m->of->loop, &m->renew);
}

int master_ufs_of(struct master_ufs *u, uint32_t id, struct ufs **ret)
{
    struct attachment *m;
    struct rec_attachment row;
    struct buf texts = {};
    assert_on_loop(u->loop);
    if (u->refusing)
        return -CV_STOPPING;
    poll_for_changes(u);
    m = find(u, id);
    int r = m && m->ufs ? 0 : u->describe(u->arg, id, &row, &texts);
    if (r == 0)
        r = find_or_add(u, id, &m);
    if (r == 0 && !m->ufs)
        r = open_attachment(u, m, &row);
    if (texts.p)
        explicit_bzero(texts.p, texts.n);
    buf_fini(&texts);
    if (r == 0)
        *ret = m->ufs;
    return r;
}

bool master_ufs_is_bucket(struct master_ufs *u, uint32_t id)
{
    const struct attachment *m = find(u, id);
    return m && m->ufs && !(ufs_abilities(m->ufs) & UFS_HAS_TREE);
}

bool master_ufs_restores(struct master_ufs *u, uint32_t id)
{
    const struct attachment *m = find(u, id);
    return m && m->restores;
}

bool master_ufs_is_writable(struct master_ufs *u, uint32_t id)
{
    const struct attachment *m = find(u, id);
    return m && m->writable;
}

enum master_ufs_guess master_ufs_guess(struct master_ufs *u, uint32_t id)
{
    const struct attachment *m = find(u, id);
    return !m || !m->ufs || m->failed_ns || ufs_abilities(m->ufs) & UFS_HAS_TREE ? GUESS_NOTHING : m->guess;
}

void master_ufs_note(struct master_ufs *u, uint32_t id, int result, const char *message)
{
    struct attachment *m = find(u, id);
    if (!m || result == -ENOENT || result == -ENOTDIR || result == -ECANCELED)
        return;
    bool was = m->failing[0];
    m->failed_ns = result < 0 ? clock_ns() : 0;
    if (result < 0)
        loop_timer_start(u->loop, &m->recheck, m->failed_ns + RECHECK_NS);
    else
        loop_timer_stop(u->loop, &m->recheck);
    if (result == 0) {
        m->down_ns = 0;
        m->silent = false;
    }
    pthread_mutex_lock(&u->lock);
    m->stale_responses = was ? m->stale_responses : 0;
    snprintf(m->failing, sizeof(m->failing), "%s", result < 0 ? message : "");
    pthread_mutex_unlock(&u->lock);
    if (result < 0 && !was)
        log_warn(result, "attachment %u: %s", id, message);
    else if (result == 0 && was)
        log_info("attachment %u answers again", id);
}

void master_ufs_count_stale(struct master_ufs *u, uint32_t id)
{
    pthread_mutex_lock(&u->lock);
    struct attachment *m = find(u, id);
    if (m)
        m->stale_responses++;
    u->stale_responses++;
    pthread_mutex_unlock(&u->lock);
}

/* This many lookups of expired names in one minute are reported. Reading a data set causes that many, but a few
 * commands do not. */
#define EXPIRED_MANY 5000

void master_ufs_count_expired(struct master_ufs *u, uint32_t id)
{
    const uint64_t now = clock_ns();
    pthread_mutex_lock(&u->lock);
    struct attachment *m = find(u, id);
    if (m && now >= m->expired.minute_ends_ns) {
        m->expired.count = 0;
        m->expired.minute_ends_ns = now + 60 * NS_PER_S;
    }
    if (m && ++m->expired.count >= EXPIRED_MANY) {
        m->expired.many = m->expired.count;
        m->expired.until_ns = now + 3600 * NS_PER_S;
    }
    pthread_mutex_unlock(&u->lock);
}

/* Records how long a listing took. The slowest directory stays on record until it is listed again, or for an hour. */
void master_ufs_note_listed(struct master_ufs *u, uint32_t id, uint64_t inode, struct text directory, uint64_t took_ns)
{
    struct attachment *m = find(u, id);
    const uint64_t now = clock_ns();
    if (!m || (inode != m->slow.inode && took_ns <= m->slow.took_ns && now < m->slow.until_ns))
        return;
    pthread_mutex_lock(&u->lock);
    m->slow = (struct master_ufs_slow){inode, took_ns, now + 3600 * NS_PER_S};
    snprintf(m->slow.directory, sizeof(m->slow.directory), TEXT_FMT, TEXT_ARG(directory));
    pthread_mutex_unlock(&u->lock);
}

uint64_t master_ufs_freshness(struct master_ufs *u, uint32_t id, struct master_ufs_slow *ret)
{
    pthread_mutex_lock(&u->lock);
    const struct attachment *m = find(u, id);
    const uint64_t stale_responses = m ? m->stale_responses : 0;
    *ret = m && clock_ns() < m->slow.until_ns ? m->slow : (struct master_ufs_slow){};
    ret->expired = m && clock_ns() < m->expired.until_ns ? m->expired.many : 0;
    pthread_mutex_unlock(&u->lock);
    return stale_responses;
}

int master_ufs_failing(struct master_ufs *u, uint32_t id, struct buf *text)
{
    pthread_mutex_lock(&u->lock);
    const struct attachment *m = find(u, id);
    int r = m ? buf_append(text, m->failing, strlen(m->failing)) : 0;
    pthread_mutex_unlock(&u->lock);
    return r;
}

void master_ufs_note_left_out(struct master_ufs *u, uint32_t id, uint64_t inode, struct text directory, uint64_t count,
                              struct text name)
{
    struct attachment *m = find(u, id);
    if (!m || (count == 0 && m->left_out.count == 0))
        return;
    pthread_mutex_lock(&u->lock);
    left_out_set(&m->left_out, inode, directory, count, name);
    pthread_mutex_unlock(&u->lock);
}

int master_ufs_left_out(struct master_ufs *u, struct rec_attachment *ret, struct buf *list)
{
    uint32_t count = 0;
    pthread_mutex_lock(&u->lock);
    const struct attachment *m = find(u, ret->attachment);
    int r = m ? left_out_list(&m->left_out, list, &count) : 0;
    ret->left_out_more = m && m->left_out.more;
    pthread_mutex_unlock(&u->lock);
    ret->left_out = wire_list_of(list, count);
    return r;
}

void master_ufs_get_stats(struct master_ufs *u, struct master_ufs_stats *ret)
{
    pthread_mutex_lock(&u->lock);
    struct ufs_counters sum = u->closed;
    *ret = (struct master_ufs_stats){.stale_responses = u->stale_responses};
    list_for_each (e, &u->attachments) {
        const struct attachment *m = list_entry(e, struct attachment, link);
        if (m->ufs)
            add_counters(&sum, ufs_counters(m->ufs)); /* some counters may be slightly stale */
        ret->open += m->ufs != NULL;
        ret->failing += m->failing[0] != 0;
    }
    pthread_mutex_unlock(&u->lock);
    for (int i = 0; i < UFS_VERBS; i++)
        ret->requests += sum.requests[i];
    ret->failures = sum.failures;
    ret->retries = sum.retries;
}
