/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Declares the private state of an RPC server and its connections (peers), for these files. Owner: the server's loop.
 *
 *      rpc_server.c           listens, greets, and dispatches frames
 *      rpc_server_request.c   requests and their responses
 *      rpc_server_peer.c      pauses and resumes connections, and frees peers
 */
#pragma once

#include <stdatomic.h>

#include "base/os/descriptors.h"
#include "rpc/rdma_peer.h"
#include "rpc/rpc_handshake.h"
#include "rpc/rpc_server.h"
#include "rpc/rpc_share.h"

#define LISTENERS_MAX 8
#define SHARE_MAX     64

struct listener {
    struct rpc_server *server;
    int fd;
    struct io_op accept;
    struct loop_timer again; /* retries the accept after descriptors ran out */
    bool accepting;
};

struct rpc_server {
    struct loop *loop;
    struct rpc_server_options options;
    struct listener listeners[LISTENERS_MAX];
    unsigned listener_count;
    uint16_t port;
    char socket[NET_TEXT_MAX]; /* the path of a unix listener */
    struct rpc_server *share[SHARE_MAX];
    unsigned share_count, share_next;
    unsigned server_count; /* the servers that share the listeners, this one included */
    struct list peers;
    struct list strangers; /* peers that have not been admitted, oldest first */
    struct rpc_handshake_queue handshakes;
    struct rpc_shares shares;
    uint32_t client_connections;
    _Atomic uint32_t connections, in_flight;
    struct list spare; /* request structs that are kept for reuse */
    uint32_t spare_count;
    bool stopping;
    uint64_t grace_until_ns;
    struct loop_timer grace;
    void (*stopped)(void *arg);
    void *stopped_arg;
    struct loop_job end;
};

struct rpc_peer {
    struct rpc_server *server;
    struct rpc_conn *conn;   /* NULL once the connection has closed */
    struct list link;        /* links the peer into server->peers */
    struct list requests;    /* the requests in flight, linked by rpc_request.of_peer */
    struct list stranger;    /* links the peer into server->strangers until it is admitted */
    struct rpc_share *share; /* the client's fair-share counters. NULL: a daemon, or not admitted yet */
    struct loop_timer held;  /* runs while the connection is paused because its client is over its limits */
    /* Links the connection into share->line, its client's queue of connections that are paused until a later loop
     * iteration. Only the first one in that queue has its timer running. */
    struct list in_line;
    /* The loop iteration, identified by its time, in which this connection need not yield to other clients. */
    uint64_t iteration;
    uint32_t frame_bytes; /* the size of the frame after which the peer was queued in share->line */
    uint32_t in_flight;
    uint32_t parked; /* requests in flight that rpc_request_park() has exempted from the limit */
    bool greeted;
    bool is_patient; /* the handshake has got RPC_TLS_PATIENCE_MS */
    struct loop_timer hello_timer;
    uint8_t role;
    struct net_credentials credentials;
    bool has_credentials;
    struct auth_principal principal;
    struct rdma_peer *rdma;
    void *user;
};

static inline uint32_t rpc_server_in_flight_max(const struct rpc_server *s)
{
    return s->options.in_flight_max ? s->options.in_flight_max : 4096;
}

static inline uint32_t rpc_server_connections_max(const struct rpc_server *s)
{
    uint32_t dynamic = s->options.connections_dynamic ? *s->options.connections_dynamic : 0;
    return dynamic ? dynamic : s->options.connections_max ? s->options.connections_max : 10000;
}

/* Returns the configured limit of connections, or this server's part of the process's file descriptors if that is
 * lower. */
static inline uint32_t rpc_server_capacity(const struct rpc_server *s)
{
    return min(rpc_server_connections_max(s), max(descriptors_share(DESCRIPTORS_ACCEPTED) / s->server_count, 1u));
}

/* Changes a counter that only the loop writes, and other threads read. */
static inline void rpc_server_count(_Atomic uint32_t *n, int by)
{
    atomic_store_explicit(n, atomic_load_explicit(n, memory_order_relaxed) + (uint32_t)by, memory_order_relaxed);
}

static inline bool rpc_peer_is_full(const struct rpc_peer *p)
{
    if (p->in_flight >= rpc_server_in_flight_max(p->server))
        return true;
    return p->share && (rpc_share_is_full(&p->server->shares, p->share, p->in_flight - p->parked) ||
                        (p->conn && rpc_share_is_congested(p->share, rpc_conn_queued(p->conn))));
}

/* Gives a request frame to the handler, or refuses it (rpc_server_request.c). */
void rpc_request_begin(struct rpc_peer *p, const struct rpc_frame *f);

/* Defined in rpc_server_peer.c. */
void rpc_server_end_when_quiet(struct rpc_server *s);
void rpc_peer_free_when_quiet(struct rpc_peer *p);
void rpc_peer_finish_if_stopping(struct rpc_peer *p);
void rpc_peer_obey_share(struct rpc_peer *p);
void rpc_peer_schedule(struct rpc_peer *p, const struct rpc_frame *f);
void rpc_peer_on_held(struct loop_timer *timer);
int rpc_peer_join_share(struct rpc_peer *p, uint8_t role);
void rpc_peer_leave_share(struct rpc_peer *p);
