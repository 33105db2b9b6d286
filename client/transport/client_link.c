/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Opens and watches connections to workers. A *link* is the connection of one data loop to one worker. The control loop
 * creates and frees it, and in between reads only silent_ns and the fields that never change.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bound.h"
#include "base/os/host.h"
#include "base/log.h"
#include "client/transport/client_transport.h"

#define WORKER_PORT     8997
#define SOCKET_AGAIN_MS 1000 /* the pause after a connection to a unix socket has failed */
#define RECONNECT_MS    200
#define SILENT_MS       5000                       /* a connection is closed after this much silence */
#define LINKS           (2 * (LOOP_GROUP_MAX + 1)) /* links to one worker */
#define WATCH_NS        (CLIENT_WATCH_MS * NS_PER_MS)

struct client_link {
    struct client_worker *worker;
    struct loop *loop;
    struct rpc_client *conn;
    struct rpc_call ping;
    struct loop_timer watch;
    unsigned calls;
    _Atomic uint64_t silent_ns; /* since when connecting or a ping has been pending; 0: neither is */
    struct client_task closing;
};

/* ---- any connection ---- */

static void on_state(struct rpc_client *c, int error, const struct msg_hello_response *response, const char *reason,
                     void *user)
{
    struct client_worker *w = user;
    w->lost_since_ns = error == 0 ? 0 : atomic_load(&w->lost_since_ns) ?: clock_ns();
}

static void on_socket_state(struct rpc_client *c, int error, const struct msg_hello_response *response,
                            const char *reason, void *user)
{
    struct client_worker *w = user;
    on_state(c, error, response, reason, user);
    if (error < 0) {
        w->socket_failed_until_ns = clock_ns() + SOCKET_AGAIN_MS * NS_PER_MS;
        client_shared_leave(w);
    } else {
        client_generations_forget(w);
    }
}

/* Returns whether an idle connection has to stay open. The memory that we share with the worker, for writes and for its
 * blocks' change counters, would end with it. */
static bool shares_resources(void *worker)
{
    const struct client_worker *w = worker;
    return w->shared || w->holds.order;
}

/* Opens a connection to a worker. Of the connections to its unix socket, only the control loop's names our session, and
 * so gets descriptors and shared memory. */
static struct rpc_client *connect_to(struct loop *loop, struct client_worker *w, const char *address, bool local,
                                     bool is_link)
{
    const bool only_reads = local && is_link;
    char text[160];
    if (!address || !*address)
        return NULL;
    if (local && strncmp(address, "unix:", 5) != 0) {
        snprintf(text, sizeof(text), "unix:%s", address);
        address = text;
    }
    const uint64_t memory_bytes = max(w->cv->options.memory_bytes, host_defaults()->client_memory_bytes);
    if (w->cv->content->tasks.rdma.limit)
        w->cv->content->tasks.rdma.limit = w->cv->options.memory_bytes / 4; /* memory_bytes grows with the loops */
    struct rpc_client_options o = {
        .address = address,
        .default_port = WORKER_PORT,
        .self = {.role = RPC_CLIENT, .program = w->cv->program, .ring = w->cv->ring},
        .node = w->id, /* check the id: a worker that was formatted anew has the same address, but not our open files */
        .session = only_reads ? 0 : w->cv->session,
        .pause_max_ms = RECONNECT_MS,
        .queued_bytes = (uint32_t)(bound(rpc_queued_bytes) + min(memory_bytes / 4, bound(client_write_bytes))),
        .limits.receive_fds = local && !only_reads,
        .rdma = &w->cv->content->tasks.rdma,
        .without_secrets = true,
        .pooled = true,
        .is_needed = local && !only_reads ? shares_resources : NULL,
        .state = only_reads ? NULL
                 : local    ? on_socket_state
                            : on_state,
        .user = w,
    };
    if (w->cv->leader) /* check the cluster id: a cluster restored under a new id still lists the old one's workers */
        memcpy(o.self.cluster, rpc_leader_incarnation(w->cv->leader).cluster.b, sizeof(o.self.cluster));
    struct rpc_client *c;
    int r = rpc_client_new(loop, &o, &c);
    if (r == 0)
        return c;
    log_warn(r, "connect to worker %016llx at '%s'", (unsigned long long)w->id, address);
    return NULL;
}

struct rpc_client *client_connect(struct loop *loop, struct client_worker *w, const char *address, bool local)
{
    return connect_to(loop, w, address, local, false);
}

/* Does nothing. A ping only serves to end a silent period of the connection, and both its response and a disconnect do
 * that by themselves. */
static void on_ping(struct rpc_call *call, int result, const struct rpc_frame *f)
{
}

void client_probe(const struct client_worker *w, struct rpc_client *conn, struct rpc_call *ping, uint32_t after_ms)
{
    const uint64_t silent_ms = conn ? rpc_client_silent_ms(conn) : 0;
    if (silent_ms >= SILENT_MS && rpc_call_busy(ping)) {
        log_warn(0, "worker %016llx is silent for %llu ms: closing the connection", (unsigned long long)w->id,
                 (unsigned long long)silent_ms);
        rpc_client_drop(conn);
    } else if (silent_ms >= after_ms && !rpc_call_busy(ping)) {
        ping->done = ping->done ?: on_ping;
        rpc_client_call(conn, ping, MSG_ping, msg_ping_desc(), &(struct msg_ping){.sent_ns = clock_ns()}, UINT64_MAX);
    }
}

/* ---- on the data loop ---- */

static void note_contact(struct client_link *l)
{
    l->silent_ns = 0;
    l->worker->last_contact_ns = loop_now(l->loop);
    if (l->worker->lost_since_ns)
        l->worker->lost_since_ns = 0;
}

static void on_link_ping(struct rpc_call *call, int result, const struct rpc_frame *f)
{
    if (f)
        note_contact(container_of(call, struct client_link, ping));
}

static void on_watch(struct loop_timer *timer)
{
    struct client_link *l = container_of(timer, struct client_link, watch);
    const uint64_t now = clock_ns();
    client_probe(l->worker, l->conn, &l->ping, CLIENT_WATCH_MS);
    const bool silent =
        rpc_client_connected(l->conn) ? rpc_call_busy(&l->ping) : l->calls && !rpc_client_lacks_descriptor(l->conn);
    l->silent_ns = silent ? atomic_load(&l->silent_ns) ?: now - WATCH_NS : 0;
    if (l->calls || silent)
        loop_timer_start(l->loop, &l->watch, now + WATCH_NS);
}

struct rpc_client *client_link_use(struct client_link *l)
{
    l->calls++;
    if (!loop_timer_running(&l->watch))
        loop_timer_start(l->loop, &l->watch, loop_now(l->loop) + WATCH_NS);
    return l->conn;
}

void client_link_used(struct client_link *l, bool responded)
{
    l->calls--;
    if (responded)
        note_contact(l);
}

static void on_closed(void *link)
{
    client_task_end(&((struct client_link *)link)->closing);
}

static void run_close(struct client_task *t)
{
    struct client_link *l = container_of(t, struct client_link, closing);
    loop_timer_stop(l->loop, &l->watch);
    rpc_client_close(l->conn, on_closed, l);
}

/* ---- on the control loop ---- */

static void link_free(struct client_task *t)
{
    free(container_of(t, struct client_link, closing));
}

struct client_link *client_link_get(struct client_worker *w, struct loop_choice at, bool local)
{
    if (!w->links && !(w->links = calloc((size_t)LINKS, sizeof(struct client_link *))))
        return NULL;
    struct client_link **place = &w->links[at.index + (local ? LINKS / 2 : 0)];
    if (*place)
        return *place;
    struct client_link *l cleanup(freep) = malloc(sizeof(*l));
    struct rpc_client *conn = l ? connect_to(at.loop, w, local ? w->socket : w->address, local, true) : NULL;
    if (!conn)
        return NULL;
    *l = (struct client_link){
        .worker = w, .loop = at.loop, .conn = conn, .ping.done = on_link_ping, .closing = {run_close, link_free}};
    loop_timer_init(&l->watch, on_watch);
    return *place = take(l);
}

void client_links_close(struct client_worker *w)
{
    struct client_routes *routes = &w->cv->content->routes;
    pthread_rwlock_wrlock(&routes->lock);
    routes->until_ns = 0;
    pthread_rwlock_unlock(&routes->lock);
    for (unsigned i = 0; w->links && i < LINKS; i++)
        if (w->links[i])
            client_task_start_at(w->cv, &w->links[i]->closing, (struct loop_choice){w->links[i]->loop});
    free(take(w->links));
}

struct loop *client_link_loop(const struct client_link *l)
{
    return l->loop;
}

/* Returns for how long a link has been silent. A response on any link to the same worker counts. If only this
 * connection is dead, its unanswered ping closes it. */
uint64_t client_link_silent_ms(const struct client_link *l)
{
    const uint64_t silent_ns = l->silent_ns, since_ns = max(silent_ns, (uint64_t)l->worker->last_contact_ns);
    return silent_ns ? (max(clock_ns(), since_ns) - since_ns) / NS_PER_MS : 0;
}
