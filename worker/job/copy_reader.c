/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the source file or object of a copy job in pieces, with read-ahead and within the bandwidth limit. */
#include "worker/job/copy_reader.h"

#include <assert.h>
#include <fcntl.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/error.h"

#define ALLOWED_MS 20 /* the interval between two checks of the bandwidth limit */

/* ---- on the loop: wait for the limit, then read ----------------------------------------------------------------- */

struct reading {
    struct copy_reader *reader;
    struct ufs_read *read;
    uint64_t needs; /* the read waits until the job's driver allows the task this many bytes */
    bool cancelled;
    struct loop_timer timer;
    struct curvine_request request;
    struct loop_job back;
};

static void reading_end(struct reading *g, int result)
{
    struct ufs_read *read = g->read;
    read->cancel = NULL;
    free(g);
    read->done(read, result);
}

static void post_result(struct curvine_request *q)
{
    struct reading *g = container_of(q, struct reading, request);
    loop_post(g->reader->end->loop, &g->back);
}

static void submit(struct reading *g, struct curvine_request request, void (*back)(struct loop_job *))
{
    g->request = request;
    g->request.caller = g->reader->caller;
    g->request.done = post_result;
    g->back.run = back;
    curvine_submit(g->reader->end->cv, &g->request);
}

static void on_file_stat(struct loop_job *job)
{
    struct reading *g = container_of(job, struct reading, back);
    const struct job_entry *listed = &g->reader->entry;
    const bool same = g->request.attr.size == listed->identity.size && g->request.attr.mtime_ns == listed->mtime_ns;
    reading_end(g, g->request.result < 0 ? g->request.result : same ? 0 : -CV_SOURCE_CHANGED);
}

/* Runs when a read of a file has ended. The open file shows one fixed state, and a getattr after each read checks that
 * this is the state that the job listed. */
static void file_read(struct loop_job *job)
{
    struct reading *g = container_of(job, struct reading, back);
    if (g->request.result == (int)g->read->n)
        submit(g, (struct curvine_request){.op = CURVINE_GETATTR, .inode = g->reader->entry.inode}, on_file_stat);
    else
        reading_end(g, g->request.result < 0 && g->request.result != -CV_FILE_CHANGED ? g->request.result
                                                                                      : -CV_SOURCE_CHANGED);
}

static void reading_start(struct loop_timer *timer)
{
    struct reading *g = container_of(timer, struct reading, timer);
    struct copy_reader *r = g->reader;
    struct ufs_read *read = g->read;
    if (g->cancelled || r->task->cancelled) {
        reading_end(g, -ECANCELED);
    } else if (g->needs > r->task->allowed) {
        loop_timer_start(r->end->loop, timer, clock_ns() + ALLOWED_MS * NS_PER_MS);
    } else if (r->file) {
        submit(g,
               (struct curvine_request){.op = CURVINE_READ,
                                        .file = r->file,
                                        .offset = read->offset,
                                        .length = (uint32_t)read->n,
                                        .buffer = read->p},
               file_read);
    } else {
        free(g);
        read->cancel = NULL;
        r->watch.watch.progress_ns = clock_ns(); /* the bandwidth limit may have delayed the read */
        read->watch = &r->watch.watch;
        ufs_object_read(r->end->ufs, text_of(r->task->name), &r->entry.identity, read);
    }
}

static void reading_cancel(struct ufs_read *read)
{
    struct reading *g = read->state;
    g->cancelled = true;
}

static void source_read(struct ufs_source *source, struct ufs_read *read)
{
    struct copy_reader *r = container_of(source, struct copy_reader, source);
    assert(read->offset + read->n <= r->entry.identity.size);
    struct reading *g = malloc(sizeof(*g));
    if (!g)
        return read->done(read, -ENOMEM);
    *g = (struct reading){.reader = r, .read = read, .needs = atomic_fetch_add(&r->task->wanted, read->n) + read->n};
    read->state = g;
    read->cancel = reading_cancel;
    loop_timer_init(&g->timer, reading_start);
    reading_start(&g->timer);
}

/* ---- on the task's thread --------------------------------------------------------------------------------------- */

static void piece_done(struct ufs_read *read, int result)
{
    struct copy_piece *p = container_of(read, struct copy_piece, read);
    p->result = result;
    read->cancel = NULL;
    sem_post(&p->ended);
}

static void piece_start(struct loop_job *job)
{
    struct copy_piece *p = container_of(job, struct copy_piece, job);
    source_read(&p->reader->source, &p->read);
}

static int piece_cancel(void *arg)
{
    struct copy_piece *p = arg;
    if (p->read.cancel)
        p->read.cancel(&p->read);
    return 0;
}

static struct copy_piece *piece_take(struct copy_reader *r)
{
    assert(r->taken < r->requested && r->requested - r->taken <= COPY_PIECES);
    struct copy_piece *p = &r->pieces[r->taken++ % COPY_PIECES];
    client_thread_wait(r->end->loop, &p->ended, piece_cancel, p);
    sem_destroy(&p->ended);
    return p;
}

int copy_reader_next(struct copy_reader *r, const void **ret)
{
    const uint64_t size = r->entry.identity.size;
    for (; r->requested < r->taken + COPY_PIECES && r->requested * COPY_PIECE_BYTES < size; r->requested++) {
        struct copy_piece *p = &r->pieces[r->requested % COPY_PIECES];
        const uint64_t offset = r->requested * COPY_PIECE_BYTES, n = min(size - offset, (uint64_t)COPY_PIECE_BYTES);
        void *memory = p->read.p ? p->read.p : malloc(n); /* no later piece is larger */
        if (!memory)
            return -ENOMEM;
        *p = (struct copy_piece){
            .read = {.offset = offset, .n = n, .p = memory, .done = piece_done}, .job.run = piece_start, .reader = r};
        sem_init(&p->ended, 0, 0);
        loop_post(r->end->loop, &p->job);
    }
    if (r->taken == r->requested)
        return 0;
    const struct copy_piece *p = piece_take(r);
    if (p->result < 0) {
        snprintf(r->task->why, sizeof(r->task->why), "%s", p->read.message);
        return p->result;
    }
    assert(p->read.offset == (r->taken - 1) * COPY_PIECE_BYTES);
    *ret = p->read.p;
    return (int)p->read.n;
}

int copy_reader_open(struct copy_reader *r, struct copy_task *task, const struct job_end *end,
                     const struct job_entry *entry)
{
    struct curvine_request q = {.op = CURVINE_OPEN, .inode = entry->inode, .flags = O_RDONLY | CURVINE_ONE_STATE};
    *r = (struct copy_reader){
        .source.read = source_read, .task = task, .end = end, .caller = client_thread.caller, .entry = *entry};
    job_watch_init(&r->watch, end);
    if (end->ufs)
        return 0;
    int e = curvine_run(end->cv, &q);
    r->file = e == 0 ? q.file : NULL;
    curvine_request_free(&q);
    return e == 0 && !r->file ? -CV_SOURCE_CHANGED : e;
}

int copy_file_close(const struct copy_task *task, struct curvine_file *file)
{
    if (!file)
        return 0;
    const _Atomic bool *give_up = client_thread.give_up;
    client_thread.give_up = task->out_of_time;
    int r = curvine_file_close(file);
    client_thread.give_up = give_up;
    return r;
}

void copy_reader_close(struct copy_reader *r)
{
    for (uint64_t i = r->taken; i < r->requested; i++)
        loop_call(r->end->loop, piece_cancel, &r->pieces[i % COPY_PIECES]);
    while (r->taken < r->requested)
        piece_take(r);
    for (unsigned i = 0; i < COPY_PIECES; i++)
        free(r->pieces[i].read.p);
    copy_file_close(r->task, r->file);
}
