/* SPDX-License-Identifier: Apache-2.0 */
/* Pauses and resumes the reading of a server's connection, so that its client stays within its fair share
 * (rpc_share.h). Frees the connection's state (the peer) at its end. */
#include <assert.h>

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/error.h"
#include "rpc/rpc_server_internal.h"

/* How often a paused connection is checked, since the client's other connections may have finished requests. */
#define POLL_AGAIN_NS          (10 * NS_PER_MS)
#define DAEMONS_PART           16  /* one in so many connections is reserved for daemons */
#define CLIENT_CONNECTIONS_MIN 64u /* one client may have half of all connections, but at least so many */

/* ---- stopping --------------------------------------------------------------------------------------------------- */

static void end_now(struct loop_job *job)
{
    struct rpc_server *s = container_of(job, struct rpc_server, end);
    s->stopped(s->stopped_arg);
}

void rpc_server_end_when_quiet(struct rpc_server *s)
{
    if (!s->stopping || !list_empty(&s->peers) || s->end.run)
        return;
    for (unsigned i = 0; i < s->listener_count; i++)
        if (s->listeners[i].accepting)
            return;
    loop_timer_stop(s->loop, &s->grace);
    loop_timer_stop(s->loop, &s->handshakes.timer);
    s->end.run = end_now;
    loop_post(s->loop, &s->end);
}

void rpc_peer_free_when_quiet(struct rpc_peer *p)
{
    struct rpc_server *s = p->server;
    if (p->conn || p->in_flight)
        return;
    list_remove(&p->link);
    rpc_share_put(&s->shares, p->share);
    if (s->options.forget)
        s->options.forget(p->user);
    free(p);
    rpc_server_end_when_quiet(s);
}

/* While the server stops, closes a connection once its last response is sent. */
void rpc_peer_finish_if_stopping(struct rpc_peer *p)
{
    if (p->server->stopping && p->in_flight == 0 && p->conn)
        rpc_conn_finish(p->conn, -CV_STOPPING);
}

/* ---- shares ---- */

/* Pauses the connection if it or its client has too much in progress, and resumes it otherwise. */
void rpc_peer_obey_share(struct rpc_peer *p)
{
    if (!p->conn || !list_empty(&p->in_line))
        return;
    if (!rpc_peer_is_full(p))
        return rpc_conn_resume(p->conn);
    rpc_conn_pause(p->conn);
    loop_timer_start(p->server->loop, &p->held, loop_now(p->server->loop) + POLL_AGAIN_NS);
}

static struct rpc_peer *first_in_line(const struct rpc_share *share)
{
    return list_empty(&share->line) ? NULL : list_entry(share->line.next, struct rpc_peer, in_line);
}

static void call_next_iteration(const struct rpc_share *share)
{
    struct rpc_peer *first = first_in_line(share);
    if (first && !loop_timer_running(&first->held))
        loop_timer_start(first->server->loop, &first->held, loop_now(first->server->loop) + 1);
}

/* Pauses and queues a connection whose client has used up its requests for this loop iteration. The queue resumes only
 * some connections in each iteration. If all resumed, each would get a few requests and cost a send for them. */
static void queue_for_later_iteration(struct rpc_peer *p, const struct rpc_frame *f)
{
    rpc_conn_pause(p->conn);
    loop_timer_stop(p->server->loop, &p->held);
    p->frame_bytes = FRAME_HEADER_SIZE + f->header.body_len + f->header.data_len;
    list_push_back(&p->share->line, &p->in_line);
    call_next_iteration(p->share);
}

/* Decides after a frame whether the connection must yield to other clients. A connection that was already served in
 * this loop iteration finishes the frames that it has received. One that sends a single request at a time never
 * waits. */
void rpc_peer_schedule(struct rpc_peer *p, const struct rpc_frame *f)
{
    const uint64_t iteration = loop_now(p->server->loop);
    if (!rpc_share_must_yield(p->share, iteration))
        p->iteration = iteration;
    else if (p->iteration != iteration && rpc_conn_unread(p->conn))
        queue_for_later_iteration(p, f);
}

/* Resumes queued connections of one client, until their buffered requests are estimated to fill the client's quota for
 * one loop iteration. */
static void resume_queued(struct rpc_share *share)
{
    struct rpc_peer *p;
    for (uint32_t frames = 0; frames < SHARE_PER_ITERATION && (p = first_in_line(share));) {
        list_remove(&p->in_line);
        p->iteration = loop_now(p->server->loop);
        frames += 1 + (rpc_peer_is_full(p) ? 0 : rpc_conn_unread(p->conn) / p->frame_bytes);
        rpc_peer_obey_share(p);
    }
    call_next_iteration(share);
}

void rpc_peer_on_held(struct loop_timer *timer)
{
    struct rpc_peer *p = container_of(timer, struct rpc_peer, held);
    if (list_empty(&p->in_line))
        rpc_peer_obey_share(p);
    else
        resume_queued(p->share);
}

/* The waiting request stops counting towards its client's limit of requests. Its bytes still count towards the limit of
 * bytes, which bounds how many such requests one client can have. */
void rpc_request_park(struct rpc_request *q)
{
    struct rpc_peer *p = q->peer;
    assert_on_loop(p->server->loop);
    if (q->parked || !p->share || p->share->bytes >= SHARE_BYTES)
        return;
    bool was_full = rpc_peer_is_full(p);
    q->parked = true;
    p->parked++;
    rpc_share_end(&p->server->shares, p->share, 0);
    if (was_full && !rpc_peer_is_full(p))
        rpc_peer_obey_share(p);
}

/* Attaches the connection to its client's fair-share counters, and enforces the limits on connections. Errors:
 * -CV_BUSY, -ENOMEM. */
int rpc_peer_join_share(struct rpc_peer *p, uint8_t role)
{
    struct rpc_server *s = p->server;
    const uint32_t limit = rpc_server_connections_max(s), capacity = rpc_server_capacity(s);
    if (p->principal.role == AUTH_DAEMON && role != RPC_CLIENT && role != RPC_FUSE)
        return 0;
    if (!(p->share = rpc_share_get(&s->shares, p->principal.holder, rpc_conn_peer(p->conn))))
        return -ENOMEM;
    rpc_conn_count_queued(p->conn, &p->share->unsent);
    bool fits = s->client_connections++ < capacity - capacity / DAEMONS_PART;
    return p->share->connections++ < max(limit / 2, CLIENT_CONNECTIONS_MIN) && fits ? 0 : -CV_BUSY;
}

void rpc_peer_leave_share(struct rpc_peer *p)
{
    struct rpc_server *s = p->server;
    if (p->share) {
        list_remove(&p->in_line);
        call_next_iteration(p->share);
        p->share->connections--;
        s->client_connections--;
    }
    loop_timer_stop(s->loop, &p->held);
}

/* ---- accessors for handlers ---- */

struct rpc_conn *rpc_peer_conn(const struct rpc_peer *p)
{
    return p->conn;
}

uint8_t rpc_peer_role(const struct rpc_peer *p)
{
    return p->role;
}

const struct auth_principal *rpc_peer_principal(const struct rpc_peer *p)
{
    return &p->principal;
}

int rpc_peer_credentials(const struct rpc_peer *p, struct net_credentials *ret)
{
    if (!p->has_credentials)
        return -ENOTSUP;
    *ret = p->credentials;
    return 0;
}

void rpc_peer_set_user(struct rpc_peer *p, void *user)
{
    p->user = user;
}

void *rpc_peer_user(const struct rpc_peer *p)
{
    return p->user;
}
