/* SPDX-License-Identifier: Apache-2.0 */
/* The thread that walks scratch attachments and deletes the files and directories that are older than their TTL. */
#include "worker/job/worker_expiry.h"

#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "base/thread.h"
#include "client/rpc/client_thread.h"
#include "wire/meta_flags.h"
#include "wire/objects.h"
#include "worker/job/job_session.h"
#include "worker/job/worker_eviction.h"
#include "worker/job/worker_forgetting.h"

#define WALKS_PER_TTL 10
#define REST_MAX_MS   3600000ull
#define REST_TIMES    4    /* the rest lasts at least so many times the walk's duration */
#define DEPTH_MAX     2048 /* more than a path can have */
#define STACK_BYTES   (64u << 20)
#define LAG_NS        (10 * (int64_t)NS_PER_S) /* a heartbeat's date may be so old */

/* A range of dates. A zeroed struct is empty. */
struct dates {
    int64_t first_ns, last_ns;
};

/* Tracks files whose dates lie in the future, because a clock was ahead. They expire by the elapsed time (clock_ns())
 * instead. */
struct misdated {
    struct dates future; /* the ctimes that walks have found ahead of the date */
    uint64_t future_seen_ns;
};

struct target {
    uint32_t attachment;
    uint64_t inode, ttl_ms, due_ns;
    struct misdated misdated;
};

struct worker_expiry {
    const struct worker_core *core;
    struct buf masters;
    struct worker_eviction *eviction;
    struct worker_forgetting *forgetting;
    _Atomic uint64_t files;
    /* Counts changes of the list of attachments with a TTL. A change ends the running search for expired files, since
     * the TTL may be longer now. */
    _Atomic uint32_t changes;
    struct thread thread; /* starts with the first target, under the lock */
    pthread_mutex_t lock; /* guards all below */
    struct buf targets;   /* struct target */
    struct buf roots;     /* inodes of all attachments: a walk does not enter another one */
};

/* ---- dates ---- */

static bool dates_have(struct dates d, int64_t ns)
{
    return d.first_ns <= ns && ns <= d.last_ns;
}

static int64_t cluster_date_ns(const struct worker_core *c)
{
    const uint64_t date_ns = c->date_ns;
    return (int64_t)(date_ns ?: clock_wall_ns());
}

/* ---- one walk ---- */

struct walk {
    struct worker_expiry *e;
    struct curvine *cv;
    struct target *target;
    struct dates *future; /* the dates in the future that this walk has found */
    uint32_t changes;
    uint64_t parent;
    unsigned depth;
    uint64_t deleted; /* names deleted in parent; each has raised its version by one */
};

static bool is_root(struct worker_expiry *e, uint64_t inode)
{
    bool found = false;
    pthread_mutex_lock(&e->lock);
    const uint64_t *roots = (const void *)e->roots.p;
    for (size_t i = 0; i < e->roots.n / sizeof(*roots); i++)
        found |= roots[i] == inode;
    pthread_mutex_unlock(&e->lock);
    return found;
}

/* Returns whether the entry has expired. ctime counts too: a file that was unpacked or moved here keeps an old mtime.
 * After an unconfirmed jump of the cluster's clock, ages are computed without the jump for one TTL. A file that is
 * dated in the future expires one TTL after a scan has found it. */
static bool is_old(const struct walk *w, const struct curvine_attr *a)
{
    const struct worker_core *c = w->e->core;
    const struct misdated *m = &w->target->misdated;
    const uint64_t ttl_ns = w->target->ttl_ms * NS_PER_MS;
    const int64_t date_ns = cluster_date_ns(c);
    const int64_t ctime_ns = (int64_t)a->ctime_ns, changed_ns = max(ctime_ns, (int64_t)a->mtime_ns);
    const bool has_jumped = c->date_ns && c->doubt_age_ns < ttl_ns;
    if (!c->date_ns || ctime_ns <= date_ns + LAG_NS)
        return changed_ns < (has_jumped ? (int64_t)c->sure_date_ns : date_ns) - (int64_t)ttl_ns;
    *w->future = (struct dates){min(w->future->first_ns ?: ctime_ns, ctime_ns), max(w->future->last_ns, ctime_ns)};
    return !has_jumped && changed_ns <= ctime_ns + LAG_NS && dates_have(m->future, ctime_ns) &&
           clock_ns() - m->future_seen_ns >= ttl_ns;
}

/* Delete an expired entry, unless it was changed or removed since the listing. */
static int delete_entry(struct walk *w, const struct curvine_dirent *entry, uint64_t deleted_below)
{
    bool directory = S_ISDIR(entry->attr.mode);
    struct curvine_request q = {
        .op = CURVINE_UNLINK_SAME,
        .inode = w->parent,
        .name = entry->name,
        .if_inode = entry->inode,
        .if_version = entry->attr.version + deleted_below,
    };
    int r = curvine_run(w->cv, &q);
    curvine_request_free(&q);
    w->e->files += r == 0 && !directory;
    w->deleted += r == 0;
    return r == -ENOENT || r == -ENOTEMPTY || r == -CV_CONFLICT || r == -EPERM || r == -EBUSY || r == -EISDIR ? 0 : r;
}

static int visit(const struct curvine_dirent *entry, void *arg)
{
    struct walk *w = arg, below = *w;
    below.deleted = 0;
    if (w->e->thread.stopping || !w->e->core->expires || w->changes != w->e->changes)
        return -ECANCELED;
    if (S_ISDIR(entry->attr.mode) &&
        text_equal((struct text){entry->name.p, (uint32_t)entry->name.n}, TEXT(STAGING_NAME)))
        return 0; /* skip the gateway's multipart uploads, which expire by gateway.upload_expiry_ms */
    if (S_ISDIR(entry->attr.mode)) {
        below.parent = entry->inode;
        if (++below.depth > DEPTH_MAX || is_root(w->e, entry->inode))
            return 0;
        int r = curvine_list(w->cv, entry->inode, visit, &below);
        if (r < 0 && r != -ENOENT && r != -ESTALE)
            return r;
    }
    return is_old(w, &entry->attr) ? delete_entry(w, entry, below.deleted) : 0;
}

static int walk(struct worker_expiry *e, struct target *t, uint32_t changes)
{
    struct misdated *m = &t->misdated;
    struct dates future = {};
    struct curvine *cv = NULL;
    int r = job_session_open((const char *)e->masters.p, &cv);
    struct walk w = {e, cv, t, &future, changes, t->inode};
    r = r ?: curvine_list(cv, t->inode, visit, &w);
    curvine_close(cv);
    if (r >= 0 && !(dates_have(m->future, future.first_ns) && dates_have(m->future, future.last_ns))) {
        m->future = future;
        m->future_seen_ns = clock_ns();
    }
    return r;
}

/* ---- the thread ---- */

/* Returns the target of this attachment; with attachment 0, any target that is due. Lock held. */
static struct target *find(struct worker_expiry *e, uint32_t attachment)
{
    struct target *all = (void *)e->targets.p;
    for (size_t i = 0; i < e->targets.n / sizeof(*all); i++)
        if (attachment ? all[i].attachment == attachment : all[i].due_ns <= clock_ns())
            return &all[i];
    return NULL;
}

/* Walk one attachment that is due. Lock held, but not during the walk. */
static void walk_due(struct worker_expiry *e, struct target due)
{
    uint32_t changes = e->changes;
    uint64_t began_ns = clock_ns();
    pthread_mutex_unlock(&e->lock);
    int r = walk(e, &due, changes);
    if (r < 0 && r != -ECANCELED && r != -ENOENT && !e->thread.stopping)
        log_warn(r, "delete the expired files of attachment %u; trying again later", due.attachment);
    pthread_mutex_lock(&e->lock);
    struct target *t = find(e, due.attachment);
    uint64_t rest_ns =
        max(min(due.ttl_ms / WALKS_PER_TTL, REST_MAX_MS) * NS_PER_MS, REST_TIMES * (clock_ns() - began_ns));
    if (!t)
        return;
    t->misdated = due.misdated;
    t->due_ns = clock_ns() + max(r == -ECANCELED ? 0 : rest_ns, (uint64_t)NS_PER_S);
}

static void *run(void *arg)
{
    struct worker_expiry *e = arg;
    client_thread.head_flags |= OP_IF_UNUSED;
    for (uint64_t until_ns = 0; thread_sleep(&e->thread, until_ns);) {
        pthread_mutex_lock(&e->lock);
        const struct target *due = e->core->expires && e->core->registered ? find(e, 0) : NULL;
        until_ns = due ? 0 : clock_ns() + NS_PER_S;
        if (due)
            walk_due(e, *due);
        pthread_mutex_unlock(&e->lock);
    }
    return NULL;
}

static void start(struct worker_expiry *e)
{
    e->thread.stack_bytes = STACK_BYTES;
    int r = thread_start(&e->thread, "expiry", run, e);
    if (r < 0)
        log_error(r, "start the thread that deletes expired files");
}

void worker_expiry_set(struct worker_expiry *e, const struct wire_list *attachments)
{
    struct buf targets = {}, roots = {};
    bool changed = false;
    int r = 0;
    pthread_mutex_lock(&e->lock);
    rec_for_each (attachment, a, attachments) {
        struct attachment_cache cache = attachment_cache_of(&a.params);
        const struct target *old = a.attachment ? find(e, a.attachment) : NULL;
        bool same = old && old->ttl_ms == cache.ttl_ms;
        const struct target t = {a.attachment, a.inode, cache.ttl_ms, same ? old->due_ns : 0,
                                 old ? old->misdated : (struct misdated){.future_seen_ns = 0}};
        changed |= old && !same;
        r = r ?: buf_append(&roots, &a.inode, sizeof(a.inode));
        if (a.mode == ATTACHMENT_SCRATCH && cache.ttl_ms)
            r = r ?: buf_append(&targets, &t, sizeof(t));
    }
    buf_fini(&e->targets);
    buf_fini(&e->roots);
    e->targets = targets;
    e->roots = roots;
    e->targets.n = r < 0 ? 0 : targets.n;
    e->changes += changed || r < 0;
    if (e->targets.n && !e->thread.stopping && !e->thread.running)
        start(e);
    pthread_mutex_unlock(&e->lock);
    worker_eviction_set(e->eviction, attachments);
    worker_forgetting_set(e->forgetting, attachments);
}

/* ---- lifetime ---- */

int worker_expiry_new(const struct worker_core *core, const struct cluster_options *cluster, struct worker_expiry **ret)
{
    struct worker_expiry *e = calloc(1, sizeof(*e));
    if (!e)
        return -ENOMEM;
    e->core = core;
    pthread_mutex_init(&e->lock, NULL);
    int r = job_session_masters(cluster, &e->masters);
    r = r ?: worker_eviction_new(core, (const char *)e->masters.p, &e->eviction);
    r = r ?: worker_forgetting_new(core, (const char *)e->masters.p, &e->forgetting);
    if (r < 0)
        worker_expiry_free(e);
    else
        *ret = e;
    return r;
}

void worker_expiry_stop(struct worker_expiry *e)
{
    pthread_mutex_lock(&e->lock);
    thread_stop(&e->thread);
    pthread_mutex_unlock(&e->lock);
    worker_eviction_stop(e->eviction);
    worker_forgetting_stop(e->forgetting);
    thread_join(&e->thread);
}

struct worker_expiry *worker_expiry_free(struct worker_expiry *e)
{
    if (!e)
        return NULL;
    worker_eviction_free(e->eviction);
    worker_forgetting_free(e->forgetting);
    pthread_mutex_destroy(&e->lock);
    buf_fini(&e->masters);
    buf_fini(&e->targets);
    buf_fini(&e->roots);
    free(e);
    return NULL;
}

uint64_t worker_expiry_files(const struct worker_expiry *e)
{
    return e->files;
}

uint64_t worker_expiry_evicted(const struct worker_expiry *e)
{
    return worker_eviction_files(e->eviction);
}
