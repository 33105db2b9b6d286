/* SPDX-License-Identifier: Apache-2.0 */
/* The thread that deletes least recently used and damaged files from scratch attachments that evict. */
#include "worker/job/worker_eviction.h"

#include <errno.h>
#include <pthread.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/log.h"
#include "client/rpc/client_query.h"
#include "client/rpc/client_thread.h"
#include "wire/meta_flags.h"
#include "wire/objects.h"
#include "wire/record.h"
#include "worker/job/eviction_victims.h"
#include "worker/job/job_session.h"

#define BUSY_NS    (20 * NS_PER_MS) /* pause between rounds while files are being added */
#define IDLE_NS    (500 * NS_PER_MS)
#define LOSSES_NS  NS_PER_S /* interval between checks for lost data */
#define REST_TIMES 4        /* after a walk that freed nothing, rest so many times its duration */
#define CALL_MS    3000     /* timeout of a request; short, because a stopping worker waits for it */

struct space {
    struct list link;
    uint32_t attachment;
    uint64_t inode;
    _Atomic uint64_t limit; /* 0: the attachment is gone or no longer evicts, and the thread frees this struct */
    /* Only this module's thread uses the following fields. */
    struct victims victims;
    bool freed;                /* deleting the current victims has freed space */
    uint64_t walk_ns, rest_ns; /* how long the last search for files to evict took; no search begins before rest_ns */
    bool requested;            /* `used` and `wanted` are known */
    uint64_t used, wanted;     /* bytes, from the leader's last response */
    uint64_t owed;             /* bytes that writers still wait for */
    uint64_t oversized_ns;     /* when the files that are too large to stay will be deleted; 0: none is known */
    /* The hash of the down and draining workers at the last complete search for lost files; none begins before
     * sweep_ns. */
    uint64_t swept, sweep_ns;
    char path[];
};

struct worker_eviction {
    const struct worker_core *core;
    const char *masters;
    _Atomic uint64_t files;
    struct thread thread; /* starts under the lock, with the first attachment that evicts */
    pthread_mutex_t lock; /* guards the list. Only the thread removes from it */
    struct list spaces;
    /* Only this module's thread uses the following fields. */
    struct curvine *cv;
    uint64_t losses_ns;
};

static int delete_some(struct worker_eviction *e, struct space *s, struct victims *v, uint64_t bytes,
                       struct evicted *ret)
{
    const int r = e->thread.stopping || !s->limit ? -ECANCELED : victims_delete(v, e->cv, bytes, v == &s->victims, ret);
    e->files += r == 0 ? ret->files : 0;
    return r;
}

/* Delete all victims. Returns 1 if some are open, and stay for now. */
static int delete_all(struct worker_eviction *e, struct space *s, struct victims *v)
{
    uint32_t kept = 0;
    for (struct evicted done; victims_are_left(v); kept += done.kept) {
        const int r = delete_some(e, s, v, UINT64_MAX, &done);
        if (r < 0)
            return r;
    }
    return kept > 0;
}

/* ---- space ---- */

static uint64_t target_of(const struct space *s)
{
    return s->limit / 10 * 9;
}

static int find_victims(struct worker_eviction *e, struct space *s)
{
    const uint64_t now = clock_ns();
    if (!s->freed && s->walk_ns) /* all victims were open */
        s->rest_ns = now + max(REST_TIMES * s->walk_ns, (uint64_t)IDLE_NS);
    s->walk_ns = 0;
    if (now < s->rest_ns)
        return 0;
    const int r = victims_find(&s->victims, e->cv, s->inode, NULL, &e->thread);
    s->walk_ns = clock_ns() - now + 1;
    s->freed = false;
    return r;
}

/* Delete the files that alone exceed the eviction target; they go before all others. The search for them begins only
 * when the used bytes jump by more than half of the limit, as they do when such a file is closed. Returns 1 if it has
 * found one: the other files then stay in this round. */
static int delete_oversized(struct worker_eviction *e, struct space *s, uint64_t used_before)
{
    struct victims large cleanup(victims_fini) = {.min_bytes = target_of(s) + 1};
    const bool has_waited = s->oversized_ns;
    if (!has_waited && (s->used < large.min_bytes || s->used <= used_before + s->limit / 2))
        return 0;
    if (clock_ns() < s->oversized_ns)
        return 1;
    int r = victims_find(&large, e->cv, s->inode, NULL, &e->thread);
    const bool found = victims_are_left(&large);
    s->oversized_ns = found && !has_waited ? clock_ns() + VICTIMS_YOUNG_NS : 0;
    if (found && has_waited)
        r = delete_all(e, s, &large);
    return r < 0 ? r : found;
}

/* Run one round of eviction in an attachment. Returns whether files are being added or deleted. */
static int make_space(struct worker_eviction *e, struct space *s)
{
    struct buf body cleanup(buf_fini) = {};
    struct msg_quota_get_response a;
    const struct msg_quota_get q = {.head.flags = OP_IF_UNUSED, .inode = s->inode};
    int r = client_query(e->cv, MSG_quota_get, msg_quota_get_desc(), &q, CALL_MS, &body);
    if (r < 0 || (r = msg_quota_get_response_decode(body.p, body.n, &a)) < 0)
        return r;
    const uint64_t used = a.quota.bytes_used, before = s->used;
    s->owed = min(used, s->owed + (s->requested ? a.wanted - (a.wanted < s->wanted ? 0 : s->wanted) : 0));
    s->requested = true;
    s->wanted = a.wanted;
    s->used = used;
    if ((r = delete_oversized(e, s, before)) != 0)
        return r;
    uint64_t excess = max(used - min(used, target_of(s)), s->owed);
    if (excess && !victims_are_left(&s->victims))
        r = find_victims(e, s);
    if (!victims_are_left(&s->victims))
        s->owed = 0;
    for (struct evicted done = {}; r == 0 && excess && !done.too_young && victims_are_left(&s->victims);) {
        if ((r = delete_some(e, s, &s->victims, excess, &done)) < 0)
            break;
        excess -= min(excess, done.bytes);
        s->owed -= min(s->owed, done.bytes);
        s->freed |= done.files > 0;
    }
    return r < 0 ? r : used != before || (excess && victims_are_left(&s->victims));
}

/* ---- lost data ---- */

/* Returns a hash of the workers that are down or draining; 0: there are none. */
static uint64_t signature_of(const struct cluster_map *map)
{
    uint64_t signature = 0;
    for (unsigned i = 0; i < map->count; i++)
        signature += map->workers[i].up && !map->workers[i].draining ? 0 : hash_u64(map->workers[i].worker);
    return signature;
}

/* Delete the files that lack a block. That costs a request for each file, so it runs only when the set of missing
 * workers has changed. */
static int sweep(struct worker_eviction *e, struct space *s, const struct cluster_map *map)
{
    struct victims lost cleanup(victims_fini) = {};
    const uint64_t signature = signature_of(map), began_ns = clock_ns();
    s->swept = signature ? s->swept : 0;
    if (signature == s->swept || began_ns < s->sweep_ns)
        return 0;
    int r = victims_find(&lost, e->cv, s->inode, map, &e->thread);
    const bool found = victims_are_left(&lost);
    s->sweep_ns = clock_ns() + REST_TIMES * (clock_ns() - began_ns);
    r = r ?: delete_all(e, s, &lost);
    if (r == 0 && !found)
        s->swept = signature;
    return min(r, 0);
}

/* Delete the files that have lost data. The leader has a record of each file in which a worker has missed data, as
 * after a reboot that emptied its memory. */
static int delete_damaged(struct worker_eviction *e, struct space *s)
{
    struct victims lost cleanup(victims_fini) = {};
    struct buf body cleanup(buf_fini) = {};
    struct msg_record_list_response page = {.more = 1};
    struct rec_lost_file file;
    char after[sizeof(uint64_t)] = {};
    const size_t n = strlen(s->path);
    int r = 0;
    while (r == 0 && page.more) {
        const struct msg_record_list q = {.kind = RECORD_LOST, .after = {after, sizeof(after)}};
        body.n = 0;
        r = client_query(e->cv, MSG_record_list, msg_record_list_desc(), &q, CALL_MS, &body);
        if (r < 0 || (r = msg_record_list_response_decode(body.p, body.n, &page)) < 0)
            break;
        rec_for_each (record, one, &page.records) {
            if (r < 0 || one.key.n != sizeof(after) || rec_lost_file_decode(one.value.p, one.value.n, &file) < 0)
                continue;
            memcpy(after, one.key.p, sizeof(after));
            if (file.removed || file.path.n <= n || file.path.p[n] != '/' || memcmp(file.path.p, s->path, n) != 0)
                continue;
            char *path cleanup(freep) = strndup(file.path.p, file.path.n);
            r = path ? victims_add_path(&lost, e->cv, path, get_be64(after)) : -ENOMEM;
        }
    }
    return r < 0 ? r : min(delete_all(e, s, &lost), 0);
}

/* ---- the thread ---- */

/* Returns the evicting attachment after s, or the first. NULL: there is no more. It frees s if that no longer
 * evicts. */
static struct space *next_space(struct worker_eviction *e, struct space *s)
{
    pthread_mutex_lock(&e->lock);
    struct list *next = s ? s->link.next : e->spaces.next;
    if (s && !s->limit) {
        list_remove(&s->link);
        victims_fini(&s->victims);
        free(s);
    }
    pthread_mutex_unlock(&e->lock);
    return next == &e->spaces ? NULL : list_entry(next, struct space, link);
}

static int evict_in_space(struct worker_eviction *e, struct space *s, bool searches_for_losses)
{
    struct cluster_map map cleanup(cluster_map_fini) = {};
    int r = e->cv ? 0 : job_session_open(e->masters, &e->cv);
    if (r < 0)
        return r;
    client_timeout_set(e->cv, CALL_MS);
    const int busy = make_space(e, s);
    if (busy < 0 || !searches_for_losses)
        return busy;
    r = cluster_map_get(e->cv, &map);
    r = r ?: sweep(e, s, &map);
    r = r ?: delete_damaged(e, s);
    return r ?: busy;
}

/* Returns whether the next round is to follow soon. */
static bool evict_in_all_spaces(struct worker_eviction *e, int *last_error)
{
    const bool chosen = e->core->expires && e->core->registered, checks = clock_ns() >= e->losses_ns;
    bool busy = false, needed = false;
    for (struct space *s = NULL; (s = next_space(e, s));) {
        const int r = chosen && s->limit && !e->thread.stopping ? evict_in_space(e, s, checks) : 0;
        if (r < 0 && r != *last_error && r != -ECANCELED && r != -ESTALE && !e->thread.stopping)
            log_warn(r, "evict files of :%s, retrying", s->path);
        *last_error = r < 0 ? r : *last_error;
        busy |= r > 0;
        needed |= chosen && s->limit;
    }
    if (checks)
        e->losses_ns = clock_ns() + LOSSES_NS;
    if (!needed)
        curvine_close(take(e->cv));
    return busy;
}

static void *run(void *arg)
{
    struct worker_eviction *e = arg;
    int last_error = 0;
    client_thread.head_flags |= OP_IF_UNUSED | OP_NO_TRASH;
    for (uint64_t pause_ns = 0; thread_sleep(&e->thread, clock_ns() + pause_ns);)
        pause_ns = evict_in_all_spaces(e, &last_error) ? BUSY_NS : min(2 * pause_ns + BUSY_NS, (uint64_t)IDLE_NS);
    curvine_close(take(e->cv));
    return NULL;
}

/* ---- lifetime ---- */

static uint64_t limit_of(const struct rec_attachment *a)
{
    return a->mode == ATTACHMENT_SCRATCH ? attachment_cache_of(&a->params).evict_bytes : 0;
}

/* Start tracking an attachment that evicts. Lock held. */
static int add_space(struct worker_eviction *e, const struct rec_attachment *a)
{
    list_for_each (link, &e->spaces)
        if (list_entry(link, struct space, link)->attachment == a->attachment)
            return 0;
    struct space *s = calloc(1, sizeof(*s) + a->path.n + 1);
    if (!s)
        return -ENOMEM;
    s->attachment = a->attachment;
    s->inode = a->inode;
    s->limit = limit_of(a);
    memcpy(s->path, a->path.p, a->path.n);
    list_push_back(&e->spaces, &s->link);
    return e->thread.stopping || e->thread.running ? 0 : thread_start(&e->thread, "eviction", run, e);
}

void worker_eviction_set(struct worker_eviction *e, const struct wire_list *attachments)
{
    int r = 0;
    pthread_mutex_lock(&e->lock);
    list_for_each (link, &e->spaces) {
        struct space *s = list_entry(link, struct space, link);
        uint64_t limit = 0;
        rec_for_each (attachment, a, attachments)
            limit = a.attachment == s->attachment ? limit_of(&a) : limit;
        s->limit = limit;
    }
    rec_for_each (attachment, a, attachments)
        r = r == 0 && limit_of(&a) ? add_space(e, &a) : r;
    pthread_mutex_unlock(&e->lock);
    if (r < 0)
        log_error(r, "begin to evict files");
}

int worker_eviction_new(const struct worker_core *core, const char *masters, struct worker_eviction **ret)
{
    struct worker_eviction *e = calloc(1, sizeof(*e));
    if (!e)
        return -ENOMEM;
    e->core = core;
    e->masters = masters;
    pthread_mutex_init(&e->lock, NULL);
    list_init(&e->spaces);
    *ret = e;
    return 0;
}

void worker_eviction_stop(struct worker_eviction *e)
{
    pthread_mutex_lock(&e->lock);
    thread_stop(&e->thread);
    pthread_mutex_unlock(&e->lock);
    thread_join(&e->thread);
}

struct worker_eviction *worker_eviction_free(struct worker_eviction *e)
{
    if (!e)
        return NULL;
    list_for_each_safe (link, &e->spaces) {
        struct space *s = list_entry(link, struct space, link);
        victims_fini(&s->victims);
        free(s);
    }
    pthread_mutex_destroy(&e->lock);
    free(e);
    return NULL;
}

uint64_t worker_eviction_files(const struct worker_eviction *e)
{
    return e->files;
}
