/* SPDX-License-Identifier: Apache-2.0 */
/* Authorizes clients' requests at a worker, and caches the rights that the leader has confirmed. */
#include "worker/request/worker_auth_cache.h"

#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>

#include "auth/auth_refusal.h"
#include "base/bound.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/os/host.h"
#include "base/log.h"
#include "wire/catalog.h"
#include "worker/core/worker_master.h"

#define REQUEST_MS  1000
#define GRACE_MS    10000           /* cached rights stay valid this long after the leader has failed to respond */
#define PERIOD_NS   (10 * NS_PER_S) /* the period to which bound(worker_new_sessions) applies */
#define GROUPS_MAX  1024
#define MESSAGE_MAX 512 /* bytes of a decoded message */
#define WARN_NS     (600 * NS_PER_S)
/* The table of single files has this many slots for each slot of the table of inode ranges. It needs less memory, but
 * is allocated whole. */
#define FILES_A_SPAN    4u
#define SPAN_NEIGHBOURS 64u
#define ID_BYTES        ((uint32_t)sizeof(uint64_t))

struct capability {
    uint64_t id, until_ns; /* id is an inode or a job */
    uint8_t rights;
};

struct span {
    uint64_t number, until_ns;
    uint8_t readable[CAPABILITY_SPAN / 8];
};

/* Detects that a table of cached rights is too small. It watches one entry that was displaced while still valid, to see
 * whether that is needed again. */
struct crowding {
    uint64_t id, until_ns;
    uint32_t displaced; /* how many valid entries were displaced since the entry `id` was */
};

/* The leader's response about the rights of a key or a user that do not depend on a file: its role and its subtree. */
struct role {
    uint64_t until_ns, subtree;
    uint8_t role;
    bool every_file;
    char name[sizeof(((struct auth_principal *)NULL)->name)];
};

/* What all connections of one key, or of one user with the same groups, share. Any thread. */
struct reader {
    struct list link; /* link in `readers`, whose lock also guards refs */
    uint32_t refs;
    struct buf identity;
    pthread_mutex_t lock; /* guards the rest */
    struct role role;
    uint64_t period_ends_ns, last_session; /* for counting the new sessions that have their key checked by the leader */
    uint32_t sessions;                     /* the new sessions of this period, including those beyond the limit */
    uint32_t span_count;
    struct crowding crowding;
    struct span **spans; /* rights to ranges of inodes, by span number; allocated at the first use */
};

static struct {
    pthread_mutex_t lock;
    struct list all;
} readers = {PTHREAD_MUTEX_INITIALIZER, LIST_INIT(readers.all)};

struct worker_auth_cache {
    struct worker_auth_cache_options o;
    struct auth_principal who;
    uint64_t session;
    uint32_t pid;
    char host[64];
    struct buf groups;
    struct reader *reader;
    bool known, every_file, ended;
    /* The connection may use the role that its key's other connections got, without asking the leader. */
    bool shares_role;
    uint64_t until_ns, grace_until_ns;
    struct capability job, *files; /* cached rights to one job, and to files: a hash table, allocated at first use */
    uint32_t file_count;
    struct crowding file_crowding;
    struct list questions;
};

struct question {
    struct list link;
    struct worker_auth_cache *auth_cache;
    /* The waiting requests. The field `user` of each counts the bytes of its inode list that are authorized so far. */
    struct list waiters;
    struct loop_job hop;
    struct worker_call call;
    int result;
    struct buf body;
    struct msg_capability_response response;
    uint64_t job;
    bool wants_span;
    uint32_t bytes;
    char inodes[];
};

/* The files, or the job, that a request is about. */
struct subject {
    struct text inodes;
    uint64_t job;
    char one[ID_BYTES];
};

static void authorize(struct worker_auth_cache *g, struct rpc_request *rpc, const struct question *fresh);

/* ---- the state that the connections of one key or user share ---- */

static bool has_identity(const struct reader *r, const struct buf *identity)
{
    return r->identity.n == identity->n && memcmp(r->identity.p, identity->p, identity->n) == 0;
}

/* Find or create the shared state of a key or user. Takes over the identity if the reader is new. NULL: no memory. */
static struct reader *reader_get(struct buf *identity, uint32_t span_count)
{
    struct reader *r = NULL;
    pthread_mutex_lock(&readers.lock);
    for (struct list *e = readers.all.next; !r && e != &readers.all; e = e->next)
        if (has_identity(list_entry(e, struct reader, link), identity))
            r = list_entry(e, struct reader, link);
    if (!r && (r = malloc(sizeof(*r)))) {
        *r = (struct reader){.identity = *identity, .lock = PTHREAD_MUTEX_INITIALIZER, .span_count = span_count};
        *identity = (struct buf){};
        list_push_back(&readers.all, &r->link);
    }
    if (r)
        r->refs++;
    pthread_mutex_unlock(&readers.lock);
    return r;
}

static void reader_unref(struct reader *r)
{
    pthread_mutex_lock(&readers.lock);
    const bool is_last = --r->refs == 0;
    if (is_last)
        list_remove(&r->link);
    pthread_mutex_unlock(&readers.lock);
    if (!is_last)
        return;
    for (size_t i = 0; r->spans && i < r->span_count; i++)
        free(r->spans[i]);
    free(r->spans);
    buf_fini(&r->identity);
    pthread_mutex_destroy(&r->lock);
    free(r);
}

/* Count a new session, and return whether this key or user has opened too many in this period. Normally each new
 * connection has its key checked by the leader, so a change of rights shows at once. Beyond that limit, it uses the
 * shared role. */
static bool reader_is_crowd(struct reader *r, uint64_t session)
{
    const uint64_t now_ns = clock_ns();
    pthread_mutex_lock(&r->lock);
    if (now_ns >= r->period_ends_ns) {
        r->period_ends_ns = now_ns + PERIOD_NS;
        r->sessions = 0;
    }
    r->sessions += session != r->last_session;
    r->last_session = session;
    const bool is_crowd = r->sessions > bound(worker_new_sessions);
    pthread_mutex_unlock(&r->lock);
    return is_crowd;
}

/* ---- requests to the leader ---- */

static struct capability *slot_of(const struct worker_auth_cache *g, uint64_t inode)
{
    return &g->files[hash_u64(inode) % g->file_count];
}

/* Note that `id` replaces `old` in a table's slot. Returns true if the rights to `id` had to be requested again only
 * because the table is too small. */
static bool is_crowded(struct crowding *c, uint32_t slots, uint64_t id, uint64_t old, uint64_t old_until_ns)
{
    const uint64_t now_ns = clock_ns();
    const bool is_back = now_ns < c->until_ns && id == c->id, crowded = is_back && c->displaced > slots / 2;
    if (is_back)
        c->until_ns = 0;
    if (old == id || old_until_ns <= now_ns)
        return crowded;
    if (c->until_ns <= now_ns)
        *c = (struct crowding){old, old_until_ns};
    c->displaced++;
    return crowded;
}

static void warn_of_bound(uint64_t count, const char *what)
{
    static _Atomic uint64_t silent_until_ns; /* the warning is not repeated before this time, by any cache */
    if (clock_ns() < silent_until_ns)
        return;
    silent_until_ns = clock_ns() + WARN_NS;
    log_warn(0,
             "a client needs the rights to more than %" PRIu64 " %s, so its reads wait for the master. "
             "Raise worker.rights_bytes",
             count, what);
}

/* Cache the rights to a span of inodes. The caller holds the reader's lock. */
static void remember_span(struct reader *r, uint64_t number, struct text readable)
{
    if (!r->spans && !(r->spans = calloc(r->span_count, sizeof(struct span *))))
        return;
    struct span *s = r->spans[number % r->span_count];
    if (!s && !(s = r->spans[number % r->span_count] = calloc(1, sizeof(*s))))
        return;
    if (is_crowded(&r->crowding, r->span_count, number, s->number, s->until_ns))
        warn_of_bound((uint64_t)r->span_count * CAPABILITY_SPAN, "files of data sets");
    s->number = number;
    s->until_ns = r->role.until_ns;
    memcpy(s->readable, readable.p, sizeof(s->readable));
}

/* Returns the cached rights to the range of inodes (span) that contains this inode, even if they have expired. NULL:
 * none. */
static struct span *span_of(const struct reader *r, uint64_t inode)
{
    struct span *s = r->spans ? r->spans[inode / CAPABILITY_SPAN % r->span_count] : NULL;
    return s && s->number == inode / CAPABILITY_SPAN ? s : NULL;
}

static void take_role(struct worker_auth_cache *g, const struct role *role)
{
    g->known = g->shares_role = true;
    g->until_ns = role->until_ns;
    g->grace_until_ns = 0;
    g->every_file = role->every_file;
    g->who.role = role->role;
    g->who.subtree = role->subtree;
    memcpy(g->who.name, role->name, sizeof(role->name));
}

/* Share the leader's response with the other connections of this key or user. Files that the leader now refuses are
 * cleared from the cached ranges, which may still be valid and allow them. */
static void share(struct worker_auth_cache *g, const struct question *q)
{
    const struct msg_capability_response *a = &q->response;
    struct reader *r = g->reader;
    pthread_mutex_lock(&r->lock);
    r->role = (struct role){clock_ns() + a->valid_ms * NS_PER_MS, a->subtree,
                            a->role < AUTH_DAEMON ? a->role : AUTH_NOBODY, a->every_file};
    snprintf(r->role.name, sizeof(r->role.name), TEXT_FMT, TEXT_ARG(a->name));
    take_role(g, &r->role);
    for (uint32_t i = 0; i < a->rights.n; i++) {
        const uint64_t inode = get_le64(q->inodes + (size_t)i * ID_BYTES);
        struct span *s = a->rights.p[i] & FILE_READ ? NULL : span_of(r, inode);
        if (s)
            s->readable[inode % CAPABILITY_SPAN / 8] &= (uint8_t) ~(1u << inode % 8);
    }
    if (q->bytes && a->readable.n == CAPABILITY_SPAN / 8)
        remember_span(r, get_le64(q->inodes) / CAPABILITY_SPAN, a->readable);
    pthread_mutex_unlock(&r->lock);
}

/* Drop the cached role, because the leader has refused the key. */
static void forget_role(struct worker_auth_cache *g)
{
    g->known = false;
    pthread_mutex_lock(&g->reader->lock);
    g->reader->role.until_ns = 0;
    pthread_mutex_unlock(&g->reader->lock);
}

/* If this connection's role has expired, take the role that is shared by its key or user. Another connection may have
 * renewed that. */
static void update_role(struct worker_auth_cache *g)
{
    const uint64_t now_ns = loop_now(g->o.loop);
    if (!g->shares_role || (g->known && now_ns < g->until_ns))
        return;
    pthread_mutex_lock(&g->reader->lock);
    if (now_ns < g->reader->role.until_ns)
        take_role(g, &g->reader->role);
    pthread_mutex_unlock(&g->reader->lock);
}

static void remember(struct worker_auth_cache *g, const struct question *q)
{
    const struct msg_capability_response *a = &q->response;
    share(g, q);
    if (q->job)
        g->job = (struct capability){q->job, g->until_ns, a->owns_job ? NEED_JOB : 0};
    if (g->every_file || !q->bytes || (!g->files && !(g->files = calloc(g->file_count, sizeof(*g->files)))))
        return;
    for (uint32_t i = 0; i < a->rights.n; i++) {
        uint64_t inode = get_le64(q->inodes + (size_t)i * ID_BYTES);
        struct capability *c = slot_of(g, inode);
        if (!a->readable.n && is_crowded(&g->file_crowding, g->file_count, inode, c->id, c->until_ns))
            warn_of_bound(g->file_count, "single files");
        *c = (struct capability){inode, g->until_ns, (uint8_t)a->rights.p[i]};
    }
}

static void refuse(const struct worker_auth_cache *g, struct rpc_request *rpc, int error, uint64_t inode)
{
    char about[32] = "";
    struct rpc_conn *c = rpc_peer_conn(rpc->peer);
    if (inode)
        snprintf(about, sizeof(about), "inode=%" PRIu64, inode);
    if (auth_is_refusal(error) || error == -EACCES || error == -EPERM)
        auth_refusal_note(&(struct rec_refusal){text_of(message_name(rpc->header.type)), text_of(about),
                                                (uint32_t)-error, text_of(g->host), text_of(c ? rpc_conn_peer(c) : ""),
                                                g->pid, text_of(g->who.name)});
    rpc_respond(rpc, error, 0, NULL, NULL);
}

static void free_when_quiet(struct worker_auth_cache *g)
{
    if (!g->ended || !list_empty(&g->questions))
        return;
    buf_fini(&g->groups);
    reader_unref(g->reader);
    free(g->files);
    free(g);
}

static int decode_response(const struct worker_auth_cache *g, struct question *q)
{
    int r = q->result ? q->result : msg_capability_response_decode(q->body.p, q->body.n, &q->response);
    return r == 0 && q->response.rights.n != q->bytes / ID_BYTES ? -CV_BAD_MESSAGE : r;
}

static void process_response(struct loop_job *job)
{
    struct question *q = container_of(job, struct question, hop);
    struct worker_auth_cache *g = q->auth_cache;
    int r = decode_response(g, q);
    bool no_response = r == -CV_DEADLINE || r == -CV_BUSY;
    if (r == 0)
        remember(g, q);
    else if (no_response)
        g->grace_until_ns = clock_ns() + GRACE_MS * NS_PER_MS;
    else if (auth_is_refusal(r))
        forget_role(g);
    list_remove(&q->link);
    for (struct list *e; (e = list_pop_front(&q->waiters));) {
        struct rpc_request *rpc = list_entry(e, struct rpc_request, link);
        if (atomic_load(&rpc->cancelled) || rpc->deadline_ns < clock_ns())
            refuse(g, rpc, -CV_DEADLINE, 0);
        else if (r == 0 || no_response)
            authorize(g, rpc, r == 0 ? q : NULL);
        else
            refuse(g, rpc, r, 0);
    }
    buf_fini(&q->body);
    free(q);
    free_when_quiet(g);
}

/* This function and the next run on the background loop. They read only fields of the cache that never change. */
static void on_response(struct worker_call *call, int result, const struct rpc_frame *f)
{
    struct question *q = container_of(call, struct question, call);
    q->result = result ? result : buf_append(&q->body, f->body, f->header.body_len);
    q->hop = (struct loop_job){.run = process_response};
    loop_post(q->auth_cache->o.loop, &q->hop);
}

static void send_question(struct loop_job *job)
{
    struct question *q = container_of(job, struct question, hop);
    const struct worker_auth_cache *g = q->auth_cache;
    const struct msg_capability m = {.key = text_of(g->who.key),
                                     .uid = g->who.uid,
                                     .gid = g->who.gid,
                                     .groups = {(const char *)g->groups.p, (uint32_t)g->groups.n},
                                     .client_session = g->session,
                                     .inodes = {q->inodes, q->bytes},
                                     .job = q->job,
                                     .wants_span = q->wants_span,
                                     .outsider = g->who.outsider};
    worker_master_call(g->o.master, &q->call, MSG_capability, msg_capability_desc(), &m,
                       clock_ns() + REQUEST_MS * NS_PER_MS);
}

static uint64_t page_at(const char *inodes, uint32_t at)
{
    return get_le64(inodes + at) / CATALOG_PAGE_INODES;
}

/* Returns whether to request the rights to a whole range of inodes (a span), which pays if the list has many
 * neighbouring files. A command on a tree sends the same lists to every worker. If the workers request the span, the
 * leader reads that page of inodes only once for all of them. A page for which the last response had no span gets no
 * second try. */
static bool is_worth_a_span(struct text inodes, const struct question *fresh)
{
    uint32_t neighbours = 0;
    if (!inodes.n || (fresh && fresh->bytes && !fresh->response.readable.n &&
                      page_at(fresh->inodes, fresh->bytes - ID_BYTES) == page_at(inodes.p, 0)))
        return false;
    for (uint32_t at = 0; at < inodes.n; at += ID_BYTES)
        neighbours += page_at(inodes.p, at) == page_at(inodes.p, 0);
    return neighbours >= SPAN_NEIGHBOURS;
}

/* Query the leader for a request's rights. The request waits for the response. Requests that need the same capabilities
 * share one call, and keep their order. */
static void request_capability(struct worker_auth_cache *g, struct rpc_request *rpc, struct text inodes, uint64_t job,
                               const struct question *fresh)
{
    const bool wants_span = is_worth_a_span(inodes, fresh);
    inodes.n = min(inodes.n, (wants_span ? 1 : CAPABILITY_INODES_MAX) * ID_BYTES);
    list_for_each (e, &g->questions) {
        struct question *q = list_entry(e, struct question, link);
        if (q->job == job && text_equal((struct text){q->inodes, q->bytes}, inodes))
            return list_push_back(&q->waiters, &rpc->link);
    }
    struct question *q = calloc(1, sizeof(*q) + inodes.n);
    if (!q)
        return refuse(g, rpc, -ENOMEM, 0);
    *q = (struct question){.auth_cache = g,
                           .hop.run = send_question,
                           .call = {.done = on_response, .patient = true},
                           .job = job,
                           .wants_span = wants_span,
                           .bytes = inodes.n};
    if (inodes.n)
        memcpy(q->inodes, inodes.p, inodes.n);
    list_init(&q->waiters);
    list_push_back(&q->waiters, &rpc->link);
    list_push_back(&g->questions, &q->link);
    loop_post(g->o.background, &q->hop);
}

/* ---- requests ---- */

static int subject_of(const struct rpc_request *rpc, enum auth_need need, struct subject *ret)
{
    const struct wire_desc *d = message_desc(rpc->header.type);
    uint64_t message[MESSAGE_MAX / sizeof(uint64_t)];
    assert(d->size <= sizeof(message));
    int r = wire_decode(d, rpc->body, rpc->header.body_len, message);
    for (const struct wire_field *f = d->fields; r == 0 && f < d->fields + d->field_count; f++) {
        const void *at = (const char *)message + f->offset;
        bool is_block = f->kind == WIRE_REC && f->nest == rec_block_desc;
        if (need == NEED_JOB && f->kind == WIRE_U64 && strcmp(f->name, "id") == 0) {
            ret->job = *(const uint64_t *)at;
            return ret->job ? 0 : -EINVAL;
        }
        if (is_block || (f->kind == WIRE_U64 && strcmp(f->name, "inode") == 0)) {
            put_le64(ret->one, is_block ? ((const struct rec_block *)at)->inode : *(const uint64_t *)at);
            ret->inodes = (struct text){ret->one, ID_BYTES};
            return 0;
        }
        if (f->kind == WIRE_TEXT && strcmp(f->name, "inodes") == 0) {
            ret->inodes = *(const struct text *)at;
            return ret->inodes.n % ID_BYTES ? -CV_BAD_MESSAGE : 0;
        }
    }
    return -CV_BAD_MESSAGE;
}

static bool is_valid(const struct worker_auth_cache *g, uint64_t until_ns)
{
    return g->known && loop_now(g->o.loop) < max(until_ns, g->grace_until_ns);
}

/* Returns until when the cached rights to this inode's range are valid; 0: none are cached. with_bit: also 0 if they do
 * not allow this inode. */
static uint64_t span_until_ns(const struct worker_auth_cache *g, uint64_t inode, bool with_bit)
{
    const uint64_t bit = inode % CAPABILITY_SPAN;
    pthread_mutex_lock(&g->reader->lock);
    const struct span *s = span_of(g->reader, inode);
    const uint64_t until_ns = s && (!with_bit || s->readable[bit / 8] >> bit % 8 & 1) ? s->until_ns : 0;
    pthread_mutex_unlock(&g->reader->lock);
    return until_ns;
}

static bool is_in_span(const struct worker_auth_cache *g, uint64_t inode)
{
    const uint64_t until_ns = span_until_ns(g, inode, true);
    return until_ns && is_valid(g, until_ns);
}

/* Cached rights can only allow; only the leader refuses. Returns 1: allowed; 0: refused; -EAGAIN: query the leader. */
static int may_use(const struct worker_auth_cache *g, uint64_t inode, enum auth_need need, const struct question *fresh)
{
    const struct capability *c = g->files ? slot_of(g, inode) : NULL;
    if (c && c->id == inode && c->rights & need && is_valid(g, c->until_ns))
        return 1;
    if ((need == NEED_READ || need == NEED_STAT) && is_in_span(g, inode))
        return 1;
    for (uint32_t at = 0; fresh && at < fresh->bytes; at += ID_BYTES)
        if (get_le64(fresh->inodes + at) == inode)
            return (fresh->response.rights.p[at / ID_BYTES] & need) != 0;
    return -EAGAIN;
}

/* Query the leader, or let a read wait for a query that is under way for the same range of inodes. When the rights to a
 * range expire, many reads of a data set miss together, and one response will probably cover them all. */
static void request_or_join(struct worker_auth_cache *g, struct rpc_request *rpc, struct text inodes, uint64_t job,
                            const struct question *fresh)
{
    const bool reads_one = inodes.n == ID_BYTES && auth_need_of(rpc->header.type) == NEED_READ;
    const uint64_t until_ns = reads_one && !fresh ? span_until_ns(g, get_le64(inodes.p), false) : 0;
    if (until_ns && loop_now(g->o.loop) < until_ns + REQUEST_MS * NS_PER_MS)
        list_for_each (e, &g->questions) {
            struct question *q = list_entry(e, struct question, link);
            if (q->bytes == ID_BYTES && get_le64(q->inodes) / CAPABILITY_SPAN == get_le64(inodes.p) / CAPABILITY_SPAN)
                return list_push_back(&q->waiters, &rpc->link);
        }
    request_capability(g, rpc, inodes, job, fresh);
}

static void serve(const struct worker_auth_cache *g, struct rpc_request *rpc)
{
    rpc->user = NULL;
    g->o.serve(rpc, g->o.user);
}

static void authorize_job(struct worker_auth_cache *g, struct rpc_request *rpc, uint64_t job,
                          const struct question *fresh)
{
    if (g->job.id == job && g->job.rights && is_valid(g, g->job.until_ns))
        serve(g, rpc);
    else if (fresh && fresh->job == job)
        refuse(g, rpc, -EPERM, 0);
    else
        request_capability(g, rpc, TEXT(""), job, fresh);
}

static void authorize_files(struct worker_auth_cache *g, struct rpc_request *rpc, struct text inodes,
                            enum auth_need need, const struct question *fresh)
{
    for (uint32_t at = (uint32_t)(uintptr_t)rpc->user; at < inodes.n; at += ID_BYTES) {
        uint64_t inode = get_le64(inodes.p + at);
        int r = may_use(g, inode, need, fresh);
        rpc->user = (void *)(uintptr_t)at; /* NOLINT(performance-no-int-to-ptr) */
        if (r == -EAGAIN)
            return request_or_join(g, rpc, (struct text){inodes.p + at, inodes.n - at}, 0, fresh);
        if (r == 0)
            return refuse(g, rpc,
                          g->who.subtree && may_use(g, inode, NEED_STAT, fresh) < 1 ? -CV_OUTSIDE_SUBTREE : -EACCES,
                          inode);
    }
    serve(g, rpc);
}

/* Serve or refuse the request, or query the leader. fresh: the response that the request has waited for, or NULL. */
static void authorize(struct worker_auth_cache *g, struct rpc_request *rpc, const struct question *fresh)
{
    enum auth_need need = auth_need_of(rpc->header.type);
    bool valid = fresh || is_valid(g, g->until_ns), by_role = !need || (g->every_file && need != NEED_JOB);
    struct subject s = {.job = 0};
    int r = valid ? auth_permits(&g->who, rpc->header.type) : 0;
    if (r == 0 && !by_role)
        r = subject_of(rpc, need, &s);
    if (r < 0)
        refuse(g, rpc, r, 0);
    else if (!valid)
        request_or_join(g, rpc, s.inodes, s.job, NULL);
    else if (by_role)
        serve(g, rpc);
    else if (need == NEED_JOB)
        authorize_job(g, rpc, s.job, fresh);
    else
        authorize_files(g, rpc, s.inodes, need, fresh);
}

void worker_auth_cache_request(struct worker_auth_cache *g, struct rpc_request *rpc)
{
    update_role(g);
    authorize(g, rpc, NULL);
}

bool worker_auth_cache_allows_all(const struct worker_auth_cache *g)
{
    return !g || g->every_file;
}

uint64_t worker_auth_cache_subtree(const struct worker_auth_cache *g)
{
    return g ? g->who.subtree : 0;
}

/* ---- lifetime ---- */

int worker_auth_cache_admit(struct auth_principal *p, void *user)
{
    return 0;
}

static int note_groups(struct worker_auth_cache *g, const struct rpc_conn *c)
{
    gid_t groups[GROUPS_MAX];
    int count = rpc_conn_groups(c, groups, GROUPS_MAX); /* on an error the user has only its primary group */
    if (count > 0 && buf_reserve(&g->groups, (size_t)count * sizeof(uint32_t)) < 0)
        return -ENOMEM;
    for (int i = 0; i < count; i++, g->groups.n += sizeof(uint32_t))
        put_le32(g->groups.p + g->groups.n, groups[i]);
    return 0;
}

/* Attach the connection to the shared state of its key or user. That state is looked up by all that the leader learns
 * of the client, except its session, on which no shared right depends. */
static int join_reader(struct worker_auth_cache *g, uint32_t span_count)
{
    struct buf identity cleanup(buf_fini) = {};
    int r = buf_printf(&identity, "%p %s %u %u ", (void *)g->o.master, g->who.key, g->who.uid, g->who.gid);
    if (r < 0 || (g->groups.n && (r = buf_append(&identity, g->groups.p, g->groups.n)) < 0))
        return r;
    if (!(g->reader = reader_get(&identity, span_count)))
        return -ENOMEM;
    g->shares_role = reader_is_crowd(g->reader, g->session);
    return 0;
}

int worker_auth_cache_new(const struct worker_auth_cache_options *o, struct rpc_peer *peer,
                          const struct msg_hello *hello, struct worker_auth_cache **ret)
{
    const struct auth_principal *who = rpc_peer_principal(peer);
    *ret = NULL;
    if (who->role == AUTH_DAEMON)
        return 0;
    struct worker_auth_cache *g cleanup(freep) = malloc(sizeof(*g));
    if (!g)
        return -ENOMEM;
    const uint64_t spans = (o->bytes ?: host_defaults()->worker_rights_bytes) / (CAPABILITY_SPAN / 8) ?: 1;
    *g = (struct worker_auth_cache){.o = *o,
                                    .who = *who,
                                    .session = hello->session,
                                    .pid = hello->pid,
                                    .file_count = (uint32_t)min(spans * FILES_A_SPAN, bound(worker_capabilities))};
    snprintf(g->host, sizeof(g->host), TEXT_FMT, TEXT_ARG(hello->host));
    list_init(&g->questions);
    int r = auth_is_plain_user(who) ? note_groups(g, rpc_peer_conn(peer)) : 0;
    if (r < 0 || (r = join_reader(g, (uint32_t)min(spans, bound(worker_spans)))) < 0) {
        buf_fini(&g->groups);
        return r;
    }
    *ret = take(g);
    return 0;
}

void worker_auth_cache_end(struct worker_auth_cache *g)
{
    if (!g)
        return;
    g->ended = true;
    free_when_quiet(g);
}
