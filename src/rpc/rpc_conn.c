/* SPDX-License-Identifier: Apache-2.0 */
/* Creates a connection that carries RPC frames, and implements its getters and setters (rpc_conn.h). */
#include <assert.h>
#include <stdio.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "rpc/rpc_conn_internal.h"

#define KEEPALIVE_S 20

static void describe_peer(struct rpc_conn *c, const struct net_credentials *who)
{
    struct net_address address;
    if (c->is_unix)
        snprintf(c->peer, sizeof(c->peer), "unix:pid %d", (int)who->pid);
    else if (net_peer(c->fd, &address) == 0)
        net_text(&address, c->peer);
    else
        snprintf(c->peer, sizeof(c->peer), "?");
}

/* Runs at the end of a loop iteration: delivers the frames that were buffered during a pause, and then sends the
 * queue. */
static void on_flush(struct loop_hook *hook)
{
    struct rpc_conn *c = container_of(hook, struct rpc_conn, flush);
    if (may_take(c) && !c->receiving && !loop_timer_running(&c->again))
        conn_parse(c);
    if (!c->sending && !c->closing && has_output(c))
        conn_start_send(c);
}

static void on_again(struct loop_timer *timer)
{
    struct rpc_conn *c = container_of(timer, struct rpc_conn, again);
    if (may_take(c) && !c->receiving)
        conn_parse(c);
}

int rpc_conn_new(struct loop *loop, int fd, const struct rpc_conn_ops *ops, void *user,
                 const struct rpc_conn_limits *limits, struct rpc_conn **ret)
{
    struct rpc_conn *c = calloc(1, sizeof(*c));
    uint8_t *own = malloc(RECEIVE_BYTES);
    struct net_credentials who;
    bool is_unix = net_credentials(fd, &who) == 0, fds = is_unix && limits && limits->receive_fds;
    struct fd_set_in *fd_sets = fds ? calloc(FD_SETS_MAX, sizeof(*fd_sets)) : NULL;
    if (!c || !own || (fds && !fd_sets)) {
        free(c);
        free(own);
        free(fd_sets);
        loop_close(loop, fd);
        return -ENOMEM;
    }
    c->loop = loop;
    c->fd = fd;
    c->is_unix = is_unix;
    c->ops = ops;
    c->user = user;
    if (limits)
        c->limits = *limits;
    c->limits.send_high = c->limits.send_high ? c->limits.send_high : 4u << 20;
    c->limits.send_max = c->limits.send_max ? c->limits.send_max : 64u << 20;
    rpc_conn_set_max(c, c->limits.body_max, c->limits.data_max);
    c->in = c->own = own;
    c->in_capacity = RECEIVE_BYTES;
    c->fd_sets = fd_sets;
    list_init(&c->queue);
    list_init(&c->recalled);
    loop_hook_init(&c->flush, on_flush);
    loop_timer_init(&c->again, on_again);
    describe_peer(c, &who);
    RPC_COUNT(c->limits.metrics, connections_opened, 1);
    if (!is_unix)
        net_keepalive(fd, KEEPALIVE_S); /* detects a peer that has lost power */
    conn_start_receive(c);
    *ret = c;
    return 0;
}

void rpc_conn_set_max(struct rpc_conn *c, uint32_t body_max, uint32_t data_max)
{
    c->limits.body_max = body_max ? body_max : FRAME_BODY_MAX;
    c->limits.data_max = data_max ? data_max : FRAME_DATA_MAX;
}

void rpc_conn_pause(struct rpc_conn *c)
{
    assert_on_loop(c->loop);
    c->held = true;
}

void rpc_conn_resume(struct rpc_conn *c)
{
    assert_on_loop(c->loop);
    if (!c->held)
        return;
    c->held = false;
    if (!c->parsing && !c->closing)
        loop_at_iteration_end(c->loop, &c->flush);
}

bool rpc_conn_is_open(const struct rpc_conn *c)
{
    return !c->closing && !c->finishing;
}

void rpc_conn_set_ops(struct rpc_conn *c, const struct rpc_conn_ops *ops, void *user)
{
    assert_on_loop(c->loop);
    c->ops = ops;
    c->user = user;
}

void rpc_conn_set_guard(struct rpc_conn *c, struct rpc_guard *g)
{
    c->guard = g;
    c->guarded = true;
}

struct rpc_guard *rpc_conn_guard(const struct rpc_conn *c)
{
    return c->guard;
}

void rpc_conn_pass(struct rpc_conn *c, const struct rpc_frame *f)
{
    assert(c->parsing && c->guarded);
    c->guarded = false;
    c->ops->frame(c, f, c->user);
}

int rpc_conn_start_tls(struct rpc_conn *c, struct ssl_st *session)
{
    assert((c->parsing || c->held) && !c->receiving && c->guarded && !c->tls && !c->is_unix);
    c->tls = rpc_tls_new(session);
    c->clear_queue = !list_empty(&c->queue);
    return !c->tls ? -ENOMEM : c->in_taken < c->in_filled ? -CV_BAD_MESSAGE : 0;
}

const char *rpc_conn_peer(const struct rpc_conn *c)
{
    return c->peer;
}

int rpc_conn_credentials(const struct rpc_conn *c, struct net_credentials *ret)
{
    return net_credentials(c->fd, ret);
}

int rpc_conn_groups(const struct rpc_conn *c, gid_t *groups, unsigned limit)
{
    return net_groups(c->fd, groups, limit);
}

uint32_t rpc_conn_unread(const struct rpc_conn *c)
{
    return c->in_filled - c->in_taken;
}

uint64_t rpc_conn_queued(const struct rpc_conn *c)
{
    return c->queued;
}

void rpc_conn_count_queued(struct rpc_conn *c, uint64_t *sum)
{
    const uint64_t bytes = c->queued;
    conn_set_queued(c, 0);
    c->sum = sum;
    conn_set_queued(c, bytes);
}

bool rpc_conn_congested(const struct rpc_conn *c)
{
    return c->congested;
}

struct net_address rpc_conn_address(const struct rpc_conn *c, bool of_peer)
{
    struct net_address a = {.n = sizeof(a.storage)};
    int r = of_peer ? getpeername(c->fd, &a.any, &a.n) : getsockname(c->fd, &a.any, &a.n);
    return r < 0 ? (struct net_address){} : a;
}

bool rpc_conn_has_tls(const struct rpc_conn *c)
{
    return c->tls;
}
