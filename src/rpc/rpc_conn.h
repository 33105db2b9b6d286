/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One connection that carries frames (wire/frame.h) in both directions, on one loop. It knows nothing of requests:
 * rpc_server.h and rpc_client.h are built on it, and the link between master and journal uses it alone.
 *
 *      sending     rpc_conn_send() appends to the queue; at the end of the iteration everything queued goes out with
 *                  one system call. File content goes by sendfile, memory that is lent by reference. With TLS both are
 *                  copied as they are encrypted.
 *      receiving   frames are parsed in the receive buffer and given to frame() one after the other; header checksum,
 *                  sizes and body checksum have been checked. Anything wrong closes the connection.
 *      bounds      a peer may stop reading. When send_high bytes wait for it, the responding end (hold_when_congested)
 *                  stops receiving until half of them are gone, so it takes no further requests. Only one end may do
 *                  so, otherwise both could wait for each other. At send_max bytes the connection is closed.
 *
 * Owner: the loop; every function runs on it. Data that is sent carries its own checksum, described by its message.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/uio.h>

#include "base/text.h"
#include "io/loop.h"
#include "io/net.h"
#include "rpc/rpc_metrics.h"
#include "wire/frame.h"
#include "wire/message.h"

struct rpc_conn;
struct rpc_release;

/* A received frame. body and data borrow from the receive buffer, and are gone when frame() returns, unless it calls
 * rpc_conn_take_buffer(). With FRAME_FDS, file descriptors came along: keep those of interest with take_fd(), and the
 * others are closed afterwards. If none came despite the flag, this process has too many open files. */
struct rpc_frame {
    struct frame_header header;
    const uint8_t *body, *data;
    int *fds;
    unsigned fd_count;
};

struct rpc_conn_ops {
    /* Receives one frame. It may send, and may close the connection, after which no further frame comes. */
    void (*frame)(struct rpc_conn *c, const struct rpc_frame *f, void *user);

    /* Runs once, after rpc_conn_close() or because of an error (reason: -CV_CLOSED the peer ended it; -errno;
     * -CV_BAD_MESSAGE, -CV_BAD_CHECKSUM, -CV_FRAME_TOO_BIG the peer is broken; -CV_BUSY it did not read). Nothing is
     * in flight any more; the connection frees itself when this returns. */
    void (*closed)(struct rpc_conn *c, int reason, void *user);

    /* Reports that the send queue fell below send_high / 2 again after rpc_conn_congested() was true. May be NULL. */
    void (*drained)(struct rpc_conn *c, void *user);

    /* Called before the data of a large frame arrives. Returns the memory that receives the data, or NULL for a buffer
     * of the connection. The connection uses that memory until it calls the release callback *ret, which it does before
     * frame(). May be NULL. */
    uint8_t *(*place)(struct rpc_conn *c, const struct frame_header *header, void *user, struct rpc_release **ret);
};

struct rpc_conn_limits {
    uint32_t send_high; /* the queued bytes from which the connection is congested; 0: 4 MiB */
    uint32_t send_max;  /* the queued bytes at which the connection is closed; 0: 64 MiB */
    uint32_t body_max;  /* largest body accepted; 0: FRAME_BODY_MAX */
    uint32_t data_max;  /* largest data part accepted; 0: FRAME_DATA_MAX */
    bool hold_when_congested;
    bool receive_fds;            /* unix sockets: take descriptors that come along */
    struct rpc_metrics *metrics; /* the counters of the loop's thread; NULL: none */
};

/* Takes ownership of a connected socket, also on error, and starts receiving. limits may be NULL. Errors: -ENOMEM. */
int rpc_conn_new(struct loop *loop, int fd, const struct rpc_conn_ops *ops, void *user,
                 const struct rpc_conn_limits *limits, struct rpc_conn **ret);

/* Sets the largest accepted frames (0: the defaults above). Servers accept only small frames before HELLO. */
void rpc_conn_set_max(struct rpc_conn *c, uint32_t body_max, uint32_t data_max);

/* Call it from frame() to keep the body and data of this frame. Returns the buffer, which the caller later passes to
 * rpc_buffer_free(). Returns NULL if the frame is too small for its own buffer, and must be copied. */
uint8_t *rpc_conn_take_buffer(struct rpc_conn *c);

/* Stops calling frame() until rpc_conn_resume(), so the full socket holds the peer back. Buffered frames are delivered
 * at the end of the iteration in which rpc_conn_resume() is called. */
void rpc_conn_pause(struct rpc_conn *c);
void rpc_conn_resume(struct rpc_conn *c);

/* Closes the connection and drops its queue. closed() runs later. Further calls do nothing. */
void rpc_conn_close(struct rpc_conn *c, int reason);

/* As rpc_conn_close(), but after the queue has been sent. No further frame comes. */
void rpc_conn_finish(struct rpc_conn *c, int reason);

bool rpc_conn_is_open(const struct rpc_conn *c);

/* Passes the connection to another owner, after a greeting that says what the connection is for. */
void rpc_conn_set_ops(struct rpc_conn *c, const struct rpc_conn_ops *ops, void *user);

/* A guard intercepts the first frames of a connection, before the owner gets any. The handshake is one
 * (rpc_handshake.h). */
struct rpc_guard {
    void (*frame)(struct rpc_guard *g, const struct rpc_frame *f);
    /* Called after the TLS handshake, with the channel binding (rpc_tls_binding()). */
    void (*secured)(struct rpc_guard *g, const uint8_t *binding);
    void (*end)(struct rpc_guard *g, int reason); /* runs after the owner's closed() */
};

/* Installs a guard. It gets all frames until its frame() hands one to the owner with rpc_conn_pass(). */
void rpc_conn_set_guard(struct rpc_conn *c, struct rpc_guard *g);
struct rpc_guard *rpc_conn_guard(const struct rpc_conn *c);
void rpc_conn_pass(struct rpc_conn *c, const struct rpc_frame *f);

struct ssl_st;
/* Starts TLS. Call it from the guard's frame(), or after that has paused the connection. What is queued already is sent
 * in clear, and everything after it is encrypted. Nothing may be sent until secured(). Takes ownership of the session.
 * Errors: -CV_BAD_MESSAGE the other end has sent further bytes in clear; -ENOMEM. */
int rpc_conn_start_tls(struct rpc_conn *c, struct ssl_st *session);

/* Returns the peer as text: its address, or for unix sockets "unix:pid". */
const char *rpc_conn_peer(const struct rpc_conn *c);

/* Returns the local address, or the peer's. All zero: unknown. */
struct net_address rpc_conn_address(const struct rpc_conn *c, bool of_peer);
bool rpc_conn_has_tls(const struct rpc_conn *c);

/* Returns the credentials of a unix socket's peer. Errors: -ENOTSUP. */
int rpc_conn_credentials(const struct rpc_conn *c, struct net_credentials *ret);
/* Gets the supplementary groups of a unix socket's peer, and returns how many. Errors: those of net_groups(). */
int rpc_conn_groups(const struct rpc_conn *c, gid_t *groups, unsigned limit);

/* Returns the bytes that were received and not yet given to frame(). */
uint32_t rpc_conn_unread(const struct rpc_conn *c);

/* Return the bytes that are queued and not sent, and whether they have reached send_high. */
uint64_t rpc_conn_queued(const struct rpc_conn *c);
bool rpc_conn_congested(const struct rpc_conn *c);
/* From now on, the connection's queued bytes count in *sum, which other connections may share. NULL stops that. */
void rpc_conn_count_queued(struct rpc_conn *c, uint64_t *sum);

/* --- sending: all return 0, or -CV_CLOSED, -CV_BUSY (send_max), -ENOMEM, -CV_FRAME_TOO_BIG, and then nothing is
 * queued. header: type, flags, request_id, aux, incarnation, index; the rest is filled in. --- */

/* Queues a message. If desc and record are NULL, it has no body. */
int rpc_conn_send(struct rpc_conn *c, const struct frame_header *header, const struct wire_desc *desc,
                  const void *record);

/* Queues a message whose body is already encoded. */
int rpc_conn_send_body(struct rpc_conn *c, const struct frame_header *header, const void *body, uint32_t n);

/* Queues a message with an encoded body and data. Both are copied. */
int rpc_conn_send_body_data(struct rpc_conn *c, const struct frame_header *header, const void *body, uint32_t n,
                            const void *data, uint32_t data_n);

/* Queues a message whose data is copied from `count` iovecs. */
int rpc_conn_send_data(struct rpc_conn *c, const struct frame_header *header, const struct wire_desc *desc,
                       const void *record, const struct iovec *data, unsigned count);

/* A callback that returns memory or a file which the caller has lent to the connection for a send. It runs once, on the
 * loop, even if the connection closes before the data is sent. It does not run if the send function returned an
 * error. */
struct rpc_release {
    void (*run)(struct rpc_release *release);
    bool or_zeros; /* for a file: send zeros for unreadable bytes. Only for receivers that verify a checksum */
};

/* Queues a message with n bytes of data, without a copy. The data must stay valid until release runs. */
int rpc_conn_send_lent(struct rpc_conn *c, const struct frame_header *header, const struct wire_desc *desc,
                       const void *record, const void *data, uint32_t n, struct rpc_release *release);

/* Like rpc_conn_send_lent(), with a body that is already encoded. */
int rpc_conn_send_body_lent(struct rpc_conn *c, const struct frame_header *header, const void *body, uint32_t body_n,
                            const void *data, uint32_t n, struct rpc_release *release);

/* Takes back memory that was lent to the connection, without waiting for a slow peer. A frame that is being sent
 * continues from a copy; one that is being received is dropped. release runs inside this call, or when the kernel no
 * longer uses the memory. arrived: the peer has responded, so the kernel no longer needs the memory. */
void rpc_conn_recall(struct rpc_conn *c, struct rpc_release *release, bool arrived);

/* Queues a message whose data is n bytes of a file from `offset`, sent by sendfile. If the file turns out shorter or
 * unreadable, the connection closes, unless release->or_zeros is set. release may close the file. */
int rpc_conn_send_file(struct rpc_conn *c, const struct frame_header *header, const struct wire_desc *desc,
                       const void *record, int fd, uint64_t offset, uint32_t n, struct rpc_release *release);

/* On a unix socket, queues a message with n descriptors (at most NET_FDS_MAX) lent until release runs (it may close
 * them); FRAME_FDS is set. Errors: -ENOTSUP not a unix socket. */
int rpc_conn_send_fds(struct rpc_conn *c, const struct frame_header *header, const struct wire_desc *desc,
                      const void *record, const int *fds, unsigned n, struct rpc_release *release);
