/* SPDX-License-Identifier: Apache-2.0 */
/* Handles the requests that jobs send to a worker: queries of the cache's state, verification, and copy tasks. */
#include "worker/job/worker_tasks.h"

#include "base/error.h"
#include "worker/fill/saved_blocks.h"
#include "worker/job/worker_jobs.h"

#define LIST_BLOCKS 256

void worker_job_wake_begin(struct worker_request *q)
{
    worker_jobs_wake(q->net->core->jobs);
    worker_request_end(q, 0, NULL, NULL);
}

/* ---- the cache: on file threads --------------------------------------------------------------------------------- */

static int check_work(struct worker_request *q)
{
    struct worker_volumes *volumes = q->net->core->volumes;
    struct block_store_status status;
    struct block_cursor cursor = {};
    struct block_info blocks[LIST_BLOCKS];
    struct msg_cache_look m;
    worker_volumes_status(volumes, &status);
    struct msg_cache_look_response a = {
        .life = q->net->core->life, .evicted_bytes = status.evicted_bytes, .subtree = q->subtree};
    int r = msg_cache_look_decode(q->rpc->body, q->rpc->header.body_len, &m);
    while (m.pins && (r = worker_volumes_list(volumes, &cursor, blocks, LIST_BLOCKS)) > 0)
        for (int i = 0; i < r; i++)
            a.pinned_bytes += blocks[i].pinned && !blocks[i].dirty ? blocks[i].length : 0;
    return r < 0 ? r : msg_cache_look_response_encode(&a, &q->out);
}

void worker_cache_look_begin(struct worker_request *q)
{
    worker_request_work(q, check_work, worker_request_respond_out);
}

/* Check these chunks of the block for lost bytes, and note whether the block is pinned. With `deep`, also read the
 * checksummed chunks and verify them. */
static int verify_chunks(struct worker_request *q, uint64_t chunks, bool deep, struct msg_block_verify_response *a)
{
    struct block_store *store = q->store;
    const struct block_key key = worker_block_key(&q->block);
    struct block_presence p;
    int r;
    while ((r = block_presence(store, key.inode, key.index, &p)) == -CV_NOT_PREPARED &&
           (r = block_prepare(store, key.inode, key.index)) == 0)
        ;
    if (r < 0 || p.version != key.version)
        return r == -ENODATA ? 0 : r;
    if (p.torn & chunks)
        return -CV_DATA_DAMAGED;
    a->pinned = p.pinned;
    for (uint64_t left = deep ? chunks & p.checksummed : 0; left; left &= left - 1) {
        const uint32_t chunk = (uint32_t)__builtin_ctzll(left);
        r = block_read_verify(store, &key, chunk);
        if (r < 0 && r != -ENODATA)
            return r;
        a->damaged |= (uint64_t)(r < 0) << chunk;
    }
    return 0;
}

static int verify_work(struct worker_request *q)
{
    const uint32_t most = BLOCK_BYTES_MAX / BLOCK_CHUNK_BYTES;
    struct msg_block_verify m;
    struct msg_block_verify_response a = {};
    int r = msg_block_verify_decode(q->rpc->body, q->rpc->header.body_len, &m);
    q->block = m.block;
    r = r ? r : worker_block_check(q);
    if (r < 0 || !m.count || m.first >= most || m.count > most - m.first)
        return r < 0 ? r : -EINVAL;
    const uint64_t chunks = bits_run(m.first, m.count) & worker_chunks(0, q->content);
    r = worker_request_route(q, true);
    const struct block_key key = worker_block_key(&q->block);
    if (r == 0)
        saved_blocks_adopt(q->net->core->saved, q->store, &key);
    r = r ? r : worker_block_resolve(q, min((m.first + m.count) * BLOCK_CHUNK_BYTES, q->content));
    r = r || !chunks ? r : worker_block_missing_prepared(q->store, &q->block, chunks, &a.missing);
    r = r ? r : verify_chunks(q, chunks, m.deep, &a);
    return r ? r : msg_block_verify_response_encode(&a, &q->out);
}

void worker_verify_begin(struct worker_request *q)
{
    worker_request_work(q, verify_work, worker_request_respond_out);
}

/* ---- copies ----------------------------------------------------------------------------------------------------- */

static void task_respond_here(struct loop_job *job)
{
    struct worker_request *q = container_of(job, struct rpc_request, job)->user;
    worker_request_respond_out(q, q->wait.result);
}

static void task_respond(void *arg, int error, const struct msg_copy_task_response *a)
{
    struct worker_request *q = arg;
    q->wait.result = error ? error : msg_copy_task_response_encode(a, &q->out);
    q->rpc->user = q;
    q->rpc->job = (struct loop_job){.run = task_respond_here};
    loop_post(q->net->loop, &q->rpc->job);
}

void worker_copy_task_begin(struct worker_request *q)
{
    struct msg_copy_task m;
    int r = msg_copy_task_decode(q->rpc->body, q->rpc->header.body_len, &m);
    if (r < 0)
        return worker_request_end(q, r, NULL, NULL);
    worker_copies_submit(worker_jobs_copies(q->net->core->jobs), &m, (struct copy_requester){task_respond, q});
}

void worker_copy_stop_begin(struct worker_request *q)
{
    struct msg_copy_stop m;
    struct msg_copy_stop_response a = {};
    int r = msg_copy_stop_decode(q->rpc->body, q->rpc->header.body_len, &m);
    if (r == 0)
        a.running = worker_copies_cancel(worker_jobs_copies(q->net->core->jobs), &m);
    worker_request_end(q, r, msg_copy_stop_response_desc(), &a);
}
