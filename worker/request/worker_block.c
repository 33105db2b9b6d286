/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Checks the block that a request names against what the worker's block store has: which version to read, whether a
 * write may begin, and which chunks must be fetched.
 */
#include <assert.h>
#include <errno.h>

#include "base/error.h"
#include "wire/written_copy.h"
#include "worker/fill/fill_prefetch.h"
#include "worker/block/write/block_interrupted.h"
#include "worker/request/worker_compare.h"
#include "worker/request/worker_request.h"

static int has_interrupted(struct block_store *s, void *inode)
{
    return block_interrupted_has(s, *(const uint64_t *)inode);
}

int worker_check_interrupted(struct worker_core *c, uint64_t inode)
{
    return worker_volumes_each(c->volumes, has_interrupted, &inode) ? -CV_NOT_OWNER : 0;
}

/* Returns whether the request only reads, and so may be for the host copy of a written block. */
static bool may_name_copy(const struct worker_request *q)
{
    return q->op == WORKER_OP_block_read || q->op == WORKER_OP_block_open || q->op == WORKER_OP_block_fill ||
           q->op == WORKER_OP_block_keep || q->op == WORKER_OP_block_verify;
}

int worker_block_check(struct worker_request *q)
{
    const struct rec_block *b = &q->block;
    if (b->copy_version && (!may_name_copy(q) || !b->epoch || !b->holder))
        return -EINVAL;
    if (b->copy_version) {
        q->written = *b;
        q->block = written_copy_block(&q->written);
    }
    bool ok = b->inode && b->block_bytes >= BLOCK_BYTES_MIN && b->block_bytes <= BLOCK_BYTES_MAX &&
              (b->block_bytes & (b->block_bytes - 1)) == 0 && b->base_length <= b->block_bytes &&
              b->valid_length <= b->block_bytes && (b->base_length == 0 || b->base_version) &&
              (b->epoch == 0 || b->version > b->base_version) && (b->epoch || b->version == b->base_version);
    q->requested = *b;
    q->content = b->epoch ? b->valid_length : b->base_length;
    if (ok && (q->op == WORKER_OP_block_read || q->op == WORKER_OP_block_open || q->op == WORKER_OP_block_open_whole))
        fill_prefetch_used(worker_fill_prefetch(q->net->core->fill), b);
    return !ok ? -EINVAL : b->unsettled ? worker_check_interrupted(q->net->core, b->inode) : 0;
}

struct block_key worker_block_key(const struct rec_block *b)
{
    return (struct block_key){.inode = b->inode, .index = b->index, .version = b->version};
}

struct block_grant worker_block_grant(const struct rec_block *b)
{
    return (struct block_grant){
        .key = worker_block_key(b),
        .epoch = b->epoch,
        .place = {.block_bytes = b->block_bytes,
                  .length = b->valid_length,
                  .file_bytes = b->file_bytes,
                  .attachment = b->attachment},
        .base_version = b->base_version,
        .base_length = b->base_length,
    };
}

/* Mark a written block as clean if the request shows that it was uploaded. A base version above 1 comes only from an
 * upload, so data written before that version is in the bucket, and may be evicted. */
static int note_upload(struct block_store *s, const struct rec_block *b)
{
    return b->base_version > 1 ? block_write_outdate(s, b->inode, b->index, b->base_version) : 0;
}

/* Get the store's state of the block. Errors: -ENODATA nothing of the block is here. */
static int find_held(struct block_store *s, const struct rec_block *b, struct worker_held *ret)
{
    struct block_presence p = {};
    int r = block_prepare(s, b->inode, b->index);
    while (r == 0 && (r = block_presence(s, b->inode, b->index, &p)) == -CV_NOT_PREPARED)
        r = block_prepare(s, b->inode, b->index); /* the block was unloaded from memory since the last call */
    if (r == 0)
        *ret = (struct worker_held){p.version, p.epoch, p.length, p.dirty};
    return r;
}

/* ---- readers ---- */

int worker_block_resolve(struct worker_request *q, uint32_t needed)
{
    struct rec_block *b = &q->block;
    struct worker_held held = {};
    *b = q->requested;
    int r = note_upload(q->store, b);
    if (r < 0 || !b->epoch)
        return r;
    r = find_held(q->store, b, &held);
    if (r < 0 && r != -ENODATA)
        return r;
    switch (worker_compare(&held, b, needed)) {
    case HELD_NEWER: return -CV_STALE_EPOCH;
    case HELD_LESS: return -CV_DATA_DAMAGED;
    case HELD_CONTENT: b->version = held.version; break;
    case HELD_BASE:
        b->version = b->base_version;
        b->epoch = 0;
        break;
    }
    return 0;
}

uint64_t worker_block_readable(const struct worker_request *q, const struct block_presence *p)
{
    uint64_t readable = p->readable & (p->checked | p->open | ~p->checksummed);
    /* If the stored block is shorter than its content, the client may not read the last chunk by descriptor: in the
     * file, the missing end would look like a hole. */
    bool lacks_end = q->block.epoch && p->length < q->content;
    return lacks_end ? readable & bits_run(0, p->length / BLOCK_CHUNK_BYTES) : readable;
}

/* ---- writers ---- */

/* Check that the block's written data is here. A block that is too short passes, because block_write_begin() marks its
 * end as lost. Errors: -ENODATA nothing of it is here, or only an older copy. */
static int check_written(struct block_store *s, const struct rec_block *b)
{
    struct worker_held held = {};
    int r = find_held(s, b, &held);
    if (r < 0)
        return r;
    enum worker_verdict verdict = worker_compare(&held, b, 0);
    if (verdict == HELD_LESS)
        return held.written ? -ENODATA : -CV_DATA_DAMAGED;
    return verdict == HELD_NEWER ? -CV_STALE_EPOCH : 0;
}

/* Begin a lost block as empty, because a writer rewrites it from its start. The next block_write_begin(), with the full
 * length, then marks all bytes as lost until they are rewritten. */
static int begin_empty(struct block_store *s, const struct rec_block *b)
{
    struct block_grant g = worker_block_grant(b);
    g.place.length = 0;
    return block_write_begin(s, &g);
}

int worker_block_contact(struct block_store *s, const struct rec_block *b)
{
    return worker_block_contact_to_write(s, b, 0);
}

int worker_block_contact_to_write(struct block_store *s, const struct rec_block *b, uint32_t first_bytes)
{
    assert(b->epoch);
    int r = note_upload(s, b);
    if (r == 0 && worker_was_written(b))
        r = check_written(s, b);
    /* A writer may rewrite a lost block from its start. But if the replicas may differ (`unsettled`), it must continue
     * with the other replicas. */
    if (r == -ENODATA)
        r = first_bytes && !b->unsettled ? begin_empty(s, b) : -CV_DATA_DAMAGED;
    if (r < 0)
        return r;
    struct block_grant g = worker_block_grant(b);
    g.first_bytes = first_bytes;
    return block_write_begin(s, &g);
}

/* ---- content of the base ---- */

int worker_block_missing(struct block_store *s, const struct rec_block *b, uint64_t chunks, uint64_t *ret)
{
    uint32_t content = b->epoch ? min(b->valid_length, b->base_length) : b->base_length;
    uint64_t based = worker_chunks(0, content);
    struct block_presence p;
    int r = block_presence(s, b->inode, b->index, &p);
    if (r == -ENODATA && b->epoch == 0) {
        *ret = chunks & based;
        return 0;
    }
    if (r < 0)
        return r == -ENODATA ? -CV_STALE_EPOCH : r;
    if (p.version > b->version || (p.version != b->version && p.dirty))
        return -CV_STALE_EPOCH;
    if (p.version != b->version || (b->epoch == 0 && p.length < content)) { /* a fill replaces the stored version */
        *ret = chunks & based;
        return 0;
    }
    if (p.damaged & chunks)
        return -CV_DATA_DAMAGED;
    *ret = chunks & based & ~p.readable & ~p.torn;
    return 0;
}

int worker_block_missing_prepared(struct block_store *s, const struct rec_block *b, uint64_t chunks, uint64_t *ret)
{
    int r;
    while ((r = worker_block_missing(s, b, chunks, ret)) == -CV_NOT_PREPARED) {
        r = block_prepare(s, b->inode, b->index);
        if (r == -ENODATA && b->epoch == 0) {
            *ret = chunks;
            return 0;
        }
        if (r < 0)
            return r;
    }
    return r;
}

uint64_t worker_block_partly_replaced(const struct rec_block *b, uint32_t offset, uint32_t n)
{
    uint32_t to = offset + n, based = min(b->base_length, b->valid_length);
    const uint32_t ends[] = {offset / BLOCK_CHUNK_BYTES, (to - 1) / BLOCK_CHUNK_BYTES};
    uint64_t chunks = 0;
    for (size_t i = 0; i < array_size(ends); i++) {
        uint32_t start = ends[i] * BLOCK_CHUNK_BYTES, base_end = min(based, start + BLOCK_CHUNK_BYTES);
        if (based > start && !(offset <= start && to >= base_end))
            chunks |= 1ull << ends[i];
    }
    return chunks;
}
