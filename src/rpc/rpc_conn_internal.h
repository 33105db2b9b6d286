/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Declares the private state of an RPC connection, which the files rpc_conn*.c share.
 *
 * The send queue is a list of segments: buffers of our own that small frames are appended to, lent memory, and ranges
 * of files. A flush gives the memory segments at the head of the queue to one sendmsg; a file segment is sent alone by
 * sendfile. A segment that is being sent is not appended to.
 *
 * Frames arrive in a buffer of the connection. A larger frame gets a separate buffer of its size, from where its bulk
 * is received without another copy, and which frame() may keep. Nothing may touch the buffer while a receive is in
 * flight:
 * frames are parsed only when none is.
 */
#pragma once

#include "base/clock.h"
#include "rpc/rpc_conn.h"
#include "rpc/rpc_tls.h"

#define RECEIVE_BYTES (64u << 10) /* the connection's receive buffer; larger frames get one of their own */
#define FD_SETS_MAX   8           /* sets of descriptors received whose frames have not come yet */
#define SEGMENT_BYTES (64u << 10) /* the size of a segment that collects small frames for one send */
#define SPARE_MAX     2           /* empty segments held for reuse */
#define VECTOR_MAX    64

enum segment_kind { SEGMENT_OWN, SEGMENT_LENT, SEGMENT_FILE };

struct segment {
    struct list link;
    enum segment_kind kind;
    bool full; /* the segment is being sent, so nothing is appended any more */
    uint32_t n, sent;
    struct rpc_release *release;
    unsigned fd_count; /* descriptors that go with the segment's first byte */
    int fds[NET_FDS_MAX];
    union {
        const uint8_t *lent;
        struct {
            int fd;
            uint64_t offset;
        };
    };
    uint32_t capacity;
    uint8_t bytes[]; /* the content of a SEGMENT_OWN */
};

struct fd_set_in {
    int fd[NET_FDS_MAX];
    unsigned n; /* 0: the descriptors did not arrive */
};

struct rpc_conn {
    struct loop *loop;
    int fd;
    bool is_unix;
    const struct rpc_conn_ops *ops;
    void *user;
    struct rpc_conn_limits limits;

    uint8_t *own; /* the connection's receive buffer, of RECEIVE_BYTES */
    uint8_t
        *in; /* The buffer in use: `own`, or that of one large frame. [taken, filled) is received but not yet parsed. */
    uint32_t in_capacity, in_filled, in_taken;
    struct io_op receive;
    bool receiving, parsing;
    bool congested_in;       /* no frames are delivered, because the send queue is too long */
    bool held;               /* rpc_conn_pause() has stopped the delivery of frames */
    struct loop_timer again; /* retries the allocation of a buffer */

    /* Receives the data of the current frame directly into the memory that ops->place() has returned. The connection's
     * buffer then holds only the frame's header and body. */
    struct conn_sink {
        uint8_t *p;         /* NULL: rpc_conn_recall() took the memory back, so the rest is dropped */
        uint32_t n, filled; /* n is 0 if no frame is being received in place */
        struct rpc_release *release;
    } sink;
    /* The last frame's data was received directly into the caller's memory (`sink`). So read few bytes ahead, or the
     * next frame's data would need a copy. */
    bool expects_sink;

    struct fd_set_in *fd_sets; /* received descriptors: a queue of FD_SETS_MAX sets, only with receive_fds */
    unsigned fd_first, fd_set_count;
    struct msghdr message;
    struct iovec in_vector;
    union net_control in_control, out_control;

    struct list queue;    /* segments to send */
    struct list recalled; /* segments that rpc_conn_recall() has replaced, but the send in flight may still read */
    uint64_t queued;      /* the bytes in the send queue */
    uint64_t *sum;        /* a total of queued bytes that several connections share; may be NULL */
    struct segment *spare[SPARE_MAX];
    unsigned spare_count;
    struct loop_hook flush;
    struct io_op send;
    struct iovec vector[VECTOR_MAX];
    bool sending, congested;

    struct rpc_guard *guard;
    bool guarded;
    struct rpc_tls *tls;
    bool secured;     /* the TLS handshake is done */
    bool clear_queue; /* the queue still holds bytes from before TLS, which go unencrypted */
    uint8_t *staging; /* a buffer of ENCRYPT_BYTES, into which files are read for encryption */

    bool closing, finishing;
    int reason;
    struct loop_job end;
    char peer[NET_TEXT_MAX];
};

static inline void conn_set_queued(struct rpc_conn *c, uint64_t bytes)
{
    if (c->sum)
        *c->sum += bytes - c->queued;
    c->queued = bytes;
}

static inline bool has_output(const struct rpc_conn *c)
{
    return !list_empty(&c->queue) || (c->tls && rpc_tls_unsent(c->tls));
}

static inline bool may_take(const struct rpc_conn *c)
{
    return !c->closing && !c->finishing && !c->congested_in && !c->held;
}

/* Defined in rpc_conn_end.c. */
void conn_drop_segment(struct rpc_conn *c, struct segment *s);
/* Drops the oldest set of received descriptors, and closes those that nobody took. */
void conn_drop_fds(struct rpc_conn *c);
void conn_release_sink(struct rpc_conn *c);
void conn_drop_recalled(struct rpc_conn *c);
void conn_end_when_quiet(struct rpc_conn *c);

/* Defined in rpc_conn_receive.c. */
void conn_parse(struct rpc_conn *c);
void conn_start_receive(struct rpc_conn *c);

/* Defined in rpc_conn_send.c. */
void conn_start_send(struct rpc_conn *c);
