/* SPDX-License-Identifier: Apache-2.0 */
/* Submits and cancels the asynchronous I/O operations of an event loop (loop.h). Stores the arguments in the io_op,
 * registers it, and passes it to io_uring or epoll. */
#include "io/fork.h"
#include "io/loop_internal.h"
#include "io/net.h"

#include "base/error.h"

#define COUNT_MAX 0x7ffff000u /* the most bytes that the kernel moves in one call */

void io_submit(struct loop *loop, struct io_op *op, enum io_kind kind, int fd, void (*done)(struct io_op *, int))
{
    assert_on_loop(loop);
    assert(!io_op_busy(op));
    op->done = done;
    op->loop = loop;
    op->fd = fd;
    op->kind = (uint8_t)kind;
    op->cancelled = false;
    list_push_back(&loop->all, &op->all);
    LOOP_COUNT(loop, inflight, 1);
    if (kind == IO_SEND || kind == IO_SENDMSG)
        IO_SENDING();
    if (loop->stopping)
        io_ready(loop, op, -CV_STOPPING);
    else if (kind == IO_WORK)
        io_to_thread(loop, op);
    else if (kind == IO_NOTHING)
        io_ready(loop, op, 0);
    else
        loop->vtable->submit(loop, op);
}

void io_cancel(struct io_op *op)
{
    if (!io_op_busy(op))
        return;
    struct loop *loop = op->loop;
    assert_on_loop(loop);
    if (op->state == IO_STATE_READY || op->cancelled)
        return;
    op->cancelled = true;
    if (op->state != IO_STATE_THREAD)
        loop->vtable->cancel(loop, op);
    else if (io_queue_cancel(&loop->threads, &op->task))
        io_ready(loop, op, -ECANCELED);
}

void io_accept(struct loop *loop, struct io_op *op, int fd, void (*done)(struct io_op *, int))
{
    io_submit(loop, op, IO_ACCEPT, fd, done);
}

void io_connect(struct loop *loop, struct io_op *op, int fd, const struct sockaddr *address, socklen_t n,
                void (*done)(struct io_op *, int))
{
    op->p = (void *)address;
    op->n = n;
    io_submit(loop, op, IO_CONNECT, fd, done);
}

void io_recv(struct loop *loop, struct io_op *op, int fd, void *p, size_t n, void (*done)(struct io_op *, int))
{
    op->p = p;
    op->n = min(n, (size_t)COUNT_MAX);
    io_submit(loop, op, IO_RECV, fd, done);
}

void io_send(struct loop *loop, struct io_op *op, int fd, const void *p, size_t n, void (*done)(struct io_op *, int))
{
    op->p = (void *)p;
    op->n = min(n, (size_t)COUNT_MAX);
    io_submit(loop, op, IO_SEND, fd, done);
}

void io_recvmsg(struct loop *loop, struct io_op *op, int fd, struct msghdr *message, int flags,
                void (*done)(struct io_op *, int))
{
    op->p = message;
    op->arg = (uint32_t)flags | MSG_CMSG_CLOEXEC;
    io_submit(loop, op, IO_RECVMSG, fd, done);
}

void io_sendmsg(struct loop *loop, struct io_op *op, int fd, const struct msghdr *message, int flags,
                void (*done)(struct io_op *, int))
{
    op->message = *message;
    op->arg = (uint32_t)flags | MSG_NOSIGNAL;
    io_submit(loop, op, IO_SENDMSG, fd, done);
}

void io_sendfile(struct loop *loop, struct io_op *op, int socket_fd, int file_fd, uint64_t offset, uint64_t n,
                 void (*done)(struct io_op *, int))
{
    op->file_fd = file_fd;
    op->file_offset = offset;
    op->file_n = n;
    io_submit(loop, op, IO_SENDFILE, socket_fd, done);
}

void io_poll(struct loop *loop, struct io_op *op, int fd, uint32_t events, void (*done)(struct io_op *, int))
{
    op->arg = events;
    io_submit(loop, op, IO_POLL, fd, done);
}

void io_read(struct loop *loop, struct io_op *op, int fd, void *p, size_t n, uint64_t offset,
             void (*done)(struct io_op *, int))
{
    op->p = p;
    op->n = min(n, (size_t)COUNT_MAX);
    op->offset = offset;
    io_submit(loop, op, IO_READ, fd, done);
}

void io_work(struct loop *loop, struct io_op *op, int (*work)(void *arg), void *arg, void (*done)(struct io_op *, int))
{
    op->work = work;
    op->work_arg = arg;
    io_submit(loop, op, IO_WORK, -1, done);
}

int loop_close(struct loop *loop, int fd)
{
    assert_on_loop(loop);
    if (fd < 0)
        return -1;
    loop->vtable->forget(loop, fd);
    if (!loop->hidden)
        return close_fd(fd);
    fork_lock();
    fork_unmark(fd);
    close(fd);
    fork_unlock();
    return -1;
}

int loop_socket(struct loop *loop, const struct net_address *address, int *ret)
{
    if (!loop->hidden)
        return net_socket(address, ret);
    int fd = -1;
    fork_lock();
    int r = net_socket(address, &fd);
    if (r == 0)
        r = fork_mark(fd);
    if (r < 0)
        close_fd(fd);
    else
        *ret = fd;
    fork_unlock();
    return r;
}
