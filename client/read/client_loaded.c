/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lets a mount end the load of a model with one copy of it in the page cache. During the load there are two: the file
 * of this host's worker, in which the model is gathered (client_ahead.c), and the mount's own pages.
 */
#include <errno.h>
#include <stdlib.h>

#include "base/clock.h"
#include "client/client_open_file.h"
#include "client/read/client_read.h"

#define CALL_MS 30000

/* The blocks go one at a time, since the worker may have to write each to its disk first. */
struct delivered {
    struct rpc_call rpc;
    struct client_inode *inode;
    struct client_worker *worker;
    uint32_t count;
    struct rec_block blocks[];
};

bool client_file_was_loaded(const struct curvine_file *f)
{
    const struct client_inode *in = f->is_light ? NULL : f->inode;
    return in && in->ahead.coverage.closed_gap && in->ahead.coverage.total >= in->layout.size / 8 * 7;
}

static void send_next(struct rpc_call *call, int result, const struct rpc_frame *f)
{
    struct delivered *d = container_of(call, struct delivered, rpc);
    const bool continues = result == 0 && d->count && d->inode->cv->state != CLIENT_CLOSING;
    struct rpc_client *conn = continues ? client_worker_conn(d->worker, true) : NULL;
    if (!conn) {
        client_inode_unref(d->inode);
        return free(d);
    }
    const struct msg_block_fill m = {
        .block = d->blocks[--d->count], .count = 1, .flags = BLOCK_AHEAD | BLOCK_GUESS | BLOCK_DELIVERED};
    rpc_client_call(conn, call, MSG_block_fill, msg_block_fill_desc(), &m, clock_ns() + CALL_MS * NS_PER_MS);
}

static bool is_open_here(const struct client_block *b)
{
    return b && b->map && client_plan_is_current(b);
}

static int deliver(struct client_inode *in)
{
    struct client_worker *w = client_copy_worker(in->cv);
    struct delivered *d = w ? calloc(1, sizeof(*d) + in->block_count * sizeof(*d->blocks)) : NULL;
    if (!d)
        return w ? -ENOMEM : -ENODATA;
    *d = (struct delivered){.rpc.done = send_next, .inode = in, .worker = w};
    for (uint32_t i = 0; i < in->block_count; i++) {
        const struct client_block *b = in->blocks[i];
        const bool serves_only_us = client_block_home(b, KEEP_NOW) == w || in->cv->content->worker_count == 1;
        if (is_open_here(b) && b->worker == w->id && serves_only_us)
            client_block_desc_at(in, b->index, w, &d->blocks[d->count++]);
    }
    client_blocks_let_go_of(in); /* the kernel drops no page that we have mapped */
    client_inode_ref(in);
    send_next(&d->rpc, 0, NULL);
    return 0;
}

static bool is_gathered(const struct client_inode *in)
{
    for (uint64_t at = 0; at < in->layout.size; at += client_block_bytes(in))
        if (!is_open_here(client_block_find(in, (uint32_t)(at >> in->layout.shift))))
            return false;
    return true;
}

void client_loaded_advise(struct client_io *io)
{
    struct client_inode *in = io->inode;
    if (!in->ahead.gather)
        client_io_finish(io, -ENODATA);
    else if (io->request->flags == CLIENT_ADVISE_GATHERED)
        client_io_finish(io, is_gathered(in) ? 0 : -ENODATA);
    else
        client_io_finish(io, deliver(in));
}
