/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The loop's file threads: they make calls that block (all file calls of the epoll implementation, io_work of both,
 * sendfile of what is not in the page cache) and post the op back. A thread is started when work waits and no thread is
 * idle, up to the limit; they end with the loop.
 */
#include "io/loop_internal.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/sendfile.h>
#include <unistd.h>

#include "base/error.h"
#include "base/log.h"
#include "base/disk/page_cache.h"

#define SENDFILE_PIECE (1u << 20) /* bytes a try sends at most, so that one connection does not starve the others */

static int result_or_errno(ssize_t r)
{
    return r < 0 ? -errno : (int)r;
}

int io_call(struct io_op *op)
{
    switch (op->kind) {
    case IO_READ: return result_or_errno(pread(op->fd, op->p, op->n, (off_t)op->offset));
    case IO_WORK: return op->work(op->work_arg);
    case IO_SENDFILE: {
        off_t offset = (off_t)op->file_offset;
        return result_or_errno(sendfile(op->fd, op->file_fd, &offset, min(op->file_n, (uint64_t)SENDFILE_PIECE)));
    }
    default: assert(!"a call of the file threads");
    }
    return -EINVAL;
}

void io_sendfile_try(struct loop *loop, struct io_op *op)
{
    uint64_t n = min(op->file_n, (uint64_t)SENDFILE_PIECE);
    if (!page_cache_has(op->file_fd, op->file_offset, n, NULL)) {
        io_to_thread(loop, op);
        return;
    }
    int r = io_call(op);
    LOOP_COUNT(loop, enters, 2);
    if (r == -EAGAIN)
        loop->vtable->await_writable(loop, op);
    else
        io_ready(loop, op, r);
}

/* Runs on the loop, after a file thread has made the op's call. */
static void thread_job_done(struct loop_job *job)
{
    struct io_op *op = container_of(job, struct io_op, job);
    struct loop *loop = op->loop;
    if (op->kind == IO_SENDFILE && op->result == -EAGAIN && !op->cancelled)
        loop->vtable->await_writable(loop, op);
    else
        io_finish(loop, op, op->result == -EAGAIN && op->cancelled ? -ECANCELED : op->result);
}

static void run(struct io_task *task)
{
    struct io_op *op = container_of(task, struct io_op, task);
    op->result = io_call(op);
}

static void post_back(struct io_task *task)
{
    struct io_op *op = container_of(task, struct io_op, task);
    static_assert(sizeof(op->job) <= offsetof(struct io_task, begun), "io_cancel() still reads that");
    op->job.run = thread_job_done;
    loop_post(op->loop, &op->job);
}

void loop_threads_init(struct loop *loop, uint32_t limit)
{
    io_queue_init(&loop->threads, &(struct io_queue_options){"cv-file", limit, run, post_back});
}

void io_to_thread(struct loop *loop, struct io_op *op)
{
    op->state = IO_STATE_THREAD;
    LOOP_COUNT(loop, works, 1);
    int r = io_queue_push(&loop->threads, &op->task);
    if (r < 0) { /* no thread: make the call here, since blocking the loop is better than failing the op */
        log_warn(r, "loop %s: cannot start a file thread, calling from the loop", loop->name);
        io_ready(loop, op, io_call(op));
    }
}
