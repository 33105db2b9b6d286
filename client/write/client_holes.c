/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs ALLOCATE (fallocate) and SEEK (to the next data or hole) on an open file.
 *
 * ALLOCATE is a write without data: requests for up to a block each go to the replicas under the same grants, in order
 * with writes that overlap them. Small files have their content at the master, where nothing is to be allocated.
 *
 * SEEK uses the layout: a block nobody wrote is a hole, one without holes is data. The worker is queried only about a
 * block that has both. When in doubt the response is "data", so that nobody misses content.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>

#include "base/bound.h"
#include "base/clock.h"
#include "base/error.h"
#include "client/write/client_writer.h"
#include "wire/objects.h"
#include "wire/writeback_flags.h"

#define SEEK_ATTEMPTS 8

/* ---- ALLOCATE --------------------------------------------------------------------------------------------------- */

static enum block_space space_of(const struct client_io *io)
{
    uint32_t flags = io->request->flags;
    return io->undoing || flags & CURVINE_PUNCH_HOLE ? BLOCK_PUNCH
           : flags & CURVINE_ZEROS                   ? BLOCK_ZERO
                                                     : BLOCK_ALLOCATE;
}

/* Does the request extend the file to the end of its range? The size changes only when all of it is allocated. */
static bool extends_file(const struct client_io *io)
{
    return !(io->request->flags & CURVINE_KEEP_SIZE);
}

static void allocate_inline(struct client_io *io, enum block_space how)
{
    struct client_inode *in = io->inode;
    uint64_t from = how == BLOCK_ALLOCATE ? max(io->position, (uint64_t)in->layout.size) : io->position;
    uint64_t to = extends_file(io) ? io->end : min(io->end, (uint64_t)in->layout.size);
    if (from < to)
        io->error = client_write_inline(io, from, NULL, (uint32_t)(to - from));
    io->position = io->end;
}

/* Fixes the range of an ALLOCATE. Returns false if io has to wait. */
static bool allocate_begin(struct client_io *io)
{
    struct client_inode *in = io->inode;
    const struct curvine_request *q = io->request;
    enum block_space how = space_of(io);
    if (client_gather_waits(io, &in->writer->write_waiting, io->go) ||
        (how != BLOCK_PUNCH && client_quota_waits(io, q->offset + q->size)))
        return false;
    if (io->error)
        return true;
    in->writer->grant_handle = q->file->handle;
    in->writer->patched = true;
    io->position = q->offset;
    io->end = q->offset + q->size;
    if (in->layout.flags & LAYOUT_READ_ONLY)
        io->error = -EROFS;
    else if (io->end > INT64_MAX || io->end >> in->layout.shift >= UINT32_MAX ||
             (extends_file(io) && exceeds_object(q->file->saves.flags, io->end)))
        io->error = -EFBIG;
    if (io->error)
        return true;
    if (extends_file(io))
        in->pending.size_next = max(in->pending.size_next, io->end);
    if (how == BLOCK_PUNCH && !in->layout.extent_count && !in->layout.next_known)
        io->end = min(io->end, (uint64_t)in->layout.size); /* nothing is allocated beyond the size */
    if (how == BLOCK_ALLOCATE)                             /* bytes that the store has need no space in the cache */
        io->position = max(io->position, in->layout.base_bytes);
    if (io->end <= io->position)
        io->position = io->end;
    else if (client_fits_inline(in, io->end))
        allocate_inline(io, how);
    else if (client_write_converts(io))
        return false;
    if (io->unreserved)
        io->position = io->end;
    io->started = true;
    io->in_place = how != BLOCK_ALLOCATE && io->position < in->layout.size;
    return true;
}

/* Makes the next piece. Returns false if io has to wait for the layout. */
static bool allocate_next(struct client_io *io)
{
    struct client_inode *in = io->inode;
    enum block_space how = space_of(io);
    uint32_t n = 0, block = (uint32_t)(io->position >> in->layout.shift);
    if (how == BLOCK_PUNCH && io->position >= in->layout.base_bytes) { /* skip blocks that do not exist */
        if (in->layout.next_known && block >= in->layout.known_end) {
            client_layout_want(in, block, io->deadline_ns);
            client_io_wait(io, &in->layout.waiting, io->go);
            return false;
        }
        const struct client_extent *e = client_extent_from(in, block);
        uint64_t next = e                       ? (uint64_t)e->block << in->layout.shift
                        : in->layout.next_known ? (uint64_t)in->layout.known_end << in->layout.shift
                                                : io->end;
        if (next > io->position) {
            io->position = min(next, io->end);
            return true;
        }
    }
    io->error = client_piece_of_space(io, io->position, io->end - io->position, how, &n);
    io->position += n;
    return true;
}

/* Undoes an ALLOCATE that ran out of space: io now punches what it allocated beyond the file's end, where no data
 * can be lost. Returns whether the undo begins. */
static bool allocate_undo(struct client_io *io)
{
    uint64_t from = max(io->request->offset, (uint64_t)io->inode->layout.size);
    if (io->undoing || io->error != -CV_NO_SPACE || space_of(io) == BLOCK_PUNCH || from >= io->position)
        return false;
    io->undoing = io->error;
    io->error = 0;
    io->end = io->position;
    io->position = from;
    return true;
}

static void allocate_end(struct client_io *io)
{
    struct client_inode *in = io->inode;
    if (io->undoing)
        io->error = io->undoing;
    if (!io->error) {
        in->writer->preallocated |= extends_file(io) && io->end > in->layout.size;
        if (extends_file(io))
            client_size_grow(io, io->end);
        client_times_written(io); /* the times change even if there was nothing to do, as on other file systems */
        client_dirty(in);
    }
    client_write_ended(io);
}

static void allocate_advance(struct client_io *io)
{
    struct client_inode *in = io->inode;
    if (client_write_waits(io))
        return;
    if (!io->error && !io->started && !allocate_begin(io))
        return;
    do {
        while (!io->error && io->position < io->end && io->outstanding < bound(client_allocations))
            if (!allocate_next(io))
                return;
        client_pieces_send(in);
        if (io->outstanding)
            return;
    } while (allocate_undo(io));
    allocate_end(io);
}

/* The check of an ALLOCATE against the cache's capacity. An allocation that exceeds the capacity of all workers is
 * refused before anything is evicted for it. But a file that is uploaded may be larger than the cache. */
struct space_check {
    struct client_master_call call;
    struct client_io *io;
};

static bool may_upload_for_space(const struct client_io *io)
{
    return io->request->file->saves.flags & ATTR_PUBLISHES && space_of(io) == BLOCK_ALLOCATE;
}

static void on_statfs(struct client_master_call *m, int result)
{
    struct space_check *x = container_of(m, struct space_check, call);
    struct client_io *io = x->io;
    struct msg_statfs_response a = {};
    if (result == 0)
        result = msg_statfs_response_decode(m->response.p, m->response.n, &a);
    client_master_call_fini(m);
    free(x);
    io->outstanding--;
    io->unreserved = result == 0 && io->request->size > a.free_bytes && a.free_bytes >= WRITEBACK_LARGE_BYTES &&
                     may_upload_for_space(io);
    if (result == 0 && a.total_bytes && io->request->size > a.total_bytes && !io->unreserved)
        io->error = -CV_NO_SPACE;
    client_write_begin(io, allocate_advance);
}

void client_allocate(struct client_io *io)
{
    const struct curvine_request *q = io->request;
    const uint32_t how = q->flags & ~(uint32_t)CURVINE_KEEP_SIZE;
    bool known =
        how == CURVINE_ALLOCATE_ROOM || how == CURVINE_ZEROS || q->flags == (CURVINE_PUNCH_HOLE | CURVINE_KEEP_SIZE);
    int r = (q->file->flags & O_ACCMODE) == O_RDONLY ? -EBADF
            : !q->size                               ? -EINVAL
            : q->offset > INT64_MAX - q->size        ? -EFBIG
            : !known                                 ? -EOPNOTSUPP
                                                     : 0;
    if (r < 0) {
        client_io_finish(io, r);
        return;
    }
    struct space_check *x =
        q->size > client_block_bytes(io->inode) / (may_upload_for_space(io) ? 4 : 1) && how != CURVINE_PUNCH_HOLE
            ? calloc(1, sizeof(*x))
            : NULL;
    if (!x) {
        client_write_begin(io, allocate_advance);
        return;
    }
    struct msg_statfs m = {}; /* without an inode, no quota applies */
    client_head(io->inode, &m.head);
    x->io = io;
    io->outstanding++;
    client_master_call(io->cv, &x->call, MSG_statfs, false, false, msg_statfs_desc(), &m, io->deadline_ns, on_statfs);
}

/* ---- SEEK ------------------------------------------------------------------------------------------------------- */

static void seek_end(struct client_io *io, int result, uint64_t offset)
{
    struct curvine_request *q = io->request;
    uint64_t size = io->inode->layout.size;
    if (result == 0 && offset >= size)
        result = q->flags == CURVINE_SEEK_DATA ? -ENXIO : 0;
    if (result == 0)
        q->offset = min(offset, size);
    client_state_finish(io, result);
}

/* Handles a range [io->position, end) that is all data or all hole. If the SEEK wants that kind, ends it and returns
 * true. Otherwise skips the range. */
static bool seek_found(struct client_io *io, bool data, uint64_t end)
{
    bool wanted = data == (io->request->flags == CURVINE_SEEK_DATA);
    if (wanted)
        seek_end(io, 0, io->position);
    else
        io->position = end;
    return wanted;
}

struct seek {
    struct rpc_call rpc;
    struct client_io *io;
    uint64_t start; /* the file offset at which the block starts */
    uint32_t valid;
};

static void seek_advance(struct client_io *io);

static void on_holes(struct rpc_call *call, int result, const struct rpc_frame *f)
{
    struct seek *x = container_of(call, struct seek, rpc);
    struct client_io *io = x->io;
    uint64_t start = x->start;
    struct msg_block_holes_response a;
    if (result == 0)
        result = msg_block_holes_response_decode(f->body, f->header.body_len, &a);
    if (result < 0) /* without a response, assume data */
        a = (struct msg_block_holes_response){.data = (uint32_t)(io->position - start), .hole = x->valid};
    free(x);
    io->requested = NULL;
    bool moved = (result == -CV_STALE_EPOCH || result == -ENODATA) && io->attempts++ < SEEK_ATTEMPTS;
    if (moved) /* the layout is older than the block */
        client_layout_expire(io->inode);
    else if (!io->error && start + a.data > io->position && seek_found(io, false, start + a.data))
        return;
    else if (!io->error && a.data < a.hole && seek_found(io, true, start + a.hole))
        return;
    seek_advance(io);
}

/* Queries the block's worker for its holes. Returns false if the worker cannot be reached. */
static bool query_worker(struct client_io *io, const struct client_extent *e)
{
    struct client_inode *in = io->inode;
    struct client_worker *w = e->replica_count ? client_worker_find(io->cv, e->replicas[0]) : NULL;
    struct rpc_client *conn = w ? client_worker_conn(w, false) : NULL;
    struct seek *x = conn ? calloc(1, sizeof(*x)) : NULL;
    if (!x)
        return false;
    x->io = io;
    x->start = (uint64_t)e->block << in->layout.shift;
    x->valid = e->valid;
    x->rpc.done = on_holes;
    io->requested = &x->rpc;
    struct msg_block_holes m = {.offset = (uint32_t)(io->position - x->start)};
    client_block_desc(in, e->block, &m.block);
    rpc_client_call(conn, &x->rpc, MSG_block_holes, msg_block_holes_desc(), &m, io->deadline_ns);
    return true;
}

/* Examines the range at io->position. True: the SEEK has ended, or waits for a worker. */
static bool seek_examine_range(struct client_io *io)
{
    struct client_inode *in = io->inode;
    uint64_t at = io->position;
    if (in->layout.inline_data)
        return at < in->layout.inline_data->n ? seek_found(io, true, in->layout.inline_data->n)
                                              : seek_found(io, false, in->layout.size);
    uint32_t block = (uint32_t)(at >> in->layout.shift), base = client_base_length(in, block);
    uint64_t start = (uint64_t)block << in->layout.shift, next = start + client_block_bytes(in);
    const struct client_extent *e = client_extent_from(in, block);
    if (e && e->block == block) {
        bool dense = base || (in->layout.flags & LAYOUT_COUNTED && !e->holes && !e->recount);
        if (at - start >= e->valid)
            return seek_found(io, false, next);
        return (!dense && query_worker(io, e)) || seek_found(io, true, start + e->valid);
    }
    if (at - start < base)
        return seek_found(io, true, start + base);
    uint64_t known = in->layout.next_known ? (uint64_t)in->layout.known_end << in->layout.shift : in->layout.size;
    return seek_found(io, false, max(next, e ? (uint64_t)e->block << in->layout.shift : known));
}

static void seek_advance(struct client_io *io)
{
    struct client_inode *in = io->inode;
    if (io->expired && !io->error)
        io->error = -CV_DEADLINE;
    /* Do not trust the size of an expired layout: enter the loop, which fetches a new one. */
    while (!io->error && (io->position < in->layout.size || !in->layout.until_ns)) {
        uint32_t block = (uint32_t)(io->position >> in->layout.shift);
        if (!client_map_ready(io->cv)) {
            client_io_wait(io, &io->cv->content->map_waiting, seek_advance);
            return;
        }
        if (!client_layout_ready(in, block)) {
            client_layout_want(in, block, io->deadline_ns);
            client_io_wait(io, &in->layout.waiting, seek_advance);
            return;
        }
        if (seek_examine_range(io))
            return;
    }
    seek_end(io, io->error ? io->error : io->request->offset >= in->layout.size ? -ENXIO : 0, in->layout.size);
}

void client_seek(struct client_io *io)
{
    struct curvine_request *q = io->request;
    if (q->flags != CURVINE_SEEK_DATA && q->flags != CURVINE_SEEK_HOLE) {
        client_io_finish(io, -EINVAL);
        return;
    }
    io->position = q->offset;
    atomic_store_explicit(&io->inode->layout.used, true, memory_order_relaxed);
    seek_advance(io);
}

void client_seek_cancel(struct client_io *io)
{
    if (io->requested)
        rpc_client_cancel(io->requested); /* on_holes() then ends the SEEK */
}
