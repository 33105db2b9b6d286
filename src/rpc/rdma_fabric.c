/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Manages each loop's libfabric endpoint, with its registered buffers (slots) and RDMA transfers (rdma_fabric.h). The
 * states of a slot:
 *
 *      idle --take--> taken --transfer--> queued --> posted --completion--> taken --give back--> idle
 *                       |                              |
 *                   abandoned                  lost: it has timed out, but the device may still use it
 *
 * Idle buffers are freed within seconds. Each end copies the data once, and libfabric takes a few MiB for each loop.
 */
#include "rpc/rdma_fabric.h"

#include <netdb.h>
#include <poll.h>
#include <pthread.h>
#include <rdma/fi_cm.h>
#include <rdma/fi_rma.h>
#include <stdio.h>
#include <sys/mman.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/random.h"
#include "rpc/rdma_library.h"

#define TRANSFER_NS (2 * NS_PER_S)
#define IDLE_NS     NS_PER_S
/* The interval of polling: libfabric's providers make connections only while they are polled. */
#define POLL_NS       (10 * NS_PER_MS)
#define QUICK_POLL_NS (NS_PER_MS / 5)
#define FAILURE_NS    (600 * NS_PER_S)
#define SMALL_BYTES   (256u << 10)
#define ABANDONED_MAX 1024

struct endpoint {
    struct list link; /* links the endpoint into shared.endpoints, until it is retired */
    struct loop *loop;
    enum rdma_provider provider;
    struct rdma_budget *budget;
    char ip[NET_TEXT_MAX];
    bool is_open, is_retired;
    unsigned paths, taken_count, abandoned_count;
    struct list peers;
    struct list waiting;                        /* paths that wait for the endpoint to open */
    struct list idle, queued, posted, given_up; /* lists of slots by state, the oldest first */
    struct io_op opening;
    struct io_watch watch;
    struct loop_hook step;
    struct loop_timer timer;

    /* A file thread of the loop creates the libfabric objects below. */
    struct fi_info *info;
    struct fid_fabric *fabric;
    struct fid_domain *domain;
    struct fid_cq *cq;
    struct fid_av *av;
    struct fid_ep *ep;
    int wait_fd;
    char address[128], failure[RDMA_REASON_MAX];
    size_t address_n;
};

/* A peer's entry in libfabric's address vector. Connections to the same peer share it, because fi_av(3) leaves a second
 * insertion undefined. */
struct peer {
    struct list link;
    unsigned refs;
    fi_addr_t entry;
    struct sockaddr_storage address;
};

struct rdma_path {
    struct rdma_path_options o;
    struct endpoint *endpoint;
    struct list link;
    unsigned refs;
    struct peer *peer;
    bool has_lost; /* a transfer has timed out, so the device may still need the peer's address */
};

struct slot {
    struct rdma_slot shown;
    struct fi_context2 context;
    struct list link;
    struct rdma_path *
        path; /* If idle: the only path that may reuse the slot, as its peer knows the key. NULL: any, or it is lost. */
    struct fid_mr *mr;
    uint32_t capacity;
    uint64_t until_ns;
    void (*done)(void *arg, int result);
    void *arg;
};

static struct {
    pthread_mutex_t lock;
    struct list endpoints;
    char failure[RDMA_REASON_MAX];
    _Atomic uint64_t failure_until_ns;
} shared = {PTHREAD_MUTEX_INITIALIZER, LIST_INIT(shared.endpoints)};

void rdma_note_failure(const struct rpc_conn *conn, const char *reason)
{
    pthread_mutex_lock(&shared.lock);
    snprintf(shared.failure, sizeof(shared.failure), "%.48s: %.108s", rpc_conn_peer(conn), reason);
    shared.failure_until_ns = clock_ns() + FAILURE_NS;
    pthread_mutex_unlock(&shared.lock);
}

void rdma_last_failure(char ret[RDMA_REASON_MAX])
{
    *ret = '\0';
    if (clock_ns() >= shared.failure_until_ns)
        return;
    pthread_mutex_lock(&shared.lock);
    memcpy(ret, shared.failure, RDMA_REASON_MAX);
    pthread_mutex_unlock(&shared.lock);
}

static void retire(struct endpoint *e)
{
    pthread_mutex_lock(&shared.lock);
    list_remove(&e->link);
    pthread_mutex_unlock(&shared.lock);
    e->is_retired = true;
}

/* ---- slots ---- */

static struct slot *oldest(const struct list *slots)
{
    return list_empty(slots) ? NULL : list_entry(slots->next, struct slot, link);
}

static void unpin(struct endpoint *e, struct slot *s)
{
    if (!s->mr)
        return;
    (void)fi_close(&take(s->mr)->fid);
    e->budget->used -= s->capacity;
}

static void slot_free(struct endpoint *e, struct slot *s)
{
    list_remove(&s->link);
    unpin(e, s);
    munmap(s->shown.bytes, s->capacity);
    free(s);
}

static bool reserve(struct endpoint *e, uint32_t bytes)
{
    while (atomic_fetch_add(&e->budget->used, bytes) + bytes > e->budget->limit) {
        e->budget->used -= bytes;
        struct list *l = list_pop_front(&e->idle);
        if (!l)
            return false;
        slot_free(e, list_entry(l, struct slot, link));
    }
    return true;
}

static int pin(struct endpoint *e, struct slot *s, uint64_t access)
{
    const uint64_t key = random_u64() >> (e->info->domain_attr->mr_key_size < 8 ? 32 : 0);
    void *p = mmap(NULL, s->capacity, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (p == MAP_FAILED)
        return -ENOMEM;
    (void)madvise(p, s->capacity, MADV_DONTFORK);
    s->shown.bytes = p;
    if (fi_mr_reg(e->domain, p, s->capacity, access, 0, key, 0, &s->mr, NULL) == 0)
        return 0;
    munmap(p, s->capacity);
    return -ENOMEM;
}

static int slot_new(const struct rdma_path *p, uint32_t capacity, struct slot **ret)
{
    struct endpoint *e = p->endpoint;
    struct slot *s cleanup(freep) = calloc(1, sizeof(*s));
    if (!s || !reserve(e, capacity))
        return -CV_BUSY;
    s->capacity = capacity;
    list_init(&s->link);
    int r = pin(e, s, p->o.exposes ? FI_REMOTE_READ | FI_REMOTE_WRITE : FI_READ | FI_WRITE);
    if (r < 0)
        e->budget->used -= capacity;
    else
        *ret = take(s);
    return r;
}

static struct slot *find_idle(const struct rdma_path *p, uint32_t capacity)
{
    for (struct list *l = p->endpoint->idle.prev; l != &p->endpoint->idle; l = l->prev) {
        struct slot *s = list_entry(l, struct slot, link);
        if (s->capacity == capacity && s->path == (p->o.exposes ? p : NULL))
            return s;
    }
    return NULL;
}

int rdma_slot_take(struct rdma_path *p, uint32_t bytes, struct rdma_slot **ret)
{
    struct endpoint *e = p->endpoint;
    const uint32_t capacity = bytes <= SMALL_BYTES ? SMALL_BYTES : RDMA_BYTES_MAX;
    assert(e->is_open && bytes <= capacity);
    struct slot *s = find_idle(p, capacity);
    int r = s ? 0 : slot_new(p, capacity, &s);
    if (r < 0)
        return r;
    list_remove(&s->link);
    s->path = rdma_path_ref(p);
    s->shown.window = (struct rec_rdma_window){
        e->info->domain_attr->mr_mode & FI_MR_VIRT_ADDR ? (uintptr_t)s->shown.bytes : 0, fi_mr_key(s->mr), bytes};
    if (e->taken_count++ == 0)
        loop_at_iteration_end(e->loop, &e->step);
    *ret = &s->shown;
    return 0;
}

const char *rdma_slot_failure(int error)
{
    return error == -CV_BUSY ? "all memory for RDMA is in use" : "cannot pin memory: raise ulimit -l or LimitMEMLOCK";
}

static void slot_move_to(struct slot *s, struct list *where)
{
    struct rdma_path *p = take(s->path);
    list_push_back(where, &s->link);
    s->path = where == &p->endpoint->idle && p->o.exposes ? p : NULL;
    s->until_ns = loop_now(p->o.loop) + IDLE_NS;
    p->endpoint->taken_count--;
    rdma_path_unref(p);
}

void rdma_slot_give_back(struct rdma_slot *shown)
{
    if (!shown)
        return;
    struct slot *s = container_of(shown, struct slot, shown);
    slot_move_to(s, &s->path->endpoint->idle);
}

/* Drops the buffer's pages, but keeps its addresses reserved. A late RDMA write by a network adapter goes to the
 * dropped pages. But libfabric's software providers write to the virtual address, even after the buffer was
 * unregistered. */
void rdma_slot_abandon(struct rdma_slot *shown)
{
    struct slot *s = container_of(shown, struct slot, shown);
    struct endpoint *e = s->path->endpoint;
    unpin(e, s);
    (void)madvise(shown->bytes, s->capacity, MADV_DONTNEED);
    if (++e->abandoned_count == ABANDONED_MAX)
        retire(e);
    slot_move_to(s, &e->given_up);
}

/* ---- transfers ---- */

void rdma_slot_transfer(struct rdma_slot *shown, void (*done)(void *arg, int result), void *arg)
{
    struct slot *s = container_of(shown, struct slot, shown);
    struct endpoint *e = s->path->endpoint;
    assert(shown->window.length <= s->capacity);
    s->done = done;
    s->arg = arg;
    s->until_ns = loop_now(e->loop) + TRANSFER_NS;
    list_push_back(&e->queued, &s->link);
    loop_at_iteration_end(e->loop, &e->step);
}

/* Ends a slot's transfer. After an error, the slot goes to the list failed_to. */
static void transfer_end(struct slot *s, int result, struct list *failed_to)
{
    void (*done)(void *, int) = s->done;
    void *arg = s->arg;
    list_remove(&s->link);
    if (result < 0)
        slot_move_to(s, failed_to);
    done(arg, result);
}

static void post(struct endpoint *e, struct slot *s)
{
    const struct rec_rdma_window *w = &s->shown.window;
    const struct iovec here = {s->shown.bytes, w->length};
    const struct fi_rma_iov there = {w->address, w->length, w->key};
    void *desc = fi_mr_desc(s->mr);
    const struct fi_msg_rma m = {&here, &desc, 1, s->path->peer->entry, &there, 1, &s->context};
    const ssize_t r = w->for_response ? fi_writemsg(e->ep, &m, FI_COMPLETION | FI_DELIVERY_COMPLETE)
                                      : fi_readmsg(e->ep, &m, FI_COMPLETION);
    if (r == 0) {
        list_remove(&s->link);
        list_push_back(&e->posted, &s->link);
    } else if (r != -FI_EAGAIN || loop_now(e->loop) >= s->until_ns) {
        transfer_end(s, r == -FI_EAGAIN ? -ETIMEDOUT : -EIO, &e->idle);
    }
}

/* Handles one entry of the completion queue. A provider also reports errors of its own buffers, so `context` is used
 * only if it belongs to one of our slots. */
static void complete(struct endpoint *e, const void *context, int result)
{
    list_for_each (l, &e->posted)
        if (&list_entry(l, struct slot, link)->context == context)
            return transfer_end(list_entry(l, struct slot, link), result, &e->idle);
    list_for_each (l, &e->given_up)
        if (&list_entry(l, struct slot, link)->context == context)
            return slot_free(e, list_entry(l, struct slot, link));
}

static bool reap_one(struct endpoint *e)
{
    struct fi_cq_entry good;
    struct fi_cq_err_entry bad = {};
    const ssize_t n = fi_cq_read(e->cq, &good, 1);
    if (n == 1)
        complete(e, good.op_context, 0);
    else if (n == -FI_EAVAIL && fi_cq_readerr(e->cq, &bad, 0) == 1)
        complete(e, bad.op_context, -EIO);
    else
        return false;
    return true;
}

static void make_progress(struct endpoint *e)
{
    const uint64_t now = loop_now(e->loop);
    struct fid *cq = &e->cq->fid;
    list_for_each_safe (l, &e->queued)
        post(e, list_entry(l, struct slot, link));
    while (reap_one(e))
        ;
    for (struct slot *s; (s = oldest(&e->posted)) && now >= s->until_ns;) {
        s->path->has_lost = true;
        transfer_end(s, -ETIMEDOUT, &e->given_up);
    }
    while (oldest(&e->idle) && now >= oldest(&e->idle)->until_ns)
        slot_free(e, list_entry(list_pop_front(&e->idle), struct slot, link));
    const bool can_sleep = e->wait_fd >= 0 && fi_trywait(e->fabric, &cq, 1) == 0 && list_empty(&e->queued);
    loop_timer_start(e->loop, &e->timer, now + (!e->taken_count ? IDLE_NS : can_sleep ? POLL_NS : QUICK_POLL_NS));
}

/* ---- the endpoint ---- */

static int open_queue(struct endpoint *e)
{
    struct fi_cq_attr attr = {.format = FI_CQ_FORMAT_CONTEXT, .wait_obj = FI_WAIT_FD};
    if (fi_cq_open(e->domain, &attr, &e->cq, NULL) == 0)
        return fi_control(&e->cq->fid, FI_GETWAIT, &e->wait_fd);
    attr.wait_obj = FI_WAIT_NONE;
    return fi_cq_open(e->domain, &attr, &e->cq, NULL);
}

static int open_work(void *arg)
{
    struct endpoint *e = arg;
    int r = rdma_library_find(e->provider, e->ip, &e->info, e->failure);
    if (r < 0)
        return r;
    e->address_n = sizeof(e->address);
    r = rdma_library.fabric(e->info->fabric_attr, &e->fabric, NULL);
    r = r ?: fi_domain(e->fabric, e->info, &e->domain, NULL);
    r = r ?: open_queue(e);
    r = r ?: fi_av_open(e->domain, &(struct fi_av_attr){.type = FI_AV_TABLE}, &e->av, NULL);
    r = r ?: fi_endpoint(e->domain, e->info, &e->ep, NULL);
    r = r ?: fi_ep_bind(e->ep, &e->av->fid, 0);
    r = r ?: fi_ep_bind(e->ep, &e->cq->fid, FI_TRANSMIT | FI_RECV);
    r = r ?: fi_enable(e->ep);
    r = r ?: fi_getname(&e->ep->fid, e->address, &e->address_n);
    if (r)
        snprintf(e->failure, sizeof(e->failure), "cannot open %s: %s%s", e->info->domain_attr->name,
                 rdma_library.error_text(abs(r)), r == -FI_ENOMEM ? "; raise ulimit -l or LimitMEMLOCK" : "");
    return r ? -ENODEV : 0;
}

static void endpoint_free(struct io_watch *watch)
{
    struct endpoint *e = container_of(watch, struct endpoint, watch);
    void *objects[] = {e->av, e->cq, e->domain, e->fabric}; /* each of these objects begins with its fid */
    if (e->ep)
        (void)fi_close(&e->ep->fid);
    list_append_all(&e->idle, &e->given_up);
    list_for_each_safe (l, &e->idle)
        slot_free(e, list_entry(l, struct slot, link));
    list_for_each_safe (l, &e->peers)
        free(list_entry(l, struct peer, link));
    for (size_t i = 0; i < array_size(objects); i++)
        if (objects[i])
            (void)fi_close(objects[i]);
    if (e->info)
        rdma_library.freeinfo(e->info);
    free(e);
}

static void endpoint_close(struct endpoint *e)
{
    assert(!e->taken_count);
    retire(e);
    loop_timer_stop(e->loop, &e->timer);
    if (e->watch.loop)
        io_watch_stop(&e->watch, endpoint_free);
    else
        endpoint_free(&e->watch);
}

static void step(struct loop_hook *hook)
{
    struct endpoint *e = container_of(hook, struct endpoint, step);
    if (io_op_busy(&e->opening))
        return;
    if (!e->paths)
        return endpoint_close(e);
    for (struct list *l; (l = list_pop_front(&e->waiting));) {
        const struct rdma_path *p = list_entry(l, struct rdma_path, link);
        p->o.opened(p->o.arg, e->is_open ? NULL : e->failure);
    }
    if (e->is_open)
        make_progress(e);
}

static void on_ready(struct io_watch *watch, uint32_t events)
{
    loop_at_iteration_end(watch->loop, &container_of(watch, struct endpoint, watch)->step);
}

static void on_timer(struct loop_timer *timer)
{
    struct endpoint *e = container_of(timer, struct endpoint, timer);
    loop_at_iteration_end(e->loop, &e->step);
}

static void on_opened(struct io_op *op, int result)
{
    struct endpoint *e = container_of(op, struct endpoint, opening);
    e->is_open = result == 0;
    if (!e->is_open)
        retire(e);
    else if (e->wait_fd >= 0)
        io_watch_start(e->loop, &e->watch, e->wait_fd, POLLIN, on_ready);
    loop_at_iteration_end(e->loop, &e->step);
}

/* Finds or creates the endpoint for a path. The caller holds shared.lock. */
static struct endpoint *endpoint_get(const struct rdma_path_options *o, const char ip[NET_TEXT_MAX])
{
    list_for_each (l, &shared.endpoints) {
        struct endpoint *e = list_entry(l, struct endpoint, link);
        if (e->loop == o->loop && e->provider == o->provider && e->budget == o->budget && strcmp(e->ip, ip) == 0)
            return e;
    }
    struct endpoint *e = malloc(sizeof(*e));
    if (!e)
        return NULL;
    *e = (struct endpoint){.loop = o->loop,
                           .provider = o->provider,
                           .budget = o->budget,
                           .wait_fd = -1,
                           .failure = "the program is stopping"};
    struct list *lists[] = {&e->peers, &e->waiting, &e->idle, &e->queued, &e->posted, &e->given_up};
    for (size_t i = 0; i < array_size(lists); i++)
        list_init(lists[i]);
    memcpy(e->ip, ip, NET_TEXT_MAX);
    loop_hook_init(&e->step, step);
    loop_timer_init(&e->timer, on_timer);
    list_push_back(&shared.endpoints, &e->link);
    io_work(e->loop, &e->opening, open_work, e, on_opened);
    return e;
}

/* ---- peers ---- */

static int peer_ref(struct endpoint *e, const struct sockaddr_storage *address, struct peer **ret)
{
    list_for_each (l, &e->peers) {
        struct peer *known = list_entry(l, struct peer, link);
        if (memcmp(&known->address, address, e->address_n) == 0) {
            known->refs++;
            *ret = known;
            return 0;
        }
    }
    struct peer *p cleanup(freep) = malloc(sizeof(*p));
    if (!p)
        return -ENOMEM;
    *p = (struct peer){.refs = 1, .address = *address};
    if (fi_av_insert(e->av, &p->address, 1, &p->entry, 0, NULL) != 1)
        return -EINVAL;
    list_push_back(&e->peers, &p->link);
    *ret = take(p);
    return 0;
}

static void peer_unref(struct endpoint *e, struct peer *p)
{
    if (!p || --p->refs)
        return;
    (void)fi_av_remove(e->av, &p->entry, 1, 0);
    list_remove(&p->link);
    free(p);
}

/* ---- paths ---- */

/* Formats the IP of an address. Writes "" if the address has no IP. A socket that listens on "::" shows IPv4
 * addresses with a prefix. */
static void format_ip(const struct net_address *a, char ret[NET_TEXT_MAX])
{
    static const char prefix[] = "::ffff:";
    char text[NET_TEXT_MAX] = "";
    (void)getnameinfo(&a->any, a->n, text, sizeof(text), NULL, 0, NI_NUMERICHOST);
    snprintf(ret, NET_TEXT_MAX, "%s", text + (strncmp(text, prefix, strlen(prefix)) ? 0 : strlen(prefix)));
}

int rdma_path_new(const struct rdma_path_options *o, struct rdma_path **ret)
{
    const struct net_address own = rpc_conn_address(o->conn, false);
    char ip[NET_TEXT_MAX] = "";
    if (!rdma_library_claim())
        return -CV_FORKED;
    struct rdma_path *p cleanup(freep) = malloc(sizeof(*p));
    if (!p)
        return -ENOMEM;
    format_ip(&own, ip);
    pthread_mutex_lock(&shared.lock);
    struct endpoint *e = endpoint_get(o, ip);
    pthread_mutex_unlock(&shared.lock);
    if (!e)
        return -ENOMEM;
    *p = (struct rdma_path){*o, e, .refs = 1};
    e->paths++;
    list_push_back(&e->waiting, &p->link);
    loop_at_iteration_end(e->loop, &e->step);
    *ret = take(p);
    return 0;
}

struct rdma_path *rdma_path_ref(struct rdma_path *p)
{
    p->refs++;
    return p;
}

struct rdma_path *rdma_path_unref(struct rdma_path *p)
{
    if (!p || --p->refs)
        return NULL;
    struct endpoint *e = p->endpoint;
    list_remove(&p->link);
    list_for_each_safe (l, &e->idle)
        if (list_entry(l, struct slot, link)->path == p)
            slot_free(e, list_entry(l, struct slot, link));
    if (!p->has_lost)
        peer_unref(e, p->peer);
    if (--e->paths == 0)
        loop_at_iteration_end(e->loop, &e->step);
    free(p);
    return NULL;
}

struct text rdma_path_address(const struct rdma_path *p)
{
    return (struct text){p->endpoint->address, (uint32_t)p->endpoint->address_n};
}

/* Returns whether the offered address is on the peer's host. With the provider tcp, a client must not make the
 * server connect to a third host. */
static bool is_peers_host(const struct rdma_path *p, const struct net_address *offered)
{
    const struct net_address peer = rpc_conn_address(p->o.conn, true);
    char a[NET_TEXT_MAX], b[NET_TEXT_MAX];
    format_ip(offered, a);
    format_ip(&peer, b);
    return *a && strcmp(a, b) == 0;
}

int rdma_path_connect(struct rdma_path *p, struct text address)
{
    struct endpoint *e = p->endpoint;
    struct net_address offered = {.n = address.n};
    assert(!p->peer);
    if (address.n != e->address_n || address.n > sizeof(offered.storage))
        return -EINVAL;
    memcpy(&offered.storage, address.p, address.n);
    if ((e->provider != RDMA_EFA && memcmp(address.p, e->address, sizeof(sa_family_t)) != 0) ||
        (e->provider == RDMA_TCP && !is_peers_host(p, &offered)))
        return -EINVAL;
    return peer_ref(e, &offered.storage, &p->peer);
}

void rdma_path_retire(struct rdma_path *p)
{
    retire(p->endpoint);
}

bool rdma_path_is_retired(const struct rdma_path *p)
{
    return p->endpoint->is_retired;
}
