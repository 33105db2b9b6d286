/* SPDX-License-Identifier: Apache-2.0 */
/* Accepts connections, checks their HELLO, and dispatches their frames (rpc_server.h). */
#include "rpc/rpc_server.h"

#include <assert.h>
#include <stdatomic.h>

#include "auth/auth_refusal.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "rpc/rpc_server_internal.h"

#define PROBE_BODY_MAX 65536
#define PROBE_MS       15000
#define ACCEPT_BATCH   64

/* ---- strangers: connections that have not authenticated yet ---- */

static void forget_stranger(struct rpc_peer *p)
{
    list_remove(&p->stranger);
    list_init(&p->stranger);
}

/* Closes the oldest unauthenticated connection, so that such connections cannot lock out real clients. */
static bool evict_stranger(struct rpc_server *s)
{
    if (list_empty(&s->strangers))
        return false;
    struct rpc_peer *p = list_entry(s->strangers.next, struct rpc_peer, stranger);
    forget_stranger(p);
    RPC_COUNT(s->options.limits.metrics, connections_refused, 1);
    rpc_conn_close(p->conn, -CV_BUSY);
    return true;
}

/* ---- frames of a connection ------------------------------------------------------------------------------------- */

static bool only_pings(const struct rpc_peer *p)
{
    return p->principal.proof == AUTH_BY_NOTHING && p->principal.role == AUTH_NOBODY;
}

static bool came_while_open(const struct rpc_peer *p)
{
    return p->principal.proof == AUTH_BY_NOTHING && p->principal.role != AUTH_NOBODY;
}

static void greet(struct rpc_peer *p, const struct rpc_frame *f)
{
    struct rpc_server *s = p->server;
    struct msg_hello hello;
    struct msg_hello_response response;
    int r = f->header.type != MSG_hello ? -CV_BAD_MESSAGE : msg_hello_decode(f->body, f->header.body_len, &hello);
    if (r < 0) {
        log_warn(r, "%s: '%s' before HELLO", rpc_conn_peer(p->conn), message_name(f->header.type));
        RPC_COUNT(s->options.limits.metrics, connections_refused, 1);
        rpc_conn_close(p->conn, r);
        return;
    }
    r = rpc_hello_check(&s->options.self, &hello, &response);
    if (r == -CV_WRONG_CLUSTER)
        auth_refusal_note(&(struct rec_refusal){TEXT("connect"), hello.program, CV_WRONG_CLUSTER, hello.host,
                                                text_of(rpc_conn_peer(p->conn)), hello.pid});
    response.features = rdma_features(s->options.rdma, p->conn);
    p->principal = *rpc_handshake_principal(p->conn);
    if (r == 0 && s->stopping)
        r = -CV_STOPPING;
    if (r == 0 && !only_pings(p))
        r = rpc_peer_join_share(p, hello.role);
    if (r == 0 && s->options.hello)
        r = s->options.hello(p, &hello, &response, s->options.user);
    struct frame_header header = {
        .type = MSG_hello_response,
        .flags = FRAME_RESPONSE,
        .request_id = f->header.request_id,
        /* Sends EPROTONOSUPPORT instead, because an old daemon does not know the code CV_DAEMON_TOO_OLD. */
        .aux = r == -CV_DAEMON_TOO_OLD ? EPROTONOSUPPORT : (uint32_t)-r,
        .incarnation = s->options.self.incarnation,
    };
    rpc_conn_send(p->conn, &header, msg_hello_response_desc(), &response);
    if (r < 0) {
        log_warn(r, "%s (" TEXT_FMT " on " TEXT_FMT ") refused", rpc_conn_peer(p->conn), TEXT_ARG(hello.program),
                 TEXT_ARG(hello.host));
        RPC_COUNT(s->options.limits.metrics, connections_refused, 1);
        rpc_conn_finish(p->conn, r);
        return;
    }
    p->greeted = true;
    p->role = hello.role;
    if (only_pings(p)) {
        loop_timer_start(s->loop, &p->hello_timer, clock_ns() + PROBE_MS * NS_PER_MS);
        return rpc_conn_set_max(p->conn, PROBE_BODY_MAX, 1);
    }
    forget_stranger(p);
    loop_timer_stop(s->loop, &p->hello_timer);
    rpc_conn_set_max(p->conn, s->options.limits.body_max, s->options.limits.data_max);
}

static void cancel(struct rpc_peer *p, uint64_t request_id)
{
    list_for_each (e, &p->requests) {
        struct rpc_request *q = list_entry(e, struct rpc_request, of_peer);
        if (q->header.request_id == request_id)
            atomic_store_explicit(&q->cancelled, true, memory_order_relaxed);
    }
}

static void respond_to_ping(struct rpc_peer *p, const struct rpc_frame *f)
{
    struct frame_header header = {
        .type = MSG_ping_response, .flags = FRAME_RESPONSE, .request_id = f->header.request_id};
    rpc_conn_send_body(p->conn, &header, f->body, min(f->header.body_len, 64u));
}

static void on_frame(struct rpc_conn *c, const struct rpc_frame *f, void *user)
{
    struct rpc_peer *p = user;
    struct rpc_server *s = p->server;
    if (!p->greeted) {
        greet(p, f);
        return;
    }
    if (only_pings(p) && f->header.type != MSG_ping)
        return rpc_conn_close(c, -CV_KEY_NEEDED);
    if (came_while_open(p) && auth_ring_mode(rpc_self_ring(&s->options.self)) > ACCESS_OPEN)
        return rpc_conn_close(c, -CV_CLOSED); /* the client reconnects, and that handshake reports the reason */
    if (p->share)
        rpc_peer_schedule(p, f);
    if (f->header.flags & FRAME_CANCEL) {
        cancel(p, f->header.request_id);
        return;
    }
    if (f->header.type == MSG_rdma_offer && f->header.flags == FRAME_ONE_WAY) {
        if (rdma_peer_take_offer(&p->rdma, s->loop, c, s->options.rdma, f) < 0)
            rpc_conn_close(c, -CV_BAD_MESSAGE);
        return;
    }
    if (f->header.flags & FRAME_ONE_WAY && s->options.one_way) {
        s->options.one_way(p, f, s->options.user);
        return;
    }
    if (f->header.flags & ~FRAME_RDMA || f->header.type & 0x8000) {
        log_warn(0, "%s: unexpected frame '%s'", rpc_conn_peer(c), message_name(f->header.type));
        rpc_conn_close(c, -CV_BAD_MESSAGE);
        return;
    }
    if (f->header.type == MSG_ping) {
        respond_to_ping(p, f);
        return;
    }
    rpc_request_begin(p, f);
}

static void on_closed(struct rpc_conn *c, int reason, void *user)
{
    struct rpc_peer *p = user;
    struct rpc_server *s = p->server;
    list_for_each (e, &p->requests)
        atomic_store_explicit(&list_entry(e, struct rpc_request, of_peer)->cancelled, true, memory_order_relaxed);
    rpc_conn_count_queued(c, NULL);
    p->conn = NULL;
    p->rdma = rdma_peer_free(p->rdma);
    forget_stranger(p);
    rpc_peer_leave_share(p);
    loop_timer_stop(s->loop, &p->hello_timer);
    rpc_server_count(&s->connections, -1);
    if (!p->greeted && auth_is_refusal(reason))
        RPC_COUNT(s->options.limits.metrics, connections_refused, 1);
    if (p->greeted && s->options.gone)
        s->options.gone(p, s->options.user);
    rpc_peer_free_when_quiet(p);
}

static const struct rpc_conn_ops conn_ops = {.frame = on_frame, .closed = on_closed};

/* ---- connections and listeners ---------------------------------------------------------------------------------- */

static void on_hello_late(struct loop_timer *timer)
{
    struct rpc_peer *p = container_of(timer, struct rpc_peer, hello_timer);
    if (rpc_conn_has_tls(p->conn) && !p->is_patient) {
        p->is_patient = true;
        return loop_timer_start(p->server->loop, timer, clock_ns() + RPC_TLS_PATIENCE_MS * NS_PER_MS);
    }
    log_warn(0, "%s: no HELLO in time", rpc_conn_peer(p->conn));
    RPC_COUNT(p->server->options.limits.metrics, connections_refused, 1);
    rpc_conn_close(p->conn, -CV_DEADLINE);
}

void rpc_server_adopt(struct rpc_server *s, int fd)
{
    assert_on_loop(s->loop);
    descriptors_refresh();
    const bool is_full = rpc_server_connections(s) >= rpc_server_capacity(s) || descriptors_are_nearly_out(fd);
    if (s->stopping || (is_full && !evict_stranger(s))) {
        RPC_COUNT(s->options.limits.metrics, connections_refused, 1);
        if (!s->stopping)
            log_warn(0, "%u connections are open: refusing another; raise %s", rpc_server_connections(s),
                     rpc_server_connections(s) >= rpc_server_connections_max(s) ? "connections_max"
                                                                                : "the hard limit of open files");
        loop_close(s->loop, fd);
        return;
    }
    struct rpc_peer *p = calloc(1, sizeof(*p));
    if (!p) {
        loop_close(s->loop, fd);
        return;
    }
    p->server = s;
    list_init(&p->requests);
    list_init(&p->in_line);
    p->has_credentials = net_credentials(fd, &p->credentials) == 0;
    struct rpc_conn_limits limits = s->options.limits;
    limits.hold_when_congested = true;
    int r = rpc_conn_new(s->loop, fd, &conn_ops, p, &limits, &p->conn);
    if (r < 0) {
        log_warn(r, "accept a connection");
        free(p);
        return;
    }
    rpc_conn_set_max(p->conn, RPC_GREETING_MAX, 1); /* unauthenticated peers get little memory */
    loop_timer_init(&p->hello_timer, on_hello_late);
    loop_timer_start(s->loop, &p->hello_timer,
                     clock_ns() + (s->options.hello_ms ? s->options.hello_ms : 5000) * NS_PER_MS);
    loop_timer_init(&p->held, rpc_peer_on_held);
    list_push_back(&s->peers, &p->link);
    list_push_back(&s->strangers, &p->stranger);
    rpc_server_count(&s->connections, 1);
    const struct rpc_accept accept = {.ring = rpc_self_ring(&s->options.self),
                                      .greeting = MSG_hello,
                                      .socket = s->socket,
                                      .admit = s->options.admit,
                                      .user = s->options.user,
                                      .serves_content = s->options.self.role == RPC_WORKER,
                                      .queue = &s->handshakes};
    if ((r = rpc_handshake_accept(s->loop, p->conn, &accept)) < 0)
        rpc_conn_close(p->conn, r);
}

struct handover {
    struct loop_job job;
    struct rpc_server *server;
    int fd;
};

static void take_over(struct loop_job *job)
{
    struct handover *h = container_of(job, struct handover, job);
    rpc_server_adopt(h->server, h->fd);
    free(h);
}

static void distribute(struct rpc_server *s, int fd)
{
    struct rpc_server *to = s->share_count ? s->share[s->share_next++ % s->share_count] : s;
    struct handover *h = to == s ? NULL : malloc(sizeof(*h));
    if (!h) {
        rpc_server_adopt(s, fd);
        return;
    }
    *h = (struct handover){.job.run = take_over, .server = to, .fd = fd};
    loop_post(to->loop, &h->job);
}

static void on_accept(struct io_op *op, int result);

static void accept_next(struct listener *l)
{
    l->accepting = true;
    io_accept(l->server->loop, &l->accept, l->fd, on_accept);
}

static void accept_again(struct loop_timer *timer)
{
    struct listener *l = container_of(timer, struct listener, again);
    if (!l->server->stopping)
        accept_next(l);
}

/* Accepts a batch of the connections that wait in the backlog. io_accept() brings one connection per iteration, and a
 * busy loop has few iterations, so a burst of clients would wait past its deadline. A full server accepts no batch, or
 * new connections would evict each other before they can send HELLO. The next io_accept() reports any error. */
static void accept_waiting(struct listener *l)
{
    struct rpc_server *s = l->server;
    for (int i = 0; i < ACCEPT_BATCH && !s->stopping && rpc_server_connections(s) < rpc_server_capacity(s); i++) {
        int fd = accept4(l->fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
        if (fd < 0)
            return;
        distribute(s, fd);
    }
}

static void on_accept(struct io_op *op, int result)
{
    struct listener *l = container_of(op, struct listener, accept);
    struct rpc_server *s = l->server;
    l->accepting = false;
    if (result >= 0) {
        distribute(s, result);
        accept_waiting(l);
    }
    if (s->stopping) {
        rpc_server_end_when_quiet(s);
    } else if (result == -EMFILE || result == -ENFILE || result == -ENOBUFS || result == -ENOMEM) {
        log_warn(result, "accept: retrying in 100 ms");
        loop_timer_start(s->loop, &l->again, clock_ns() + 100 * NS_PER_MS);
    } else {
        accept_next(l);
    }
}

/* Gives all servers the path of the unix listener. Writing to the other servers is safe, because no connection has
 * been handed over yet. */
static void note_socket(struct rpc_server *s, const char *path)
{
    char *whole cleanup(freep) = realpath(path, NULL);
    snprintf(s->socket, sizeof(s->socket), "%s", whole ? whole : "");
    for (unsigned i = 0; i < s->share_count; i++)
        memmove(s->share[i]->socket, s->socket, sizeof(s->socket));
}

int rpc_server_listen(struct rpc_server *s, const char *address, uint16_t default_port, mode_t mode)
{
    assert_on_loop(s->loop);
    if (s->listener_count == LISTENERS_MAX)
        return -E2BIG;
    struct net_address a;
    int r = net_resolve(address, default_port, &a, 1);
    if (r < 0)
        return r;
    struct listener *l = &s->listeners[s->listener_count];
    *l = (struct listener){.server = s};
    loop_timer_init(&l->again, accept_again);
    r = net_listen_at_start(&a, mode, &l->fd);
    if (r < 0)
        return r;
    s->listener_count++;
    if (net_is_unix(&a))
        note_socket(s, a.local.sun_path);
    struct net_address bound;
    if (!net_is_unix(&a) && s->port == 0 && net_local(l->fd, &bound) == 0)
        s->port = net_port(&bound);
    accept_next(l);
    return 0;
}

uint16_t rpc_server_port(const struct rpc_server *s)
{
    return s->port;
}

void rpc_server_share(struct rpc_server *s, struct rpc_server *const *servers, unsigned count)
{
    s->share_count = min(count, (unsigned)SHARE_MAX);
    memcpy(s->share, servers, s->share_count * sizeof(*servers));
    for (unsigned i = 0; i < s->share_count; i++)
        servers[i]->server_count = s->share_count;
}

/* ---- creating and stopping ---- */

static void on_grace_over(struct loop_timer *timer)
{
    struct rpc_server *s = container_of(timer, struct rpc_server, grace);
    list_for_each_safe (e, &s->peers) {
        struct rpc_peer *p = list_entry(e, struct rpc_peer, link);
        if (p->conn)
            rpc_conn_close(p->conn, -CV_STOPPING);
    }
}

int rpc_server_new(struct loop *loop, const struct rpc_server_options *options, struct rpc_server **ret)
{
    struct rpc_server *s = calloc(1, sizeof(*s));
    if (!s)
        return -ENOMEM;
    s->loop = loop;
    s->options = *options;
    s->server_count = 1;
    list_init(&s->peers);
    list_init(&s->strangers);
    list_init(&s->spare);
    rpc_handshake_queue_init(&s->handshakes, loop);
    loop_timer_init(&s->grace, on_grace_over);
    *ret = s;
    return 0;
}

void rpc_server_stop(struct rpc_server *s, uint32_t grace_ms, void (*stopped)(void *arg), void *arg)
{
    assert_on_loop(s->loop);
    assert(!s->stopping);
    s->stopping = true;
    s->stopped = stopped;
    s->stopped_arg = arg;
    for (unsigned i = 0; i < s->listener_count; i++) {
        struct listener *l = &s->listeners[i];
        loop_timer_stop(s->loop, &l->again);
        if (l->accepting)
            io_cancel(&l->accept);
    }
    loop_timer_start(s->loop, &s->grace, clock_ns() + grace_ms * NS_PER_MS);
    list_for_each_safe (e, &s->peers)
        rpc_peer_finish_if_stopping(list_entry(e, struct rpc_peer, link));
    rpc_server_end_when_quiet(s);
}

struct rpc_server *rpc_server_free(struct rpc_server *s)
{
    if (!s)
        return NULL;
    assert(list_empty(&s->peers));
    for (unsigned i = 0; i < s->listener_count; i++)
        loop_close(s->loop, s->listeners[i].fd);
    for (struct list *e; (e = list_pop_front(&s->spare));)
        free(list_entry(e, struct rpc_request, link));
    free(s);
    return NULL;
}

uint32_t rpc_server_connections(const struct rpc_server *s)
{
    return atomic_load_explicit(&s->connections, memory_order_relaxed);
}

uint32_t rpc_server_in_flight(const struct rpc_server *s)
{
    return atomic_load_explicit(&s->in_flight, memory_order_relaxed);
}
