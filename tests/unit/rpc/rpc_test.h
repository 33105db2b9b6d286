/* SPDX-License-Identifier: Apache-2.0 */
/* Both ends of a call, on real sockets and both loops: an echo server on one thread, the caller on another. */
#pragma once

#include "tests/unit/unit.h"

#include <sched.h>
#include <stdatomic.h>
#include <stdio.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "rpc/rpc_client.h"
#include "rpc/rpc_server.h"

static const enum loop_backend backends[] = {LOOP_URING, LOOP_EPOLL};

/* Rings of all processes of a user count against RLIMIT_MEMLOCK: epoll when others have it all. */
static inline int new_loop(const char *name, enum loop_backend backend, struct loop **ret)
{
    int r = loop_new(&(struct loop_options){.name = name, .backend = backend}, ret);
    return r == -ENOMEM ? loop_new(&(struct loop_options){.name = name, .backend = LOOP_EPOLL}, ret) : r;
}

static inline bool have(enum loop_backend backend)
{
    struct loop *l;
    if (loop_new(&(struct loop_options){.backend = backend}, &l) < 0)
        return false;
    loop_free(l);
    return true;
}

#define EACH_BACKEND(b)                                                                                                \
    for (unsigned b##_i = 0; b##_i < 2; b##_i++)                                                                       \
        for (enum loop_backend b = backends[b##_i]; have(b) && b != LOOP_AUTO; b = LOOP_AUTO)

/* ---- a server: ping-like session_renew echoes, readlink is held back, getattr answers with data ----------------- */

struct server {
    struct rpc_metrics metrics;
    struct loop *loop;
    struct rpc_server *server;
    char address[160];
    struct list held;
    _Atomic int held_count, cancelled_seen, gone;
    _Atomic int file;
    _Atomic bool or_zeros, parks;
    uint64_t stop_done;
};

struct file_release {
    struct rpc_release release;
    int fd;
};

static inline void close_file(struct rpc_release *r)
{
    struct file_release *f = container_of(r, struct file_release, release);
    close(f->fd);
    free(f);
}

static inline void release_nothing(struct rpc_release *r)
{
}

static inline void on_request(struct rpc_request *q, void *user)
{
    struct server *s = user;
    if (q->header.type == MSG_session_renew) {
        struct msg_session_renew m;
        int r = msg_session_renew_decode(q->body, q->header.body_len, &m);
        struct msg_session_renew_response a = {.lease_epoch = m.lease_epoch};
        rpc_respond(q, r ? r : m.session == 7 ? -ENOENT : 0, 99, msg_session_renew_response_desc(), &a);
    } else if (q->header.type == MSG_readlink) {
        if (s->parks)
            rpc_request_park(q);
        list_push_back(&s->held, &q->link);
        atomic_fetch_add(&s->held_count, 1);
    } else if (q->header.type == MSG_getattr) {
        struct file_release *f = malloc(sizeof(*f));
        *f = (struct file_release){.release = {close_file, s->or_zeros}, .fd = dup(s->file)};
        struct msg_getattr_response a = {.lease_ms = 1};
        rpc_respond_file(q, 0, msg_getattr_response_desc(), &a, f->fd, 100, 300000, &f->release);
    } else if (q->header.type == MSG_listxattr) { /* the file itself */
        static struct rpc_release nothing = {release_nothing};
        int fd = s->file;
        rpc_respond_fds(q, 0, NULL, NULL, &fd, 1, &nothing);
    } else if (q->header.type == MSG_setxattr) { /* echo the data part */
        struct iovec v = {(void *)(uintptr_t)q->data, q->header.data_len};
        rpc_respond_data(q, 0, 0, NULL, NULL, &v, 1);
    } else {
        rpc_respond(q, -CV_UNKNOWN_MESSAGE, 0, NULL, NULL);
    }
}

static inline void on_gone(struct rpc_peer *p, void *user)
{
    struct server *s = user;
    atomic_fetch_add(&s->gone, 1);
}

static inline int listen_here(void *arg)
{
    struct server *s = arg;
    return rpc_server_listen(s->server, s->address, 0, 0600);
}

#define SERVER_NODE 77

static uint32_t hello_ms = 60000;

static inline void server_start(struct server *s, enum loop_backend backend, const char *address)
{
    *s = (struct server){.file = -1};
    list_init(&s->held);
    snprintf(s->address, sizeof(s->address), "%s", address);
    ck_assert_int_eq(new_loop("server", backend, &s->loop), 0);
    struct rpc_server_options o = {
        .self = {.role = RPC_MASTER, .node = SERVER_NODE, .cluster = "0123456789abcde", .program = "test"},
        .request = on_request,
        .gone = on_gone,
        .user = s,
        .in_flight_max = 500,
        .limits = {.metrics = &s->metrics},
        .hello_ms = hello_ms,
    };
    ck_assert_int_eq(rpc_server_new(s->loop, &o, &s->server), 0);
    ck_assert_int_eq(listen_here(s), 0);
    uint16_t port = rpc_server_port(s->server);
    if (port)
        snprintf(s->address, sizeof(s->address), "127.0.0.1:%u", port);
    ck_assert_int_eq(loop_start(s->loop), 0);
}

static inline int answer_held(void *arg)
{
    struct server *s = arg;
    for (struct list *e; (e = list_pop_front(&s->held));) {
        struct rpc_request *q = list_entry(e, struct rpc_request, link);
        if (atomic_load(&q->cancelled))
            atomic_fetch_add(&s->cancelled_seen, 1);
        struct msg_readlink_response a = {.target = TEXT("there")};
        rpc_respond(q, 0, 0, msg_readlink_response_desc(), &a);
    }
    return 0;
}

static inline void on_stopped(void *arg)
{
    struct server *s = arg;
    loop_stop(s->loop);
}

static inline int stop_here(void *arg)
{
    struct server *s = arg;
    rpc_server_stop(s->server, 2000, on_stopped, s);
    return 0;
}

static inline void server_stop(struct server *s)
{
    loop_call(s->loop, stop_here, s);
    loop_join(s->loop);
    rpc_server_free(s->server);
    loop_free(s->loop);
}

/* ---- a caller --------------------------------------------------------------------------------------------------- */

struct caller {
    struct loop *loop;
    struct rpc_client *client;
    uint8_t cluster[16];
    uint64_t node; /* who is to answer */
    int done, ok;
    _Atomic int last; /* result of the newest */
    uint64_t started, limit;
    _Atomic int connects, losses;
    _Atomic bool finished;
    const char *address;
    _Atomic uint32_t crc, data_n;
    _Atomic int fd; /* that came with the answer */
    uint8_t *held;  /* the answer's buffer */
    const uint8_t *data;
};

struct one {
    struct rpc_call call;
    struct caller *caller;
    uint64_t number;
};

static inline void on_state(struct rpc_client *client, int error, const struct msg_hello_response *a,
                            const char *reason, void *user)
{
    struct caller *c = user;
    atomic_fetch_add(error ? &c->losses : &c->connects, 1);
}

static bool pooled;

static inline int make_client(void *arg)
{
    struct caller *c = arg;
    struct rpc_client_options o = {
        .address = c->address,
        .node = c->node,
        .self = {.role = RPC_CLIENT, .program = "test"},
        .connect_timeout_ms = 60000,
        .limits = {.receive_fds = true},
        .pooled = pooled,
        .state = on_state,
        .user = c,
    };
    memcpy(o.self.cluster, c->cluster, 16);
    return rpc_client_new(c->loop, &o, &c->client);
}

static inline void caller_start_for(struct caller *c, enum loop_backend backend, const char *address,
                                    const char *cluster, uint64_t node)
{
    *c = (struct caller){.address = address, .node = node};
    if (cluster)
        memcpy(c->cluster, cluster, 16);
    ck_assert_int_eq(new_loop("caller", backend, &c->loop), 0);
    ck_assert_int_eq(loop_start(c->loop), 0);
    ck_assert_int_eq(loop_call(c->loop, make_client, c), 0);
}

static inline void caller_start(struct caller *c, enum loop_backend backend, const char *address, const char *cluster)
{
    caller_start_for(c, backend, address, cluster, 0);
}

static inline void on_client_closed(void *arg)
{
    struct caller *c = arg;
    loop_stop(c->loop);
}

static inline int close_client(void *arg)
{
    struct caller *c = arg;
    rpc_client_close(c->client, on_client_closed, c);
    return 0;
}

static inline void caller_stop(struct caller *c)
{
    loop_call(c->loop, close_client, c);
    loop_join(c->loop);
    loop_free(c->loop);
}

/* Wait until *flag is set or at least value; fail after 10 s. */
#define UNTIL(condition)                                                                                               \
    do {                                                                                                               \
        uint64_t until_ = unit_deadline_ns(20);                                                                        \
        while (!(condition)) {                                                                                         \
            ck_assert_msg(clock_ns() < until_, "waited for: " #condition);                                             \
            sched_yield();                                                                                             \
        }                                                                                                              \
    } while (0)

static inline void renew(struct caller *c, struct one *o);

static inline void on_renewed(struct rpc_call *call, int result, const struct rpc_frame *f)
{
    struct one *o = container_of(call, struct one, call);
    struct caller *c = o->caller;
    struct msg_session_renew_response a;
    c->done++;
    c->last = result;
    if (result == 0) {
        ck_assert_int_eq(msg_session_renew_response_decode(f->body, f->header.body_len, &a), 0);
        ck_assert_uint_eq(a.lease_epoch, o->number);
        ck_assert_uint_eq(f->header.index, 99);
        c->ok++;
    }
    if (c->started < c->limit)
        renew(c, o);
    else if ((uint64_t)c->done == c->limit)
        atomic_store(&c->finished, true);
}

static inline void renew(struct caller *c, struct one *o)
{
    o->caller = c;
    o->number = c->started++;
    o->call.done = on_renewed;
    struct msg_session_renew m = {.lease_epoch = o->number};
    rpc_client_call(c->client, &o->call, MSG_session_renew, msg_session_renew_desc(), &m, unit_deadline_ns(20));
}

#define WINDOW 64
static struct one window[WINDOW];

static inline int start_window(void *arg)
{
    struct caller *c = arg;
    for (int i = 0; i < WINDOW; i++)
        renew(c, &window[i]);
    return 0;
}

static inline void path_of(char *out, size_t size)
{
    snprintf(out, size, "unix:%s/s", unit_tempdir());
}

/* ---- one call at a time, its result ----------------------------------------------------------------------------- */

static struct one single;
static struct {
    struct caller *c;
    uint64_t session;
    uint16_t type;
    uint64_t timeout_ns;
    const void *data;
    uint32_t data_n;
} ask;

static inline void on_single(struct rpc_call *call, int result, const struct rpc_frame *f)
{
    struct caller *c = single.caller;
    c->last = result;
    if (f) {
        c->data_n = f->header.data_len;
        c->crc = crc32c(0, f->data, f->header.data_len);
        c->fd = f->fd_count ? take_fd(f->fds[0]) : -1;
        c->data = f->data;
        c->held = rpc_client_take_buffer(c->client);
    }
    atomic_store(&c->finished, true);
}

static inline int start_single(void *arg)
{
    struct caller *c = arg;
    single.caller = c;
    single.call.done = on_single;
    atomic_store(&c->finished, false);
    if (ask.type == MSG_session_renew) {
        struct msg_session_renew m = {.session = ask.session};
        rpc_client_call(c->client, &single.call, ask.type, msg_session_renew_desc(), &m, clock_ns() + ask.timeout_ns);
    } else {
        rpc_client_call_body(c->client, &single.call, ask.type, 0, NULL, 0, ask.data, ask.data_n,
                             clock_ns() + ask.timeout_ns);
    }
    return 0;
}

static inline int call_once(struct caller *c, uint16_t type, uint64_t session, uint64_t timeout_ns)
{
    ask.type = type;
    ask.session = session;
    ask.timeout_ns = timeout_ns;
    loop_call(c->loop, start_single, c);
    UNTIL(atomic_load(&c->finished));
    return c->last;
}
