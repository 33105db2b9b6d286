/* SPDX-License-Identifier: Apache-2.0 */
/* Completes a page of a listing with HEAD requests, and caches their results (bucket_times.h). */
#include "ufs/bucket/bucket_times.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/bound.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/os/host.h"
#include "base/log.h"
#include "ufs/bucket/bucket_job.h"
#include "ufs/ufs_line.h"

#define HEADS_MAX       256u /* HEAD requests of one page at once */
#define SETTLE_S        5
#define WAYS            32u   /* the cache's associativity. When the table is half full, one set in 8,000 overflows */
#define HOST_BYTES_EACH 4096u /* one entry for so many bytes of RAM: up to a 128th of the memory, or 32 MiB */

/* The cached metadata of one version of an object. The cache is set-associative: each set has WAYS adjacent entries,
 * and a new entry evicts the oldest of its set. */
struct bucket_time {
    uint64_t hash; /* 0: the entry is free */
    struct ufs_metadata metadata;
};

struct bucket_times_head {
    struct ufs_op op;
    struct bucket_times_run *run;
    size_t entry;
    bool busy;
};

struct bucket_times_run {
    struct bucket_job *job;
    void (*done)(struct bucket_job *j);
    const struct bucket_page_entry *entries;
    size_t count, next;
    unsigned running, head_count;
    struct bucket_times_head heads[];
};

void bucket_times_fini(struct bucket_times *t)
{
    free(t->known);
    t->known = NULL;
    t->sets = t->count = 0;
}

/* ---- the cache ---- */

static uint64_t hash_of(const struct bucket_page_entry *e)
{
    uint64_t hash = hash_bytes(e->entry.identity.size, e->key, e->key_n);
    hash = hash_bytes(hash, e->entry.identity.etag, strlen(e->entry.identity.etag));
    hash = hash_bytes(hash, &e->entry.identity.mtime_ns,
                      /* The hash includes the upload time, since the ETag may not cover the metadata. */
                      sizeof(uint64_t));
    return hash ? hash : 1;
}

static struct bucket_time *set_of(const struct bucket_times *t, uint64_t hash)
{
    return &t->known[hash % t->sets * WAYS];
}

static const struct bucket_time *find(const struct bucket_times *t, uint64_t hash)
{
    const struct bucket_time *set = t->known ? set_of(t, hash) : NULL;
    for (unsigned i = 0; set && i < WAYS && set[i].hash; i++)
        if (set[i].hash == hash)
            return &set[i];
    return NULL;
}

static void insert(struct bucket_times *t, struct bucket_time one)
{
    struct bucket_time *set = set_of(t, one.hash);
    t->count += !set[WAYS - 1].hash;
    memmove(set + 1, set, (WAYS - 1) * sizeof(*set));
    set[0] = one;
}

static void grow(struct bucket_times *t)
{
    const uint64_t most =
        min(bound(ufs_times), max(host_defaults()->host.memory_bytes / HOST_BYTES_EACH, (uint64_t)1 << 20));
    struct bucket_times larger = {.wanted = t->wanted, .sets = max(min(2 * t->sets, most / WAYS), (uint64_t)1)};
    if (larger.sets <= t->sets || !(larger.known = calloc(larger.sets * WAYS, sizeof(*larger.known))))
        return;
    for (uint64_t i = t->sets * WAYS; i--;)
        if (t->known[i].hash)
            insert(&larger, t->known[i]);
    free(t->known);
    *t = larger;
}

/* Caches an object's metadata. If memory runs out, the next listing repeats the HEAD. */
static void cache_metadata(struct bucket_job *j, struct bucket_time one)
{
    struct bucket_times *t = &bucket_of(j)->times;
    if (t->count >= t->sets * WAYS / 2)
        grow(t);
    if (!t->known)
        return;
    const uint64_t crowded = t->sets * WAYS / 4 * 3, before = t->count;
    insert(t, one);
    if (before < crowded && t->count == crowded)
        log_warn(
            0,
            "%s: this host remembers the metadata of about %llu objects. If more are in use, listings repeat their "
            "HEADs. Give it more memory, or attach with attributes=none, which ignores modes and owners",
            j->op->ufs->uri, (unsigned long long)crowded);
}

/* ---- requests ---- */

static void continue_run(struct bucket_times_run *run);

static struct text key_of(const struct ufs *u, const struct bucket_page_entry *e)
{
    size_t prefix_n = strlen(u->prefix);
    return (struct text){e->key + prefix_n, (uint32_t)(e->key_n - prefix_n)};
}

static struct bucket_page_entry *entry_of(struct ufs_op *op)
{
    const struct bucket_times_head *h = container_of(op, struct bucket_times_head, op);
    return &h->run->job->page.entries[h->entry];
}

static void apply_metadata(struct bucket_times_run *run, size_t entry, struct ufs_metadata metadata)
{
    struct bucket_page_entry *e = &run->job->page.entries[entry];
    e->entry.mtime_ns = metadata.mtime_ns;
    if (!run->job->op->attributes)
        return;
    ufs_entry_restore(&e->entry, &metadata);
    /* A directory's marker keeps its set-ID bits, unlike a file. */
    if (e->key_n && e->key[e->key_n - 1] == '/' && !e->entry.identity.size)
        e->entry.mode = metadata.mode;
    if (e->described)
        e->entry.xattrs = (struct text){(const char *)e->extra.p, (uint32_t)e->extra.n};
}

static void fail_page(struct bucket_times_head *h, int r)
{
    h->run->job->page.error = r;
    memcpy(h->run->job->op->message, h->op.message, sizeof(h->op.message));
    h->run->next = h->run->count;
}

/* Handles the result of one HEAD. If it was only for the mtime, a failure is ignored. If it was for permissions, a
 * failure fails the listing, because defaults could open a private file to everybody. So does a failure for an OSS
 * symlink (`indirect`). An object that is gone or unreadable is no failure. */
static void head_end(struct bucket_times_head *h, int r)
{
    struct bucket_times_run *run = h->run;
    bool unreadable = r == -ENOENT || r == -EACCES || r == -CV_ARCHIVED || r == -CV_STALE_IDENTITY;
    if (r < 0 && !unreadable && (h->op.attributes || entry_of(&h->op)->indirect))
        fail_page(h, r);
    h->busy = false;
    run->running--;
    continue_run(run);
}

static int take_target(struct ufs_op *op, const void *p, size_t n)
{
    return buf_append(&entry_of(op)->extra, p, n);
}

static void target_read(struct ufs_op *op)
{
    struct bucket_page_entry *e = entry_of(op);
    if (op->result == 0 && !memchr(e->extra.p, 0, e->extra.n)) {
        e->entry.type = UFS_SYMLINK;
        e->entry.target = (struct text){(const char *)e->extra.p, (uint32_t)e->extra.n};
    }
    head_end(container_of(op, struct bucket_times_head, op), op->result);
}

static void on_response(struct ufs_op *op)
{
    struct bucket_times_head *h = container_of(op, struct bucket_times_head, op);
    struct bucket_page_entry *e = entry_of(op);
    struct ufs *u = ufs_newest(op->ufs);
    const struct text xattrs = op->entry.xattrs;
    uint64_t size = e->entry.identity.size;
    int r = u->closing || h->run->job->cancelled ? -ECANCELED : op->result;
    if (r < 0)
        return head_end(h, r);
    if (e->indirect)
        e->entry.identity = op->entry.identity;
    if (!bucket_times_are_wanted(h->run->job))
        return head_end(h, 0);
    apply_metadata(h->run, h->entry, op->entry.metadata);
    if (op->entry.target.n && e->entry.type == UFS_FILE) {
        op->result = take_target(op, op->entry.target.p, op->entry.target.n);
        return target_read(op);
    }
    /* The directory has a marker object, with metadata. */
    if (e->entry.type == UFS_DIRECTORY && !op->entry.identity.size)
        memcpy(e->entry.identity.etag, op->entry.identity.etag, sizeof(e->entry.identity.etag));
    if (op->attributes && S_ISLNK(op->entry.metadata.mode) && size && size < PATH_MAX)
        return ufs_get(u, op, key_of(u, e), &e->entry.identity, 0, size, take_target, target_read);
    if (xattrs.n && (r = buf_append(&e->extra, xattrs.p, xattrs.n)) == 0)
        e->entry.xattrs = (struct text){(const char *)e->extra.p, xattrs.n};
    /* Do not cache metadata that can change without a listing showing it: that of a directory's marker, and that of a
     * file in another Curvine cluster that has just changed, since a second chmod within a second leaves the same
     * time. */
    const bool unsettled = ufs_is_cluster(u) && e->entry.identity.mtime_ns + SETTLE_S * NS_PER_S > clock_wall_ns();
    if (!xattrs.n && e->entry.type == UFS_FILE && !unsettled)
        cache_metadata(h->run->job, (struct bucket_time){hash_of(e), op->entry.metadata});
    head_end(h, r);
}

static bool needs_head(const struct bucket_job *j, const struct bucket_page_entry *e)
{
    return e->entry.type == UFS_FILE ? e->indirect || bucket_times_are_wanted(j) : e->entry.type && j->op->attributes;
}

static void request_head(struct bucket_times_head *h, struct ufs *u)
{
    const struct bucket_page_entry *e = entry_of(&h->op);
    const struct ufs_op *listing = h->run->job->op;
    h->op = (struct ufs_op){.deadline_ns = listing->deadline_ns,
                            .watch = listing->watch,
                            .attributes = listing->attributes,
                            .seek = UFS_SEEK_OBJECT,
                            .version = e->entry.version};
    ufs_begin(u, &h->op, on_response);
    u->ops->stat(u, &h->op, key_of(u, e));
}

static void on_proof_response(struct ufs_op *op)
{
    struct bucket_times_head *h = container_of(op, struct bucket_times_head, op);
    struct bucket_page_entry *e = entry_of(op);
    struct bucket_job *j = h->run->job;
    struct ufs *u = ufs_newest(op->ufs);
    const int r = u->closing || j->cancelled ? -ECANCELED : op->result;
    bucket_job_progress(j);
    j->op->newest_ns = max(j->op->newest_ns, op->newest_ns);
    if (r == 0 && needs_head(j, e))
        return request_head(h, u);
    if (r == -ENOENT)
        e->entry.type = 0;
    else if (r < 0)
        fail_page(h, r);
    head_end(h, 0);
}

/* Starts a request that checks whether a listed prefix had any live key at the listing's time, op->as_of_ns. */
static void request_proof(struct bucket_times_head *h, struct ufs *u)
{
    const struct ufs_op *listing = h->run->job->op;
    const struct text key = key_of(u, entry_of(&h->op));
    h->op = (struct ufs_op){.deadline_ns = listing->deadline_ns,
                            .seek = UFS_SEEK_DIRECTORY,
                            .as_of_ns = listing->as_of_ns,
                            .watch = listing->watch};
    ufs_begin(u, &h->op, on_proof_response);
    u->ops->stat(u, &h->op, (struct text){key.p, key.n - 1});
}

static void request_entry_time(struct bucket_times_run *run, struct ufs *u, size_t entry)
{
    struct bucket_page_entry *e = &run->job->page.entries[entry];
    struct ufs_op *listing = run->job->op;
    e->entry.undescribed = listing->heads_max && listing->heads >= listing->heads_max && !e->indirect && !e->unproved;
    if (e->entry.undescribed)
        return;
    listing->heads++;
    struct bucket_times_head *h = run->heads;
    while (h->busy)
        h++;
    *h = (struct bucket_times_head){.run = run, .entry = entry, .busy = true};
    run->running++;
    e->unproved ? request_proof(h, u) : request_head(h, u);
}

/* Starts further requests. Returns whether any is in flight. Some must wait for a connection, or the limit of
 * connections would not grow (ufs_line.h). But few do, because the requests of other callers queue behind them. */
static bool start_requests(struct bucket_times_run *run)
{
    struct ufs *u = ufs_newest(run->job->op->ufs);
    const unsigned most = min(run->head_count, ufs_line_of(u)->limit * 3 / 2 + 1);
    for (; run->next < run->count && run->running < most && !u->closing; run->next++) {
        const struct bucket_page_entry *e = &run->entries[run->next];
        const struct bucket_time *t = find(&bucket_of(run->job)->times, hash_of(e));
        if (!e->unproved && !needs_head(run->job, e))
            continue;
        if (e->described)
            apply_metadata(run, run->next, e->entry.metadata);
        else if (t && !e->indirect && !e->unproved)
            apply_metadata(run, run->next, t->metadata);
        else if (e->key_n > strlen(u->prefix))
            request_entry_time(run, u, run->next);
    }
    if (u->closing && (run->job->op->attributes || run->job->op->as_of_ns))
        run->job->page.error = -ECANCELED;
    return run->running > 0;
}

static void continue_run(struct bucket_times_run *run)
{
    struct bucket_job *j = run->job;
    void (*done)(struct bucket_job *) = run->done;
    if (start_requests(run))
        return;
    j->times = NULL;
    free(run);
    done(j);
}

bool bucket_times_are_wanted(const struct bucket_job *j)
{
    return (bucket_of(j)->times.wanted && !j->op->plain) || j->op->attributes;
}

static bool needs_requests(const struct bucket_page *p)
{
    for (size_t i = 0; i < p->count; i++)
        if (p->entries[i].indirect || p->entries[i].unproved)
            return true;
    return false;
}

bool bucket_times_request(struct bucket_job *j, void (*done)(struct bucket_job *j))
{
    if (!(bucket_times_are_wanted(j) || needs_requests(&j->page)) || j->timed)
        return false;
    const unsigned head_count = (unsigned)min(j->page.count, (size_t)HEADS_MAX);
    struct bucket_times_run *run = calloc(1, sizeof(*run) + head_count * sizeof(run->heads[0]));
    if (!run) {
        j->page.error = -ENOMEM;
        return false;
    }
    run->entries = j->page.entries;
    run->count = j->page.count;
    run->head_count = head_count;
    run->job = j;
    run->done = done;
    j->timed = true;
    j->times = run;
    if (start_requests(run))
        return true;
    j->times = NULL;
    free(run);
    return false;
}

void bucket_times_cancel(struct bucket_job *j)
{
    struct bucket_times_run *run = j->times;
    run->next = run->count;
    for (unsigned i = 0; i < run->head_count; i++)
        if (run->heads[i].busy && run->heads[i].op.state)
            run->heads[i].op.ufs->ops->cancel(&run->heads[i].op);
}
