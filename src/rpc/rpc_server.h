/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An RPC server on one loop: listeners, connections, requests in flight.
 *
 * After the handshake and HELLO every request frame becomes a struct rpc_request and is given to request(). One
 * rpc_respond*() call responds to it, now or later, in any order; body and data stay with the request until then. Any
 * thread may work on a request, but receiving it and responding happen on the loop: come back with loop_post() of the
 * job inside the request. Every request needs a response, even when nobody waits any more (the response is dropped).
 *
 * The owner checks with auth_permits() that the principal may send a request.
 *
 * Bounds: connections, requests in flight per connection (above it the connection is not read), send queue, and each
 * client's share (rpc_share.h). One listener may serve several loops: rpc_server_share() hands connections over.
 *
 * Limits of input between Curvine's programs:
 *
 *      a message                           1 MiB, and 16 MiB of data
 *      its data, to a journal              4 MiB from its master, 8 MiB from another journal
 *      a message before authentication     16 KiB, or 4 KiB to a journal
 *      the handshake                       5 s, or 3 s with a journal
 *      a ping without a key                64 KiB and 15 s
 */
#pragma once

#include "rpc/rpc_handshake.h"
#include "rpc/rpc_hello.h"

struct rpc_server;
struct rpc_peer; /* one client's connection */

struct rpc_request {
    struct frame_header header; /* the frame's header as it was received */
    const uint8_t *body;        /* header.body_len bytes */
    const uint8_t *data;        /* header.data_len bytes */
    uint64_t deadline_ns;       /* the deadline by clock_ns(), after which a response is of no use; UINT64_MAX: none */
    _Atomic bool cancelled; /* any thread: nobody waits any more. The handler may stop early, but must still respond */
    struct rpc_peer *peer;
    struct loop_job job; /* for the handler, to post the request back to the loop */
    struct list link;    /* for the handler's lists, while it has the request */
    void *user;          /* for the handler's use */

    /* The fields below are private. */
    struct list of_peer;
    uint32_t bytes_held;
    bool parked;
    struct rdma_transfer *rdma; /* NULL: the client has offered no RDMA buffer for this request */
    uint8_t *large;             /* the receive buffer that holds body and data, if they are too large to be copied */
    uint8_t bytes[];
};

struct rpc_server_options {
    struct rpc_self self;
    uint32_t connections_max;                    /* the most connections at once; 0: 10,000 */
    const _Atomic uint32_t *connections_dynamic; /* connections_max as a dynamic option; NULL: none */
    uint32_t in_flight_max;                      /* the most requests in flight on one connection; 0: 4096 */
    uint32_t hello_ms;                           /* the time that a new connection has to send HELLO; 0: 5000 */
    struct rpc_conn_limits limits;
    struct rdma_service *rdma; /* may be NULL. Requests whose responses have large data must be safe to repeat */

    /* Admits or refuses a client key, like rpc_accept.admit. */
    int (*admit)(struct auth_principal *p, void *user);
    /* Receives one request. */
    void (*request)(struct rpc_request *q, void *user);
    /* Runs after a valid HELLO, before its response: may refuse (a negative code; reason in response->reason) and may
     * fill in more. May be NULL. */
    int (*hello)(struct rpc_peer *peer, const struct msg_hello *hello, struct msg_hello_response *response, void *user);
    /* Called when rpc_respond() or rpc_respond_body() is about to respond. desc is NULL when the response is empty
     * or encoded already. May be NULL. */
    void (*on_respond)(struct rpc_request *q, int error, const struct wire_desc *desc, const void *record, void *user);
    /* Receives a one-way frame. If this is NULL, such a frame closes the connection. */
    void (*one_way)(struct rpc_peer *peer, const struct rpc_frame *f, void *user);
    /* Reports that a peer that had sent HELLO is gone; its requests are marked cancelled. May be NULL. */
    void (*gone)(struct rpc_peer *peer, void *user);
    /* Runs after the last response to a peer that is gone, to free the value of rpc_peer_set_user(). May be NULL. */
    void (*forget)(void *peer_user);
    void *user;
};

int rpc_server_new(struct loop *loop, const struct rpc_server_options *options, struct rpc_server **ret);

/* Listens on "host:port" or "unix:/path". `mode` is that of a unix socket's file. Errors: -EINVAL; -EADDRINUSE
 * (after 2 s: net_listen_at_start()); -EACCES; ... */
int rpc_server_listen(struct rpc_server *s, const char *address, uint16_t default_port, mode_t mode);

/* Distributes the connections that s accepts round robin to these servers, s among them. Call before connections
 * arrive. Each must stay until s has stopped. */
void rpc_server_share(struct rpc_server *s, struct rpc_server *const *servers, unsigned count);

/* Serves a connected socket (owned from here on) as if it had been accepted. */
void rpc_server_adopt(struct rpc_server *s, int fd);

/* Returns the port of the first TCP listener, which ":0" leaves to the kernel; 0: none. */
uint16_t rpc_server_port(const struct rpc_server *s);

/* Stops accepting connections and requests. Requests in flight get their responses for up to grace_ms, and then the
 * connections close. stopped() runs on the loop after the last response. */
void rpc_server_stop(struct rpc_server *s, uint32_t grace_ms, void (*stopped)(void *arg), void *arg);

/* Frees the server, after stopped() has run. s may be NULL. */
struct rpc_server *rpc_server_free(struct rpc_server *s);

uint32_t rpc_server_connections(const struct rpc_server *s); /* an approximate count; any thread may call this */
uint32_t rpc_server_in_flight(const struct rpc_server *s);   /* an approximate count; any thread may call this */

/* Stops counting q towards its client's limit of requests in progress. Call this on the loop when q waits for a store
 * or for another client. At the limit the server stops reading the connection, and would miss the message that ends the
 * wait or renews the session. */
void rpc_request_park(struct rpc_request *q);

/* --- responding, on the loop; q is gone afterwards. error: 0 or a negative code. index: the log index that the
 * response depends on. --- */
void rpc_respond(struct rpc_request *q, int error, uint64_t index, const struct wire_desc *desc, const void *record);
void rpc_respond_body(struct rpc_request *q, int error, uint64_t index, const void *body, uint32_t n);
void rpc_respond_body_data(struct rpc_request *q, int error, uint64_t index, const void *body, uint32_t n,
                           const void *data, uint32_t data_n);
void rpc_respond_data(struct rpc_request *q, int error, uint64_t index, const struct wire_desc *desc,
                      const void *record, const struct iovec *data, unsigned count);
/* Responds with data that the caller lends. release runs when the data is no longer used, in every case. */
void rpc_respond_lent(struct rpc_request *q, uint64_t index, const struct wire_desc *desc, const void *record,
                      const void *data, uint32_t n, struct rpc_release *release);
void rpc_respond_file(struct rpc_request *q, uint64_t index, const struct wire_desc *desc, const void *record, int fd,
                      uint64_t offset, uint32_t n, struct rpc_release *release);

/* Responds with n descriptors, which are lent until release runs. A TCP peer gets the error -ENOTSUP instead. */
void rpc_respond_fds(struct rpc_request *q, uint64_t index, const struct wire_desc *desc, const void *record,
                     const int *fds, unsigned n, struct rpc_release *release);

/* --- peers --- */
struct rpc_conn *rpc_peer_conn(const struct rpc_peer *p);
uint8_t rpc_peer_role(const struct rpc_peer *p);
const struct auth_principal *rpc_peer_principal(const struct rpc_peer *p); /* valid from the callback hello() on */
/* Gets the credentials of a unix socket's peer. Errors: -ENOTSUP the peer uses TCP. */
int rpc_peer_credentials(const struct rpc_peer *p, struct net_credentials *ret);
void rpc_peer_set_user(struct rpc_peer *p, void *user);
void *rpc_peer_user(const struct rpc_peer *p);
