/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Handles the requests by which cv fsck, cv doctor and cv why check a worker's blocks and its access to stores. The
 * course of block_inspect:
 *
 *      disk thread: read the chunks ──► background loop: fetch some again ──► disk thread: compare ──► respond
 *                                             ▲─────────────────────────────────┘
 *
 * The disk is compared with the checksums in the index, and so is the under file system.
 */
#include <errno.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "rpc/rpc_buffer.h"
#include "wire/check.h"
#include "wire/written_copy.h"
#include "worker/fill/saved_blocks.h"
#include "worker/request/worker_request.h"

#define FETCH_CHUNKS 8u
#define INODES_PAGE  1024
#define REASON_BYTES 400u

/* Add a finding to the response, which keeps only the worst kind of damage and the chunks that have it. */
static void note(struct worker_request *q, enum fsck_damage damage, uint64_t chunks)
{
    struct msg_block_inspect_response *a = &q->inspected;
    if (!chunks || damage < a->damage)
        return;
    a->chunks = damage == a->damage ? a->chunks | chunks : chunks;
    a->damage = (uint8_t)damage;
}

/* Returns the key with the version that the store has. It may be older than the layout's, since a grant gives a new
 * version before the worker learns of it. */
static struct block_key held_key(const struct worker_request *q)
{
    return (struct block_key){.inode = q->block.inode, .index = q->block.index, .version = q->presence.version};
}

/* ---- the disk --------------------------------------------------------------------------------------------------- */

static int read_chunks(struct worker_request *q)
{
    struct block_store *s = q->store;
    struct block_key key = held_key(q);
    for (uint64_t left = worker_chunks(0, min(q->presence.length, q->content)); left; left &= left - 1) {
        uint32_t chunk = (uint32_t)__builtin_ctzll(left);
        int r = worker_request_dead(q) ? -CV_CANCELLED : block_inspect(s, &key, chunk);
        if (r >= 0) {
            q->inspected.checked += (uint32_t)r;
            continue;
        }
        if (r != -ENODATA && r != -CV_DATA_DAMAGED)
            return r;
        note(q, r == -ENODATA ? DAMAGE_CACHE_CORRUPT : DAMAGE_DATA_CORRUPT, 1ull << chunk);
        if (q->flags & INSPECT_REPAIR)
            (void)block_read_verify(s, &key, chunk); /* drops or flags the chunk; cv then inspects the block again */
    }
    return 0;
}

/* Returns whether the block was written in a discarded part of the journal, or is an old copy. Reads of it fail. */
static bool is_unusable(const struct worker_request *q)
{
    const struct rec_block *b = &q->block;
    struct block_info info;
    int n = block_store_list(q->store, &(struct block_cursor){b->inode, b->index, .one_file = true}, &info, 1);
    return n == 1 && info.index == b->index && (info.lost || info.version < b->min_epoch);
}

static int disk_work(struct worker_request *q)
{
    struct block_store *s = q->store;
    const struct rec_block *b = &q->block;
    struct block_presence *p = &q->presence;
    uint64_t all = worker_chunks(0, q->content);
    bool only_here = b->epoch && b->valid_length > b->base_length;
    int r;
    while ((r = block_presence(s, b->inode, b->index, p)) == -CV_NOT_PREPARED &&
           (r = block_prepare(s, b->inode, b->index)) == 0)
        ;
    if (r == -CV_DATA_DAMAGED || (only_here && r == -ENODATA))
        note(q, DAMAGE_DATA_MISSING, b->epoch ? all : 0);
    if (r < 0)
        return r == -ENODATA || r == -CV_DATA_DAMAGED ? 0 : r;
    /* Another version is cached, which no read with this layout would use. */
    if (!b->epoch && (p->dirty || p->version != b->version))
        return 0;
    if (b->epoch && is_unusable(q)) {
        note(q, DAMAGE_DATA_MISSING, all);
        return 0;
    }
    /* The block is newer than the layout: it was just written, or a master that was restored from a backup has not yet
     * decided whether to keep it. */
    if (p->dirty && p->version > b->version)
        return -CV_STALE_EPOCH;
    if (b->epoch && !(q->flags & INSPECT_CHECKSUMS) && block_inspect_file(s, b->inode, b->index) == -CV_DATA_DAMAGED)
        note(q, DAMAGE_DATA_MISSING, all);
    if (only_here && p->length < b->valid_length)
        note(q, DAMAGE_DATA_MISSING, worker_chunks(p->length, b->valid_length - p->length));
    q->inspected.misplaced = p->dirty && worker_route_misplaces(q->route, b->attachment);
    note(q, DAMAGE_DATA_MISSING, p->torn & all);
    note(q, DAMAGE_DATA_CORRUPT, p->damaged & all);
    q->missing = q->flags & INSPECT_STORE && !b->epoch ? p->checksummed & all : 0;
    return q->flags & INSPECT_CHECKSUMS ? read_chunks(q) : 0;
}

/* ---- the under file system: q->missing is what is left to compare ----------------------------------------------- */

/* Returns whether the fetched chunk differs from the stored checksums. Of a chunk that was truncated, or that has grown
 * by zeros, the last unit cannot be compared. */
static bool differs(const uint8_t *data, uint32_t n, const uint32_t *crc, uint32_t crc_bytes)
{
    uint32_t end = n == crc_bytes ? n : min(n, crc_bytes) / BLOCK_UNIT_BYTES * BLOCK_UNIT_BYTES;
    for (uint32_t at = 0; at < end; at += BLOCK_UNIT_BYTES)
        if (crc32c(0, data + at, min(end - at, BLOCK_UNIT_BYTES)) != crc[at / BLOCK_UNIT_BYTES])
            return true;
    return false;
}

static int compare_work(struct worker_request *q)
{
    struct block_store *s = q->store;
    struct block_key key = held_key(q);
    uint64_t wrong = 0;
    for (uint32_t at = 0; at < q->length; at += BLOCK_CHUNK_BYTES) {
        uint32_t crc[BLOCK_CHUNK_UNITS], crc_bytes, chunk = (q->offset + at) / BLOCK_CHUNK_BYTES;
        int r = block_read_crcs(s, &key, chunk, true, crc, &crc_bytes);
        if (r < 0 && r != -ENODATA) /* -ENODATA: the chunk was evicted since it was read */
            return r;
        if (r == 0 && differs(q->buffer + at, min(q->length - at, BLOCK_CHUNK_BYTES), crc, crc_bytes))
            wrong |= 1ull << chunk;
    }
    q->inspected.compared += q->length;
    note(q, DAMAGE_CACHE_DIFFERS, wrong);
    return wrong && q->flags & INSPECT_REPAIR ? block_discard(s, &key, wrong) : 0;
}

static void fetch_next(struct worker_request *q, int result);

static void fetched(struct fill_wait *w)
{
    struct worker_request *q = container_of(w, struct worker_request, wait);
    if (w->result == 0)
        return worker_request_work(q, compare_work, fetch_next);
    if (w->result == -CV_STALE_IDENTITY)
        note(q, DAMAGE_OBJECT_CHANGED, worker_chunks(0, q->content));
    q->missing = 0;
    fetch_next(q, w->result == -CV_STALE_IDENTITY ? 0 : w->result);
}

static void fetch_next(struct worker_request *q, int result)
{
    if (result == 0 && q->missing && !q->buffer &&
        !(q->buffer = rpc_buffer_new(min(q->content, FETCH_CHUNKS * BLOCK_CHUNK_BYTES))))
        result = -ENOMEM;
    if (!q->missing && q->flags & INSPECT_REPAIR && q->inspected.damage >= DAMAGE_DATA_CORRUPT)
        worker_lost_suspect(&q->net->core->lost,
                            (struct rec_lost_block){q->block.inode, q->block.index, q->block.version});
    if (result < 0 || !q->missing)
        return worker_request_end(q, result, msg_block_inspect_response_desc(), &q->inspected);
    uint32_t first = (uint32_t)__builtin_ctzll(q->missing), count = 1;
    while (count < FETCH_CHUNKS && q->missing >> first >> count & 1)
        count++;
    q->missing &= ~bits_run(first, count);
    q->offset = first * BLOCK_CHUNK_BYTES;
    q->length = min(count * BLOCK_CHUNK_BYTES, q->content - q->offset);
    q->wait = (struct fill_wait){.block = q->block,
                                 .deadline_ns = q->rpc->deadline_ns,
                                 .into = q->buffer,
                                 .offset = q->offset,
                                 .n = q->length,
                                 .is_silent = !(q->flags & INSPECT_REPAIR),
                                 .home = q->net->loop,
                                 .done = fetched};
    worker_fill_want(q->net->core->fill, &q->wait);
}

void worker_inspect_begin(struct worker_request *q)
{
    struct msg_block_inspect m;
    int r = msg_block_inspect_decode(q->rpc->body, q->rpc->header.body_len, &m);
    q->block = m.block;
    q->flags = m.flags;
    if (r < 0 || (r = worker_block_check(q)) < 0)
        return worker_request_end(q, r, NULL, NULL);
    worker_request_work(q, disk_work, fetch_next);
}

/* ---- held_inodes ------------------------------------------------------------------------------------------------ */

static int held_work(struct worker_request *q)
{
    struct msg_held_inodes m;
    struct block_info info;
    int r = msg_held_inodes_decode(q->rpc->body, q->rpc->header.body_len, &m);
    q->out.n = 0;
    for (unsigned n = 0; r == 0 && n < INODES_PAGE; n++, m.first = info.inode + 1) {
        uint8_t id[8];
        r = worker_volumes_list(q->net->core->volumes, &(struct block_cursor){.inode = m.first}, &info, 1);
        if (r <= 0 || info.inode & WRITTEN_COPY_INODE)
            return min(r, 0);
        put_le64(id, info.inode);
        r = buf_append(&q->out, id, sizeof(id));
    }
    return r;
}

static void held_done(struct worker_request *q, int result)
{
    const struct msg_held_inodes_response a = {.inodes = {(const char *)q->out.p, (uint32_t)q->out.n}};
    worker_request_end(q, result, msg_held_inodes_response_desc(), &a);
}

void worker_held_begin(struct worker_request *q)
{
    worker_request_work(q, held_work, held_done);
}

/* ---- store_check, block_history --------------------------------------------------------------------------------- */

static void store_checked(struct fill_wait *w)
{
    const struct msg_store_check_response a = {.error = (uint32_t)-w->result, .reason = text_of((const char *)w->into)};
    worker_request_end(container_of(w, struct worker_request, wait), 0, msg_store_check_response_desc(), &a);
}

void worker_store_check_begin(struct worker_request *q)
{
    struct msg_store_check m;
    uint64_t now = clock_ns(), end = max(q->rpc->deadline_ns, now);
    int r = msg_store_check_decode(q->rpc->body, q->rpc->header.body_len, &m);
    if (r < 0 || (r = buf_reserve(&q->out, REASON_BYTES)) < 0)
        return worker_request_end(q, r, NULL, NULL);
    q->out.p[0] = '\0';
    q->wait = (struct fill_wait){.block.attachment = m.attachment,
                                 /* End early, so that the reason reaches the client in time. */
                                 .deadline_ns = end - (end - now) / 4,
                                 .into = q->out.p,
                                 .n = REASON_BYTES,
                                 .check = true,
                                 .check_writing = m.writes,
                                 .home = q->net->loop,
                                 .done = store_checked};
    worker_fill_want(q->net->core->fill, &q->wait);
}

void worker_history_begin(struct worker_request *q)
{
    struct msg_block_history m;
    int r = msg_block_history_decode(q->rpc->body, q->rpc->header.body_len, &m);
    const struct block_key key = {.inode = m.inode, .index = m.index, .version = m.version};
    const struct history_entry e = worker_history_find(q->net->core->history, &key);
    uint64_t holders[REPLICAS_MAX];
    unsigned held = saved_blocks_holders(q->net->core->saved, &key, holders);
    const struct msg_block_history_response a = {.cause = e.cause,
                                                 .ago_ms = (clock_ns() - e.at_ns) / NS_PER_MS,
                                                 .client = text_of(e.client),
                                                 .peer = e.peer,
                                                 .holder = held ? holders[0] : 0};
    worker_request_end(q, r, msg_block_history_response_desc(), &a);
}
