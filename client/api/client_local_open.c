/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Serves lookups and opens from the catalog, and fetches its entries (client_local_open.h).
 *
 * If an object was replaced in its store, only the open can look its name up again. So an open reads the first byte of
 * an uncached file, and all of a light file, within half of client.memory_bytes. For a read-only file of up to 256 KiB,
 * a mount does that only once in five minutes. Correctness does not depend on it, since each fetch checks the object.
 *
 * A mount that reads 1,000 directories sends up to six catalog_renew in two minutes, or eight in each max_staleness if
 * it must wait for listings.
 */
#include "client/api/client_local_open.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/bound.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/os/host.h"
#include "base/log.h"
#include "client/client_options.h"
#include "client/content/client_content.h"
#include "wire/objects.h"

#define FETCHES    16u
#define STEPS      16u
#define PERMITS    256u
#define PERMIT_NS  (LEASE_TERM_MS * NS_PER_MS)
#define READING_NS NS_PER_S        /* for this long after an open, lookups fetch pages too */
#define SINGLES_NS (10 * NS_PER_S) /* for this long after an open, a lookup requests the catalog entry of its file */
#define CALL_NS    (5 * NS_PER_S)
#define WARN_NS    (600 * NS_PER_S)

struct page_fetch {
    struct client_master_call call;
    uint64_t inode;      /* 0: this slot is free */
    struct list waiting; /* opens that wait for the page */
};

/* A cached permission: the leader has let one caller open files with a certain mode, owner, group and ACL. The loop
 * writes it, and any thread reads it. */
struct permit {
    _Atomic uint64_t key, requested_ns;
    _Atomic bool renewing;
};

/* A cached component of the path to a key's subtree, through which a caller may pass: lookup_response.passable_ms. */
struct passable_name {
    uint64_t key, requested_ns, until_ns;
    struct curvine_attr attr;
};

struct client_local_open {
    struct curvine *cv;
    struct client_catalog *_Atomic catalog; /* NULL until it is needed */
    uint64_t bytes_max;
    _Atomic uint64_t since_ns; /* responses to requests from before this time are ignored */
    _Atomic uint64_t opened_ns;
    _Atomic uint64_t opens; /* opens of objects, counted up to bound(client_catalog_opens) */
    uint64_t warned_ns;
    /* The last open or lookup message that the catalog could not serve. The requests that fill and renew the catalog
     * are sent with the user and group ids of that message. */
    struct buf requester;
    struct page_fetch fetches[FETCHES];
    struct permit permits[PERMITS];
    struct passable_name steps[STEPS]; /* guarded by cv->path_lock */
    _Atomic uint32_t steps_added;
    struct loop_job renew_job;
    struct client_master_call renew_call;
    struct buf due; /* struct rec_catalog_use: the directories that the running renewal has yet to send */
};

static struct client_catalog *catalog_of(const struct curvine *cv)
{
    return cv->local_open ? cv->local_open->catalog : NULL;
}

static bool may_request(const struct client_local_open *o)
{
    return o->cv->state == CLIENT_OPEN && o->cv->notices.catalogs && o->cv->notices.holder;
}

/* Decodes the op_head of the last request for an object. The messages of lookups and opens begin like a getattr. */
static bool head_of_requester(const struct client_local_open *o, struct rec_op_head *ret)
{
    struct msg_getattr m;
    if (!o->requester.n || msg_getattr_decode(o->requester.p, o->requester.n, &m) < 0)
        return false;
    *ret = (struct rec_op_head){.uid = m.head.uid, .gid = m.head.gid, .groups = m.head.groups, .pid = m.head.pid};
    return true;
}

static bool is_leased(const struct client_local_open *o, const struct client_call *call, uint64_t holder)
{
    return holder && holder == o->cv->notices.holder && call->sent_ns > o->since_ns;
}

/* ---- opening ---- */

static uint64_t permit_key(const struct client_call *call, const struct catalog_file *file)
{
    const uint64_t facts[] = {call->uid, call->gid, call->groups, call->request->flags, file->rights};
    return hash_bytes(0, facts, sizeof(facts));
}

/* Returns the cached permission with this key, or else the oldest of a few slots, which may be replaced. */
static struct permit *permit_for(struct client_local_open *o, uint64_t key)
{
    struct permit *oldest = &o->permits[key % PERMITS];
    for (unsigned way = 0; way < 8; way++) {
        struct permit *p = &o->permits[(key + way) % PERMITS];
        if (p->key == key)
            return p;
        oldest = p->requested_ns < oldest->requested_ns ? p : oldest;
    }
    return oldest;
}

/* Returns whether a cached permission with this key is valid. Shortly before it expires, one open gets false and
 * goes to the leader to renew it, while the others still use it. Only the loop chooses that open. */
static bool is_permitted(struct client_local_open *o, uint64_t key, uint64_t now_ns, bool on_loop)
{
    struct permit *p = permit_for(o, key);
    const uint64_t requested_ns = p->key == key ? p->requested_ns : 0;
    if (p->key != key || requested_ns <= o->since_ns || now_ns >= requested_ns + PERMIT_NS)
        return false;
    if (p->renewing || now_ns < requested_ns + PERMIT_NS / 5 * 4)
        return true;
    if (on_loop)
        p->renewing = true;
    return false;
}

static void learn_permit(struct client_local_open *o, const struct client_call *call)
{
    const struct curvine_attr *attr = &call->request->attr;
    struct catalog_file file;
    if (!client_catalog_find(o->catalog, attr->inode, call->sent_ns, &file) || file.attr.ctime_ns != attr->ctime_ns)
        return;
    const uint64_t key = permit_key(call, &file);
    struct permit *p = permit_for(o, key);
    if (p->key != key)
        p->requested_ns = 0; /* clear the time first, so that no reader sees the old time with the new key */
    p->key = key;
    p->requested_ns = call->sent_ns;
    p->renewing = false;
}

/* Returns whether an open needs a handle at the leader: for writing, or for O_PATH. With O_PATH the caller wants
 * others to be able to open the file after its removal. */
static bool needs_handle(const struct curvine_request *q)
{
    return q->flags & (O_ACCMODE | O_TRUNC | O_PATH);
}

static bool find_in_catalog(struct curvine *cv, const struct curvine_request *q, struct client_local_find *ret)
{
    struct client_catalog *c = catalog_of(cv);
    if (!c || needs_handle(q))
        return false;
    ret->stamp = client_light_stamp(cv, q->inode);
    ret->now_ns = clock_ns();
    ret->until_ns = cv->notices.until_ns;
    return ret->now_ns < ret->until_ns && client_catalog_find(c, q->inode, ret->now_ns, &ret->file) &&
           S_ISREG(ret->file.attr.mode);
}

/* Counts an open of an object. It writes seldom, since all threads share the counters. */
static void count_open(struct client_local_open *o, uint64_t now_ns)
{
    if (o->opens < bound(client_catalog_opens))
        o->opens++;
    if (now_ns > o->opened_ns + READING_NS / 100)
        o->opened_ns = now_ns;
}

/* Opens a file that the catalog has. The file keeps the open message, and sends it if the file stays open:
 * write/client_reopen.c. */
static bool open_found(struct client_call *call, const struct client_local_find *found, bool on_loop)
{
    struct curvine *cv = call->cv;
    struct curvine_request *q = call->request;
    const struct client_object object = {found->file.attr, found->file.layout, q->flags, call->uid,
                                         call->gid,        found->now_ns,      true};
    if (!is_permitted(cv->local_open, permit_key(call, &found->file), found->now_ns, on_loop))
        return false;
    q->file = client_light_open(cv, &object, found->stamp, &call->lead.body);
    if (!q->file && on_loop)
        q->file = client_file_of_object(cv, &object, &call->lead.body);
    if (!q->file)
        return false;
    count_open(cv->local_open, found->now_ns);
    q->attr = object.attr;
    q->index = 0;
    q->lease_ms = (uint32_t)((found->until_ns - found->now_ns) / NS_PER_MS);
    return true;
}

bool client_local_open_find(struct curvine *cv, const struct curvine_request *q, struct client_local_find *ret)
{
    return find_in_catalog(cv, q, ret) && client_light_suits(&ret->file.attr, &ret->file.layout);
}

bool client_local_open_light(struct client_call *call, const struct client_local_find *found)
{
    return open_found(call, found, false);
}

static bool open_here(struct client_call *call)
{
    struct client_local_find found;
    if (!find_in_catalog(call->cv, call->request, &found) || !open_found(call, &found, true))
        return false;
    client_call_finish(call, 0);
    return true;
}

/* ---- the path to a key's subtree ---- */

static uint64_t passable_name_key(uint32_t uid, uint32_t gid, uint64_t groups, uint64_t parent, struct text name)
{
    const uint64_t facts[] = {uid, gid, groups, parent};
    return hash_bytes(hash_bytes(0, facts, sizeof(facts)), name.p, name.n);
}

/* Returns the cached path step with this key, or NULL. */
static struct passable_name *passable_name_of(struct client_local_open *o, uint64_t key)
{
    for (struct passable_name *s = o->steps; s < o->steps + STEPS; s++)
        if (s->key == key)
            return s;
    return NULL;
}

static void put_passable_name(struct client_local_open *o, const struct client_call *call, uint32_t passable_ms)
{
    struct msg_lookup m;
    if (!passable_ms || msg_lookup_decode(call->lead.body.p, call->lead.body.n, &m) < 0)
        return;
    const uint64_t key = passable_name_key(call->uid, call->gid, call->groups, m.parent, m.name);
    pthread_mutex_lock(&o->cv->path_lock);
    struct passable_name *s = passable_name_of(o, key) ?: &o->steps[o->steps_added++ % STEPS];
    *s = (struct passable_name){key, call->sent_ns, call->sent_ns + passable_ms * NS_PER_MS, call->request->attr};
    pthread_mutex_unlock(&o->cv->path_lock);
}

bool client_local_open_pass(struct curvine *cv, const struct curvine_caller *caller, uint64_t parent, struct text name,
                            struct curvine_attr *ret)
{
    uint8_t groups[4 * CLIENT_GROUPS_MAX];
    if (!cv->local_open || !cv->local_open->steps_added)
        return false;
    const struct rec_op_head head = client_head_of(caller, groups);
    const uint64_t key = passable_name_key(head.uid, head.gid, client_groups_hash(&head), parent, name);
    pthread_mutex_lock(&cv->path_lock);
    const struct passable_name *s = passable_name_of(cv->local_open, key);
    const bool known = s && clock_ns() < min(s->until_ns, (uint64_t)cv->notices.until_ns) &&
                       s->requested_ns > cv->notices.last_notice_ns;
    if (known)
        *ret = s->attr;
    pthread_mutex_unlock(&cv->path_lock);
    return known;
}

/* ---- singles ---- */

/* Encodes a lookup or open again, with `use` saying for which files the response should bring a catalog entry. The
 * caller's thread has encoded the message, but only the loop knows what to request. Errors: -ENOMEM. */
static int set_single_use(struct client_call *call, enum catalog_single_use use)
{
    const struct wire_desc *desc = message_desc(call->lead.type);
    struct buf body cleanup(buf_fini) = {};
    union {
        struct msg_lookup lookup;
        struct msg_open open;
    } m;
    int r = wire_decode(desc, call->lead.body.p, call->lead.body.n, &m);
    *(call->lead.type == MSG_open ? &m.open.single : &m.lookup.single) = (uint8_t)use;
    if (r < 0 || (r = wire_encode(desc, &m, &body)) < 0)
        return r;
    const struct buf old = call->lead.body;
    call->lead.body = body;
    body = old;
    return 0;
}

/* Returns whether an open will probably follow this lookup. The kernel does not say why it looks a name up, so a
 * recent open counts as a sign. */
static bool may_lead_to_open(const struct client_local_open *o, const struct client_call *call)
{
    struct msg_lookup m;
    return (o->opened_ns && call->began_ns < o->opened_ns + SINGLES_NS) ||
           (msg_lookup_decode(call->lead.body.p, call->lead.body.n, &m) == 0 && m.head.flags & OP_WANTS_FILE);
}

/* Adds a request for the file's catalog entry to a call. In a writable attachment, the file's next writer has to wait
 * until the leader has recalled that entry. So only a client that has opened many objects requests entries there. */
static void request_single(struct client_local_open *o, struct client_call *call)
{
    if (!may_request(o))
        return;
    if (!catalog_of(o->cv))
        o->catalog = client_catalog_new(o->bytes_max);
    if (!catalog_of(o->cv))
        return;
    (void)set_single_use(call, o->opens < bound(client_catalog_opens) ? SINGLE_READ_ONLY : SINGLE_ANY);
}

/* Stores the response's single entry in the catalog. Returns whether the response has one. */
static bool put_response(struct client_local_open *o, const struct client_call *call, const struct rpc_frame *f)
{
    struct msg_lookup_response lookup = {};
    struct msg_open_response open = {};
    const bool opens = call->lead.type == MSG_open;
    (void)(opens ? msg_open_response_decode(f->body, f->header.body_len, &open)
                 : msg_lookup_response_decode(f->body, f->header.body_len, &lookup));
    const struct wire_list *list = opens ? &open.single : &lookup.single;
    rec_for_each (catalog_single, single, list)
        if (catalog_of(o->cv) && is_leased(o, call, single.holder))
            client_catalog_put_single(o->catalog, &single, &call->request->attr);
    put_passable_name(o, call, lookup.passable_ms);
    return list->count;
}

/* Serves a getxattr of an object's metadata (OBJECT_XATTR) from the catalog. A gateway needs that for each object
 * that it serves. */
static bool serve_record(struct client_call *call)
{
    struct curvine *cv = call->cv;
    struct buf record cleanup(buf_fini) = {};
    struct msg_getxattr m;
    if (!catalog_of(cv) || clock_ns() >= cv->notices.until_ns ||
        msg_getxattr_decode(call->lead.body.p, call->lead.body.n, &m) < 0 || !text_equal(m.name, TEXT(OBJECT_XATTR)) ||
        !client_catalog_take_record(catalog_of(cv), m.inode, &record))
        return false;
    call->request->data = (struct curvine_text){(const char *)record.p, (uint32_t)record.n};
    client_call_finish(call, record.n ? 0 : -ENODATA);
    return true;
}

/* ---- pages ---- */

static struct page_fetch *fetch_of(struct client_local_open *o, uint64_t inode)
{
    for (struct page_fetch *f = o->fetches; f < o->fetches + FETCHES; f++)
        if (f->inode && f->inode / CATALOG_PAGE_INODES == inode / CATALOG_PAGE_INODES)
            return f;
    return NULL;
}

bool client_local_open_take(struct client_call *call)
{
    const enum curvine_op op = call->request->op;
    return op == CURVINE_GETXATTR ? serve_record(call) : op == CURVINE_OPEN && open_here(call);
}

bool client_local_open_miss(struct client_call *call)
{
    struct client_local_open *o = call->cv->local_open;
    const enum curvine_op op = call->request->op;
    if (o && op == CURVINE_LOOKUP && may_lead_to_open(o, call))
        request_single(o, call);
    if (!o || op != CURVINE_OPEN || needs_handle(call->request))
        return false;
    request_single(o, call);
    struct page_fetch *f = fetch_of(o, call->request->inode);
    if (f)
        rpc_leader_call_wait(&call->lead, &f->waiting);
    return f;
}

static void on_page(struct client_master_call *m, int result)
{
    struct page_fetch *f = container_of(m, struct page_fetch, call);
    struct client_local_open *o = m->user;
    struct msg_catalog_page_response a;
    if (result == 0 && msg_catalog_page_response_decode(m->response.p, m->response.n, &a) == 0 &&
        is_leased(o, call_of(&m->q), a.holder))
        client_catalog_put_page(o->catalog, f->inode, &a, call_of(&m->q)->sent_ns);
    else
        o->opens = 0; /* pauses the fetching of pages */
    client_master_call_fini(m);
    while (!list_empty(&f->waiting)) {
        struct client_call *call = container_of(f->waiting.next, struct client_call, lead.link);
        rpc_leader_call_leave(&call->lead);
        if (o->cv->state == CLIENT_CLOSING)
            client_call_finish(call, -CV_CANCELLED);
        else if (!open_here(call))
            client_call_go(&call->lead);
    }
    f->inode = 0;
}

static void warn_of_bound(struct client_local_open *o, uint64_t now_ns)
{
    if (o->warned_ns && now_ns < o->warned_ns + WARN_NS)
        return;
    o->warned_ns = now_ns;
    log_warn(0,
             "the catalog is full at %llu KiB, so other files need the master. "
             "Raise client.catalog_bytes, or $CURVINE_CATALOG_BYTES for an SDK",
             (unsigned long long)o->bytes_max >> 10);
}

static void fetch_page(struct client_local_open *o, uint64_t inode, uint32_t flags, uint64_t now_ns)
{
    /* Request inline content only while the catalog is less than half full, to leave space for names. */
    const bool takes_content = client_catalog_bytes(o->catalog) < o->bytes_max / 2;
    struct msg_catalog_page m = {
        .inode = inode, .flags = CATALOG_UNCHECKED, .inline_bytes = takes_content ? CATALOG_INLINE_BYTES : 0};
    struct page_fetch *f = o->fetches;
    while (f < o->fetches + FETCHES && f->inode)
        f++;
    int r =
        f == o->fetches + FETCHES || fetch_of(o, inode) ? 0 : client_catalog_missed(o->catalog, inode, flags, now_ns);
    if (r == -ENOSPC)
        warn_of_bound(o, now_ns);
    if (r <= 0 || !head_of_requester(o, &m.head))
        return;
    *f = (struct page_fetch){.call.user = o, .inode = inode};
    list_init(&f->waiting);
    client_master_call(o->cv, &f->call, MSG_catalog_page, false, false, msg_catalog_page_desc(), &m, now_ns + CALL_NS,
                       on_page);
}

static bool may_be_in_page(const struct curvine_attr *attr)
{
    return attr->flags & CURVINE_READ_ONLY ||
           (attr->flags & ATTR_PUBLISHES && !(attr->flags & ATTR_WRITTEN & ~ATTR_INLINE));
}

static void count_miss(struct client_local_open *o, const struct client_call *call)
{
    const struct curvine_request *q = call->request;
    const bool opens = q->op == CURVINE_OPEN && S_ISREG(q->attr.mode) && !(q->flags & (O_ACCMODE | O_TRUNC));
    if (!(opens || q->op == CURVINE_LOOKUP) || !may_be_in_page(&q->attr) || !may_request(o) || !catalog_of(o->cv))
        return;
    const uint64_t now_ns = clock_ns();
    o->requester.n = 0;
    (void)buf_append(&o->requester, call->lead.body.p, call->lead.body.n);
    if (opens) {
        count_open(o, now_ns);
        learn_permit(o, call);
    }
    if (o->opens >= bound(client_catalog_opens) && now_ns < o->opened_ns + READING_NS)
        fetch_page(o, q->attr.inode, q->attr.flags, now_ns);
    client_catalog_learn(o->catalog, q->attr.inode, q->attr.flags, opens);
}

bool client_local_open_learn(const struct client_call *call, const struct rpc_frame *f)
{
    struct client_local_open *o = call->cv->local_open;
    if (!o || (call->lead.type != MSG_open && call->lead.type != MSG_lookup))
        return false;
    /* The response to an open that returns a handle has no entry for the catalog. */
    const bool has_handle = call->lead.type == MSG_open && call->request->handle;
    const bool has_single = !has_handle && put_response(o, call, f);
    count_miss(o, call);
    return has_single && call->lead.type == MSG_open;
}

/* Opens the file from the catalog entry in the response. If a notice or the end of the lease has already invalidated
 * the entry, the open is sent again, and requests a handle from the leader. */
int client_local_open_finish(struct client_call *call)
{
    struct client_local_find found;
    if (find_in_catalog(call->cv, call->request, &found) && open_found(call, &found, true))
        return 0;
    return set_single_use(call, SINGLE_NONE) ?: CLIENT_CALL_AGAIN;
}

/* ---- renewals ---- */

static void on_renewed(struct client_master_call *m, int result);

static void renew_next(struct client_local_open *o)
{
    struct buf list cleanup(buf_fini) = {};
    struct msg_catalog_renew m = {};
    uint32_t count = 0;
    for (struct rec_catalog_use use; o->due.n && count < CATALOG_RENEW_MAX;) {
        o->due.n -= sizeof(use);
        memcpy(&use, o->due.p + o->due.n, sizeof(use));
        count += rec_catalog_use_append(&list, &use) == 0;
    }
    if (!count || !may_request(o) || !head_of_requester(o, &m.head)) {
        buf_fini(&o->due);
        return client_catalog_end_renewal(o->catalog, clock_ns());
    }
    m.directories = wire_list_of(&list, count);
    o->renew_call = (struct client_master_call){.user = o};
    client_master_call(o->cv, &o->renew_call, MSG_catalog_renew, false, false, msg_catalog_renew_desc(), &m,
                       clock_ns() + CALL_NS, on_renewed);
}

static void on_renewed(struct client_master_call *m, int result)
{
    struct client_local_open *o = m->user;
    struct msg_catalog_renew_response a;
    if (result == 0 && msg_catalog_renew_response_decode(m->response.p, m->response.n, &a) == 0 &&
        is_leased(o, call_of(&m->q), a.holder))
        client_catalog_put_renewal(o->catalog, &a, call_of(&m->q)->sent_ns);
    else
        o->due.n = 0;
    client_master_call_fini(m);
    renew_next(o);
}

static void start_renewal(struct loop_job *job)
{
    struct client_local_open *o = container_of(job, struct client_local_open, renew_job);
    client_catalog_begin_renewal(o->catalog, clock_ns(), &o->due);
    renew_next(o);
}

bool client_local_open_lookup(struct curvine *cv, struct curvine_request *q, uint64_t now_ns)
{
    struct client_catalog *c = catalog_of(cv);
    bool renews = false;
    const bool known = c && client_catalog_serve(c, q, now_ns, cv->notices.until_ns, &renews);
    if (renews)
        loop_post(cv->loop, &cv->local_open->renew_job);
    return known;
}

/* ---- notices, start and stop ---- */

bool client_local_open_notice(struct curvine *cv, const struct rec_notice *n, struct catalog_file *ret)
{
    return catalog_of(cv) && client_catalog_notice(catalog_of(cv), n, ret);
}

void client_local_open_recall(struct curvine *cv, const struct rec_notice *n)
{
    for (uint64_t bits = n->version; bits; bits &= bits - 1) {
        const struct rec_notice one = {.inode = n->inode + (unsigned)__builtin_ctzll(bits), .stamp = n->stamp};
        struct catalog_file old;
        client_local_open_notice(cv, &one, &old);
        client_lights_changed(cv, one.inode);
        struct client_inode *in = client_inode_find(cv, one.inode);
        if (in)
            client_reopen_recalled(in);
    }
}

void client_local_open_atimes(struct curvine *cv, const struct rec_notice *n)
{
    if (catalog_of(cv))
        client_catalog_put_atimes(catalog_of(cv), n);
}

void client_local_open_forget(struct curvine *cv, uint32_t attachment)
{
    if (cv->local_open)
        cv->local_open->since_ns = clock_ns();
    if (catalog_of(cv) && attachment)
        client_catalog_drop(catalog_of(cv), attachment);
    else if (catalog_of(cv))
        client_catalog_clear(catalog_of(cv));
}

int client_local_open_init(struct curvine *cv)
{
    const char *text = getenv("CURVINE_CATALOG_BYTES") ?: "";
    uint64_t bytes = 0;
    if (*text && parse_size(text, &bytes) < 0)
        return log_error(-EINVAL, "CURVINE_CATALOG_BYTES=%s: give a size, such as 512MiB", text);
    bytes = client_tuning.catalog_bytes ?: bytes ?: host_defaults()->client_catalog_bytes;
    struct client_local_open *o = cv->local_open = calloc(1, sizeof(*o));
    if (!o)
        return -ENOMEM;
    o->cv = cv;
    o->bytes_max = min(bytes, bound(client_catalog_bytes));
    o->renew_job.run = start_renewal;
    return 0;
}

void client_local_open_fini(struct curvine *cv)
{
    struct client_local_open *o = take(cv->local_open);
    if (!o)
        return;
    client_catalog_free(o->catalog);
    buf_fini(&o->requester);
    buf_fini(&o->due);
    free(o);
}
