/* SPDX-License-Identifier: Apache-2.0 */
#include "worker/fill/block_pull.h"

#include "base/error.h"
#include "client/client_read_answer.h"

static void answered(struct peer_call *call, int result, const struct rpc_frame *f);

static uint32_t length_of(const struct pull_call *c)
{
    uint32_t start = c->chunk * BLOCK_CHUNK_BYTES;
    return min(c->pull->bytes - min(start, c->pull->bytes), BLOCK_CHUNK_BYTES);
}

static void ask(struct pull_call *c)
{
    static const uint32_t flags[] = {
        [SOURCE_HOLDER] = BLOCK_NO_FILL, [SOURCE_PARENT] = BLOCK_HOST_COPY, [SOURCE_OWNER] = 0};
    struct block_pull *p = c->pull;
    const struct msg_block_read m = {.block = *p->block,
                                     .offset = c->chunk * BLOCK_CHUNK_BYTES,
                                     .length = length_of(c),
                                     .flags = p->flags | flags[p->source.kind] | (c->asked_again ? BLOCK_VERIFY : 0)};
    c->call.done = answered;
    p->result = fill_peers_call(p->peers, p->source.worker, &c->call, MSG_block_read, &m, p->deadline_ns);
    p->open += p->result == 0;
}

static void ask_next(struct block_pull *p, struct pull_call *c)
{
    if (p->result < 0 || !p->left)
        return;
    *c = (struct pull_call){.pull = p, .chunk = (uint32_t)__builtin_ctzll(p->left)};
    p->left &= p->left - 1;
    ask(c);
}

static int take_answer(struct pull_call *c, const struct rpc_frame *f)
{
    struct msg_block_read_answer a;
    int r = client_read_answer(f, c->chunk * BLOCK_CHUNK_BYTES, length_of(c), &a);
    if (r == 0 && a.length != length_of(c))
        r = -CV_BAD_MESSAGE;
    return r ?: c->pull->arrived(c->pull, c->chunk, f->data, a.length, a.missed);
}

static void answered(struct peer_call *call, int result, const struct rpc_frame *f)
{
    struct pull_call *c = container_of(call, struct pull_call, call);
    struct block_pull *p = c->pull;
    p->open--;
    if (result == 0)
        result = take_answer(c, f);
    if (result == -CV_BAD_CHECKSUM && !c->asked_again && p->result == 0) { /* then the source drops what is damaged */
        c->asked_again = true;
        ask(c);
    } else {
        p->result = p->result ?: result;
        ask_next(p, c);
    }
    if (!p->open)
        p->ended(p, p->result);
}

int block_pull_start(struct block_pull *p)
{
    assert(p->source.kind != SOURCE_STORE && p->left);
    for (struct pull_call *c = p->calls; c < p->calls + PULL_CALLS; c++)
        ask_next(p, c);
    return p->open ? 0 : p->result;
}
