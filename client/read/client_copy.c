/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides whether the client reads a block from a *host copy*, which its own host's worker keeps of another worker's
 * block (docs/operating/sizing.md). Before the first read of a block that another host has, the worker of this
 * host (the *home* worker) gets a block_keep, which asks whether it keeps a copy. If it does, we read from it as if it
 * were the owner. Otherwise we read from the owner, which may still redirect us to the home worker when many hosts read
 * the block. After any error at the home worker, we read from the owner.
 */
#include "base/clock.h"
#include "base/error.h"
#include "client/read/client_read.h"

#define UNREQUESTED_MS 10000 /* after a block_keep has timed out, the worker gets no other for this long */

struct client_worker *client_copy_worker(struct curvine *cv)
{
    for (unsigned i = 0; i < cv->content->worker_count; i++) {
        struct client_worker *w = cv->content->workers[i];
        if (w->local && w->in && w->up && !(w->avoid & WORKER_AVOID_SICK) && client_worker_is_local(w) &&
            clock_ns() >= w->keeps_nothing_until_ns)
            return w;
    }
    return NULL;
}

enum block_keep client_copy_verdict(struct client_worker *w, int result, const struct rpc_frame *f)
{
    struct msg_block_keep_response a = {KEEP_NOT};
    if (result == 0)
        result = msg_block_keep_response_decode(f->body, f->header.body_len, &a);
    if (result == -CV_DEADLINE)
        w->keeps_nothing_until_ns = clock_ns() + UNREQUESTED_MS * NS_PER_MS;
    return result == 0 ? a.verdict : KEEP_NOT;
}

static void on_verdict(struct rpc_call *call, int result, const struct rpc_frame *f)
{
    struct client_block *b = container_of(call, struct client_block, call.rpc);
    struct client_inode *in = b->inode;
    b->copy.verdict = (uint8_t)client_copy_verdict(b->copy.worker, result, f);
    b->copy.requesting = b->busy = false;
    b->need = 0;
    client_io_wake(&b->waiting);
    if (in->ahead.gather)
        in->ahead.gather(in);
    client_inode_unref(in);
}

static bool is_owned_here(struct client_inode *in, uint32_t index)
{
    uint64_t owners[CLIENT_OWNERS_MAX];
    const struct client_worker *w =
        client_block_owners(in, index, owners) ? client_worker_find(in->cv, owners[0]) : NULL;
    return !w || w->local;
}

struct client_block *client_copy_request(struct client_inode *in, uint32_t index, uint32_t offset)
{
    struct client_block *b = client_block_find(in, index);
    const struct client_extent *e = client_extent_find(in, index);
    const uint64_t version = client_block_copy_version(in, index);
    const bool requested = b && b->copy.worker && b->copy.version == version;
    const bool again = requested && b->copy.fetched >= (e ? e->valid : client_base_length(in, index));
    const bool loads = in->ahead.gather && !(requested && (b->copy.loads || b->copy.verdict != KEEP_IF_CROWDED));
    if (b && (b->busy || (requested && !again && !loads)))
        return b->copy.requesting ? b : NULL;
    struct client_worker *w = version ? client_copy_worker(in->cv) : NULL;
    struct rpc_client *conn = w && !is_owned_here(in, index) ? client_worker_conn(w, true) : NULL;
    if (!conn || (e && client_extent_has(e, w->id)) || !(b = client_block_get(in, index)))
        return NULL;
    struct msg_block_keep m = {.offset = offset, .again = again ? AGAIN_READ : loads ? AGAIN_LOADS : 0};
    client_block_desc_at(in, index, w, &m.block);
    b->copy = (struct client_copy){.worker = w, .version = version, .requesting = true, .loads = in->ahead.gather};
    b->busy = true;
    client_inode_ref(in);
    b->call.rpc.done = on_verdict;
    rpc_client_call(conn, &b->call.rpc, MSG_block_keep, msg_block_keep_desc(), &m,
                    clock_ns() + CLIENT_COPY_REQUEST_MS * NS_PER_MS);
    return b;
}
