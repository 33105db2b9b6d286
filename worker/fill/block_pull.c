/* SPDX-License-Identifier: Apache-2.0 */
/* Reads chunks of a cached block from another worker, with several requests in flight. */
#include "worker/fill/block_pull.h"

#include "base/clock.h"
#include "base/error.h"
#include "client/rpc/client_read_response.h"

/* Verify and take a chunk from the peer's response. Runs on a store loop. */
static int receive(struct peer_call *call, const struct rpc_frame *f)
{
    struct pull_call *c = container_of(call, struct pull_call, call);
    struct msg_block_read_response a;
    int r = client_read_check_response(f, c->message.offset, c->message.length, &a);
    if (r < 0 || a.length != c->message.length)
        return r ?: -CV_BAD_MESSAGE;
    c->piece->n = a.length;
    c->missed = a.missed;
    return 0;
}

static void request_range(struct block_pull *p, struct pull_call *c)
{
    c->pull = p;
    c->piece = c->piece ?: ufs_piece_new(c->message.length);
    c->pinned = (struct rpc_pinned_buffers){c->piece ? c->piece->bytes : NULL, c->message.length};
    c->call.rpc.pinned = &c->pinned;
    p->result = c->piece
                    ? fill_peers_call(p->peers, p->source.worker, &c->call, MSG_block_read, &c->message, p->deadline_ns)
                    : -ENOMEM;
    if (p->result < 0)
        ufs_piece_free(take(c->piece));
    p->open += p->result == 0;
}

static void on_response(struct peer_call *call, int result, const struct rpc_frame *f)
{
    struct pull_call *c = container_of(call, struct pull_call, call);
    struct block_pull *p = take(c->pull);
    p->open--;
    loop_at_iteration_end(p->loop, &p->step);
    if (result == -CV_BAD_CHECKSUM && !(c->message.flags & BLOCK_VERIFY) && p->result == 0) {
        c->message.flags |= BLOCK_VERIFY; /* with this flag the source verifies its copy, and drops damaged chunks */
        return request_range(p, c);
    }
    if (result == 0 || result == -CV_STORE_WORKS) {
        p->progress_ns = clock_ns();
        p->deadline_ns = p->source.kind == SOURCE_HOLDER ? p->deadline_ns : p->progress_ns + p->patience_ns;
    }
    if (result == -CV_STORE_WORKS && p->result == 0)
        return request_range(p, c);
    p->result = p->result ?: result;
    if (result < 0 || p->result == -ECANCELED)
        return ufs_piece_free(c->piece);
    c->piece->at = c->message.offset;
    ufs_flow_add(&p->flow, c->piece);
    p->arrived(p, c->piece, c->missed);
}

static void request_next(struct block_pull *p, struct pull_call *c)
{
    static const uint32_t flags[] = {[SOURCE_HOLDER] = BLOCK_NO_FILL,
                                     [SOURCE_PARENT] = BLOCK_HOST_COPY | BLOCK_PATIENT,
                                     [SOURCE_OWNER] = BLOCK_PATIENT};
    const uint32_t offset = (uint32_t)__builtin_ctzll(p->left) * BLOCK_CHUNK_BYTES;
    *c = (struct pull_call){{.done = on_response, .receive = receive}};
    c->message = (struct msg_block_read){.block = block_source_block(&p->source, p->block),
                                         .offset = offset,
                                         .length = min(p->bytes - min(offset, p->bytes), BLOCK_CHUNK_BYTES),
                                         .flags = p->flags | flags[p->source.kind]};
    if (p->block->copy_version) /* only finished files have copies */
        c->message.flags |= BLOCK_FINISHED;
    p->left &= p->left - 1;
    request_range(p, c);
}

static void step(struct loop_hook *hook)
{
    struct block_pull *p = container_of(hook, struct block_pull, step);
    for (struct pull_call *c = p->calls; c < p->calls + PULL_CALLS; c++)
        if (!c->pull && p->left && p->result == 0 && p->open + p->flow.count < PULL_CALLS)
            request_next(p, c);
    if (p->open || (p->left && p->result == 0))
        return;
    ufs_flow_fini(&p->flow);
    p->ended(p, p->result);
}

static void piece_freed(struct ufs_flow *flow)
{
    struct block_pull *p = container_of(flow, struct block_pull, flow);
    loop_at_iteration_end(p->loop, &p->step);
}

void block_pull_start(struct block_pull *p)
{
    assert(p->source.kind != SOURCE_STORE && p->left);
    p->patience_ns = p->deadline_ns - min(p->deadline_ns, clock_ns());
    ufs_flow_init(&p->flow, piece_freed);
    loop_hook_init(&p->step, step);
    loop_at_iteration_end(p->loop, &p->step);
}

void block_pull_cancel(struct block_pull *p)
{
    p->result = -ECANCELED;
    loop_at_iteration_end(p->loop, &p->step);
}
