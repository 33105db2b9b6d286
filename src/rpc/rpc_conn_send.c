/* SPDX-License-Identifier: Apache-2.0 */
/* Sends the queue of a connection to its socket. */
#include <pthread.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "base/log.h"
#include "rpc/rpc_conn_internal.h"

#define ENCRYPT_BYTES (256u << 10) /* the most bytes that are encrypted for one send */

/* Ends the congestion if enough bytes have left the queue. */
static void after_sent(struct rpc_conn *c)
{
    if (!c->congested || c->queued > c->limits.send_high / 2)
        return;
    c->congested = c->congested_in = false;
    if (may_take(c) && !c->receiving && !loop_timer_running(&c->again))
        conn_parse(c);
    if (c->ops->drained && !c->closing)
        c->ops->drained(c, c->user);
}

static int zeros = -1; /* a memfd of zeros */

static void make_zeros(void)
{
    zeros = memfd_create("zeros", MFD_CLOEXEC);
    if (zeros >= 0 && ftruncate(zeros, FRAME_DATA_MAX) < 0)
        zeros = close_fd(zeros);
}

/* Sends zeros in place of the rest of a file that has become unreadable or shorter in the middle of a message. That
 * completes the message, so the connection and its other messages survive. Returns false unless or_zeros allows it. */
static bool continue_with_zeros(struct rpc_conn *c)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    struct segment *s = list_entry(c->queue.next, struct segment, link);
    if (s->kind != SEGMENT_FILE || !s->release || !s->release->or_zeros || s->fd == zeros)
        return false;
    pthread_once(&once, make_zeros);
    s->fd = zeros;
    s->offset = 0;
    return zeros >= 0;
}

/* Removes so many bytes from the head of the queue. */
static void dequeue(struct rpc_conn *c, uint64_t left)
{
    conn_set_queued(c, c->queued - left);
    while (!list_empty(&c->queue)) {
        struct segment *s = list_entry(c->queue.next, struct segment, link);
        uint32_t n = (uint32_t)min(left, (uint64_t)(s->n - s->sent));
        if (n)
            s->fd_count = 0; /* the descriptors went with the first byte */
        s->sent += n;
        left -= n;
        if (s->sent < s->n)
            break;
        conn_drop_segment(c, s); /* this also drops lent segments of length 0 */
    }
}

static bool encrypts(const struct rpc_conn *c)
{
    return c->tls && !c->clear_queue;
}

/* Handles the end of a send, or of the read of a file for one. Returns true if bytes were transferred and the
 * connection stays open. */
static bool check_transfer(struct rpc_conn *c, int result, bool of_queue)
{
    c->sending = false;
    if (of_queue && (result == 0 || result == -EIO) && !c->closing && continue_with_zeros(c)) {
        conn_start_send(c);
        return false;
    }
    if (result <= 0 && !c->closing) /* 0: the file is shorter than the frame's header says */
        rpc_conn_close(c, result == 0 ? -EIO : result == -EPIPE || result == -ECONNRESET ? -CV_CLOSED : result);
    conn_end_when_quiet(c);
    return !c->closing;
}

static void on_sent(struct io_op *op, int result)
{
    struct rpc_conn *c = container_of(op, struct rpc_conn, send);
    conn_drop_recalled(c);
    if (result == -ECANCELED && !c->closing) /* rpc_conn_recall() has cancelled the send */
        return conn_start_send(c);
    if (!check_transfer(c, result, !encrypts(c)))
        return;
    RPC_COUNT(c->limits.metrics, sends, 1);
    RPC_COUNT(c->limits.metrics, bytes_out, (uint64_t)result);
    if (encrypts(c))
        rpc_tls_sent(c->tls, (uint32_t)result);
    else
        dequeue(c, (uint64_t)result);
    c->clear_queue &= !list_empty(&c->queue);
    if (has_output(c))
        conn_start_send(c);
    else if (c->finishing)
        rpc_conn_close(c, c->reason);
    after_sent(c);
}

/* Encrypts the bytes at the head of the queue, which p points to. */
static void encrypt_head(struct rpc_conn *c, const uint8_t *p, uint32_t n)
{
    int r = rpc_tls_write(c->tls, p, n);
    if (r < 0)
        rpc_conn_close(c, log_warn(r, "TLS with %s: %s", c->peer, rpc_tls_why(c->tls)));
    else
        dequeue(c, n);
}

static void on_staged(struct io_op *op, int result)
{
    struct rpc_conn *c = container_of(op, struct rpc_conn, send);
    if (!check_transfer(c, result, true))
        return;
    encrypt_head(c, c->staging, (uint32_t)result);
    conn_start_send(c);
}

static void send_encrypted(struct rpc_conn *c)
{
    while (!c->closing && !list_empty(&c->queue) && rpc_tls_unsent(c->tls) < ENCRYPT_BYTES) {
        const struct segment *s = list_entry(c->queue.next, struct segment, link);
        uint32_t n = min(s->n - s->sent, ENCRYPT_BYTES);
        if (s->kind != SEGMENT_FILE || !n)
            encrypt_head(c, (s->kind == SEGMENT_LENT ? s->lent : s->bytes) + s->sent, n);
        else if (c->staging || (c->staging = malloc(ENCRYPT_BYTES)))
            return io_read(c->loop, &c->send, s->fd, c->staging, n, s->offset + s->sent, on_staged);
        else
            rpc_conn_close(c, -ENOMEM);
    }
    const struct iovec out = rpc_tls_outbox(c->tls);
    c->sending = !c->closing && out.iov_len;
    if (c->sending)
        io_send(c->loop, &c->send, c->fd, out.iov_base, out.iov_len, on_sent);
    else if (c->finishing)
        rpc_conn_close(c, c->reason);
    conn_end_when_quiet(c);
}

void conn_start_send(struct rpc_conn *c)
{
    c->sending = true;
    if (encrypts(c))
        return send_encrypted(c);
    struct segment *head = list_entry(c->queue.next, struct segment, link);
    if (head->kind == SEGMENT_FILE) {
        io_sendfile(c->loop, &c->send, c->fd, head->fd, head->offset + head->sent, head->n - head->sent, on_sent);
        return;
    }
    struct msghdr message = {.msg_iov = c->vector};
    int flags = 0;
    list_for_each (e, &c->queue) {
        struct segment *s = list_entry(e, struct segment, link);
        if (s->kind == SEGMENT_FILE)
            flags = MSG_MORE; /* the header shares a packet with the beginning of the file */
        if (s->kind == SEGMENT_FILE || message.msg_iovlen == VECTOR_MAX || (s->fd_count && message.msg_iovlen))
            break;
        if (s->fd_count)
            net_put_fds(&message, &c->out_control, s->fds, s->fd_count);
        const uint8_t *p = s->kind == SEGMENT_OWN ? s->bytes : s->lent;
        c->vector[message.msg_iovlen++] = (struct iovec){(void *)(uintptr_t)(p + s->sent), s->n - s->sent};
        s->full = true;
    }
    if (message.msg_iovlen == 1 && !message.msg_control && !flags)
        io_send(c->loop, &c->send, c->fd, c->vector[0].iov_base, c->vector[0].iov_len, on_sent);
    else
        io_sendmsg(c->loop, &c->send, c->fd, &message, flags, on_sent);
}
