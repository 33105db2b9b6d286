/* SPDX-License-Identifier: Apache-2.0 */
/* Receives bytes from a connection's socket, and parses them into frames. */
#include <assert.h>

#include "auth/auth_tls.h"
#include "base/cleanup.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/log.h"
#include "rpc/rpc_buffer.h"
#include "rpc/rpc_conn_internal.h"

#define RECEIVE_MIN  4096            /* with less free space, the buffered bytes move to the front first */
#define MEMORY_PAUSE (5 * NS_PER_MS) /* the pause before retrying a buffer that the memory limit refused */

/* Moves the buffered bytes to the start of the buffer. */
static void move_to_front(struct rpc_conn *c)
{
    memmove(c->in, c->in + c->in_taken, c->in_filled - c->in_taken);
    c->in_filled -= c->in_taken;
    c->in_taken = 0;
}

/* Makes space for the frame that begins at in_taken and has `total` bytes, including those already buffered. Errors:
 * -EAGAIN no buffer of that size is available now. */
static int reserve_frame(struct rpc_conn *c, uint32_t total)
{
    if (c->in_taken + total <= c->in_capacity)
        return 0;
    if (total <= c->in_capacity) {
        move_to_front(c);
        return 0;
    }
    uint8_t *large = rpc_buffer_new(total);
    if (!large)
        return -EAGAIN;
    c->in_filled -= c->in_taken;
    memcpy(large, c->in + c->in_taken, c->in_filled);
    c->in = large;
    c->in_capacity = total;
    c->in_taken = 0;
    return 0;
}

/* After a large frame, returns to the connection's own buffer, which is empty. */
static void leave_large(struct rpc_conn *c)
{
    rpc_buffer_free(c->in);
    c->in = c->own;
    c->in_capacity = RECEIVE_BYTES;
    c->in_filled = c->in_taken = 0;
}

uint8_t *rpc_conn_take_buffer(struct rpc_conn *c)
{
    assert(c->parsing);
    if (c->in == c->own)
        return NULL;
    return take(c->in);
}

/* Passes a complete frame of `total` bytes to the handshake (the guard), or else to the connection's owner. */
static int deliver(struct rpc_conn *c, struct rpc_frame *f, uint32_t total)
{
    f->body = c->in + c->in_taken + FRAME_HEADER_SIZE;
    f->data = f->data ?: f->body + f->header.body_len;
    if (f->header.body_len && crc32c(0, f->body, f->header.body_len) != f->header.body_crc)
        return -CV_BAD_CHECKSUM;
    bool with_fds = f->header.flags & FRAME_FDS;
    if (with_fds) {
        if (!c->fd_set_count)
            return -CV_BAD_MESSAGE;
        f->fds = c->fd_sets[c->fd_first].fd;
        f->fd_count = c->fd_sets[c->fd_first].n;
    }
    c->in_taken += total;
    RPC_COUNT(c->limits.metrics, frames_in, 1);
    if (c->guarded)
        c->guard->frame(c->guard, f);
    else
        c->ops->frame(c, f, c->user);
    if (with_fds)
        conn_drop_fds(c);
    if (c->in != c->own)
        leave_large(c);
    return 1;
}

/* Returns the memory that receives the next bytes. */
static struct iovec free_space(const struct rpc_conn *c)
{
    const uint32_t space = c->in_capacity - c->in_filled, missing = c->sink.n - c->sink.filled;
    if (c->sink.p)
        return (struct iovec){c->sink.p + c->sink.filled, missing};
    return (struct iovec){c->in + c->in_filled, min(space, missing ?: c->expects_sink ? RECEIVE_MIN : space)};
}

static void note_received(struct rpc_conn *c, uint32_t n)
{
    *(c->sink.n ? &c->sink.filled : &c->in_filled) += n;
}

/* Asks the owner for memory that receives the frame's data directly, and returns whether it gave any. Runs when header
 * and body, `head` bytes together, are buffered. */
static bool open_sink(struct rpc_conn *c, const struct frame_header *header, uint32_t head)
{
    c->sink.p = c->ops->place(c, header, c->user, &c->sink.release);
    if (!c->sink.p)
        return false;
    c->sink.n = header->data_len;
    c->sink.filled = c->in_filled - c->in_taken - head;
    c->in_filled = c->in_taken + head;
    memcpy(c->sink.p, c->in + c->in_filled, c->sink.filled);
    move_to_front(c);
    return true;
}

static int close_sink(struct rpc_conn *c, struct rpc_frame *f, uint32_t head)
{
    f->data = c->sink.p;
    conn_release_sink(c);
    c->sink = (struct conn_sink){};
    c->expects_sink = true;
    if (f->data)
        return deliver(c, f, head);
    c->in_taken += head;
    return 1;
}

/* Parses and delivers one frame. Returns 1: taken; 0: more bytes are needed; or an error (-EAGAIN: no memory now). */
static int take_frame(struct rpc_conn *c)
{
    uint32_t held = c->in_filled - c->in_taken;
    if (held < FRAME_HEADER_SIZE)
        return reserve_frame(c, FRAME_HEADER_SIZE);
    struct rpc_frame f = {};
    int r = frame_decode(c->in + c->in_taken, &f.header);
    if (r < 0)
        return r;
    if (f.header.body_len > c->limits.body_max || f.header.data_len > c->limits.data_max)
        return -CV_FRAME_TOO_BIG;
    const uint32_t head = FRAME_HEADER_SIZE + f.header.body_len, total = head + f.header.data_len;
    if (c->sink.n)
        return c->sink.filled < c->sink.n ? 0 : close_sink(c, &f, head);
    c->expects_sink = false;
    if (total > c->in_capacity && head <= RECEIVE_MIN && !c->guarded && c->ops->place &&
        !(f.header.flags & FRAME_FDS)) {
        if (held < head)
            return reserve_frame(c, head);
        if (open_sink(c, &f.header, head))
            return 0;
    }
    return held < total ? reserve_frame(c, total) : deliver(c, &f, total);
}

static int shake_tls(struct rpc_conn *c)
{
    uint8_t binding[RPC_TLS_BINDING_SIZE];
    int r = rpc_tls_shake(c->tls);
    if (r == 1 && rpc_tls_binding(c->tls, binding) < 0)
        r = -CV_TLS_FAILED;
    c->secured = r == 1;
    if (c->secured)
        c->guard->secured(c->guard, binding);
    return r;
}

/* Decrypts received bytes. Returns 1 after progress, 0 if more must be received, or an error. */
static int decrypt(struct rpc_conn *c)
{
    bool reads = c->secured;
    const struct iovec to = free_space(c);
    int r = reads ? rpc_tls_read(c->tls, to.iov_base, (uint32_t)to.iov_len) : shake_tls(c);
    if (reads && r > 0)
        note_received(c, (uint32_t)r);
    if (r == -CV_TLS_FAILED)
        auth_tls_note_failure(c->peer, rpc_tls_why(c->tls));
    if (!c->sending && !c->closing && rpc_tls_unsent(c->tls))
        loop_at_iteration_end(c->loop, &c->flush);
    return min(r, 1);
}

void conn_parse(struct rpc_conn *c)
{
    int r = 1;
    assert(!c->receiving && !c->parsing);
    c->parsing = true; /* frame() may close the connection, but the buffer must outlive this loop */
    while (r == 1 && may_take(c))
        if ((r = take_frame(c)) == 0 && c->tls)
            r = decrypt(c);
    c->parsing = false;
    if (r == -EAGAIN) {
        RPC_COUNT(c->limits.metrics, memory_waits, 1);
        if (!c->closing)
            loop_timer_start(c->loop, &c->again, loop_now(c->loop) + MEMORY_PAUSE);
        return;
    }
    if (r < 0 && !c->closing) {
        log_warn(r, "closing the connection to %s", c->peer);
        RPC_COUNT(c->limits.metrics, connections_broken, 1);
        rpc_conn_close(c, r);
    }
    if (c->in_taken == c->in_filled)
        c->in_taken = c->in_filled = 0;
    if (c->closing)
        conn_end_when_quiet(c);
    else if (may_take(c))
        conn_start_receive(c);
}

/* Takes the descriptors that came with the received bytes. */
static int take_fds(struct rpc_conn *c)
{
    if (!c->message.msg_controllen)
        return 0;
    int fds[NET_FDS_MAX];
    int n = net_take_fds(&c->message, fds, NET_FDS_MAX);
    if (n == 0)
        return 0;
    if (c->fd_set_count == FD_SETS_MAX) {
        for (int i = 0; i < n; i++)
            close_fd(fds[i]);
        return -CV_BAD_MESSAGE;
    }
    struct fd_set_in *set = &c->fd_sets[(c->fd_first + c->fd_set_count++) % FD_SETS_MAX];
    set->n = n > 0 ? (unsigned)n : 0;
    memcpy(set->fd, fds, set->n * sizeof(int));
    return 0;
}

static void on_receive(struct io_op *op, int result)
{
    struct rpc_conn *c = container_of(op, struct rpc_conn, receive);
    c->receiving = false;
    if (!c->sink.p)
        conn_release_sink(c);
    if (result == -ECANCELED && !c->closing) /* rpc_conn_recall() has cancelled the receive */
        return conn_start_receive(c);
    if (result > 0 && c->fd_sets) {
        int r = take_fds(c);
        if (r < 0 && !c->closing)
            rpc_conn_close(c, log_warn(r, "%s sends descriptors nobody asked for", c->peer));
    }
    if (result > 0 && !c->closing) {
        if (c->tls)
            rpc_tls_received(c->tls, (uint32_t)result);
        else
            note_received(c, (uint32_t)result);
        RPC_COUNT(c->limits.metrics, receives, 1);
        RPC_COUNT(c->limits.metrics, bytes_in, (uint64_t)result);
        if (may_take(c))
            conn_parse(c);
        return;
    }
    if (!c->closing)
        rpc_conn_close(c, result == 0 ? -CV_CLOSED : result);
    conn_end_when_quiet(c);
}

void conn_start_receive(struct rpc_conn *c)
{
    if (c->in_taken && c->in_capacity - c->in_filled < RECEIVE_MIN)
        move_to_front(c);
    c->receiving = true;
    c->in_vector = c->tls ? rpc_tls_inbox(c->tls) : free_space(c);
    if (!c->fd_sets) {
        io_recv(c->loop, &c->receive, c->fd, c->in_vector.iov_base, c->in_vector.iov_len, on_receive);
        return;
    }
    c->message = (struct msghdr){.msg_iov = &c->in_vector, .msg_iovlen = 1};
    net_fd_prepare(&c->message, &c->in_control);
    io_recvmsg(c->loop, &c->receive, c->fd, &c->message, 0, on_receive);
}
