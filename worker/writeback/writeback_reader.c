/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the libcurvine requests with which uploads read their files. */
#include "worker/writeback/writeback_reader.h"

#include <assert.h>
#include <errno.h>

#include "base/error.h"
#include "wire/writeback_flags.h"

#define CALL_MS 10000
#define READ_MS 60000

static void done_run(struct loop_job *job)
{
    struct writeback_request *q = container_of(job, struct writeback_request, job);
    list_remove(&q->link);
    q->done(q);
}

/* Runs on a thread of the library, and hands the request back to the loop. */
static void request_done(struct curvine_request *request)
{
    struct writeback_request *q = container_of(request, struct writeback_request, request);
    loop_post(q->reader->loop, &q->job);
}

static bool moves_content(const struct writeback_request *q)
{
    return q->request.op == CURVINE_READ || q->request.op == CURVINE_WRITE;
}

static void start(struct writeback_reader *r, struct writeback_request *q)
{
    static const struct curvine_caller root = {};
    q->request.caller = &root;
    q->request.done = request_done;
    q->request.timeout_ms = moves_content(q) ? READ_MS : CALL_MS;
    list_push_back(&r->running, &q->link);
    curvine_submit(r->cv, &q->request);
}

static int near_work(void *arg)
{
    struct writeback_request *q = arg;
    const struct curvine_request *read = &q->request;
    if (curvine_pread_nowait(read->file, read->buffer, read->length, read->offset) != read->length)
        return -EAGAIN;
    q->was_read(q);
    return 0;
}

static void near_done(struct io_op *op, int result)
{
    struct writeback_request *q = container_of(op, struct writeback_request, near);
    q->was_near = result == 0;
    if (!q->was_near && !q->reader->is_stopping)
        return start(q->reader, q);
    q->request.result = q->was_near ? (int)q->request.length : -CV_CANCELLED;
    q->done(q);
}

static int open_work(void *arg)
{
    struct writeback_reader *r = arg;
    struct buf masters cleanup(buf_fini) = {};
    int e = 0;
    for (uint32_t i = 0; i < r->cluster->masters.n && e == 0; i++)
        e = buf_printf(&masters, "%s%s", i ? "," : "", r->cluster->masters.items[i]);
    const struct curvine_options o = {
        .masters = (char *)masters.p, .timeout_ms = CALL_MS, .program = WRITEBACK_PROGRAM};
    return e < 0 ? e : curvine_open(&o, &r->cv);
}

static void opened(struct io_op *op, int result)
{
    struct writeback_reader *r = container_of(op, struct writeback_reader, opening);
    for (struct list *e; (e = list_pop_front(&r->waiting));) {
        struct writeback_request *q = list_entry(e, struct writeback_request, link);
        q->request.result = result;
        if (result < 0)
            loop_post(r->loop, &q->job);
        else
            start(r, q);
    }
}

void writeback_reader_submit(struct writeback_reader *r, struct writeback_request *q)
{
    bool opening = !list_empty(&r->waiting);
    q->reader = r;
    q->job = (struct loop_job){.run = done_run};
    list_init(&q->link);
    if (q->was_read)
        return io_work(r->loop, &q->near, near_work, q, near_done);
    if (!opening && r->cv)
        return start(r, q);
    list_push_back(&r->waiting, &q->link);
    if (!opening)
        io_work(r->loop, &r->opening, open_work, r, opened);
}

void writeback_reader_cancel(struct writeback_request *q)
{
    if (moves_content(q))
        curvine_cancel(q->reader->cv, &q->request);
}

void writeback_reader_cancel_reads(struct writeback_reader *r)
{
    r->is_stopping = true;
    list_for_each (e, &r->running)
        writeback_reader_cancel(list_entry(e, struct writeback_request, link));
}

void writeback_reader_init(struct writeback_reader *r, struct loop *loop, const struct cluster_options *cluster)
{
    *r = (struct writeback_reader){.loop = loop, .cluster = cluster};
    list_init(&r->waiting);
    list_init(&r->running);
}

void writeback_reader_fini(struct writeback_reader *r)
{
    assert(list_empty(&r->waiting) && list_empty(&r->running));
    curvine_close(take(r->cv));
}
