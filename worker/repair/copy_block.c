/* SPDX-License-Identifier: Apache-2.0 */
/* Repairs one written block: compares its replicas by checksum, overwrites bad chunks, and creates a new replica. */
#include "worker/repair/copy_block.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/cleanup.h"
#include "base/error.h"
#include "base/hash.h"
#include "wire/data_flags.h"
#include "wire/replica.h"

#define CHUNK_BYTES (1u << 20)
#define CHUNKS_MAX  64u

/* One worker's part in the copy. */
struct part {
    uint64_t worker;
    struct rec_block block; /* the block as the requests to this worker name it */
    bool ok, missing;
    bool written;
    uint64_t boot; /* the worker's boot id at the first write: the sync fails if it has changed */
    struct rec_lineage lineage;
    uint64_t sums[CHUNKS_MAX];
};

struct copy {
    const struct copy_peers *peers;
    const struct rec_copy_plan *plan;
    struct copy_outcome *outcome;
    struct part parts[COPY_WORKERS_MAX], *target; /* the sources come first */
    uint32_t sources, count, chunks;
    bool broken, whole; /* broken: a source has failed half way. whole: each chunk has a source */
    /* The earlier versions with the same content (block_lineage.h) that all sources share. */
    struct rec_lineage lineage;
    struct buf response, data;
};

static int fail(struct copy *c, struct part *p, int error)
{
    assert(error < 0);
    p->ok = false;
    if (!c->outcome->error) {
        c->outcome->error = error;
        c->outcome->worker = p->worker;
    }
    return error;
}

static int call_peer(struct copy *c, struct part *p, uint16_t type, const void *message, const void *data, uint32_t n)
{
    c->response.n = 0;
    return c->peers->call(c->peers->arg, p->worker, type, message, data, n, &c->response);
}

/* ---- what each replica has ---- */

static void request_sums(struct copy *c, struct part *p)
{
    struct msg_block_sums_response a = {};
    int r = call_peer(c, p, MSG_block_sums, &(struct msg_block_sums){p->block, p == c->target}, NULL, 0);
    if (r == 0)
        r = msg_block_sums_response_decode(c->response.p, c->response.n, &a);
    if (r == 0 && !a.missing && a.sums.n != 8 * c->chunks)
        r = -CV_BAD_MESSAGE;
    p->lineage = a.lineage;
    p->missing = a.missing;
    if (r < 0 || (p->missing && p != c->target))
        fail(c, p, r < 0 ? r : -CV_DATA_DAMAGED);
    if (r == 0 && !p->missing && p == c->target) /* later requests name the acknowledged length, as in change() */
        p->block.min_epoch = p->block.version;
    for (uint32_t k = 0; r == 0 && !p->missing && k < c->chunks; k++)
        p->sums[k] = get_le64(a.sums.p + 8ul * k);
}

/* Compute the earlier versions with the same content (the lineage, block_lineage.h) that all sources have in common. */
static void share_lineage(struct copy *c)
{
    for (const struct part *p = c->parts; p < c->parts + c->sources; p++) {
        if (!p->ok)
            continue;
        c->lineage.since = max(c->lineage.since, p->lineage.since ?: c->plan->block.version);
        if (p->lineage.until)
            c->lineage.until = min(c->lineage.until ?: UINT64_MAX, p->lineage.until);
    }
}

static int send_lineage(struct copy *c, struct part *p)
{
    if (c->lineage.since == (p->lineage.since ?: c->plan->block.version))
        return 0;
    p->lineage = c->lineage;
    int r = call_peer(c, p, MSG_block_lineage, &(struct msg_block_lineage){p->block, c->lineage}, NULL, 0);
    return r < 0 ? fail(c, p, r) : 0;
}

static struct part *source_of(struct copy *c, uint32_t chunk)
{
    assert(chunk < c->chunks);
    for (struct part *p = c->parts; p < c->parts + c->sources; p++)
        if (p->ok && p->sums[chunk] != SUM_DAMAGED)
            return p;
    return NULL;
}

/* Returns whether the replica's chunk differs from the source's. On the target, a chunk whose content is only in the
 * bucket (SUM_BASE) always counts as different: a stale replica may have missed a truncation of it. */
static bool differs(const struct copy *c, const struct part *p, const struct part *source, uint32_t chunk)
{
    return p != source && (p->sums[chunk] != source->sums[chunk] || (p == c->target && p->sums[chunk] == SUM_BASE));
}

/* ---- moving bytes ----------------------------------------------------------------------------------------------- */

/* Read a piece that lies within one chunk into c->data. */
static int read_piece(struct copy *c, uint32_t at, uint32_t n)
{
    assert(n && at % CHUNK_BYTES + n <= CHUNK_BYTES && at + n <= c->plan->block.valid_length);
    struct part *p = source_of(c, at / CHUNK_BYTES);
    if (!p)
        return -CV_DATA_DAMAGED;
    const struct msg_block_read read = {.block = p->block, .offset = at, .length = n};
    c->data.n = 0;
    int r = c->peers->call(c->peers->arg, p->worker, MSG_block_read, &read, NULL, 0, &c->data);
    return r < 0 || c->data.n != n ? fail(c, p, r < 0 ? r : -CV_DATA_DAMAGED) : 0;
}

/* Send a write or an allocation to a replica. block_write and block_space have the same response. Later requests name
 * the acknowledged length, up to `end`. So a worker whose volume fails refuses them, instead of beginning the block
 * anew on another volume. */
static int change(struct copy *c, struct part *p, uint16_t type, const void *message, const void *data, uint32_t n,
                  uint32_t end)
{
    assert(p->ok && p->block.version == c->plan->block.version && end <= c->plan->block.valid_length);
    struct msg_block_write_response a;
    int r = call_peer(c, p, type, message, data, n);
    if (r == 0)
        r = msg_block_write_response_decode(c->response.p, c->response.n, &a);
    if (r < 0)
        return fail(c, p, r);
    p->boot = p->written ? p->boot : a.boot;
    p->written = true;
    p->block.valid_length = max(p->block.valid_length, end);
    p->block.min_epoch = p->block.version;
    c->outcome->copied_bytes += n;
    return 0;
}

static int write_piece(struct copy *c, struct part *p, uint32_t at)
{
    const struct rec_block *b = &c->plan->block;
    uint32_t n = (uint32_t)c->data.n;
    const struct msg_block_write write = {.block = p->block,
                                          .offset = at,
                                          .crc = crc32c(0, c->data.p, n),
                                          .whole =
                                              p->missing && !b->index && n == b->valid_length && n == b->file_bytes};
    return change(c, p, MSG_block_write, &write, c->data.p, n, at + n);
}

/* Overwrite a differing or damaged chunk from an intact replica. Errors: -CV_DATA_DAMAGED no source has it; others: the
 * source has failed. */
static int mend_chunk(struct copy *c, uint32_t chunk)
{
    const struct part *source = source_of(c, chunk);
    uint32_t at = chunk * CHUNK_BYTES;
    bool is_read = false;
    if (!source)
        return -CV_DATA_DAMAGED;
    for (struct part *p = c->parts; p < c->parts + c->count; p++) {
        if (!p->ok || p->missing || !differs(c, p, source, chunk))
            continue;
        if (!is_read && read_piece(c, at, min(CHUNK_BYTES, c->plan->block.valid_length - at)) < 0)
            return -EIO;
        is_read = true;
        /* First send the list of earlier versions with the same content (block_lineage.h): the replica may get newer
         * bytes than it had. */
        if (p != c->target && send_lineage(c, p) < 0)
            continue;
        if (write_piece(c, p, at) == 0)
            p->sums[chunk] = source->sums[chunk];
    }
    return 0;
}

/* ---- a new replica ---------------------------------------------------------------------------------------------- */

static int copy_data(struct copy *c, uint32_t at, uint32_t end)
{
    int r = 0;
    for (uint32_t n; r == 0 && at < end; at += n) {
        n = min(end - at, CHUNK_BYTES - at % CHUNK_BYTES);
        r = read_piece(c, at, n);
        if (r == 0)
            r = write_piece(c, c->target, at);
    }
    return r;
}

/* Copy a range that has no data. In a block without holes, what is not data was reserved by fallocate(2). The last byte
 * gives the copy its length. */
static int copy_gap(struct copy *c, const struct part *source, uint32_t at, uint32_t end)
{
    assert(at < end && source != c->target);
    const struct msg_block_space space = {
        .block = c->target->block, .offset = at, .length = end - at, .how = BLOCK_ALLOCATE};
    int r = c->plan->holes ? 0 : change(c, c->target, MSG_block_space, &space, NULL, 0, end);
    return r == 0 && end == c->plan->block.valid_length ? copy_data(c, end - 1, end) : r;
}

/* Find the next range of data, [data, hole), at or after an offset. A small block is not worth the request. */
static int find_data(struct copy *c, struct part *source, uint32_t at, struct msg_block_holes_response *ret)
{
    const struct msg_block_holes m = {.block = source->block, .offset = at};
    bool dense = m.block.base_length || (!c->plan->holes && m.block.valid_length <= CHUNK_BYTES);
    int r = dense ? -EOPNOTSUPP : call_peer(c, source, MSG_block_holes, &m, NULL, 0);
    if (r == -EOPNOTSUPP) {
        *ret = (struct msg_block_holes_response){.data = at, .hole = m.block.valid_length};
        return 0;
    }
    if (r == 0)
        r = msg_block_holes_response_decode(c->response.p, c->response.n, ret);
    if (r == 0 && (ret->hole <= at || ret->data > ret->hole || ret->hole > m.block.valid_length))
        r = -CV_BAD_MESSAGE;
    return r < 0 ? fail(c, source, r) : 0;
}

/* Copy all of the block to the target. The sources are equal by now. With length 0, the first write truncates away
 * whatever the target had of the block. */
static void copy_whole(struct copy *c)
{
    assert(c->whole && !c->broken && c->target->missing && !c->target->written);
    struct msg_block_holes_response next = {};
    struct part *source = source_of(c, 0);
    int r = source ? 0 : -CV_DATA_DAMAGED;
    c->target->block.valid_length = 0;
    for (uint32_t at = 0; r == 0 && at < c->plan->block.valid_length; at = next.hole) {
        r = find_data(c, source, at, &next);
        if (r == 0 && next.data > at)
            r = copy_gap(c, source, at, next.data);
        if (r == 0)
            r = copy_data(c, next.data, next.hole);
    }
    assert(r != 0 || c->target->block.valid_length == c->plan->block.valid_length);
    c->target->ok = r == 0;
}

/* ---- the whole copy ---- */

/* Returns whether every replica in sync has responded. Only then does damage count as a final loss. */
static bool all_have_responded(const struct copy *c)
{
    for (const struct part *p = c->parts; p < c->parts + c->sources; p++)
        if (!p->ok && !p->missing)
            return false;
    return c->sources == c->plan->replicas;
}

/* Mends all chunks that it can, even if others cannot be mended. */
static void make_equal(struct copy *c)
{
    for (struct part *p = c->parts; p < c->parts + c->count; p++)
        request_sums(c, p);
    share_lineage(c);
    for (uint32_t k = 0; k < c->chunks && !c->broken; k++) {
        int r = mend_chunk(c, k);
        c->broken = r < 0 && r != -CV_DATA_DAMAGED;
        c->whole &= r == 0;
    }
    if (c->whole && c->target && c->target->ok && c->target->missing)
        copy_whole(c);
}

static void add_part(struct copy *c, uint64_t worker)
{
    assert(c->count < COPY_WORKERS_MAX);
    c->parts[c->count++] = (struct part){.worker = worker, .block = c->plan->block, .ok = true};
}

struct copy *copy_block_write(const struct copy_peers *peers, const struct rec_copy_plan *plan,
                              struct copy_outcome *ret)
{
    const uint32_t sources = plan->sources.n / 8;
    const uint64_t chunks = ((uint64_t)plan->block.valid_length + CHUNK_BYTES - 1) / CHUNK_BYTES;
    const bool fits = sources < COPY_WORKERS_MAX && chunks <= CHUNKS_MAX;
    struct copy *c = fits ? malloc(sizeof(*c)) : NULL;
    *ret = (struct copy_outcome){.error = c ? 0 : fits ? -ENOMEM : -CV_BAD_MESSAGE};
    if (!c)
        return NULL;
    *c = (struct copy){peers, plan, ret, .sources = sources, .chunks = (uint32_t)chunks, .whole = true};
    for (uint32_t k = 0; k < sources; k++)
        add_part(c, get_le64(plan->sources.p + 8ul * k));
    if (plan->target) {
        c->target = &c->parts[c->count];
        add_part(c, plan->target);
        c->target->block.min_epoch = 0;
    }
    if (c->chunks)
        make_equal(c);
    buf_fini(&c->data);
    return c;
}

static void sync_parts(struct copy *c)
{
    for (struct part *p = c->parts; p < c->parts + c->count; p++) {
        const struct msg_block_sync sync = {.inode = p->block.inode, .boot = p->boot};
        int r = p->ok && p->written ? call_peer(c, p, MSG_block_sync, &sync, NULL, 0) : 0;
        if (r < 0)
            fail(c, p, r);
    }
}

void copy_block_sync(struct copy *c)
{
    if (!c)
        return;
    struct copy_outcome *o = c->outcome;
    if (!c->broken)
        sync_parts(c);
    if (c->whole && c->chunks && c->target && c->target->ok)
        (void)send_lineage(c, c->target);
    o->lost = !c->broken && !c->whole && all_have_responded(c);
    if (!c->whole && (!o->error || o->lost)) {
        o->error = -CV_DATA_DAMAGED;
        o->worker = c->parts[0].worker;
    }
    for (const struct part *p = c->parts; c->whole && p < c->parts + c->count; p++)
        if (p->ok) {
            assert(!c->broken && !o->lost && (!p->missing || p->written));
            put_le64(o->equal + o->equal_bytes, p->worker);
            o->equal_bytes += 8;
        }
    buf_fini(&c->response);
    free(c);
}
