/* SPDX-License-Identifier: Apache-2.0 */
/* One connection to another worker, which is closed when that worker stops responding to pings. */
#include "worker/fill/peer_link.h"

#include "base/clock.h"
#include "base/error.h"

#define WORKER_PORT  8997
#define WATCH_MS     250
#define SILENT_MS    2000 /* drop the connection if the peer is silent for this long, despite a ping */
#define RECONNECT_MS 200

struct peer_link {
    const struct worker_core *core;
    struct loop *loop;
    uint64_t worker;
    struct loop_job close_job;
    void (*closed)(void *arg);
    void *closed_arg;

    /* Owned by the link's loop. */
    struct rpc_client *conn;
    struct rpc_call ping;
    struct loop_timer watch;
    uint32_t calls;

    char address[];
};

static int connect_to(struct peer_link *l)
{
    const struct worker_core *core = l->core;
    struct rpc_client_options o = {
        .address = l->address,
        .default_port = WORKER_PORT,
        .self = {.role = RPC_WORKER, .node = core->worker, .program = "cv-worker " CV_VERSION},
        .node = l->worker,
        .connect_timeout_ms = SILENT_MS,
        .pause_max_ms = RECONNECT_MS,
        .rdma = core->rdma ? &core->rdma->budget : NULL,
        .without_secrets = true,
        .pooled = true,
    };
    memcpy(o.self.cluster, core->cluster.b, UUID_SIZE);
    return rpc_client_new(l->loop, &o, &l->conn);
}

static void on_pong(struct rpc_call *call, int result, const struct rpc_frame *f)
{
}

/* Ping a silent peer, and close the link if it stays silent. A worker that waits for its bucket still responds to
 * pings. */
static void watch(struct loop_timer *timer)
{
    struct peer_link *l = container_of(timer, struct peer_link, watch);
    if (!l->calls)
        return;
    uint64_t silent_ms = rpc_client_silent_ms(l->conn);
    loop_timer_start(l->loop, &l->watch, clock_ns() + WATCH_MS * NS_PER_MS);
    if (silent_ms >= SILENT_MS && rpc_call_busy(&l->ping)) {
        rpc_client_drop(l->conn);
    } else if (silent_ms >= WATCH_MS && !rpc_call_busy(&l->ping)) {
        l->ping.done = on_pong;
        rpc_client_call(l->conn, &l->ping, MSG_ping, msg_ping_desc(), &(struct msg_ping){.sent_ns = clock_ns()},
                        UINT64_MAX);
    }
}

/* ---- calls ---- */

static void end_posted(struct loop_job *job)
{
    struct peer_call *call = container_of(job, struct peer_call, job);
    call->ended(call, call->result, NULL);
}

static void post_end(struct peer_call *call, int result)
{
    call->result = result;
    call->job.run = end_posted;
    loop_post(call->link->core->background, &call->job);
}

static void on_response(struct rpc_call *rpc, int result, const struct rpc_frame *f)
{
    struct peer_call *call = container_of(rpc, struct peer_call, rpc);
    call->link->calls--;
    if (call->receive)
        post_end(call, result ?: call->receive(call, f));
    else
        call->ended(call, result, f);
}

static void send_call(struct loop_job *job)
{
    struct peer_call *call = container_of(job, struct peer_call, job);
    struct peer_link *l = call->link;
    if (!l->conn && connect_to(l) < 0)
        return post_end(call, -CV_NO_WORKER);
    l->calls++;
    if (!loop_timer_running(&l->watch))
        loop_timer_start(l->loop, &l->watch, clock_ns() + WATCH_MS * NS_PER_MS);
    call->rpc.done = on_response;
    rpc_client_call(l->conn, &call->rpc, call->type, message_desc(call->type), call->message, call->deadline_ns);
}

void peer_link_call(struct peer_link *l, struct peer_call *call)
{
    assert(call->receive || l->loop == l->core->background);
    call->link = l;
    call->job.run = send_call;
    if (call->receive)
        loop_post(l->loop, &call->job);
    else
        send_call(&call->job);
}

/* ---- lifetime ---- */

struct peer_link *peer_link_new(const struct worker_core *core, struct loop *loop, uint64_t worker, const char *address)
{
    const size_t size = strlen(address) + 1;
    struct peer_link *l = malloc(sizeof(*l) + size);
    if (!l)
        return NULL;
    *l = (struct peer_link){core, loop, worker};
    loop_timer_init(&l->watch, watch);
    memcpy(l->address, address, size);
    return l;
}

static void free_posted(struct loop_job *job)
{
    struct peer_link *l cleanup(freep) = container_of(job, struct peer_link, close_job);
    l->closed(l->closed_arg);
}

static void on_closed(void *arg)
{
    struct peer_link *l = arg;
    assert(!l->calls);
    l->close_job.run = free_posted;
    loop_post(l->core->background, &l->close_job);
}

static void close_here(struct loop_job *job)
{
    struct peer_link *l = container_of(job, struct peer_link, close_job);
    loop_timer_stop(l->loop, &l->watch);
    if (l->conn)
        rpc_client_close(l->conn, on_closed, l);
    else
        on_closed(l);
}

void peer_link_close(struct peer_link *l, void (*closed)(void *arg), void *arg)
{
    l->closed = closed;
    l->closed_arg = arg;
    l->close_job.run = close_here;
    loop_post(l->loop, &l->close_job);
}
