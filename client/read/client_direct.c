/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Gets the descriptor of one whole block from the local worker, for curvine_extents():
 *
 *      block_open_whole --> whole? --no--> block_fill --> block_open_whole
 */
#include <errno.h>

#include "base/clock.h"
#include "base/error.h"
#include "client/read/client_read.h"

#define FILE_BYTES_MIN (1u << 20)

#define FILLS_MAX 8 /* a busy cache may evict a part of the block before it is opened */

struct direct_call {
    struct rpc_call rpc;
    struct client_opening opening;
    struct client_worker *worker;
    struct client_io *io;
    struct rec_block block;
    bool is_copy;
    unsigned fills; /* fills that have ended */
};

static void open_block(struct direct_call *x);

static void end(struct direct_call *x, int result)
{
    struct client_io *io = x->io;
    free(x);
    client_io_finish(io, result);
}

/* Returns the index of a block that lies in the worker's file b, or d->count if there is none. Blocks in the same file
 * share one descriptor. */
static uint32_t find_sharer(const struct client_direct *d, const struct client_backing *b)
{
    uint32_t i = 0;
    while (i < d->count && d->backings[i] != b)
        i++;
    return i;
}

void client_direct_free(struct client_direct *d)
{
    if (!d)
        return;
    for (uint32_t i = d->count; i-- > 0;) {
        struct client_backing *b = take(d->backings[i]);
        if (b && find_sharer(d, b) == d->count)
            close_fd(d->extents[i].fd);
        if (b)
            client_backing_unref(b);
    }
    free(d->backings);
    free(d);
}

/* Stores the descriptor from block_open_whole as the block's extent. Errors: -ENODATA the worker does not have the
 * whole block. */
static int take_response(struct direct_call *x, int result, const struct rpc_frame *f)
{
    struct client_direct *d = x->io->inode->direct;
    const uint32_t index = x->block.index;
    struct client_backing *b = NULL;
    int r = client_whole_on_response(x->worker, &x->opening, result, f, &b);
    if (r < 0)
        return r;
    /* The worker has sent no second descriptor, or another request has stored the extent first. */
    if (f->fd_count < 2 || d->backings[index]) {
        client_backing_unref(b);
        return d->backings[index] ? 0 : -EOPNOTSUPP;
    }
    const uint64_t offset = (uint64_t)index * x->block.block_bytes;
    const uint32_t sharer = find_sharer(d, b);
    d->extents[index] = (struct curvine_extent){offset, x->block.base_length, offset,
                                                sharer < d->count ? d->extents[sharer].fd : take_fd(f->fds[1])};
    d->backings[index] = b;
    return 0;
}

static void on_filled(struct rpc_call *call, int result, const struct rpc_frame *f)
{
    struct direct_call *x = container_of(call, struct direct_call, rpc);
    client_report_filled(x->io->cv, x->block.inode, x->block.attachment, f);
    const bool has_ended = result != -CV_STORE_WORKS;
    x->fills += has_ended;
    if (!has_ended)
        client_io_extend(x->io, clock_ns());
    if (result < 0 && has_ended)
        end(x, result);
    else
        open_block(x);
}

static void on_opened(struct rpc_call *call, int result, const struct rpc_frame *f)
{
    struct direct_call *x = container_of(call, struct direct_call, rpc);
    const int r = take_response(x, result, f);
    if (r != -ENODATA || x->fills == FILLS_MAX)
        return end(x, r == -ENODATA ? -CV_NO_SPACE : r);
    struct rpc_client *conn = client_worker_conn(x->worker, true);
    if (!conn)
        return end(x, -CV_NO_WORKER);
    const struct msg_block_fill m = {.block = x->block,
                                     .count = (x->block.base_length + CLIENT_FILL_BYTES - 1) / CLIENT_FILL_BYTES,
                                     .flags = BLOCK_PATIENT | (x->is_copy ? BLOCK_HOST_COPY : 0)};
    x->rpc.done = on_filled;
    rpc_client_call(conn, &x->rpc, MSG_block_fill, msg_block_fill_desc(), &m, x->io->deadline_ns);
}

static void open_block(struct direct_call *x)
{
    struct rpc_client *conn = client_worker_conn(x->worker, true);
    int r = x->io->error ?: conn ? client_opening_begin(&x->worker->holds, &x->opening, NULL) : -CV_NO_WORKER;
    if (r < 0)
        return end(x, r);
    const struct msg_block_open_whole m = {x->block, x->opening.order, .direct = true};
    x->rpc.done = on_opened;
    rpc_client_call(conn, &x->rpc, MSG_block_open_whole, msg_block_open_whole_desc(), &m, x->io->deadline_ns);
}

static int make_table(struct client_inode *in)
{
    const uint32_t count = (uint32_t)((in->layout.size - 1) >> in->layout.shift) + 1;
    struct client_direct *d cleanup(freep) = calloc(1, sizeof(*d) + count * sizeof(d->extents[0]));
    if (!d || !(d->backings = calloc(count, sizeof(struct client_backing *))))
        return -ENOMEM;
    d->count = count;
    in->direct = take(d);
    return 0;
}

void client_direct(struct client_io *io)
{
    struct client_inode *in = io->inode;
    const uint32_t index = (uint32_t)io->request->offset;
    if (!io->error && !client_layout_ready(in, index)) {
        client_layout_want(in, index, io->deadline_ns);
        return client_io_wait(io, &in->layout.waiting, client_direct);
    }
    int r = io->error ?: !client_never_changes(in) || in->layout.size < FILE_BYTES_MIN ? -EOPNOTSUPP : 0;
    if (r < 0 || (!in->direct && (r = make_table(in)) < 0) || index >= in->direct->count || in->direct->backings[index])
        return client_io_finish(io, r);
    if (!client_map_ready(io->cv))
        return client_io_wait(io, &io->cv->content->map_waiting, client_direct);
    uint64_t owners[CLIENT_OWNERS_MAX] = {0};
    struct client_worker *w = client_block_local(in, index) ?: client_copy_worker(io->cv);
    struct direct_call *x = w ? malloc(sizeof(*x)) : NULL;
    if (!x)
        return client_io_finish(io, w ? -ENOMEM : -CV_NO_WORKER);
    (void)client_block_owners(in, index, owners);
    *x = (struct direct_call){.worker = w, .io = io, .is_copy = owners[0] != w->id};
    client_block_desc(in, index, &x->block);
    open_block(x);
}
