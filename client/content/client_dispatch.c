/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Dispatches operations on open files to the read and write paths. An operation may begin on any thread. The loop
 * carries it out, and it ends with its result or at its deadline.
 */
#include <errno.h>

#include "base/clock.h"
#include "base/error.h"
#include "client/cache/client_stamp.h"
#include "client/client_open_file.h"
#include "client/content/client_content.h"

/* Fails the operation. Its calls in flight are cancelled, and it ends when the last of them has. */
static void io_give_up(struct client_io *io, int error)
{
    if (!io->error)
        io->error = error;
    list_for_each_safe (e, &io->subs)
        client_fetch_cancel(list_entry(e, struct client_fetch, link));
    if (!list_empty(&io->link)) {
        list_remove(&io->link);
        io->resume(io);
    } else if (io->request->op == CURVINE_WRITE || io->request->op == CURVINE_ALLOCATE)
        client_pieces_cancel(io);
    else if (io->request->op == CURVINE_SEEK)
        client_seek_cancel(io);
    else if (io->request->op != CURVINE_ADVISE) /* the call of an ADVISE ends soon by itself */
        client_flush_leave(io);
}

static void on_io_deadline(struct loop_timer *timer)
{
    struct client_io *io = container_of(timer, struct client_io, timer);
    io->expired = true;
    io_give_up(io, -CV_DEADLINE);
}

void client_io_cancel(struct client_io *io)
{
    if (io->light_fetch)
        io->light_fetch->cancelled = true;
    else
        io_give_up(io, -CV_CANCELLED);
}

/* Returns whether the request writes or syncs a file whose lock has ended with the session, or may have. Another
 * host may hold that lock now. */
static bool writes_without_lock(const struct curvine_request *q)
{
    const struct curvine_file *f = q->file;
    return f->locked && (q->op == CURVINE_WRITE || q->op == CURVINE_ALLOCATE || q->op == CURVINE_FSYNC) &&
           (f->lock_lost || clock_ns() > client_locks_until_ns(f->cv));
}

/* Returns whether the request may change existing bytes, which an append-only file forbids. The master has required
 * O_APPEND at the open, but fcntl(2), mmap(2) and fallocate(2) get around that. */
static bool overwrites(const struct curvine_request *q)
{
    return (q->op == CURVINE_WRITE && q->flags == CURVINE_WRITE_AT_OFFSET) ||
           (q->op == CURVINE_ALLOCATE && q->flags & ~(uint32_t)CURVINE_KEEP_SIZE);
}

static bool uses_content(const struct curvine_request *q)
{
    return q->op == CURVINE_READ || q->op == CURVINE_WRITE || q->op == CURVINE_ALLOCATE || q->op == CURVINE_SEEK;
}

/* Runs a READ or SEEK. If it may reach buffered writes, it first waits until the workers have them. */
static void read_or_seek(struct client_io *io)
{
    const struct curvine_request *q = io->request;
    bool reaches = q->op == CURVINE_SEEK || client_reaches_buffers(io->inode, q->offset + q->length);
    if (reaches && client_writer_holds_reader(io, read_or_seek))
        return;
    if (q->op == CURVINE_READ)
        client_read(io);
    else
        client_seek(io);
}

static void advise(struct client_io *io)
{
    switch (io->request->flags) {
    case CLIENT_ADVISE_WHOLE: return client_whole(io);
    case CLIENT_ADVISE_DIRECT: return client_direct(io);
    case CLIENT_ADVISE_GATHERED:
    case CLIENT_ADVISE_DELIVERED: return client_loaded_advise(io);
    default: return client_advise(io);
    }
}

/* Serves a request on a light file. Returns false if the file became an ordinary open file instead. */
static bool ends_light(struct client_io *io)
{
    if (!io->error && client_light_serve(io))
        return true;
    io->request->result = client_light_promote(io->request->file);
    return io->request->result < 0;
}

static void on_io(struct loop_job *job)
{
    struct client_io *io = container_of(job, struct client_io, job);
    struct curvine_file *f = io->request->file;
    if (f->is_light && ends_light(io))
        return client_io_end(io);
    io->inode = f->inode;
    /* Requeue, so that the file's read-ahead job runs first. */
    if (io->request->op == CURVINE_RELEASE && f->ahead_posted) {
        loop_post(io->cv->loop, job);
        return;
    }
    client_inode_ref(f->inode);
    loop_timer_start(io->cv->loop, &io->timer, io->deadline_ns);
    if (f->append_only && overwrites(io->request))
        return client_io_finish(io, -EPERM);
    if ((f->is_being_linked || f->is_linked) &&
        (io->request->op == CURVINE_WRITE || io->request->op == CURVINE_ALLOCATE))
        return client_io_finish(io, -EMLINK);
    if (f->writes_lost && uses_content(io->request))
        return client_io_finish(io, -CV_DAEMON_CRASHED);
    if (writes_without_lock(io->request))
        return client_io_finish(io, -CV_LOCK_LOST);
    if (io->request->op == CURVINE_WRITE || io->request->op == CURVINE_ALLOCATE)
        client_finalize_change(f, true);
    if (client_saves_note(&f->saves, io->request))
        io->error = client_save_after(io->cv, io->request, f->inode->inode);
    io->sequence = client_writer_sequence(f->inode);
    switch (io->request->op) {
    case CURVINE_READ:
    case CURVINE_SEEK: read_or_seek(io); break;
    case CURVINE_WRITE: client_write(io); break;
    case CURVINE_ALLOCATE: client_allocate(io); break;
    case CURVINE_ADVISE: advise(io); break;
    default: client_flush(io); break;
    }
}

static struct client_io *prepare(struct curvine *cv, struct curvine_request *q, bool caller_copies)
{
    struct client_io *io = io_of(q);
    uint32_t timeout_ms = q->timeout_ms ? q->timeout_ms : cv->options.timeout_ms;
    *io = (struct client_io){.cv = cv,
                             .request = q,
                             .inode = q->file->is_light ? NULL : q->file->inode,
                             .job.run = on_io,
                             .caller_copies = caller_copies};
    io->began_ns = clock_ns();
    io->deadline_ns = io->began_ns + timeout_ms * NS_PER_MS;
    loop_timer_init(&io->timer, on_io_deadline);
    list_init(&io->link);
    list_init(&io->order);
    list_init(&io->subs);
    q->entries = NULL;
    q->entry_count = 0;
    q->result = 0;
    return io;
}

static bool reads_in_place(const struct curvine_request *q)
{
    return q->op == CURVINE_READ && q->flags == CLIENT_READ_IN_PLACE;
}

static void post(struct client_io *io)
{
    client_io_begin(io);
    loop_post(io->cv->loop, &io->job);
}

void client_io_start(struct curvine *cv, struct curvine_request *q)
{
    post(prepare(cv, q, reads_in_place(q)));
}

void client_io_start_waiting(struct curvine *cv, struct curvine_request *q)
{
    post(prepare(cv, q, true));
}

enum client_light_way client_io_start_light(struct curvine *cv, struct curvine_request *q)
{
    if (!q->file->is_light)
        return LIGHT_DECLINED;
    struct client_io *io = prepare(cv, q, reads_in_place(q));
    return client_light_serve(io) ? LIGHT_ENDED : client_light_read(io) ? LIGHT_STARTED : LIGHT_DECLINED;
}

void client_io_collect(struct curvine_request *q)
{
    client_delivery_collect(io_of(q));
    client_gather_collect(io_of(q));
}
