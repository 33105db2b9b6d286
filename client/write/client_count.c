/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Counts the holes of blocks. stat(2) reports how much space a file uses, so a commit sends the master the holes of
 * each block. A sequential writer makes no holes and needs no request. For other blocks the worker counts them, once
 * per commit.
 */
#include <stdlib.h>

#include "base/bound.h"
#include "base/clock.h"
#include "client/write/client_writer.h"

/* After this time the commit proceeds without the count, and st_blocks counts holes as data. */
#define COUNT_TIME_MS 5000

/* Notes how a write changes a block's holes. A write during a count needs another count, since the running one may or
 * may not include it. */
void client_holes_note(struct client_inode *in, struct client_extent *e, uint32_t offset, uint32_t n, bool punched)
{
    if (in->layout.flags & LAYOUT_COUNTED &&
        (punched || e->holes || in->writer->counting || offset > max(e->valid, e->sent)))
        e->recount = true;
    e->sent = max(e->sent, offset + n);
}

struct hole_count {
    struct rpc_call rpc;
    struct client_inode *in;
    uint32_t block;
    uint64_t version, epoch, closing;
    void (*then)(struct client_inode *in, uint64_t closing);
};

static void on_count(struct rpc_call *call, int result, const struct rpc_frame *f)
{
    struct hole_count *x = container_of(call, struct hole_count, rpc);
    struct client_inode *in = x->in;
    struct client_extent *e = client_extent_find(in, x->block);
    struct msg_block_holes_response a;
    if (result == 0)
        result = msg_block_holes_response_decode(f->body, f->header.body_len, &a);
    if (result == 0 && e && e->version == x->version && e->epoch == x->epoch) {
        e->holes = a.holes;
        e->counted = true;
    }
    if (--in->writer->counting == 0)
        x->then(in, x->closing);
    free(x);
    client_inode_unref(in);
}

static bool count_start(struct client_inode *in, const struct client_extent *e, struct hole_count *x)
{
    struct client_worker *w = e->replica_count ? client_worker_find(in->cv, e->replicas[0]) : NULL;
    struct rpc_client *conn = w ? client_worker_conn(w, false) : NULL;
    if (!conn)
        return false;
    struct msg_block_holes m = {.count = 1};
    client_block_desc(in, e->block, &m.block);
    x->rpc.done = on_count;
    in->writer->counting++;
    client_inode_ref(in);
    rpc_client_call(conn, &x->rpc, MSG_block_holes, msg_block_holes_desc(), &m, clock_ns() + COUNT_TIME_MS * NS_PER_MS);
    return true;
}

bool client_holes_count(struct client_inode *in, uint64_t closing,
                        void (*then)(struct client_inode *, uint64_t closing))
{
    struct client_extent *e =
        in->writer->count_next == UINT32_MAX ? NULL : client_extent_from(in, in->writer->count_next);
    for (; e && e < in->layout.extents + in->layout.extent_count && in->writer->counting < bound(client_counts); e++) {
        in->writer->count_next = e->block + 1;
        struct hole_count *x = e->recount ? calloc(1, sizeof(*x)) : NULL;
        if (!x)
            continue;
        *x = (struct hole_count){
            .in = in, .block = e->block, .version = e->version, .epoch = e->epoch, .closing = closing, .then = then};
        e->recount = false; /* a later write sets the flag again */
        if (!count_start(in, e, x))
            free(x);
    }
    if (in->writer->counting)
        return true;
    in->writer->count_next = 0; /* all blocks are counted; the next commit starts from the first */
    return false;
}
