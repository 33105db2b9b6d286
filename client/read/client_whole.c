/* SPDX-License-Identifier: Apache-2.0 */
/* Implements CLIENT_ADVISE_WHOLE. It gets the descriptor of a local worker's cache file that contains all of a
 * read-only file, so that the kernel can read it directly (FUSE passthrough). */
#include <errno.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/error.h"
#include "client/client_open_file.h"
#include "client/read/client_read.h"
#include "wire/data_flags.h"

struct whole_call {
    struct rpc_call rpc;
    struct client_opening opening;
    struct client_worker *worker;
    struct client_io *io;
};

bool client_never_changes(const struct client_inode *in)
{
    const struct client_layout *l = &in->layout;
    return l->flags & LAYOUT_READ_ONLY && !l->extent_count && !l->next_known && !l->inline_data &&
           l->base_bytes == l->size;
}

int client_whole_on_response(struct client_worker *w, struct client_opening *o, int result, const struct rpc_frame *f,
                             struct client_backing **ret)
{
    struct client_holds *h = &w->holds;
    struct msg_block_open_whole_response a;
    int r = result < 0 ? result : msg_block_open_whole_response_decode(f->body, f->header.body_len, &a);
    if (r < 0) {
        client_opening_end(h, o, result == 0 || result == -EOPNOTSUPP || !f);
        return r;
    }
    int none = -1;
    struct client_backing *b = client_opening_given(h, o, a.file, f->fd_count ? &f->fds[0] : &none);
    if (!b)
        return -EMFILE;
    if (a.whole)
        *ret = b;
    else
        client_backing_unref(b);
    return a.whole ? 0 : -ENODATA;
}

static void on_response(struct rpc_call *call, int result, const struct rpc_frame *f)
{
    struct whole_call *x = container_of(call, struct whole_call, rpc);
    struct client_io *io = x->io;
    struct client_backing *b = NULL;
    int r = client_whole_on_response(x->worker, &x->opening, result, f, &b);
    struct msg_block_open_whole_response a = {0};
    if (r == 0) /* the worker may have replaced the file that an earlier request has found */
        r = io->inode->whole && io->inode->whole != b
                ? -ENODATA
                : msg_block_open_whole_response_decode(f->body, f->header.body_len, &a);
    if (!io->inode->whole)
        io->inode->whole = b;
    else if (b)
        client_backing_unref(b);
    io->request->size = a.memory_bytes;
    free(x);
    client_io_finish(io, r);
}

void client_whole(struct client_io *io)
{
    struct client_inode *in = io->inode;
    const bool clean = !io->error && client_never_changes(in);
    if (clean && !client_map_ready(io->cv))
        return client_io_wait(io, &io->cv->content->map_waiting, client_whole);
    struct client_worker *w = clean ? client_block_local(in, 0) ?: client_copy_worker(io->cv) : NULL;
    struct rpc_client *conn = w ? client_worker_conn(w, true) : NULL;
    struct whole_call *x = conn && client_backings_make_space(io->cv) ? calloc(1, sizeof(*x)) : NULL;
    if (!x || client_opening_begin(&w->holds, &x->opening, NULL) < 0) {
        free(x);
        return client_io_finish(io, -ENODATA);
    }
    x->worker = w;
    x->io = io;
    x->rpc.done = on_response;
    struct msg_block_open_whole m = {.order = x->opening.order};
    client_block_desc(in, 0, &m.block);
    rpc_client_call(conn, &x->rpc, MSG_block_open_whole, msg_block_open_whole_desc(), &m,
                    clock_ns() + CLIENT_COPY_REQUEST_MS * NS_PER_MS);
}

int client_file_whole(const struct curvine_file *file)
{
    return file->inode->whole->fd;
}
