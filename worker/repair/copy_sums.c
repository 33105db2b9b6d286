/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Handles the requests by which a block repair reads a replica's checksums (block_sums) and records which earlier
 * versions had the same content (block_lineage).
 */
#include "worker/repair/copy_sums.h"

#include <errno.h>

#include "base/bytes.h"
#include "base/error.h"
#include "base/hash.h"
#include "wire/replica.h"
#include "worker/block/store/block_copy.h"
#include "worker/block/store/block_lineage.h"
#include "worker/request/worker_request.h"

/* Returns 1 if the target has written data of the block that can be mended, else 0. Other written data is deleted. */
static int has_old_replica(struct block_store *s, const struct rec_block *b)
{
    struct block_info info;
    int r = block_store_list(s, &(struct block_cursor){b->inode, b->index, .one_file = true}, &info, 1);
    if (r <= 0 || info.index != b->index || !info.dirty)
        return min(r, 0);
    if (info.epoch > b->epoch)
        return -CV_STALE_EPOCH;
    bool whole = !info.lost && !info.packed && block_inspect_file(s, b->inode, b->index) == 0;
    if (whole && info.base_version == b->base_version && info.epoch / INCARNATION_STEP == b->epoch / INCARNATION_STEP)
        return 1;
    r = block_store_forget(s, &(struct block_key){b->inode, info.version, b->index}, info.epoch);
    return r == -ESTALE ? -CV_BUSY : r;
}

bool copy_target_is_empty(struct worker_volumes *v, const struct rec_block *b)
{
    struct worker_route *route cleanup(worker_route_release_p) = NULL;
    return worker_route_take(v, b, ROUTE_COPY, true, &route) == 0 && has_old_replica(worker_route_store(route), b) == 0;
}

static int sum_chunk(struct worker_request *q, uint32_t at, uint8_t *buffer, uint64_t *ret)
{
    const struct block_key key = worker_block_key(&q->block);
    uint32_t n = min(BLOCK_CHUNK_BYTES, q->content - at), got = 0;
    int r = 1;
    while (r > 0 && got < n && (r = block_read(q->store, &key, at + got, buffer + got, n - got)) > 0)
        got += (uint32_t)r;
    if (r < 0 && r != -ENODATA && r != -CV_DATA_DAMAGED)
        return r;
    if (got < n)
        *ret = r == -ENODATA && at < q->block.base_length ? SUM_BASE : SUM_DAMAGED;
    else
        *ret = max(hash_bytes(0, buffer, n), (uint64_t)SUM_DAMAGED + 1);
    return 0;
}

static int sum_chunks(struct worker_request *q)
{
    uint8_t *buffer cleanup(freep) = malloc(min(BLOCK_CHUNK_BYTES, q->content));
    q->out.n = 0;
    int r = buffer ? 0 : -ENOMEM;
    for (uint32_t at = 0; r == 0 && at < q->content; at += BLOCK_CHUNK_BYTES) {
        uint8_t packed[8];
        uint64_t sum = 0;
        r = worker_request_dead(q) ? -CV_CANCELLED : sum_chunk(q, at, buffer, &sum);
        put_le64(packed, sum);
        if (r == 0)
            r = buf_append(&q->out, packed, sizeof(packed));
    }
    return r;
}

/* Compute q->lineage: the block's earlier versions with the same content, plus its present one. Call it before the
 * block takes the new version. The target of a repair is skipped: it gets its lineage when its copy is complete. */
static int extend_lineage(struct worker_request *q)
{
    const struct block_key key = worker_block_key(&q->block);
    return q->flags || q->lineage.since ? 0 : block_lineage_extend(q->store, &key, &q->lineage);
}

static int put_lineage(struct worker_request *q)
{
    const struct block_key key = worker_block_key(&q->block);
    return q->lineage.since ? block_lineage_put(q->store, &key, q->lineage) : 0;
}

/* Compute the response to block_sums on a disk thread. Errors: -ENOENT there is no such replica here. */
static int sums_work(struct worker_request *q)
{
    int r = q->flags ? has_old_replica(q->store, &q->block) : 1;
    if (r <= 0)
        return r < 0 ? r : -ENOENT;
    r = extend_lineage(q) ?: worker_block_contact(q->store, &q->block) ?: put_lineage(q);
    if (r == 0)
        r = block_write_sync(q->store, q->block.inode);
    if (r < 0)
        return r == -CV_DATA_DAMAGED ? -ENOENT : r;
    return sum_chunks(q);
}

static void summed(struct worker_request *q, int r)
{
    const struct msg_block_sums_response a = {
        {(const char *)q->out.p, r == 0 ? (uint32_t)q->out.n : 0}, r == -ENOENT, q->lineage};
    worker_request_end(q, a.missing ? 0 : r, msg_block_sums_response_desc(), &a);
}

/* ---- small files share their syncs ---- */

static void bundled_work(struct worker_request *const *requests, unsigned count, int *results)
{
    struct block_renewal files[WORKER_BATCH_MAX];
    for (unsigned i = 0; i < count; i++) {
        files[i] = (struct block_renewal){worker_block_grant(&requests[i]->block), requests[i]->block.min_epoch};
        results[i] = extend_lineage(requests[i]);
    }
    block_copy_renew(requests[0]->store, files, count);
    for (unsigned i = 0; i < count; i++)
        results[i] = files[i].done && !results[i] ? put_lineage(requests[i]) ?: sum_chunks(requests[i]) : -EAGAIN;
}

/* After an error in the batch, repeat the request by itself, because only sums_work() interprets errors. */
static void bundled_summed(struct worker_request *q, int r)
{
    if (r < 0)
        worker_request_work(q, sums_work, summed);
    else
        summed(q, 0);
}

void worker_sums_begin(struct worker_request *q)
{
    struct msg_block_sums m;
    int r = msg_block_sums_decode(q->rpc->body, q->rpc->header.body_len, &m);
    q->block = m.block;
    q->flags = m.target;
    if (r == 0)
        r = worker_block_check(q);
    if (r == 0 && (!q->block.epoch || !q->content))
        r = -EINVAL;
    if (r < 0)
        return worker_request_end(q, r, NULL, NULL);
    if (!m.target && !q->block.index && q->content <= BLOCK_PACKED_MAX)
        worker_batch_add(&q->net->sums, q, bundled_work, bundled_summed);
    else
        worker_request_work(q, sums_work, summed);
}

/* ---- block_lineage ---- */

static void lineage_noted(struct worker_request *q, int r)
{
    worker_request_end(q, r, NULL, NULL);
}

void worker_lineage_begin(struct worker_request *q)
{
    struct msg_block_lineage m;
    int r = msg_block_lineage_decode(q->rpc->body, q->rpc->header.body_len, &m);
    q->block = m.block;
    q->lineage = m.lineage;
    if (r < 0 || (r = worker_block_check(q)) < 0)
        return worker_request_end(q, r, NULL, NULL);
    worker_request_work(q, put_lineage, lineage_noted);
}
