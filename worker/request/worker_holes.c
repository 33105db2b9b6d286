/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Handles the requests block_space and block_holes, which serve fallocate(2) and lseek(2) on written blocks, on disk
 * threads.
 */
#include <errno.h>

#include "base/error.h"
#include "worker/request/worker_request.h"

static void end(struct worker_request *q, int r)
{
    worker_request_end(q, r, NULL, NULL);
}

/* ---- changing --------------------------------------------------------------------------------------------------- */

static int space_work(struct worker_request *q)
{
    struct block_key key = worker_block_key(&q->block);
    int r = worker_block_contact(q->store, &q->block);
    if (r == 0)
        r = block_space_change(q->store, &key, q->block.epoch, (enum block_space)q->flags, q->offset, q->length);
    uint64_t based = worker_chunks(0, min(q->block.base_length, q->block.valid_length));
    if (r == -ENODATA)
        q->missing = q->flags == BLOCK_ALLOCATE ? worker_chunks(q->offset, q->length) & based
                                                : worker_block_partly_replaced(&q->block, q->offset, q->length);
    return r;
}

static void space_changed(struct worker_request *q, int r)
{
    struct msg_block_space_response a = {};
    if (r == 0)
        a.boot = worker_route_wrote(q->route, q->flags == BLOCK_PUNCH ? 0 : q->length);
    worker_request_end(q, r, msg_block_space_response_desc(), &a);
}

void worker_space_begin(struct worker_request *q)
{
    struct msg_block_space m;
    int r = msg_block_space_decode(q->rpc->body, q->rpc->header.body_len, &m);
    if (r < 0)
        return end(q, r);
    q->block = m.block;
    q->offset = m.offset;
    q->length = m.length;
    q->flags = m.how;
    q->expires = m.expires;
    r = worker_block_check(q);
    if (r == 0 && (q->block.epoch == 0 || m.length == 0 || m.offset >= m.block.block_bytes ||
                   m.length > m.block.block_bytes - m.offset))
        r = -EINVAL;
    if (r == 0 && (m.how < BLOCK_ALLOCATE || m.how > BLOCK_ZERO))
        r = -EOPNOTSUPP;
    if (r < 0)
        return end(q, r);
    worker_change(q, space_work, space_changed);
}

/* ---- finding ---------------------------------------------------------------------------------------------------- */

static int holes_work(struct worker_request *q)
{
    struct msg_block_holes_response a = {};
    int r = worker_block_resolve(q, q->content);
    struct block_key key = worker_block_key(&q->block);
    if (r == 0 && !q->block.epoch)
        r = -EOPNOTSUPP;
    if (r == 0)
        r = block_space_find(q->store, &key, q->block.valid_length, q->offset, &a.data, &a.hole,
                             q->count ? &a.holes : NULL);
    return r < 0 ? r : msg_block_holes_response_encode(&a, &q->out);
}

static void holes_found(struct worker_request *q, int r)
{
    struct msg_block_holes_response a;
    if (r == 0)
        r = msg_block_holes_response_decode(q->out.p, (uint32_t)q->out.n, &a);
    worker_request_end(q, r, msg_block_holes_response_desc(), &a);
}

void worker_holes_begin(struct worker_request *q)
{
    struct msg_block_holes m;
    int r = msg_block_holes_decode(q->rpc->body, q->rpc->header.body_len, &m);
    if (r < 0)
        return end(q, r);
    q->block = m.block;
    q->offset = m.offset;
    q->count = m.count;
    r = worker_block_check(q);
    if (r == 0 && q->block.epoch == 0)
        r = -EOPNOTSUPP; /* a block that nobody wrote has no holes */
    if (r < 0)
        return end(q, r);
    worker_request_work(q, holes_work, holes_found);
}
