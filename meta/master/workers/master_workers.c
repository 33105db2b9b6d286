/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A table of workers. Nothing runs by itself: the caller brings the time, and who is up
 * and in is worked out first (refresh), so the version of the map always fits what it says.
 */
#include "meta/master/workers/master_workers.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bound.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/search.h"
#include "wire/tier.h"
#include "wire/worker_map.h"

#define REFRESH_NS   (10 * NS_PER_MS) /* each renewal of a session asks for the version */
#define WEIGHT_SHIFT 30               /* a weight counts GiB */

struct worker {
    uint64_t id;
    char address[256], socket[256], host[256], boot[256], version[80], trouble[160];
    bool in, up, registered; /* registered: with us, in this term */
    bool stored;             /* what its row says is so */
    bool draining, repairs;
    bool absent;   /* in maintenance */
    uint64_t rack; /* a hash of its name; 0: none, or not registered */
    struct rec_scrub_state scrub;
    bool counted; /* dirty is what it has told us */
    uint32_t weight;
    uint32_t checked; /* incarnation in which it has asked about all it holds; 0: none */
    uint64_t heard_ns;
    uint64_t started_ns; /* wall clock, its own */
    uint64_t capacity, used, dirty, damaged_chunks, lost_blocks;
    uint64_t disk_capacity, disk_dirty; /* without the memory tier, which takes written data only on request */
    struct master_symptoms symptoms;
    struct master_drops_place drops;
};

struct master_workers {
    pthread_mutex_t lock; /* guards all below */
    const struct master_options *o;
    struct worker **list;         /* sorted by id */
    struct place_member *members; /* for placing: as many as list, as of members_version and not old */
    struct place_member *spares;  /* the same for further replicas */
    struct place_member *roomy;   /* the same without those that are nearly full */
    uint64_t *host_hashes;        /* for counting them */
    struct master_hosts hosts;    /* as of the members */
    uint64_t covered;
    uint64_t members_version;
    bool members_old;
    uint32_t count;
    uint64_t version;
    bool following;
    uint64_t fresh_until_ns; /* who is up and in needs no look before */
    uint8_t digests[WORKER_MAP_DIGEST_BYTES];
    uint64_t digests_version;
    struct master_drops drops;
    uint64_t drops_queued, drops_lost;
    _Atomic bool to_store; /* any thread: some are not stored */
};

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

void master_workers_lead(struct master_workers *w, uint64_t term)
{
    pthread_mutex_lock(&w->lock);
    forget_all(w);
    w->following = false;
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

/* ---- the table -------------------------------------------------------------------------------------------------------- */

static void changed(struct master_workers *w)
{
    w->version++;
}

/* Its row must say something else. */
static void row_changed(struct master_workers *w, struct worker *k)
{
    k->stored = false;
    w->to_store = true;
}

/* Who is up and in at this time. */
static void refresh(struct master_workers *w, uint64_t now_ns)
{
    if (now_ns < w->fresh_until_ns || w->following)
        return;
    w->fresh_until_ns = now_ns + REFRESH_NS;
    for (uint32_t i = 0; i < w->count; i++) {
        struct worker *k = w->list[i];
        uint64_t silent_ns = now_ns > k->heard_ns ? now_ns - k->heard_ns : 0;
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

/* Where it is, or where it belongs. */
static uint32_t position(const struct master_workers *w, uint64_t id)
{
    return search_first(i, w->count, w->list[i]->id >= id);
}

static struct worker *find(const struct master_workers *w, uint64_t id)
{
    uint32_t at = position(w, id);
    return at < w->count && w->list[at]->id == id ? w->list[at] : NULL;
}

static int find_or_add(struct master_workers *w, uint64_t id, struct worker **ret)
{
    *ret = find(w, id);
    if (*ret)
        return 0;
    if (w->count == MASTER_WORKERS_MAX)
        return -CV_BUSY;
    struct worker *k = calloc(1, sizeof(*k));
    if (!k)
        return -ENOMEM;
    k->id = id;
    k->drops.done = w->drops.last;
    uint32_t at = position(w, id);
    memmove(&w->list[at + 1], &w->list[at], (w->count - at) * sizeof(*w->list));
    w->list[at] = k;
    w->count++;
    *ret = k;
    return 0;
}

/* Copy a text that may be shown and sent on. Returns whether it differs from what was there. */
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
        k->up = true; /* until it is found silent */
        k->weight = row->weight;
        k->stored = true;
        k->heard_ns = now_ns;
        changed(w);
    }
    pthread_mutex_unlock(&w->lock);
    return r;
}

/* Sums over its directories; those that failed count no more. */
static void take_dirs(struct worker *k, const struct wire_list *dirs)
{
    k->capacity = k->used = k->disk_capacity = k->disk_dirty = 0;
    k->trouble[0] = 0;
    rec_for_each (worker_dir, d, dirs) {
        if (d.failed.n)
            snprintf(k->trouble, sizeof(k->trouble), TEXT_FMT ": " TEXT_FMT, TEXT_ARG(d.path), TEXT_ARG(d.failed));
        else
            k->capacity += d.capacity;
        k->used += d.failed.n ? 0 : min(d.used, d.capacity);
        if (d.failed.n || d.kind == TIER_MEM)
            continue;
        k->disk_capacity += d.capacity;
        k->disk_dirty += d.dirty;
    }
}

/* Is it a second process under the id of one that runs? A worker that has rebooted or moved looks the same, until the first process
 * is heard of again, or is not. Foreign disks wait for that without end: they may lack what was written since the copy. */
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
         now_ns >= k->heard_ns + silent_ms * NS_PER_MS))
        return 0;
    if (!m->cloned && rival->started_ns != m->started_ns &&
        now_ns >= rival->asked_ns + w->o->worker_down_ms * NS_PER_MS) {
        rival->started_ns = m->started_ns;
        rival->asked_ns = now_ns;
    }
    const bool proven = m->cloned || (rival->started_ns == m->started_ns &&
                                      k->heard_ns > rival->asked_ns + w->o->worker_heartbeat_ms * NS_PER_MS);
    if (proven || (m->foreign && !k->up)) {
        rival->refused_ns = now_ns;
        SET(rival, m, address);
    }
    return proven ? -CV_WORKER_CLONED : -CV_BUSY;
}

static int register_one(struct master_workers *w, const struct msg_worker_register *m, uint64_t now_ns)
{
    struct worker *k = find(w, m->worker);
    int r = k ? check_clone(w, k, m, now_ns) : m->cloned ? -CV_WORKER_CLONED : find_or_add(w, m->worker, &k);
    if (r < 0)
        return r;
    w->members_old = true; /* its room */
    bool differs = SET(k, m, address);
    differs |= SET(k, m, socket);
    differs |= SET(k, m, host);
    differs |= SET(k, m, boot);
    SET(k, m, version);
    take_dirs(k, &m->dirs);
    uint32_t weight = weight_of(k->capacity);
    if (differs || k->weight != weight || !k->in)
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
    k->started_ns = m->started_ns;
    k->heard_ns = now_ns;
    return 0;
}

int master_workers_register(struct master_workers *w, const struct msg_worker_register *m, uint64_t now_ns,
                            struct msg_worker_register_answer *ret)
{
    const struct worker *k = NULL;
    if (!m->worker || !m->address.n || !FITS(k, m, address) || !FITS(k, m, socket) || !FITS(k, m, host) ||
        !FITS(k, m, boot) || !FITS(k, m, version))
        return -EINVAL;
    pthread_mutex_lock(&w->lock);
    int r = register_one(w, m, now_ns);
    if (r == 0) {
        refresh(w, now_ns);
        *ret = (struct msg_worker_register_answer){.heartbeat_ms = (uint32_t)w->o->worker_heartbeat_ms,
                                                   .map_version = w->version};
    }
    pthread_mutex_unlock(&w->lock);
    return r;
}

void master_workers_set_duty(struct master_workers *w, uint64_t worker, enum worker_duty duty)
{
    pthread_mutex_lock(&w->lock);
    struct worker *k = find(w, worker);
    if (k && duty == WORKER_REMOVED) {
        uint32_t at = position(w, worker);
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
    for (uint32_t i = 0; i < w->count; i++)
        w->list[i]->absent = false;
    rec_for_each (node_info, n, nodes) {
        struct worker *k = find(w, n.node);
        if (k)
            k->absent = true;
    }
    w->members_old = true;
    pthread_mutex_unlock(&w->lock);
}

bool master_workers_checked(struct master_workers *w, uint64_t worker, uint32_t incarnation)
{
    pthread_mutex_lock(&w->lock);
    const struct worker *k = find(w, worker);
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

/* ---- drops ------------------------------------------------------------------------------------------------------------ */

static void push_to_all(struct master_workers *w, struct rec_worker_drop d)
{
    pthread_mutex_lock(&w->lock);
    master_drops_push(&w->drops, d);
    w->drops_queued += w->count;
    pthread_mutex_unlock(&w->lock);
}

void master_workers_drop(struct master_workers *w, uint64_t inode, uint64_t size, uint64_t epoch)
{
    push_to_all(w, (struct rec_worker_drop){.inode = inode, .size = size, .epoch = epoch});
}

/* To an older worker this is a truncation that takes nothing away. */
void master_workers_saved(struct master_workers *w, uint64_t inode, uint64_t base_version)
{
    push_to_all(w, (struct rec_worker_drop){.inode = inode, .size = INT64_MAX, .saved = base_version});
}

/* So is this. */
void master_workers_fence(struct master_workers *w, uint64_t inode, uint64_t from_epoch, uint64_t to_epoch)
{
    push_to_all(w, (struct rec_worker_drop){
                       .inode = inode, .size = INT64_MAX, .fenced_from = from_epoch, .fenced_to = to_epoch});
}

/* ---- heartbeats --------------------------------------------------------------------------------------------------------- */

/* It compares the times of files with its own clock. */
static bool may_expire_files(const struct worker *k)
{
    return k->up && k->registered && k->in && !master_symptoms_clock_is_ahead(&k->symptoms);
}

/* The first that may. For a moment it may be two, which does no harm. */
static bool expires_files(const struct master_workers *w, const struct worker *k)
{
    uint32_t i = 0;
    while (i < w->count && !may_expire_files(w->list[i]))
        i++;
    return i < w->count && w->list[i] == k;
}

static int heartbeat_one(struct worker *k, struct master_workers *w, const struct msg_worker_heartbeat *m,
                         uint64_t now_ns, struct msg_worker_heartbeat_answer *ret, struct buf *texts)
{
    k->heard_ns = now_ns;
    if (!k->up)
        w->fresh_until_ns = 0;
    take_dirs(k, &m->dirs);
    w->members_old = true;
    k->counted = !m->counting;
    k->dirty = m->counting ? k->dirty : m->dirty_bytes;
    k->damaged_chunks = m->damaged_chunks;
    k->lost_blocks = m->lost_blocks;
    master_symptoms_hear(&k->symptoms, m, now_ns);
    k->checked = m->checked;
    k->scrub = m->scrub;
    master_drops_acknowledge(&w->drops, &k->drops, m->dropped);
    w->drops_lost += master_drops_skip_lost(&w->drops, &k->drops);
    ret->expires = expires_files(w, k);
    ret->forgot = k->drops.forgot;
    k->drops.forgot = false;
    return master_drops_tell(&w->drops, &k->drops, texts, &ret->drops);
}

int master_workers_heartbeat(struct master_workers *w, const struct msg_worker_heartbeat *m, uint64_t now_ns,
                             struct msg_worker_heartbeat_answer *ret, struct buf *texts)
{
    pthread_mutex_lock(&w->lock);
    struct worker *k = find(w, m->worker);
    *ret = (struct msg_worker_heartbeat_answer){.register_again = !k || !k->registered || !k->in ||
                                                                  (m->started_ns && m->started_ns != k->started_ns)};
    int r = k && !ret->register_again ? heartbeat_one(k, w, m, now_ns, ret, texts) : 0;
    refresh(w, now_ns);
    ret->map_version = w->version;
    pthread_mutex_unlock(&w->lock);
    return r;
}

/* ---- the map -------------------------------------------------------------------------------------------------------------- */

/* What is written and nowhere else cannot be evicted; the rest can. A sixteenth is left for what is read. */
static uint64_t room_of(const struct worker *k)
{
    uint64_t most = k->capacity - k->capacity / 16;
    return k->in && k->up && !k->draining && k->dirty < most ? most - k->dirty : 0;
}

static uint64_t disk_room_of(const struct worker *k)
{
    uint64_t most = k->disk_capacity - k->disk_capacity / 16;
    return k->disk_capacity ? min(room_of(k), most - min(most, k->disk_dirty)) : room_of(k);
}

/* New blocks avoid it, so that the blocks that it has can still grow, and keep their replicas. */
static bool is_nearly_full(const struct worker *k)
{
    return disk_room_of(k) < min((k->disk_capacity ?: k->capacity) / 10, (uint64_t)4 << 30);
}

static bool is_awaited(const struct worker *k)
{
    return k->in && k->up && !k->registered;
}

static int append_worker(struct buf *texts, const struct worker *k)
{
    const struct rec_worker row = {
        .worker = k->id,
        .address = text_of(k->address),
        .socket = text_of(k->socket),
        .host = text_of(k->host),
        .boot = text_of(k->boot),
        .in = k->in,
        .up = k->up,
        .weight = k->weight,
        .capacity = k->capacity,
        .used = k->used,
        .dirty = k->dirty,
        .room = room_of(k),
        .awaited = is_awaited(k),
        .draining = k->draining,
        .uncounted = !k->counted,
    };
    return rec_worker_append(texts, &row);
}

/* Of what clients use. It does not depend on who leads. */
static uint64_t digest_of(const struct worker *k)
{
    uint64_t digest = hash_u64(k->id) + ((uint64_t)k->weight << 2 | (uint64_t)k->in << 1 | k->up);
    const char *const texts[] = {k->address, k->socket, k->host, k->boot};
    for (size_t i = 0; i < array_size(texts); i++)
        digest = hash_bytes(digest, texts[i], strlen(texts[i]));
    return digest;
}

/* Returns the parts that the asker has, one bit each. */
static uint64_t compare_digests(struct master_workers *w, struct text theirs)
{
    uint64_t same = 0;
    if (w->digests_version != w->version) {
        memset(w->digests, 0, sizeof(w->digests));
        for (uint32_t i = 0; i < w->count; i++) {
            uint8_t *part = w->digests + 8ul * worker_map_part(w->list[i]->id);
            put_le64(part, get_le64(part) + digest_of(w->list[i]));
        }
        w->digests_version = w->version;
    }
    for (size_t part = 0; theirs.n == sizeof(w->digests) && part < WORKER_MAP_PARTS; part++)
        same |= (uint64_t)(memcmp(theirs.p + 8 * part, w->digests + 8 * part, 8) == 0) << part;
    return same;
}

static int tell_map(struct master_workers *w, struct text digests, struct msg_workers_answer *ret, struct buf *texts)
{
    uint32_t n = 0;
    int r = 0;
    ret->omitted = compare_digests(w, digests);
    for (uint32_t i = 0; r == 0 && ret->omitted != UINT64_MAX && i < w->count; i++) {
        if (ret->omitted >> worker_map_part(w->list[i]->id) & 1)
            continue;
        r = append_worker(texts, w->list[i]);
        n++;
    }
    const size_t bytes = texts->n;
    if (r < 0 || (r = buf_append(texts, w->digests, sizeof(w->digests))) < 0)
        return r;
    ret->workers = wire_list_of(&(struct buf){.p = texts->p, .n = bytes}, n);
    ret->digests = (struct text){(const char *)texts->p + bytes, sizeof(w->digests)};
    return 0;
}

int master_workers_map(struct master_workers *w, const struct msg_workers *known, uint64_t now_ns,
                       struct msg_workers_answer *ret, struct buf *texts)
{
    pthread_mutex_lock(&w->lock);
    refresh(w, now_ns);
    *ret = (struct msg_workers_answer){.map_version = w->version};
    int r = known->map_version == w->version ? 0 : tell_map(w, known->digests, ret, texts);
    pthread_mutex_unlock(&w->lock);
    return r;
}

uint64_t master_workers_version(struct master_workers *w, uint64_t now_ns)
{
    pthread_mutex_lock(&w->lock);
    refresh(w, now_ns);
    uint64_t version = w->version;
    pthread_mutex_unlock(&w->lock);
    return version;
}

/* ---- placing -------------------------------------------------------------------------------------------------------------- */

static unsigned state_of(const struct worker *k)
{
    bool up = k->in && k->up;
    return (k->in ? META_WORKER_IN : 0) | (up ? META_WORKER_UP : 0) | (k->draining ? META_WORKER_DRAINS : 0) |
           (up && k->registered && k->repairs ? META_WORKER_REPAIRS : 0);
}

static int compare_hashes(const void *a, const void *b)
{
    return (*(const uint64_t *)a > *(const uint64_t *)b) - (*(const uint64_t *)a < *(const uint64_t *)b);
}

static uint32_t count_hosts(struct master_workers *w, bool serving)
{
    uint32_t n = 0, hosts = 0;
    for (uint32_t i = 0; i < w->count; i++)
        if (!serving || (w->list[i]->in && !w->list[i]->draining))
            w->host_hashes[n++] = w->members[i].host;
    qsort(w->host_hashes, n, sizeof(*w->host_hashes), compare_hashes);
    for (uint32_t i = 0; i < n; i++)
        hosts += !i || w->host_hashes[i] != w->host_hashes[i - 1];
    return hosts;
}

/* Members that take written data now. Worked out anew when anything was heard, not for each block. */
static void take_members(struct master_workers *w)
{
    if (!w->members_old && w->members_version == w->version)
        return;
    bool other_map = w->members_version != w->version;
    bool any_disk = false; /* has room. If none has, writers to the memory tier may still find some */
    for (uint32_t i = 0; i < w->count; i++)
        any_disk |= disk_room_of(w->list[i]) > 0;
    w->hosts.signature = 1;
    for (uint32_t i = 0; i < w->count; i++) {
        const struct worker *k = w->list[i];
        uint64_t host = other_map ? hash_bytes(0, k->host, strlen(k->host)) : w->members[i].host;
        bool has_room = (any_disk ? disk_room_of(k) : room_of(k)) > 0;
        w->spares[i] = w->members[i] = (struct place_member){k->id, k->weight, has_room, true, host, k->rack};
        w->spares[i].in |= is_awaited(k) && !k->draining;
        w->roomy[i] = w->members[i];
        w->roomy[i].in &= !is_nearly_full(k) && !k->absent;
        w->hosts.signature = hash_u64(w->hosts.signature ^ k->id ^ host) + state_of(k);
    }
    if (other_map) {
        w->hosts.known = count_hosts(w, false);
        w->hosts.serving = count_hosts(w, true);
        w->hosts.workers = w->count;
    }
    w->members_old = false;
    w->members_version = w->version;
}

static bool takes_data(const struct master_workers *w, const struct place_member *members, uint64_t id)
{
    uint32_t at = position(w, id);
    return at < w->count && w->list[at]->id == id && members[at].in;
}

static bool more_may_come(const struct master_workers *w)
{
    for (uint32_t i = 0; i < w->count; i++)
        if (is_awaited(w->list[i]) && !w->list[i]->draining)
            return true;
    return false;
}

static uint32_t append_new(uint64_t *workers, uint32_t count, uint64_t worker)
{
    for (uint32_t i = 0; i < count; i++)
        if (workers[i] == worker)
            return count;
    workers[count] = worker;
    return count + 1;
}

uint32_t master_workers_place(struct master_workers *w, uint64_t inode, uint32_t block, uint64_t near, uint32_t max,
                              uint64_t now_ns, uint64_t *ret)
{
    const struct place_member *choices[] = {w->roomy, w->members};
    uint64_t order[16];
    uint32_t n = 0;
    pthread_mutex_lock(&w->lock);
    refresh(w, now_ns);
    take_members(w);
    for (size_t c = 0; c < array_size(choices) && n < max; c++) {
        uint32_t found = place_order(choices[c], w->count, inode, block, min(max, 16u), order);
        if (near && takes_data(w, choices[c], near))
            n = append_new(ret, n, near);
        for (uint32_t i = 0; i < found && n < max; i++)
            n = append_new(ret, n, order[i]);
    }
    if (n < max && more_may_come(w)) /* the block would lack a copy for good */
        n = 0;
    pthread_mutex_unlock(&w->lock);
    return n;
}

/* ---- replicas --------------------------------------------------------------------------------------------------------------- */

static struct place_member *spare_of(const struct master_workers *w, struct place_member *spares, uint64_t id)
{
    uint32_t at = position(w, id);
    return at < w->count && w->list[at]->id == id ? &spares[at] : NULL;
}

static const struct place_member *next_spare(const struct master_workers *w, struct place_member *spares,
                                             const struct meta_spread *s)
{
    struct place_member have[META_REPLICAS_MAX], preferred[META_REPLICAS_MAX];
    const struct place_member *m;
    unsigned n = 0, count = 0;
    for (uint32_t k = 0; k < s->count; k++)
        if ((m = spare_of(w, spares, s->workers[k])))
            have[n++] = *m;
    for (uint32_t k = 0; k < s->preferred_count && count < array_size(preferred); k++)
        if ((m = spare_of(w, spares, s->preferred[k])))
            preferred[count++] = *m;
    m = place_another(preferred, count, s->inode, s->block, have, n);
    return m ? spare_of(w, spares, m->worker) : place_another(spares, w->count, s->inode, s->block, have, n);
}

static void spread_over(struct master_workers *w, struct place_member *spares, struct meta_spread *s)
{
    struct place_member *hidden[META_REPLICAS_MAX];
    uint32_t n = 0;
    assert(s->avoid_count <= META_REPLICAS_MAX && s->wanted <= META_REPLICAS_MAX);
    for (uint32_t k = 0; k < s->avoid_count; k++)
        if ((hidden[n] = spare_of(w, spares, s->avoid[k])) && hidden[n]->in)
            hidden[n++]->in = false;
    for (const struct place_member *m; s->count < s->wanted && (m = next_spare(w, spares, s));)
        s->workers[s->count++] = m->worker;
    while (n)
        hidden[--n]->in = true;
}

void master_workers_spread(struct master_workers *w, struct meta_spread *s)
{
    pthread_mutex_lock(&w->lock);
    take_members(w);
    if (!s->needs_no_room && !more_may_come(w))
        spread_over(w, w->roomy, s);
    spread_over(w, w->spares, s);
    pthread_mutex_unlock(&w->lock);
}

unsigned master_workers_state(struct master_workers *w, uint64_t worker)
{
    pthread_mutex_lock(&w->lock);
    const struct worker *k = find(w, worker);
    unsigned state = k ? state_of(k) : 0;
    pthread_mutex_unlock(&w->lock);
    return state;
}

struct master_hosts master_workers_hosts(struct master_workers *w)
{
    pthread_mutex_lock(&w->lock);
    take_members(w);
    const struct master_hosts hosts = w->hosts;
    pthread_mutex_unlock(&w->lock);
    return hosts;
}

void master_workers_set_covered(struct master_workers *w, uint64_t signature)
{
    pthread_mutex_lock(&w->lock);
    w->covered = signature;
    pthread_mutex_unlock(&w->lock);
}

uint32_t master_workers_scrubs(struct master_workers *w, struct buf *list)
{
    uint32_t n = 0;
    pthread_mutex_lock(&w->lock);
    for (uint32_t i = 0; i < w->count; i++) {
        const struct worker *k = w->list[i];
        n += rec_scrub_worker_append(
                 list, &(struct rec_scrub_worker){k->id, text_of(k->address), k->in && k->up, k->scrub}) == 0;
    }
    pthread_mutex_unlock(&w->lock);
    return n;
}

/* ---- for people ------------------------------------------------------------------------------------------------------------- */

static const char *state_name(const struct worker *k)
{
    return !k->in ? "out" : k->up ? "up" : "down";
}

static struct rec_node_info node_of(const struct worker *k)
{
    return (struct rec_node_info){
        .node = k->id,
        .role = TEXT("worker"),
        .address = text_of(k->address),
        .state = text_of(state_name(k)),
        .version = text_of(k->version),
        .started_ns = k->started_ns,
        .capacity = k->capacity,
        .used = k->used,
        .dirty = k->dirty,
        .detail = text_of(k->trouble),
        .draining = k->draining,
        .uncounted = !k->counted,
    };
}

/* What a worker that is down has written is out of reach, unless others have replicas of all of it. */
static struct rec_node_info patient_of(struct master_workers *w, const struct worker *k)
{
    struct rec_node_info node = node_of(k);
    take_members(w);
    if (!k->up && w->covered == w->hosts.signature)
        node.dirty = 0;
    return node;
}

uint32_t master_workers_nodes(struct master_workers *w, uint64_t now_ns, struct buf *list)
{
    uint32_t n = 0;
    pthread_mutex_lock(&w->lock);
    refresh(w, now_ns);
    for (uint32_t i = 0; i < w->count; i++) {
        const struct worker *k = w->list[i];
        const struct rec_node_info node = node_of(k), patient = patient_of(w, k);
        n += rec_node_info_append(list, &node) == 0;
        n += master_symptoms_list(&k->symptoms, &patient, k->up, now_ns, list);
    }
    pthread_mutex_unlock(&w->lock);
    return n;
}

void master_workers_get_stats(struct master_workers *w, uint64_t now_ns, struct master_workers_stats *ret)
{
    pthread_mutex_lock(&w->lock);
    refresh(w, now_ns);
    *ret = (struct master_workers_stats){.drops_queued = w->drops_queued};
    for (uint32_t i = 0; i < w->count; i++) {
        struct worker *k = w->list[i];
        w->drops_lost += master_drops_skip_lost(&w->drops, &k->drops);
        ret->out += !k->in;
        ret->up += k->in && k->up;
        ret->down += k->in && !k->up;
        ret->down_on_purpose += k->in && !k->up && k->absent;
        ret->uncounted += !k->counted;
        ret->drops_waiting += w->drops.last - k->drops.done;
        const struct rec_node_info node = patient_of(w, k);
        master_symptoms_count(&k->symptoms, &node, k->up, now_ns, &ret->symptoms);
        if (!k->up)
            continue;
        ret->capacity += k->capacity;
        ret->used += k->used;
        ret->dirty += k->dirty;
        ret->room += room_of(k);
        ret->disk_capacity += k->disk_capacity ?: k->capacity;
        ret->disk_room += disk_room_of(k);
        ret->disks_full += k->disk_dirty > k->disk_capacity / 5 * 4;
        ret->awaited_bytes += is_awaited(k) ? (uint64_t)k->weight << WEIGHT_SHIFT : 0;
        ret->damaged_chunks += k->damaged_chunks;
        ret->lost_blocks += k->lost_blocks;
    }
    ret->drops_lost = w->drops_lost;
    pthread_mutex_unlock(&w->lock);
}
