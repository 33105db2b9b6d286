/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The loop's backend on epoll, for hosts that forbid io_uring. A socket op is tried at once. If the socket is not
 * ready, the op parks on the descriptor until epoll reports it. A socket is registered once, edge-triggered for both
 * directions, when an op first parks on it. After that, waiting costs no system call. The cached readiness saves tries
 * that would only return EAGAIN. A receive that did not fill its buffer has drained the socket, too. That is not so for
 * recvmsg, whose result ends at passed descriptors. File ops go to the file threads, except reads from the page cache.
 *
 * A library's descriptor, which is only polled, is registered only while the poll waits, since its owner may close it
 * without notice. Each registration has a generation, so that late events for a reused descriptor number are ignored.
 */
#include "base/old_glibc.h"
#include "io/loop_internal.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/error.h"

#define EVENTS_MAX 256
/* The table of descriptors grows by so many entries. They never move, because lists point into them. */
#define CHUNK 64

struct fd_state {
    struct list waiting; /* the ops that wait for this descriptor, by io_op.link */
    uint32_t generation;
    bool known, registered;
    bool foreign;            /* the descriptor is a library's, and registered only for a poll */
    bool readable, writable; /* false: the last try drained or filled the socket, so wait for an event */
    bool ended;              /* epoll has reported the end of the stream, so keep reading: no further event will come */
};

struct loop_epoll {
    struct loop loop;
    int epoll_fd;
    bool no_pwait2; /* epoll_pwait2 is unusable: a kernel before 5.11, or a seccomp filter, which may give any error */
    struct fd_state **chunks;
    uint32_t chunk_count;
    int event_count;
    struct epoll_event events[EVENTS_MAX];
};

static struct loop_epoll *epoll_of(struct loop *loop)
{
    return container_of(loop, struct loop_epoll, loop);
}

/* ---- descriptors ------------------------------------------------------------------------------------------------ */

/* Returns the state of fd, or NULL if it has none yet. */
static struct fd_state *fd_find(struct loop_epoll *e, int fd)
{
    uint32_t chunk = (uint32_t)fd / CHUNK;
    return fd >= 0 && chunk < e->chunk_count && e->chunks[chunk] ? &e->chunks[chunk][fd % CHUNK] : NULL;
}

static int fd_get(struct loop_epoll *e, int fd, struct fd_state **ret)
{
    if (fd < 0)
        return -EBADF;
    uint32_t chunk = (uint32_t)fd / CHUNK;
    if (chunk >= e->chunk_count) {
        struct fd_state **chunks = realloc(e->chunks, (chunk + 1) * sizeof(*chunks));
        if (!chunks)
            return -ENOMEM;
        memset(chunks + e->chunk_count, 0, (chunk + 1 - e->chunk_count) * sizeof(*chunks));
        e->chunks = chunks;
        e->chunk_count = chunk + 1;
    }
    if (!e->chunks[chunk] && !(e->chunks[chunk] = calloc(CHUNK, sizeof(struct fd_state))))
        return -ENOMEM;
    struct fd_state *f = &e->chunks[chunk][fd % CHUNK];
    if (!f->known) {
        list_init(&f->waiting);
        f->known = f->readable = f->writable = true;
    }
    *ret = f;
    return 0;
}

/* Adds the descriptor to epoll, or rearms it. Both make the kernel report its current readiness. */
static int fd_arm(struct loop_epoll *e, int fd, const struct fd_state *f, int operation)
{
    struct epoll_event event = {.events = EPOLLIN | EPOLLOUT | EPOLLRDHUP | EPOLLET,
                                .data.u64 = (uint64_t)f->generation << 32 | (uint32_t)fd};
    LOOP_COUNT(&e->loop, enters, 1);
    return epoll_ctl(e->epoll_fd, operation, fd, &event) < 0 && errno != EEXIST ? -errno : 0;
}

static int fd_register(struct loop_epoll *e, int fd, struct fd_state *f, bool foreign)
{
    if (f->registered && (!f->foreign || foreign))
        return 0;
    int r = fd_arm(e, fd, f, EPOLL_CTL_ADD);
    if (r < 0)
        return r;
    f->registered = true;
    f->foreign = foreign;
    return 0;
}

static void fd_unregister(struct loop_epoll *e, int fd, struct fd_state *f)
{
    LOOP_COUNT(&e->loop, enters, 1);
    /* Errors are ignored: EBADF and ENOENT mean that the descriptor's owner has already closed it. */
    epoll_ctl(e->epoll_fd, EPOLL_CTL_DEL, fd, NULL);
    f->generation++;
    f->registered = f->foreign = f->ended = false;
    f->readable = f->writable = true;
}

/* Resets our state for a descriptor number that the kernel has just issued. Old state remains if the number's previous
 * descriptor was closed without loop_close(). */
static void fd_is_new(struct loop_epoll *e, int fd)
{
    struct fd_state *f = fd_find(e, fd);
    if (f && f->registered && list_empty(&f->waiting))
        fd_unregister(e, fd, f);
}

/* ---- ops on sockets --------------------------------------------------------------------------------------------- */

static bool op_reads(const struct io_op *op)
{
    return op->kind == IO_ACCEPT || op->kind == IO_RECV || op->kind == IO_RECVMSG;
}

/* Queues the op until its descriptor is ready. */
static void park(struct loop_epoll *e, struct io_op *op, struct fd_state *f)
{
    int r = fd_register(e, op->fd, f, op->kind == IO_POLL);
    if (r < 0) {
        io_ready(&e->loop, op, r);
        return;
    }
    op->state = IO_STATE_KERNEL;
    list_push_back(&f->waiting, &op->link);
}

/* Removes the op from its descriptor's queue. */
static void unpark(struct loop_epoll *e, struct io_op *op, struct fd_state *f)
{
    list_remove(&op->link);
    if (f->foreign && list_empty(&f->waiting))
        fd_unregister(e, op->fd, f);
}

/* Tries a connect without blocking. op->arg says whether the connect has begun. A unix listener with a full queue
 * returns EAGAIN at once, which is then the result. */
static int try_connect(struct io_op *op)
{
    if (!op->arg) {
        if (connect(op->fd, op->p, (socklen_t)op->n) == 0)
            return 0;
        op->arg = errno == EINPROGRESS;
        return op->arg ? -EAGAIN : -errno;
    }
    int error = 0;
    socklen_t n = sizeof(error);
    if (getsockopt(op->fd, SOL_SOCKET, SO_ERROR, &error, &n) < 0)
        return -errno;
    struct sockaddr_storage peer;
    n = sizeof(peer);
    if (error || getpeername(op->fd, (struct sockaddr *)&peer, &n) == 0)
        return -error;
    return errno == ENOTCONN ? -EAGAIN : -errno;
}

static int try_poll(const struct io_op *op)
{
    struct pollfd p = {.fd = op->fd, .events = (short)op->arg};
    int r = poll(&p, 1, 0);
    return r < 0 ? -errno : r == 0 ? -EAGAIN : p.revents & POLLNVAL ? -EBADF : p.revents;
}

/* Makes the op's system call without blocking. Returns -EAGAIN if the descriptor is not ready. */
static int try_call(struct io_op *op)
{
    ssize_t r = -1;
    switch (op->kind) {
    case IO_ACCEPT: r = accept4(op->fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC); break;
    case IO_CONNECT: return try_connect(op);
    case IO_RECV: r = recv(op->fd, op->p, op->n, MSG_DONTWAIT); break;
    case IO_SEND: r = send(op->fd, op->p, op->n, MSG_DONTWAIT | MSG_NOSIGNAL); break;
    case IO_RECVMSG: r = recvmsg(op->fd, op->p, (int)op->arg | MSG_DONTWAIT); break;
    case IO_SENDMSG: r = sendmsg(op->fd, &op->message, (int)op->arg | MSG_DONTWAIT); break;
    case IO_POLL: return try_poll(op);
    default: assert(!"an op on a socket");
    }
    return r < 0 ? -errno : (int)r;
}

static void try_op(struct loop_epoll *e, struct io_op *op, struct fd_state *f)
{
    bool *ready = op_reads(op) ? &f->readable : &f->writable;
    if (op->kind != IO_POLL && !*ready) {
        park(e, op, f);
        return;
    }
    if (op->kind == IO_SENDFILE) {
        io_sendfile_try(&e->loop, op);
        return;
    }
    LOOP_COUNT(&e->loop, enters, 1);
    int r = try_call(op);
    if (r == -EINTR)
        r = -EAGAIN;
    bool again = r == -EAGAIN && !(op->kind == IO_CONNECT && !op->arg);
    if (op->kind == IO_ACCEPT && r >= 0)
        fd_is_new(e, r);
    if (op->kind != IO_POLL && f->registered)
        *ready = r != -EAGAIN && !(op->kind == IO_RECV && !f->ended && r > 0 && (uint64_t)r < op->n);
    if (again)
        park(e, op, f);
    else
        io_ready(&e->loop, op, r);
}

/* Tries to read from the page cache, without a thread. */
static bool try_cached_read(struct io_op *op)
{
    ssize_t r = preadv2(op->fd, &(struct iovec){op->p, op->n}, 1, (off_t)op->offset, RWF_NOWAIT);
    if (r != 0 && (size_t)r != op->n)
        return false;
    op->result = (int)r;
    return true;
}

/* ---- the implementation's table --------------------------------------------------------------------------------- */

static void epoll_submit(struct loop *loop, struct io_op *op)
{
    struct loop_epoll *e = epoll_of(loop);
    if (op->kind == IO_READ) {
        LOOP_COUNT(loop, enters, 1);
        if (try_cached_read(op))
            io_ready(loop, op, op->result);
        else
            io_to_thread(loop, op);
    } else if (op->kind == IO_WORK) {
        io_to_thread(loop, op);
    } else {
        struct fd_state *f;
        int r = fd_get(e, op->fd, &f);
        if (op->kind == IO_CONNECT) {
            op->arg = 0;
            fd_is_new(e, op->fd);
        }
        if (r < 0)
            io_ready(loop, op, r);
        else
            try_op(e, op, f);
    }
}

static void epoll_await_writable(struct loop *loop, struct io_op *op)
{
    struct loop_epoll *e = epoll_of(loop);
    struct fd_state *f = fd_find(e, op->fd);
    /* Rearm the socket, so that epoll reports its readiness again. While a file thread found the socket full, the loop
     * may have consumed the one event that says it is writable. */
    int r = f->registered ? fd_arm(e, op->fd, f, EPOLL_CTL_MOD) : 0;
    if (r < 0) {
        io_ready(loop, op, r);
        return;
    }
    f->writable = false;
    park(e, op, f);
}

static void epoll_cancel(struct loop *loop, struct io_op *op)
{
    struct loop_epoll *e = epoll_of(loop);
    unpark(e, op, fd_find(e, op->fd));
    io_ready(loop, op, -ECANCELED);
}

static int epoll_enter(struct loop *loop)
{
    return 0;
}

static void epoll_leave(struct loop *loop)
{
}

static int epoll_wait_ns(struct loop_epoll *e, uint64_t timeout_ns)
{
    if (!e->no_pwait2) {
        struct timespec t = {.tv_sec = (time_t)(timeout_ns / NS_PER_S), .tv_nsec = (long)(timeout_ns % NS_PER_S)};
        /* Use the raw system call, because glibc has a wrapper only since 2.35, and Red Hat 9 is older. */
        int r = (int)syscall(SYS_epoll_pwait2, e->epoll_fd, e->events, EVENTS_MAX, timeout_ns == UINT64_MAX ? NULL : &t,
                             NULL, 0);
        if (r >= 0 || errno == EINTR)
            return r < 0 ? -errno : r;
        e->no_pwait2 = true;
    }
    int ms = timeout_ns == UINT64_MAX ? -1 : (int)min((timeout_ns + NS_PER_MS - 1) / NS_PER_MS, (uint64_t)INT32_MAX);
    int r = epoll_wait(e->epoll_fd, e->events, EVENTS_MAX, ms);
    return r < 0 ? -errno : r;
}

static int epoll_backend_wait(struct loop *loop, uint64_t timeout_ns)
{
    struct loop_epoll *e = epoll_of(loop);
    LOOP_COUNT(loop, enters, 1);
    pthread_mutex_unlock(&loop->lock);
    int r = epoll_wait_ns(e, timeout_ns);
    pthread_mutex_lock(&loop->lock);
    e->event_count = max(r, 0);
    return r == -EINTR || r >= 0 ? 0 : r;
}

/* Tries the ops that wait on the descriptor. That makes them ready or parks them again, and runs no callback. */
static void fd_event(struct loop_epoll *e, int fd, struct fd_state *f, uint32_t events)
{
    bool gone = events & (EPOLLERR | EPOLLHUP);
    f->readable |= gone || events & (EPOLLIN | EPOLLRDHUP);
    f->writable |= gone || events & EPOLLOUT;
    if (events & (EPOLLRDHUP | EPOLLHUP | EPOLLERR))
        f->ended = true;
    struct list tried = LIST_INIT(tried);
    list_append_all(&tried, &f->waiting);
    struct list *l;
    while ((l = list_pop_front(&tried)))
        try_op(e, list_entry(l, struct io_op, link), f);
    if (f->foreign && list_empty(&f->waiting))
        fd_unregister(e, fd, f);
}

static void epoll_reap(struct loop *loop)
{
    struct loop_epoll *e = epoll_of(loop);
    for (int i = 0; i < e->event_count; i++) {
        uint64_t data = e->events[i].data.u64;
        if (data == LOOP_WAKE_MARK)
            continue; /* only a wake-up. The eventfd need not be read, since it is edge-triggered */
        int fd = (int)(uint32_t)data;
        struct fd_state *f = fd_find(e, fd);
        if (f->registered && f->generation == data >> 32)
            fd_event(e, fd, f, e->events[i].events);
    }
    e->event_count = 0;
}

static void epoll_forget(struct loop *loop, int fd)
{
    struct loop_epoll *e = epoll_of(loop);
    struct fd_state *f = fd_find(e, fd);
    if (!f || !f->known)
        return;
    assert(list_empty(&f->waiting));
    if (f->registered)
        fd_unregister(e, fd, f); /* close() is not enough: a copy that was passed on keeps the registration */
    f->readable = f->writable = true;
}

static void epoll_free(struct loop *loop)
{
    struct loop_epoll *e = epoll_of(loop);
    for (uint32_t i = 0; i < e->chunk_count; i++)
        free(e->chunks[i]);
    free(e->chunks);
    close_fd(e->epoll_fd);
    close_fd(loop->wake_fd);
    free(e);
}

static int epoll_hide(struct loop *loop)
{
    return epoll_of(loop)->epoll_fd;
}

static const struct loop_vtable epoll_vtable = {
    .name = "epoll",
    .backend = LOOP_EPOLL,
    .enter = epoll_enter,
    .leave = epoll_leave,
    .submit = epoll_submit,
    .cancel = epoll_cancel,
    .wait = epoll_backend_wait,
    .reap = epoll_reap,
    .await_writable = epoll_await_writable,
    .forget = epoll_forget,
    .free = epoll_free,
    .hide = epoll_hide,
};

int loop_epoll_new(uint32_t entries, struct loop **ret)
{
    struct loop_epoll *e = aligned_alloc(_Alignof(struct loop_epoll), sizeof(*e));
    if (!e)
        return -ENOMEM;
    memset(e, 0, sizeof(*e));
    e->loop.vtable = &epoll_vtable;
    e->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    e->loop.wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    struct epoll_event event = {.events = EPOLLIN | EPOLLET, .data.u64 = LOOP_WAKE_MARK};
    if (e->epoll_fd < 0 || e->loop.wake_fd < 0 || epoll_ctl(e->epoll_fd, EPOLL_CTL_ADD, e->loop.wake_fd, &event) < 0) {
        int r = -errno;
        epoll_free(&e->loop);
        return r;
    }
    *ret = &e->loop;
    return 0;
}
