/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs the WRITE operation. A WRITE to a small inline file changes memory here, which goes to the master with FLUSH,
 * FSYNC, RELEASE or after a second. A mount buffers writes at the end of a file (client_gather.c). Every other WRITE is
 * split into messages to the workers (client_piece.c). When a file outgrows its inline content, that content is first
 * written to block 0, and other writes wait.
 */
#include <errno.h>
#include <fcntl.h>

#include "base/bound.h"
#include "base/clock.h"
#include "base/error.h"
#include "client/write/client_writer.h"
#include "wire/objects.h"

static bool appends(const struct curvine_request *q)
{
    return q->flags == CURVINE_WRITE_AS_OPENED ? q->file->flags & O_APPEND : q->flags == CURVINE_WRITE_AT_END;
}

/*
 * Returns the length of the write's data, or its error. CURVINE_ALLOCATE has no data, so it returns 0. If a mount's
 * append has found space only for its beginning, it returns that length, as on a disk. The kernel may hide an error
 * behind a short count, and the program would then append those bytes a second time.
 */
static int result_of_write(const struct client_io *io)
{
    const struct client_inode *in = io->inode;
    const struct curvine_request *q = io->request;
    const int error = io->error ? cv_error_errno(io->error) : 0;
    const bool lacks_space = error == ENOSPC || error == EDQUOT || error == EFBIG;
    if (lacks_space && in->cv->mount_point && q->op == CURVINE_WRITE && appends(q) && io->end) {
        const uint64_t from = io->end - q->value.n, size = in->layout.size;
        if (from < size && size < io->end)
            return (int)(size - from);
    }
    return io->error ?: (int)q->value.n;
}

static void write_end(struct client_io *io)
{
    struct client_inode *in = io->inode;
    if (io->request->op == CURVINE_WRITE && io->end) { /* io->end is 0 until place_write() has chosen the offset */
        uint64_t from = io->end - io->request->value.n;
        /* Record a failed append as missing only from the file's current size on, since a retry appends there. */
        bool goes_on_later = io->error && appends(io->request);
        client_note_written(in, goes_on_later ? max(from, (uint64_t)in->layout.size) : from, io->end, io->error);
    }
    list_remove(&io->order);
    if (list_empty(&in->pending.writes) || (io->error && appends(io->request)))
        in->pending.size_next = in->layout.size;
    client_inode_ref(in);
    client_io_finish(io, result_of_write(io));
    in->ops->advance(in);
    client_inode_unref(in);
}

static int make_pieces(struct client_io *io)
{
    struct client_inode *in = io->inode;
    uint64_t start = io->end - io->request->value.n;
    while (io->position < io->end && io->outstanding < bound(client_write_pieces)) {
        const uint8_t *data = (const uint8_t *)io->request->value.p + (io->position - start);
        uint32_t n;
        int r = client_piece_of_data(io, io->position, data, io->end - io->position, &n);
        if (r < 0)
            return r;
        io->position += n;
    }
    client_pieces_send(in);
    return 0;
}

static uint64_t start_of(const struct client_io *io)
{
    const struct client_inode *in = io->inode;
    return appends(io->request) ? max(in->pending.size_next, (uint64_t)in->layout.size) : io->request->offset;
}

static bool waits_for_quota(struct client_io *io)
{
    const uint64_t at = start_of(io), end = at + io->request->value.n;
    if (io->error || io->started || io->end || at > INT64_MAX)
        return false;
    if (client_quota_waits(io, end))
        return true;
    if (io->error) {
        io->inode->writer->grant_handle = io->request->file->handle;
        client_note_written(io->inode, at, end, io->error);
    }
    return false;
}

/* Decides the write's offset, once. An append goes behind all earlier writes. */
static int place_write(struct client_io *io)
{
    struct client_inode *in = io->inode;
    struct curvine_request *q = io->request;
    if (in->layout.flags & LAYOUT_READ_ONLY)
        return -EROFS;
    uint64_t at = start_of(io);
    if (at > (uint64_t)INT64_MAX - q->value.n || (at + q->value.n) >> in->layout.shift >= UINT32_MAX)
        return -EFBIG;
    /* Record the failure, so that the store does not get a truncated file. */
    if (exceeds_object(q->file->saves.flags, at + q->value.n)) {
        in->writer->grant_handle = q->file->handle;
        client_note_written(in, at, at + q->value.n, -EFBIG);
        return -EFBIG;
    }
    in->writer->patched |= at < max(in->pending.size_next, (uint64_t)in->layout.size);
    io->position = at;
    io->end = at + q->value.n;
    in->pending.size_next = max(in->pending.size_next, io->end);
    return 0;
}

bool client_write_waits(struct client_io *io)
{
    struct client_inode *in = io->inode;
    if (io->expired && !io->error)
        io->error = -CV_DEADLINE;
    if (!io->error)
        io->error = io->request->file->gather_error;
    if (!io->error && !io->started && io->request->file->lock_lost) /* the lock was lost while the write waited */
        io->error = -CV_LOCK_LOST;
    if (io->error)
        return false;
    if (!client_map_ready(io->cv)) {
        client_io_wait(io, &io->cv->content->map_waiting, io->go);
        return true;
    }
    if (io->started)
        return false;
    if (client_write_lease_waits(io))
        return true;
    if (!client_inode_dirty(in) && list_empty(&in->writer->pieces) && !client_layout_ready(in, 0)) {
        client_layout_want(in, 0, io->deadline_ns);
        client_io_wait(io, &in->layout.waiting, io->go);
        return true;
    }
    if (in->writer->barrier_call || !list_empty(&in->writer->barriers) || in->pending.converting) {
        client_io_wait(io, &in->writer->write_waiting, io->go);
        return true;
    }
    if (!client_writer_has_base(in)) {
        in->writer->base = (struct rec_write_base){in->layout.version + 1, in->layout.times.ctime_ns};
        in->writer->base_session = io->cv->session;
        in->writer->base_unreported = false;
    }
    return false;
}

bool client_write_converts(struct client_io *io)
{
    struct client_inode *in = io->inode;
    if (!in->layout.inline_data)
        return false;
    client_convert(in, io->deadline_ns);
    client_io_wait(io, in->pending.converting ? &in->writer->write_waiting : &in->writer->drain_waiting, io->go);
    return true;
}

void client_write_ended(struct client_io *io)
{
    struct client_inode *in = io->inode;
    if (!io->error && in->layout.flags & LAYOUT_SHARED && !io->state && client_inode_dirty(in)) {
        if (client_size_to_commit(in) < min(io->end, (uint64_t)in->layout.size)) /* an earlier write is unfinished */
            return client_io_wait(io, &in->writer->drain_waiting, client_write_ended);
        io->state = 1;
        client_commit_wait(io, 0, write_end);
        return;
    }
    write_end(io);
}

/* Ends a buffered write with success, whatever ended its wait, since its bytes are in a buffer. */
static void complete_gathered(struct client_io *io)
{
    io->error = 0;
    write_end(io);
}

/* Acknowledges a buffered write before sending it, so that the writer can continue. If the file has too many
 * buffers, the response waits until the workers have taken one. */
static void end_gathered(struct client_io *io)
{
    struct client_inode *in = io->inode;
    client_inode_ref(in);
    if (in->writer->gather.count > client_gather_depth(in))
        client_io_wait(io, &in->writer->drain_waiting, complete_gathered);
    else
        write_end(io);
    client_gather_send(in);
    client_inode_unref(in);
}

/* Appends run one at a time. If one overtook an earlier one that then failed, zeros would stand between them. */
static bool waits_for_earlier_append(struct client_io *io)
{
    struct client_inode *in = io->inode;
    if (io->error || io->end || !appends(io->request) || io->order.prev == &in->pending.writes ||
        list_entry(io->order.prev, struct client_io, order)->gathered)
        return false;
    client_io_wait(io, &in->writer->drain_waiting, io->go);
    return true;
}

static void write_advance(struct client_io *io)
{
    struct client_inode *in = io->inode;
    if (client_write_waits(io) || waits_for_earlier_append(io) || waits_for_quota(io))
        return;
    if (!io->error && !io->started) {
        in->writer->grant_handle = io->request->file->handle;
        io->error = io->end ? 0 : place_write(io);
        if (io->error) {
            write_end(io);
            return;
        }
        if (client_gather_takes(io, end_gathered))
            return;
        if (client_gather_waits(io, &in->writer->write_waiting, io->go))
            return;
        if (client_fits_inline(in, io->end)) {
            io->error = client_write_inline(io, io->position, io->request->value.p, io->request->value.n);
            io->position = io->end;
        } else if (client_write_converts(io)) {
            return;
        }
        io->started = true;
        io->ordered_size = in->layout.size;
        io->in_place = io->position < in->layout.size;
    }
    if (!io->error && io->position < io->end)
        io->error = make_pieces(io);
    if (!io->outstanding)
        client_write_ended(io);
}

void client_write_begin(struct client_io *io, void (*go)(struct client_io *))
{
    struct client_inode *in = io->inode;
    io->go = go;
    /* Our lease for notices has expired, so the leader may have ended the write lease without us learning of it. */
    if (!client_inode_dirty(in) && clock_ns() >= io->cv->notices.until_ns)
        client_write_lease_end(in);
    /* No earlier write is pending or uncommitted, so the attempts to reopen the file count from zero again. */
    if (!client_writer_has_base(in) && list_empty(&in->pending.writes))
        in->writer->reopen_tries = 0;
    io->sequence = in->writer->sequence++;
    list_push_back(&in->pending.writes, &io->order);
    go(io);
}

void client_write(struct client_io *io)
{
    struct curvine_request *q = io->request;
    if ((q->file->flags & O_ACCMODE) == O_RDONLY || q->value.n == 0 || q->value.n > INT32_MAX) {
        client_io_finish(io, q->value.n == 0 ? 0 : q->value.n > INT32_MAX ? -EINVAL : -EBADF);
        return;
    }
    io->grows = true;
    io->whole = q->offset == 0 && q->value.n == q->file->original.size;
    client_write_begin(io, write_advance);
}
