/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The send queue is a list of segments: buffers of our own that small frames are appended to, lent memory, and ranges of
 * files. A flush gives the memory segments at the head of the queue to one sendmsg; a file segment is sent alone by
 * sendfile. A segment that is being sent is not appended to.
 *
 * Frames arrive in a buffer of the connection; one that is larger gets a buffer of its own size, from where its bulk is
 * received without another copy, and which frame() may keep. Nothing may touch the buffer while a receive is in flight:
 * frames are parsed only when none is.
 */
#include "rpc/rpc_conn.h"

#include <assert.h>
#include <pthread.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/bound.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/log.h"
#include "rpc/rpc_buffer.h"
#include "rpc/rpc_tls.h"

#define RECEIVE_BYTES (64u << 10)     /* the connection's receive buffer; larger frames get one of their own */
#define RECEIVE_MIN   4096            /* receive no fewer bytes when moving what is there lets more fit */
#define MEMORY_PAUSE  (5 * NS_PER_MS) /* before asking again for a buffer that the limit refused */
#define FD_SETS_MAX   8               /* sets of descriptors received whose frames have not come yet */
#define KEEPALIVE_S   20
#define SEGMENT_BYTES (64u << 10) /* of small frames that are sent together */
#define SPARE_MAX     2           /* empty segments held for reuse */
#define VECTOR_MAX    64
#define ENCRYPT_BYTES (256u << 10) /* for one send */

enum segment_kind { SEGMENT_OWN, SEGMENT_LENT, SEGMENT_FILE };

struct segment {
    struct list link;
    enum segment_kind kind;
    bool full; /* is being sent: nothing is appended any more */
    uint32_t n, sent;
    struct rpc_release *release;
    unsigned fd_count; /* descriptors that go with its first byte */
    int fds[NET_FDS_MAX];
    union {
        const uint8_t *lent;
        struct {
            int fd;
            uint64_t offset;
        };
    };
    uint32_t capacity;
    uint8_t bytes[]; /* SEGMENT_OWN */
};

struct fd_set_in {
    int fd[NET_FDS_MAX];
    unsigned n; /* 0: they were lost on the way */
};

struct rpc_conn {
    struct loop *loop;
    int fd;
    bool is_unix;
    const struct rpc_conn_ops *ops;
    void *user;
    struct rpc_conn_limits limits;

    uint8_t *own; /* RECEIVE_BYTES */
    uint8_t
        *in; /* own, or the buffer of one large frame that begins at 0; received and not yet taken: [taken, filled) */
    uint32_t in_capacity, in_filled, in_taken;
    struct io_op receive;
    bool receiving, parsing;
    bool congested_in;       /* the send queue is too long: no frames are taken */
    bool held;               /* rpc_conn_pause() */
    struct loop_timer again; /* for a buffer */

    struct fd_set_in *fd_sets; /* FD_SETS_MAX, with receive_fds: [first, first + count) */
    unsigned fd_first, fd_set_count;
    struct msghdr message;
    struct iovec in_vector;
    union net_control in_control, out_control;

    struct list queue; /* segments to send */
    uint64_t queued;   /* bytes of them */
    struct segment *spare[SPARE_MAX];
    unsigned spare_count;
    struct loop_hook flush;
    struct io_op send;
    struct iovec vector[VECTOR_MAX];
    bool sending, congested;

    struct rpc_guard *guard;
    bool guarded;
    struct rpc_tls *tls;
    bool secured;     /* its handshake is done */
    bool clear_queue; /* what is queued is from before TLS */
    uint8_t *staging; /* ENCRYPT_BYTES, for the content of files */

    bool closing, finishing;
    int reason;
    struct loop_job end;
    char peer[NET_TEXT_MAX];
};

static void parse(struct rpc_conn *c);
static void start_receive(struct rpc_conn *c);
static void start_send(struct rpc_conn *c);

/* ---- life -------------------------------------------------------------------------------------------------------- */

static bool has_output(const struct rpc_conn *c)
{
    return !list_empty(&c->queue) || (c->tls && rpc_tls_unsent(c->tls));
}

static void segment_drop(struct rpc_conn *c, struct segment *s)
{
    list_remove(&s->link);
    if (s->release)
        s->release->run(s->release);
    if (s->kind == SEGMENT_OWN && s->capacity == SEGMENT_BYTES && c->spare_count < bound(rpc_segments) && !c->closing)
        c->spare[c->spare_count++] = s;
    else
        free(s);
}

/* The first set of descriptors is done with: close what nobody took. */
static void fd_set_drop(struct rpc_conn *c)
{
    struct fd_set_in *set = &c->fd_sets[c->fd_first];
    for (unsigned i = 0; i < set->n; i++)
        close_fd(set->fd[i]);
    c->fd_first = (c->fd_first + 1) % FD_SETS_MAX;
    c->fd_set_count--;
}

static void free_conn(struct loop_job *job)
{
    struct rpc_conn *c = container_of(job, struct rpc_conn, end);
    list_for_each_safe (e, &c->queue)
        segment_drop(c, list_entry(e, struct segment, link));
    c->fd = loop_close(c->loop, c->fd);
    c->ops->closed(c, c->reason, c->user);
    if (c->guard)
        c->guard->end(c->guard, c->reason);
    rpc_tls_free(c->tls);
    free(c->staging);
    while (c->spare_count)
        free(c->spare[--c->spare_count]);
    if (c->in != c->own)
        rpc_buffer_free(c->in);
    free(c->own);
    while (c->fd_set_count)
        fd_set_drop(c);
    free(c->fd_sets);
    free(c);
}

static void end_when_quiet(struct rpc_conn *c)
{
    if (c->closing && !c->receiving && !c->sending && !c->parsing && !c->end.run) {
        c->end.run = free_conn;
        loop_post(c->loop, &c->end);
    }
}

void rpc_conn_close(struct rpc_conn *c, int reason)
{
    assert_on_loop(c->loop);
    if (c->closing)
        return;
    c->closing = true;
    c->reason = reason;
    loop_hook_cancel(c->loop, &c->flush);
    loop_timer_stop(c->loop, &c->again);
    if (c->receiving)
        io_cancel(&c->receive);
    if (c->sending)
        io_cancel(&c->send);
    end_when_quiet(c);
}

void rpc_conn_finish(struct rpc_conn *c, int reason)
{
    assert_on_loop(c->loop);
    if (c->closing || c->finishing)
        return;
    c->finishing = true;
    c->reason = reason;
    if (!has_output(c) && !c->sending)
        rpc_conn_close(c, reason);
}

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

static bool may_take(const struct rpc_conn *c)
{
    return !c->closing && !c->finishing && !c->congested_in && !c->held;
}

/* The end of a turn: frames that were held back, then everything queued. */
static void on_flush(struct loop_hook *hook)
{
    struct rpc_conn *c = container_of(hook, struct rpc_conn, flush);
    if (may_take(c) && !c->receiving && !loop_timer_running(&c->again))
        parse(c);
    if (!c->sending && !c->closing && has_output(c))
        start_send(c);
}

static void on_again(struct loop_timer *timer)
{
    struct rpc_conn *c = container_of(timer, struct rpc_conn, again);
    if (may_take(c) && !c->receiving)
        parse(c);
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
    loop_hook_init(&c->flush, on_flush);
    loop_timer_init(&c->again, on_again);
    describe_peer(c, &who);
    RPC_COUNT(c->limits.metrics, connections_opened, 1);
    if (!is_unix)
        net_keepalive(fd, KEEPALIVE_S); /* without it: a peer that lost power is never missed */
    start_receive(c);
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
        loop_at_turn_end(c->loop, &c->flush);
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
    assert(c->parsing && c->guarded && !c->tls && !c->is_unix);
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

uint64_t rpc_conn_queued(const struct rpc_conn *c)
{
    return c->queued;
}

bool rpc_conn_congested(const struct rpc_conn *c)
{
    return c->congested;
}

/* ---- receiving ----------------------------------------------------------------------------------------------------- */

/* Make what is held begin at 0. */
static void move_to_front(struct rpc_conn *c)
{
    memmove(c->in, c->in + c->in_taken, c->in_filled - c->in_taken);
    c->in_filled -= c->in_taken;
    c->in_taken = 0;
}

/* Reserve the buffer for the frame that begins at in_taken and needs total bytes; what is held is part of it.
 * Errors: -EAGAIN no buffer of that size now. */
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

/* The frame in the large buffer was handled: back to our own, which is empty. */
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

/* Hand over a complete frame of total bytes. */
static int deliver(struct rpc_conn *c, struct rpc_frame *f, uint32_t total)
{
    f->body = c->in + c->in_taken + FRAME_HEADER_SIZE;
    f->data = f->body + f->header.body_len;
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
        fd_set_drop(c);
    if (c->in != c->own)
        leave_large(c);
    return 1;
}

/* Take one frame. Returns 1: taken; 0: more bytes are needed; or an error (-EAGAIN: no memory now). */
static int take_frame(struct rpc_conn *c)
{
    uint32_t held = c->in_filled - c->in_taken;
    if (held < FRAME_HEADER_SIZE)
        return reserve_frame(c, FRAME_HEADER_SIZE);
    struct rpc_frame f = {0};
    int r = frame_decode(c->in + c->in_taken, &f.header);
    if (r < 0)
        return r;
    if (f.header.body_len > c->limits.body_max || f.header.data_len > c->limits.data_max)
        return -CV_FRAME_TOO_BIG;
    uint32_t total = FRAME_HEADER_SIZE + f.header.body_len + f.header.data_len;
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

/* Bring bytes of frames out of TLS. Returns 1: it got on; 0: more must be received; or an error. */
static int decrypt(struct rpc_conn *c)
{
    bool reads = c->secured;
    int r = reads ? rpc_tls_read(c->tls, c->in + c->in_filled, c->in_capacity - c->in_filled) : shake_tls(c);
    if (reads && r > 0)
        c->in_filled += (uint32_t)r;
    if (r == -CV_TLS_FAILED)
        log_warn(0, "TLS with %s: %s", c->peer, rpc_tls_why(c->tls));
    if (!c->sending && !c->closing && rpc_tls_unsent(c->tls))
        loop_at_turn_end(c->loop, &c->flush);
    return min(r, 1);
}

static void parse(struct rpc_conn *c)
{
    int r = 1;
    assert(!c->receiving && !c->parsing);
    c->parsing = true; /* frame() may close: the buffer must stay until we are out */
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
        end_when_quiet(c);
    else if (may_take(c))
        start_receive(c);
}

/* Descriptors that came with what was received. */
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
    if (result > 0 && c->fd_sets) {
        int r = take_fds(c);
        if (r < 0 && !c->closing)
            rpc_conn_close(c, log_warn(r, "%s sends descriptors nobody asked for", c->peer));
    }
    if (result > 0 && !c->closing) {
        if (c->tls)
            rpc_tls_received(c->tls, (uint32_t)result);
        else
            c->in_filled += (uint32_t)result;
        RPC_COUNT(c->limits.metrics, receives, 1);
        RPC_COUNT(c->limits.metrics, bytes_in, (uint64_t)result);
        if (may_take(c))
            parse(c);
        return;
    }
    if (!c->closing)
        rpc_conn_close(c, result == 0 ? -CV_CLOSED : result);
    end_when_quiet(c);
}

static void start_receive(struct rpc_conn *c)
{
    if (c->in_taken && c->in_capacity - c->in_filled < RECEIVE_MIN)
        move_to_front(c);
    c->receiving = true;
    c->in_vector = c->tls ? rpc_tls_inbox(c->tls) : (struct iovec){c->in + c->in_filled, c->in_capacity - c->in_filled};
    if (!c->fd_sets) {
        io_recv(c->loop, &c->receive, c->fd, c->in_vector.iov_base, c->in_vector.iov_len, on_receive);
        return;
    }
    c->message = (struct msghdr){.msg_iov = &c->in_vector, .msg_iovlen = 1};
    net_fd_prepare(&c->message, &c->in_control);
    io_recvmsg(c->loop, &c->receive, c->fd, &c->message, 0, on_receive);
}

/* ---- sending --------------------------------------------------------------------------------------------------------- */

/* Bytes left the queue: somebody may be waiting for that. */
static void after_sent(struct rpc_conn *c)
{
    if (!c->congested || c->queued > c->limits.send_high / 2)
        return;
    c->congested = c->congested_in = false;
    if (may_take(c) && !c->receiving && !loop_timer_running(&c->again))
        parse(c);
    if (c->ops->drained && !c->closing)
        c->ops->drained(c, c->user);
}

static int zeros = -1; /* a file of them */

static void make_zeros(void)
{
    zeros = memfd_create("zeros", MFD_CLOEXEC);
    if (zeros >= 0 && ftruncate(zeros, FRAME_DATA_MAX) < 0)
        zeros = close_fd(zeros);
}

/* A disk failed, or a file was cut, in the middle of a message: the other messages of the connection are not to suffer. */
static bool go_on_with_zeros(struct rpc_conn *c)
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

/* So many bytes leave the head of the queue. */
static void dequeue(struct rpc_conn *c, uint64_t left)
{
    c->queued -= left;
    while (!list_empty(&c->queue)) {
        struct segment *s = list_entry(c->queue.next, struct segment, link);
        uint32_t n = (uint32_t)min(left, (uint64_t)(s->n - s->sent));
        if (n)
            s->fd_count = 0; /* they went with the first byte */
        s->sent += n;
        left -= n;
        if (s->sent < s->n)
            break;
        segment_drop(c, s); /* also lent ones of no bytes */
    }
}

static bool encrypts(const struct rpc_conn *c)
{
    return c->tls && !c->clear_queue;
}

/* A send, or the read of a file for one, has ended. Returns whether it has moved bytes, and the connection goes on. */
static bool has_moved(struct rpc_conn *c, int result, bool of_queue)
{
    c->sending = false;
    if (of_queue && (result == 0 || result == -EIO) && !c->closing && go_on_with_zeros(c)) {
        start_send(c);
        return false;
    }
    if (result <= 0 && !c->closing) /* 0: a file shorter than promised */
        rpc_conn_close(c, result == 0 ? -EIO : result == -EPIPE || result == -ECONNRESET ? -CV_CLOSED : result);
    end_when_quiet(c);
    return !c->closing;
}

static void on_sent(struct io_op *op, int result)
{
    struct rpc_conn *c = container_of(op, struct rpc_conn, send);
    if (!has_moved(c, result, !encrypts(c)))
        return;
    RPC_COUNT(c->limits.metrics, sends, 1);
    RPC_COUNT(c->limits.metrics, bytes_out, (uint64_t)result);
    if (encrypts(c))
        rpc_tls_sent(c->tls, (uint32_t)result);
    else
        dequeue(c, (uint64_t)result);
    c->clear_queue &= !list_empty(&c->queue);
    if (has_output(c))
        start_send(c);
    else if (c->finishing)
        rpc_conn_close(c, c->reason);
    after_sent(c);
}

/* These are the bytes at the head of the queue. */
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
    if (!has_moved(c, result, true))
        return;
    encrypt_head(c, c->staging, (uint32_t)result);
    start_send(c);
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
    end_when_quiet(c);
}

static void start_send(struct rpc_conn *c)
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
            flags = MSG_MORE; /* one packet with the beginning of the file */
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

static struct segment *segment_new(struct rpc_conn *c, enum segment_kind kind, uint32_t capacity)
{
    struct segment *s = kind == SEGMENT_OWN && capacity == SEGMENT_BYTES && c->spare_count
                            ? c->spare[--c->spare_count]
                            : malloc(sizeof(*s) + capacity);
    if (s) {
        memset(s, 0, offsetof(struct segment, fds));
        s->kind = kind;
        s->capacity = capacity;
    }
    return s;
}

/* Reserve n contiguous bytes at the end of the queue, counted as queued. */
static uint8_t *reserve(struct rpc_conn *c, uint32_t n)
{
    struct segment *s = list_empty(&c->queue) ? NULL : list_entry(c->queue.prev, struct segment, link);
    if (!s || s->kind != SEGMENT_OWN || s->full || s->capacity - s->n < n) {
        s = segment_new(c, SEGMENT_OWN, max(n, SEGMENT_BYTES));
        if (!s)
            return NULL;
        list_push_back(&c->queue, &s->link);
    }
    uint8_t *p = s->bytes + s->n;
    s->n += n;
    c->queued += n;
    return p;
}

/* Queue header and body; reserve extra bytes after them when extra is given. */
static int put_frame(struct rpc_conn *c, const struct frame_header *header, const struct wire_desc *desc,
                     const void *record, const void *body, size_t body_n, uint32_t data_n, uint32_t copied,
                     uint8_t **ret_data)
{
    assert_on_loop(c->loop);
    if (!rpc_conn_is_open(c))
        return -CV_CLOSED;
    if (desc)
        body_n = wire_size(desc, record);
    if (body_n > FRAME_BODY_MAX || data_n > FRAME_DATA_MAX)
        return -CV_FRAME_TOO_BIG;
    uint32_t n = FRAME_HEADER_SIZE + (uint32_t)body_n + copied;
    if (c->queued + n > c->limits.send_max) {
        log_warn(0, "%s does not read what it is sent: closing the connection", c->peer);
        rpc_conn_close(c, -CV_BUSY);
        return -CV_BUSY;
    }
    uint8_t *p = reserve(c, n);
    if (!p)
        return -ENOMEM;
    uint8_t *at = p + FRAME_HEADER_SIZE;
    if (desc)
        at = wire_put(desc, record, at);
    else if (body_n)
        at = (uint8_t *)memcpy(at, body, body_n) + body_n;
    struct frame_header h = *header;
    h.body_len = (uint32_t)body_n;
    h.data_len = data_n;
    h.body_crc = crc32c(0, p + FRAME_HEADER_SIZE, body_n);
    frame_encode(&h, p);
    if (ret_data)
        *ret_data = at;
    return 0;
}

/* A frame was queued: send it at the end of this turn, and see to the bounds. */
static void queued(struct rpc_conn *c)
{
    RPC_COUNT(c->limits.metrics, frames_out, 1);
    if (!c->sending)
        loop_at_turn_end(c->loop, &c->flush);
    if (c->queued < c->limits.send_high || c->congested)
        return;
    RPC_COUNT(c->limits.metrics, congestions, 1);
    c->congested = true;
    c->congested_in = c->limits.hold_when_congested;
}

int rpc_conn_send(struct rpc_conn *c, const struct frame_header *header, const struct wire_desc *desc,
                  const void *record)
{
    int r = put_frame(c, header, desc, record, NULL, 0, 0, 0, NULL);
    if (r == 0)
        queued(c);
    return r;
}

int rpc_conn_send_body(struct rpc_conn *c, const struct frame_header *header, const void *body, uint32_t n)
{
    int r = put_frame(c, header, NULL, NULL, body, n, 0, 0, NULL);
    if (r == 0)
        queued(c);
    return r;
}

int rpc_conn_send_body_data(struct rpc_conn *c, const struct frame_header *header, const void *body, uint32_t n,
                            const void *data, uint32_t data_n)
{
    uint8_t *to;
    int r = put_frame(c, header, NULL, NULL, body, n, data_n, data_n, &to);
    if (r < 0)
        return r;
    if (data_n)
        memcpy(to, data, data_n);
    queued(c);
    return 0;
}

int rpc_conn_send_data(struct rpc_conn *c, const struct frame_header *header, const struct wire_desc *desc,
                       const void *record, const struct iovec *data, unsigned count)
{
    size_t n = 0;
    for (unsigned i = 0; i < count; i++)
        n += data[i].iov_len;
    if (n > FRAME_DATA_MAX)
        return -CV_FRAME_TOO_BIG;
    uint8_t *to;
    int r = put_frame(c, header, desc, record, NULL, 0, (uint32_t)n, (uint32_t)n, &to);
    if (r < 0)
        return r;
    for (unsigned i = 0; i < count; i++) {
        memcpy(to, data[i].iov_base, data[i].iov_len);
        to += data[i].iov_len;
    }
    queued(c);
    return 0;
}

static int send_segment(struct rpc_conn *c, const struct frame_header *header, const struct wire_desc *desc,
                        const void *record, struct segment *s)
{
    int r = s ? put_frame(c, header, desc, record, NULL, 0, s->n, 0, NULL) : -ENOMEM;
    if (r < 0) {
        free(s);
        return r;
    }
    list_push_back(&c->queue, &s->link);
    c->queued += s->n;
    queued(c);
    return 0;
}

int rpc_conn_send_lent(struct rpc_conn *c, const struct frame_header *header, const struct wire_desc *desc,
                       const void *record, const void *data, uint32_t n, struct rpc_release *release)
{
    struct segment *s = segment_new(c, SEGMENT_LENT, 0);
    if (s) {
        s->n = n;
        s->lent = data;
        s->release = release;
    }
    return send_segment(c, header, desc, record, s);
}

int rpc_conn_send_file(struct rpc_conn *c, const struct frame_header *header, const struct wire_desc *desc,
                       const void *record, int fd, uint64_t offset, uint32_t n, struct rpc_release *release)
{
    struct segment *s = segment_new(c, SEGMENT_FILE, 0);
    if (s) {
        s->n = n;
        s->fd = fd;
        s->offset = offset;
        s->release = release;
    }
    return send_segment(c, header, desc, record, s);
}

int rpc_conn_send_fds(struct rpc_conn *c, const struct frame_header *header, const struct wire_desc *desc,
                      const void *record, const int *fds, unsigned n, struct rpc_release *release)
{
    assert(n > 0 && n <= NET_FDS_MAX);
    if (!c->is_unix)
        return -ENOTSUP;
    /* A segment of its own: descriptors go with its first byte. */
    size_t need = FRAME_HEADER_SIZE + (desc ? wire_size(desc, record) : 0);
    if (need > FRAME_HEADER_SIZE + FRAME_BODY_MAX)
        return -CV_FRAME_TOO_BIG;
    struct segment *s = segment_new(c, SEGMENT_OWN, max((uint32_t)need, SEGMENT_BYTES));
    if (!s)
        return -ENOMEM;
    s->fd_count = n;
    memcpy(s->fds, fds, n * sizeof(int));
    list_push_back(&c->queue, &s->link);
    struct frame_header h = *header;
    h.flags |= FRAME_FDS;
    int r = put_frame(c, &h, desc, record, NULL, 0, 0, 0, NULL);
    if (r < 0) {
        list_remove(&s->link);
        free(s);
        return r;
    }
    s->release = release;
    queued(c);
    return 0;
}
