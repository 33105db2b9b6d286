/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The leader's table of workers. It has no thread: each caller passes the time, and workers_refresh() first decides
 * which workers are up and in. So the map's version always matches its content.
 */
#include "master/workers/master_workers_internal.h"

#include <assert.h>
#include <errno.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bound.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/data/search.h"
#include "attachment/tier.h"

/* The least time between refreshes of the workers' states, since each renewal of a session reads the map's version. */
#define REFRESH_NS (10 * NS_PER_MS)

int master_workers_new(const struct master_options *options, struct master_workers **ret)
{
    struct master_workers *w cleanup(master_workers_free_p) = calloc(1, sizeof(*w));
    if (!w)
        return -ENOMEM;
    pthread_mutex_init(&w->lock, NULL);
    w->o = options;
    w->list = calloc(MASTER_WORKERS_MAX, sizeof(*w->list));
    w->members = calloc(MASTER_WORKERS_MAX, sizeof(*w->members));
    w->spares = calloc(MASTER_WORKERS_MAX, sizeof(*w->spares));
    w->roomy = calloc(MASTER_WORKERS_MAX, sizeof(*w->roomy));
    w->host_hashes = calloc(MASTER_WORKERS_MAX, sizeof(*w->host_hashes));
    if (!w->list || !w->members || !w->spares || !w->roomy || !w->host_hashes || master_drops_init(&w->drops) < 0)
        return -ENOMEM;
    *ret = take(w);
    return 0;
}

static void forget_all(struct master_workers *w)
{
    for (uint32_t i = 0; i < w->count; i++)
        free(w->list[i]);
    w->count = 0;
}

struct master_workers *master_workers_free(struct master_workers *w)
{
    if (!w)
        return NULL;
    if (w->list)
        forget_all(w);
    free(w->list);
    free(w->members);
    free(w->spares);
    free(w->roomy);
    free(w->host_hashes);
    master_drops_fini(&w->drops);
    pthread_mutex_destroy(&w->lock);
    free(w);
    return NULL;
}

void master_workers_use_clock(struct master_workers *w, struct master_clock *clock)
{
    w->clock = clock;
}

void master_workers_lead(struct master_workers *w, uint64_t term)
{
    pthread_mutex_lock(&w->lock);
    forget_all(w);
    w->following = false;
    w->sweeps = (struct master_sweeps){};
    w->version = w->drops.last = term << 32;
    w->version++;
    pthread_mutex_unlock(&w->lock);
}

void master_workers_follow(struct master_workers *w)
{
    pthread_mutex_lock(&w->lock);
    w->following = true;
    pthread_mutex_unlock(&w->lock);
}

/* ---- the table -------------------------------------------------------------------------------------------------- */

static void changed(struct master_workers *w)
{
    w->version++;
}

/* Notes that the worker's stored row is outdated. */
static void row_changed(struct master_workers *w, struct worker *k)
{
    k->stored = false;
    w->to_store = true;
}

/* Returns whether a store is slow for this worker alone, as far as is known. It is enough that no other worker
 * complains. All readers of a job soon wait at the slow worker, so the others use the store only after the readers are
 * sent to them. */
static bool waits_alone(const struct master_workers *w, const struct worker *k, uint64_t now_ns)
{
    const uint64_t attachment = master_service_slow_store(&k->service, now_ns);
    bool has_others = false;
    for (uint32_t i = 0; attachment && i < w->count; i++) {
        if (w->list[i] == k || !w->list[i]->up)
            continue;
        if (master_service_complains_of(&w->list[i]->service, attachment))
            return false;
        has_others = true;
    }
    return has_others;
}

static void judge_service(struct master_workers *w, struct worker *k, uint64_t now_ns)
{
    if (!k->up && k->service.bad_ns)
        k->service = (struct master_service){};
    master_service_age(&k->service, now_ns);
    const bool sick = master_service_is_sick(&k->service, &w->successes, now_ns) || waits_alone(w, k, now_ns);
    if (sick == k->sick)
        return;
    if (sick)
        log_warn(0, "worker %s is slow or fails: readers and new data avoid it; see cv health", k->address);
    else
        log_info("worker %s is no longer avoided", k->address);
    k->sick = sick;
    changed(w);
}

void workers_refresh(struct master_workers *w, uint64_t now_ns)
{
    if (now_ns < w->fresh_until_ns || w->following)
        return;
    w->fresh_until_ns = now_ns + REFRESH_NS;
    for (uint32_t i = 0; i < w->count; i++) {
        struct worker *k = w->list[i];
        judge_service(w, k, now_ns);
        uint64_t silent_ns = now_ns > k->last_contact_ns ? now_ns - k->last_contact_ns : 0;
        bool up = silent_ns < w->o->worker_down_ms * NS_PER_MS;
        bool out = k->in && !k->absent && silent_ns >= w->o->worker_out_ms * NS_PER_MS;
        if (up == k->up && !out)
            continue;
        if (up != k->up)
            log_info("worker %s is %s", k->address, up ? "up" : "down");
        if (out)
            log_warn(0, "worker %s is out: others take over its share", k->address);
        if (out)
            row_changed(w, k);
        k->up = up;
        k->in &= !out;
        changed(w);
    }
}

uint32_t workers_position(const struct master_workers *w, uint64_t id)
{
    return search_first(i, w->count, w->list[i]->id >= id);
}

struct worker *workers_find(const struct master_workers *w, uint64_t id)
{
    uint32_t at = workers_position(w, id);
    return at < w->count && w->list[at]->id == id ? w->list[at] : NULL;
}

static int find_or_add(struct master_workers *w, uint64_t id, struct worker **ret)
{
    *ret = workers_find(w, id);
    if (*ret)
        return 0;
    if (w->count == MASTER_WORKERS_MAX)
        return -CV_BUSY;
    struct worker *k = calloc(1, sizeof(*k));
    if (!k)
        return -ENOMEM;
    k->id = id;
    k->drops.done = w->drops.last;
    uint32_t at = workers_position(w, id);
    memmove(&w->list[at + 1], &w->list[at], (w->count - at) * sizeof(*w->list));
    w->list[at] = k;
    w->count++;
    *ret = k;
    return 0;
}

/* Copies a string that may be displayed and forwarded. Returns whether it differs from the old one. */
static bool set_text(char *to, size_t size, struct text t)
{
    assert(t.n < size);
    if (strlen(to) == t.n && (t.n == 0 || !memcmp(to, t.p, t.n)))
        return false;
    if (t.n)
        memcpy(to, t.p, t.n);
    to[t.n] = 0;
    return true;
}

static bool fits(struct text t, size_t size)
{
    return t.n < size && !(t.n && memchr(t.p, 0, t.n));
}

#define FITS(k, m, field) fits((m)->field, sizeof((k)->field))
#define SET(k, m, field)  set_text((k)->field, sizeof((k)->field), (m)->field)

static uint32_t weight_of(uint64_t capacity)
{
    return (uint32_t)min(max(capacity >> WEIGHT_SHIFT, 1ull), (uint64_t)UINT32_MAX);
}

int master_workers_known(struct master_workers *w, const struct meta_worker_row *row, uint64_t now_ns)
{
    struct worker *k = NULL;
    if (!row->worker || !FITS(k, row, address) || !FITS(k, row, socket) || !FITS(k, row, host) || !FITS(k, row, boot))
        return -EINVAL;
    if (row->duty == WORKER_REMOVED)
        return 0;
    pthread_mutex_lock(&w->lock);
    int r = find_or_add(w, row->worker, &k);
    if (r == 0) {
        SET(k, row, address);
        SET(k, row, socket);
        SET(k, row, host);
        SET(k, row, boot);
        k->in = row->in;
        k->draining = row->duty == WORKER_DRAINING;
        k->up = true; /* the worker counts as up until it is found silent */
        k->weight = row->weight;
        k->stored = true;
        k->last_contact_ns = now_ns;
        changed(w);
    }
    pthread_mutex_unlock(&w->lock);
    return r;
}

/* Adds up the directories that have not failed. */
static void take_dirs(struct worker *k, const struct wire_list *dirs)
{
    k->size = k->capacity = k->usable = k->writable = k->used = k->disk_capacity = k->disk_dirty = 0;
    k->trouble[0] = 0;
    bool has_disk = false, any_works = false;
    rec_for_each (worker_dir, d, dirs) {
        has_disk |= d.kind != TIER_MEM;
        any_works |= !d.failed.n;
        if (d.failed.n) {
            snprintf(k->trouble, sizeof(k->trouble), TEXT_FMT ": " TEXT_FMT, TEXT_ARG(d.path), TEXT_ARG(d.failed));
            continue;
        }
        k->size += d.size ?: d.capacity;
        k->capacity += d.capacity;
        k->usable += d.usable ?: d.capacity;
        k->writable += d.writable ?: d.capacity;
        k->used += min(d.used, d.capacity);
        if (d.kind == TIER_MEM)
            continue;
        k->disk_capacity += d.capacity;
        k->disk_dirty += d.dirty;
    }
    const bool failed = has_disk && !any_works;
    if (failed && !k->failed)
        log_warn(0, "worker %s has no working disk: its replicas no longer count", k->address);
    k->failed = failed;
}

/* Checks whether a second process uses the id of a running worker. A worker that has rebooted or moved looks the same,
 * until the first process either makes contact again or stays silent. A process whose disks last served on another host
 * waits without a time limit, because they may be a copy that lacks later writes. */
static int check_clone(const struct master_workers *w, struct worker *k, const struct msg_worker_register *m,
                       uint64_t now_ns)
{
    enum { REBOOT_BEATS = 3 };
    struct master_rival *rival = &k->symptoms.rival;
    const bool same_host = text_equal(m->host, text_of(k->host));
    const bool restarted =
        same_host && text_equal(m->boot, text_of(k->boot)) && text_equal(m->socket, text_of(k->socket));
    const uint64_t silent_ms = same_host ? REBOOT_BEATS * w->o->worker_heartbeat_ms : w->o->worker_down_ms;
    if (!m->cloned && !m->foreign &&
        (!k->registered || m->started_ns == k->started_ns || restarted ||
         now_ns >= k->last_contact_ns + silent_ms * NS_PER_MS))
        return 0;
    if (!m->cloned && rival->started_ns != m->started_ns &&
        now_ns >= rival->requested_ns + w->o->worker_down_ms * NS_PER_MS) {
        rival->started_ns = m->started_ns;
        rival->requested_ns = now_ns;
    }
    const bool proven = m->cloned || (rival->started_ns == m->started_ns &&
                                      k->last_contact_ns > rival->requested_ns + w->o->worker_heartbeat_ms * NS_PER_MS);
    if (proven || (m->foreign && !k->up)) {
        rival->refused_ns = now_ns;
        SET(rival, m, address);
    }
    return proven ? -CV_WORKER_CLONED : -CV_BUSY;
}

/* Marks the earlier workers with the same host and socket as temporary: a temporary worker has formatted an empty disk
 * in their place. */
static void mark_replaced(struct master_workers *w, const struct worker *fresh)
{
    for (uint32_t i = 0; i < w->count; i++) {
        struct worker *k = w->list[i];
        if (k != fresh && *k->socket && strcmp(k->host, fresh->host) == 0 && strcmp(k->socket, fresh->socket) == 0)
            k->temporary = true;
    }
}

static int register_one(struct master_workers *w, const struct msg_worker_register *m, uint64_t now_ns)
{
    struct worker *k = workers_find(w, m->worker);
    int r = k ? check_clone(w, k, m, now_ns) : m->cloned ? -CV_WORKER_CLONED : find_or_add(w, m->worker, &k);
    if (r < 0)
        return r;
    w->members_old = true; /* the worker's free space may have changed */
    bool differs = SET(k, m, address);
    differs |= SET(k, m, socket);
    differs |= SET(k, m, host);
    differs |= SET(k, m, boot);
    SET(k, m, version);
    take_dirs(k, &m->dirs);
    uint32_t weight = weight_of(k->size);
    if (differs || k->weight != weight || !k->in || k->forgotten)
        row_changed(w, k);
    if (differs || k->weight != weight || !k->in || !k->up)
        changed(w);
    if (!k->up || !k->registered)
        log_info("worker %s registered, %u GiB", k->address, weight);
    k->weight = weight;
    k->in = k->up = k->registered = true;
    k->counted = m->counted;
    k->dirty = m->counted ? m->dirty_bytes : k->dirty;
    k->checked = m->checked;
    k->rack = m->rack.n ? hash_bytes(0, m->rack.p, m->rack.n) : 0;
    k->repairs = m->repairs;
    k->temporary = m->temporary;
    k->forgotten = false;
    if (m->temporary)
        mark_replaced(w, k);
    if (k->started_ns != m->started_ns)
        k->service = (struct master_service){};
    k->started_ns = m->started_ns;
    k->last_contact_ns = now_ns;
    return 0;
}

int master_workers_register(struct master_workers *w, const struct msg_worker_register *m, uint64_t now_ns,
                            struct msg_worker_register_response *ret)
{
    const struct worker *k = NULL;
    if (!m->worker || !m->address.n || !FITS(k, m, address) || !FITS(k, m, socket) || !FITS(k, m, host) ||
        !FITS(k, m, boot) || !FITS(k, m, version))
        return -EINVAL;
    pthread_mutex_lock(&w->lock);
    int r = register_one(w, m, now_ns);
    if (r == 0) {
        workers_refresh(w, now_ns);
        *ret = (struct msg_worker_register_response){.heartbeat_ms = (uint32_t)w->o->worker_heartbeat_ms,
                                                     .map_version = w->version};
    }
    pthread_mutex_unlock(&w->lock);
    return r;
}

void master_workers_set_duty(struct master_workers *w, uint64_t worker, enum worker_duty duty)
{
    pthread_mutex_lock(&w->lock);
    struct worker *k = workers_find(w, worker);
    if (k && duty == WORKER_REMOVED) {
        uint32_t at = workers_position(w, worker);
        log_info("worker %s was removed", k->address);
        w->count--;
        memmove(&w->list[at], &w->list[at + 1], (w->count - at) * sizeof(*w->list));
        free(k);
        changed(w);
    } else if (k && k->draining != (duty == WORKER_DRAINING)) {
        k->draining = !k->draining;
        log_info("worker %s %s", k->address, k->draining ? "drains" : "takes data again");
        changed(w);
    }
    pthread_mutex_unlock(&w->lock);
}

void master_workers_set_absent(struct master_workers *w, const struct wire_list *nodes)
{
    pthread_mutex_lock(&w->lock);
    for (uint32_t i = 0; i < w->count; i++) {
        struct worker *k = w->list[i];
        bool absent = false;
        rec_for_each (node_info, n, nodes)
            absent |= n.node == k->id;
        if (absent != k->absent)
            changed(w);
        k->absent = absent;
    }
    pthread_mutex_unlock(&w->lock);
}

bool master_workers_checked(struct master_workers *w, uint64_t worker, uint32_t incarnation)
{
    pthread_mutex_lock(&w->lock);
    const struct worker *k = workers_find(w, worker);
    bool is = !k || !k->in || k->checked >= incarnation;
    for (uint32_t i = 0; !worker && is && i < w->count; i++)
        is = !w->list[i]->up || w->list[i]->checked >= incarnation;
    pthread_mutex_unlock(&w->lock);
    return is;
}

static void row_of(const struct worker *k, struct master_worker_row *ret)
{
    memcpy(ret->address, k->address, sizeof(ret->address));
    memcpy(ret->socket, k->socket, sizeof(ret->socket));
    memcpy(ret->host, k->host, sizeof(ret->host));
    memcpy(ret->boot, k->boot, sizeof(ret->boot));
    ret->row = (struct meta_worker_row){
        .worker = k->id,
        .weight = k->weight,
        .in = k->in,
        .duty = k->forgotten ? WORKER_REMOVED : WORKER_SERVING,
        .address = text_of(ret->address),
        .socket = text_of(ret->socket),
        .host = text_of(ret->host),
        .boot = text_of(ret->boot),
    };
}

bool master_workers_next_row(struct master_workers *w, struct master_worker_row *ret)
{
    bool found = false;
    if (!atomic_load_explicit(&w->to_store, memory_order_relaxed))
        return false;
    pthread_mutex_lock(&w->lock);
    for (uint32_t i = 0; i < w->count && !found; i++) {
        struct worker *k = w->list[i];
        if (k->stored)
            continue;
        found = k->stored = true;
        row_of(k, ret);
    }
    w->to_store = found;
    pthread_mutex_unlock(&w->lock);
    return found;
}

void master_workers_store_again(struct master_workers *w)
{
    pthread_mutex_lock(&w->lock);
    for (uint32_t i = 0; i < w->count; i++)
        w->list[i]->stored = false;
    w->to_store = w->count > 0;
    pthread_mutex_unlock(&w->lock);
}

/* ---- drops ------------------------------------------------------------------------------------------------------ */

static void push_to_all(struct master_workers *w, struct rec_worker_drop d)
{
    pthread_mutex_lock(&w->lock);
    master_drops_push(&w->drops, d);
    pthread_mutex_unlock(&w->lock);
}

void master_workers_drop(struct master_workers *w, uint64_t inode, uint64_t size, uint64_t epoch)
{
    push_to_all(w, (struct rec_worker_drop){.inode = inode, .size = size, .epoch = epoch});
}

/* Notifies all workers that the inode's written blocks are uploaded. */
void master_workers_saved(struct master_workers *w, uint64_t inode, uint64_t base_version)
{
    push_to_all(w, (struct rec_worker_drop){.inode = inode, .size = INT64_MAX, .saved = base_version});
}

/* Orders all workers to reject writes under these epochs. */
void master_workers_fence(struct master_workers *w, uint64_t inode, uint64_t from_epoch, uint64_t to_epoch)
{
    push_to_all(w, (struct rec_worker_drop){
                       .inode = inode, .size = INT64_MAX, .fenced_from = from_epoch, .fenced_to = to_epoch});
}

/* ---- heartbeats ------------------------------------------------------------------------------------------------- */

/* Returns whether the worker may delete expired files. Its clock must not be ahead. */
static bool may_expire_files(const struct worker *k)
{
    return k->up && k->registered && k->in && !master_symptoms_clock_is_ahead(&k->symptoms);
}

/* Returns whether this worker deletes expired files: the first one that may. For a moment two may do so, which does no
 * harm. */
static bool expires_files(const struct master_workers *w, const struct worker *k)
{
    uint32_t i = 0;
    while (i < w->count && !may_expire_files(w->list[i]))
        i++;
    return i < w->count && w->list[i] == k;
}

static int heartbeat_one(struct worker *k, struct master_workers *w, const struct msg_worker_heartbeat *m,
                         uint64_t now_ns, struct msg_worker_heartbeat_response *ret, struct buf *texts)
{
    k->last_contact_ns = now_ns;
    k->needed_ns = 0;
    if (!k->up)
        w->fresh_until_ns = 0;
    take_dirs(k, &m->dirs);
    w->members_old = true;
    k->counted = !m->counting;
    k->dirty = m->counting ? k->dirty : m->dirty_bytes;
    k->fullest = m->fullest;
    k->space = m->space;
    k->wanted_bytes = m->wanted_bytes;
    k->damaged_chunks = m->damaged_chunks;
    k->lost_blocks = m->lost_blocks;
    master_symptoms_receive(&k->symptoms, m, now_ns, w->clock ? master_clock_wall_ns(w->clock) : clock_wall_ns());
    if (w->clock)
        ret->time = master_clock_report(w->clock, now_ns);
    k->checked = m->checked;
    k->scrub = m->scrub;
    master_drops_acknowledge(&w->drops, &k->drops, m->dropped);
    w->drops_lost += master_drops_skip_lost(&w->drops, &k->drops);
    ret->expires = expires_files(w, k);
    ret->forgot = k->drops.forgot;
    k->drops.forgot = false;
    if (m->check_us)
        master_sweeps_note_duration(&w->sweeps, m->check_us * NS_PER_US);
    ret->paces_sweeps = true;
    ret->sweep_pages =
        master_sweeps_grant(&w->sweeps, &k->sweeps, m->sweep_request, now_ns, w->o->worker_heartbeat_ms * NS_PER_MS);
    return master_drops_next(&w->drops, &k->drops, w->count, texts, &ret->drops);
}

int master_workers_heartbeat(struct master_workers *w, const struct msg_worker_heartbeat *m, uint64_t now_ns,
                             struct msg_worker_heartbeat_response *ret, struct buf *texts)
{
    pthread_mutex_lock(&w->lock);
    struct worker *k = workers_find(w, m->worker);
    *ret = (struct msg_worker_heartbeat_response){.register_again = !k || !k->registered || !k->in ||
                                                                    (m->started_ns && m->started_ns != k->started_ns)};
    int r = k && !ret->register_again ? heartbeat_one(k, w, m, now_ns, ret, texts) : 0;
    workers_refresh(w, now_ns);
    ret->map_version = w->version;
    pthread_mutex_unlock(&w->lock);
    return r;
}
