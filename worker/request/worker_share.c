/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Handles the requests by which cached data spreads between hosts. block_keep asks whether this worker will keep a copy
 * of a block for its host's clients. block_feed asks a block's owner from which worker to copy the block. blocks_saved
 * announces uploaded blocks and the workers that have them.
 */
#include "base/error.h"
#include "worker/fill/host_copies.h"
#include "worker/fill/reader_trees.h"
#include "worker/fill/saved_blocks.h"
#include "worker/request/worker_request.h"

static int keep_work(struct worker_request *q)
{
    const struct block_key key = worker_block_key(&q->block);
    const struct msg_block_keep m = {q->block, q->offset, (uint8_t)q->flags};
    saved_blocks_adopt(q->net->core->saved, q->store, &key);
    int r = worker_block_missing_prepared(q->store, &q->block, worker_chunks(q->offset, 1), &q->missing);
    const struct msg_block_keep_response a = {r < 0 ? KEEP_NOT
                                                    : host_copies_judge(q->net->core->host_copies, &m, !q->missing)};
    return msg_block_keep_response_encode(&a, &q->out);
}

void worker_keep_begin(struct worker_request *q)
{
    struct msg_block_keep m;
    int r = msg_block_keep_decode(q->rpc->body, q->rpc->header.body_len, &m);
    q->block = m.block;
    q->offset = m.offset;
    q->flags = m.again;
    r = r ?: worker_block_check(q);
    if (r < 0 || q->block.epoch || m.offset >= q->content)
        return worker_request_end(q, r ?: -EINVAL, NULL, NULL);
    host_copies_skip(q->net->core->host_copies, m.skipped);
    worker_request_work(q, keep_work, worker_request_respond_out);
}

void worker_feed_begin(struct worker_request *q)
{
    struct msg_block_feed m;
    struct msg_block_feed_response a = {};
    int r = msg_block_feed_decode(q->rpc->body, q->rpc->header.body_len, &m);
    q->block = m.block;
    r = r ?: m.worker ? worker_block_check(q) : -EINVAL;
    if (r == 0)
        a.parent = reader_trees_join(q->net->core->trees, &m.block, m.worker, q->started_ns);
    worker_request_end(q, r, msg_block_feed_response_desc(), &a);
}

/* Turn the uploaded blocks that this worker holds into cached data. q->out has their clean keys. */
static int adopt_work(struct worker_request *q)
{
    const struct block_key *key = (const void *)q->out.p;
    for (size_t n = q->out.n / sizeof(*key); n > 0; n--, key++) {
        struct worker_route *route cleanup(worker_route_release_p) = NULL;
        const struct rec_block block = {.inode = key->inode, .index = key->index};
        if (worker_route_wait(q->net->core->volumes, &block, ROUTE_LOOKUP, 0, &route) == 0)
            saved_blocks_adopt(q->net->core->saved, worker_route_store(route), key);
    }
    return 0;
}

static void adopted(struct worker_request *q, int r)
{
    worker_request_end(q, r, NULL, NULL);
}

void worker_saved_begin(struct worker_request *q)
{
    struct msg_blocks_saved m;
    int r = msg_blocks_saved_decode(q->rpc->body, q->rpc->header.body_len, &m);
    if (r < 0)
        return adopted(q, r);
    rec_for_each (saved_block, b, &m.blocks) {
        const struct block_key key = {.inode = b.inode, .index = b.index, .version = b.base_version};
        if (saved_blocks_note(q->net->core->saved, &b))
            (void)buf_append(&q->out, &key, sizeof(key));
    }
    if (q->out.n)
        worker_request_work(q, adopt_work, adopted);
    else
        adopted(q, 0);
}
