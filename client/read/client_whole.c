/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Gets the descriptor of a local worker's cache file, for those who read it without us. CLIENT_ADVISE_WHOLE asks once
 * for all of a read-only file (FUSE passthrough). CLIENT_ADVISE_DIRECT asks for one block, and has it fetched:
 *
 *      block_open_whole --> whole? --no--> block_fill --> block_open_whole
 */
#include <errno.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/error.h"
#include "client/client_open_file.h"
#include "client/read/client_read.h"
#include "wire/data_flags.h"

#define DIRECT_BYTES_MIN (1u << 20)

#define FILLS_MAX 8 /* a busy cache may evict a part of the block before it is opened */

struct whole_call {
    struct rpc_call rpc;
    struct client_opening opening;
    struct client_worker *worker;
    struct client_io *io;
    struct rec_block block;
    bool is_direct, is_copy;
    unsigned fills; /* fills that have ended */
};

static bool never_changes(const struct client_inode *in)
{
    const struct client_layout *l = &in->layout;
    return l->flags & LAYOUT_READ_ONLY && !l->extent_count && !l->next_known && !l->inline_data &&
           l->base_bytes == l->size;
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

/* Keeps the worker's file b as the inode's whole content. Errors: -ENODATA the worker has replaced the file that an
 * earlier request has found. */
static int keep_whole(struct client_inode *in, struct client_backing *b)
{
    const bool is_replaced = in->whole && in->whole != b;
    if (in->whole)
        client_backing_unref(b);
    else
        in->whole = b;
    return is_replaced ? -ENODATA : 0;
}

/* Keeps the worker's file b and the response's second descriptor as the block's extent. */
static int keep_extent(struct whole_call *x, struct client_backing *b, const struct rpc_frame *f)
{
    struct client_direct *d = x->io->inode->direct;
    const uint32_t index = x->block.index;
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

/* Errors: -ENODATA the worker's file lacks some of the requested content. */
static int take_response(struct whole_call *x, int result, const struct rpc_frame *f)
{
    struct client_holds *h = &x->worker->holds;
    struct msg_block_open_whole_response a;
    const int r = result < 0 ? result : msg_block_open_whole_response_decode(f->body, f->header.body_len, &a);
    if (r < 0) {
        client_opening_end(h, &x->opening, result == 0 || result == -EOPNOTSUPP || !f);
        return r;
    }
    int none = -1;
    struct client_backing *b = client_opening_given(h, &x->opening, a.file, f->fd_count ? &f->fds[0] : &none);
    if (!b)
        return -EMFILE;
    if (!a.whole) {
        client_backing_unref(b);
        return -ENODATA;
    }
    if (x->is_direct)
        return keep_extent(x, b, f);
    x->io->request->size = a.memory_bytes;
    return keep_whole(x->io->inode, b);
}

static void open_block(struct whole_call *x);

static void end(struct whole_call *x, int result)
{
    struct client_io *io = x->io;
    free(x);
    client_io_finish(io, result);
}

static void on_filled(struct rpc_call *call, int result, const struct rpc_frame *f)
{
    struct whole_call *x = container_of(call, struct whole_call, rpc);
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
    struct whole_call *x = container_of(call, struct whole_call, rpc);
    const int r = take_response(x, result, f);
    if (r != -ENODATA || !x->is_direct)
        return end(x, r);
    if (x->fills == FILLS_MAX)
        return end(x, -CV_NO_SPACE);
    struct rpc_client *conn = client_worker_conn(x->worker, true);
    if (!conn)
        return end(x, -CV_NO_WORKER);
    const struct msg_block_fill m = {.block = x->block,
                                     .count = (x->block.base_length + CLIENT_FILL_BYTES - 1) / CLIENT_FILL_BYTES,
                                     .flags = BLOCK_PATIENT | (x->is_copy ? BLOCK_HOST_COPY : 0)};
    x->rpc.done = on_filled;
    rpc_client_call(conn, &x->rpc, MSG_block_fill, msg_block_fill_desc(), &m, x->io->deadline_ns);
}

static void open_block(struct whole_call *x)
{
    struct rpc_client *conn = client_worker_conn(x->worker, true);
    int r = x->io->error ?: conn ? client_opening_begin(&x->worker->holds, &x->opening, NULL) : -CV_NO_WORKER;
    if (r < 0)
        return end(x, r);
    const struct msg_block_open_whole m = {x->block, x->opening.order, .direct = x->is_direct};
    x->rpc.done = on_opened;
    rpc_client_call(conn, &x->rpc, MSG_block_open_whole, msg_block_open_whole_desc(), &m,
                    x->is_direct ? x->io->deadline_ns : clock_ns() + CLIENT_COPY_REQUEST_MS * NS_PER_MS);
}

static void begin(struct client_io *io, struct client_worker *w, uint32_t index)
{
    uint64_t owners[CLIENT_OWNERS_MAX] = {};
    struct whole_call *x = malloc(sizeof(*x));
    if (!x)
        return client_io_finish(io, -ENOMEM);
    (void)client_block_owners(io->inode, index, owners);
    *x = (struct whole_call){
        .worker = w, .io = io, .is_direct = io->request->flags == CLIENT_ADVISE_DIRECT, .is_copy = owners[0] != w->id};
    client_block_desc(io->inode, index, &x->block);
    open_block(x);
}

void client_whole(struct client_io *io)
{
    struct client_inode *in = io->inode;
    const bool clean = !io->error && never_changes(in);
    if (clean && !client_map_ready(io->cv))
        return client_io_wait(io, &io->cv->content->map_waiting, client_whole);
    struct client_worker *w = clean ? client_block_local(in, 0) ?: client_copy_worker(io->cv) : NULL;
    if (!w || !client_backings_make_space(io->cv))
        return client_io_finish(io, -ENODATA);
    begin(io, w, 0);
}

int client_file_whole(const struct curvine_file *file)
{
    return file->inode->whole->fd;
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
    int r = io->error ?: !never_changes(in) || in->layout.size < DIRECT_BYTES_MIN ? -EOPNOTSUPP : 0;
    if (r < 0 || (!in->direct && (r = make_table(in)) < 0) || index >= in->direct->count || in->direct->backings[index])
        return client_io_finish(io, r);
    if (!client_map_ready(io->cv))
        return client_io_wait(io, &io->cv->content->map_waiting, client_direct);
    struct client_worker *w = client_block_local(in, index) ?: client_copy_worker(io->cv);
    if (!w)
        return client_io_finish(io, -CV_NO_WORKER);
    begin(io, w, index);
}
