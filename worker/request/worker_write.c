/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Handles the requests that fetch, write and sync blocks (block_fill, block_write, block_sync), on disk threads. A
 * write goes to the file from the receive buffer, or from memory shared with a client of this host. If it changes part
 * of a chunk whose base content is not here, that chunk is fetched first.
 *
 * Only a writer, a repair or the master changes a written block; a reader only compares (worker_compare.h). At the
 * first request under a new epoch, the worker truncates the block to the named length, and refuses older epochs from
 * then on. block_sync fails if the worker has less of a block than the writer names.
 */
#include <errno.h>
#include <fcntl.h>

#include "base/clock.h"
#include "base/disk/disk_error.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/cleanup.h"
#include "worker/block/disk/block_io.h"
#include "worker/fill/fill_prefetch.h"
#include "wire/write_clock.h"
#include "worker/fill/host_copies.h"
#include "worker/request/worker_request.h"

#define SPACE_MS 5000 /* a write waits so long for clean data to be evicted */

static void end(struct worker_request *q, int r)
{
    worker_request_end(q, r, NULL, NULL);
}

/* ---- changing a block ------------------------------------------------------------------------------------------- */

static void change_again(struct worker_request *q, int r);

/* Turn -CV_BUSY into -CV_NO_SPACE once a write has waited long enough for space. Clean data is not always evicted at
 * once: it may be being read, or local clients may still have it open. */
static int space_soon(const struct worker_request *q, int r)
{
    bool waited = clock_ns() >= q->started_ns + SPACE_MS * NS_PER_MS;
    return r == -CV_BUSY && waited && block_store_full(q->store) ? -CV_NO_SPACE : r;
}

/* After -CV_NO_SPACE, try another volume. If one has space, -CV_BUSY makes the request run again. */
static int spill(struct worker_request *q, int r, uint32_t bytes)
{
    if (r != -CV_NO_SPACE)
        return r;
    worker_route_full(q->route);
    worker_request_release_route(q);
    r = worker_volumes_spill(q->net->core->volumes, &q->block, bytes);
    return r ?: -CV_BUSY;
}

/* If a volume has failed with this block, raise the request's valid_length to the length that the block had then, but
 * at most to the write's offset. The request's own value may be too low, because earlier writes may have been
 * acknowledged after it was sent. Bytes that the volume has lost are then marked as lost, and not taken for a hole. A
 * request with a boot id is also protected by may_hide_loss(). */
static void learn_length(struct worker_request *q)
{
    uint32_t length = worker_volumes_length_at_failure(q->net->core->volumes, &q->block);
    q->block.valid_length = max(q->block.valid_length, min(length, q->offset));
}

/* Returns whether the write's epoch is revoked because the writer's session has ended. That includes all epochs from
 * before a recovery of the masters. */
static bool is_fenced(const struct worker_request *q)
{
    const struct worker_core *c = q->net->core;
    uint32_t incarnation = c->incarnation;
    return (incarnation > 1 && q->block.epoch < (incarnation - 1ull) * INCARNATION_STEP) ||
           worker_fences_has(c->fences, q->block.inode, q->block.epoch);
}

/* Returns whether the write leaves a gap before it, and the boot id has changed since it was sent. Only the writer
 * knows whether that gap is a hole, or bytes that a failed volume has lost. */
static bool may_hide_loss(const struct worker_request *q)
{
    return q->boot && q->offset > q->requested.valid_length &&
           q->boot != worker_volumes_boot(q->net->core->volumes, q->block.inode);
}

static int change_work(struct worker_request *q)
{
    if (is_fenced(q))
        return -CV_STALE_EPOCH;
    if (q->expires && write_clock_has_passed(worker_fences_clock(q->net->core->fences), q->expires))
        return -ETIME;
    if (may_hide_loss(q))
        return -CV_WRITES_LOST;
    const uint32_t bytes = q->op == WORKER_OP_block_space && q->flags == BLOCK_PUNCH ? 0 : q->length;
    const uint64_t end = (uint64_t)q->block.index * q->block.block_bytes + q->offset + bytes;
    if (bytes && end > block_store_file_bytes_max(q->store))
        return -EFBIG; /* refuse before the epoch begins, which would leave a written block behind */
    int r = worker_route_admit_write(q->route, q->block.attachment, bytes);
    if (r < 0)
        return r;
    learn_length(q);
    r = q->change(q);
    /* If the store is full, free the file's uploaded blocks and retry: it may have been uploaded to make space for this
     * write. A base version above 1 comes only from an upload. */
    if (r == -CV_NO_SPACE && q->block.base_version > 1 &&
        worker_volumes_outdate(q->net->core->volumes, q->block.inode, q->block.base_version) == 0)
        r = q->change(q);
    return spill(q, space_soon(q, r), bytes);
}

/* Refuse a write that the writer will retry. This counts as no error in the metrics. With -ETIME the writer learns our
 * clock, and with -CV_BUSY that the old content is being fetched. */
static void refuse_for_now(struct worker_request *q, int r)
{
    const struct msg_block_write_response a = {.clock = worker_fences_clock(q->net->core->fences)};
    rpc_respond(q->rpc, r == -ETIME ? r : -CV_BUSY, 0, msg_block_write_response_desc(), &a);
    worker_request_done(q, 0);
}

static void change_ended(struct worker_request *q, int r)
{
    if (r == -ETIME || r == -CV_STORE_WORKS)
        refuse_for_now(q, r);
    else if (r == -ENODATA && q->missing)
        worker_request_fetch(q, false, change_again);
    else
        q->changed(q, r == -ENODATA ? -CV_DATA_DAMAGED : r);
}

/* On a disk thread: make space for the chunks that could not be fetched for lack of it. */
static int space_work(struct worker_request *q)
{
    uint64_t bytes = (uint64_t)__builtin_popcountll(q->missing) * BLOCK_CHUNK_BYTES;
    return spill(q, space_soon(q, block_store_make_space(q->store, bytes)), (uint32_t)bytes);
}

static void space_made(struct worker_request *q, int r)
{
    q->missing = 0;
    change_again(q, r);
}

static void change_again(struct worker_request *q, int r)
{
    if (r == -CV_NO_SPACE && q->missing)
        worker_request_work(q, space_work, space_made);
    else if (r == -CV_STORE_WORKS)
        refuse_for_now(q, r);
    else if (r < 0)
        q->changed(q, r);
    else
        worker_request_work(q, change_work, change_ended);
}

void worker_change(struct worker_request *q, int (*work)(struct worker_request *),
                   void (*changed)(struct worker_request *, int))
{
    q->change = work;
    q->changed = changed;
    change_again(q, 0);
}

/* ---- writing ---------------------------------------------------------------------------------------------------- */

/* Returns whether the block is shorter than was acknowledged, as after a power cut. That must be recorded before later
 * bytes hide it. */
static bool shorter_here(const struct worker_request *q)
{
    struct block_presence p;
    int r = block_presence(q->store, q->block.inode, q->block.index, &p);
    return r < 0 || p.length < q->block.valid_length;
}

static int write_work(struct worker_request *q)
{
    struct block_key key = worker_block_key(&q->block);
    const void *p = q->data;
    if (q->tries == 0 && crc32c(0, p, q->length) != q->crc)
        return -CV_BAD_CHECKSUM;
    int r = shorter_here(q) ? -CV_STALE_EPOCH : block_write(q->store, &key, q->block.epoch, q->offset, p, q->length);
    if (r == -CV_STALE_EPOCH) { /* the epoch is over, or has not begun here */
        r = worker_block_contact_to_write(q->store, &q->block, q->offset ? 0 : q->length);
        if (r == 0)
            r = block_write(q->store, &key, q->block.epoch, q->offset, p, q->length);
    }
    if (r == -ENODATA)
        q->missing = worker_block_partly_replaced(&q->block, q->offset, q->length);
    return r;
}

static void written(struct worker_request *q, int r)
{
    if (r < 0)
        return end(q, r);
    q->net->core->written_bytes += q->length;
    WORKER_COUNT(q->net->metrics, write_bytes, q->length);
    struct msg_block_write_response a = {.boot = worker_route_wrote(q->route, q->length),
                                         .free_space = worker_volumes_free_space(q->net->core->volumes)};
    worker_request_end(q, 0, msg_block_write_response_desc(), &a);
}

static void bundle_work(struct worker_request *const *requests, unsigned count, int *results)
{
    struct block_whole files[WORKER_BATCH_MAX];
    for (unsigned i = 0; i < count; i++)
        if (worker_route_admit_write(requests[i]->route, requests[i]->block.attachment, requests[i]->length) < 0)
            return; /* all requests then run unbatched, where they can wait */
    for (unsigned i = 0; i < count; i++)
        files[i] =
            (struct block_whole){worker_block_grant(&requests[i]->block), requests[i]->data, requests[i]->length};
    block_write_wholes(requests[0]->store, files, count);
    for (unsigned i = 0; i < count; i++)
        results[i] = files[i].result;
}

static void bundled(struct worker_request *q, int r)
{
    if (r < 0 && q->route && worker_route_failed(q->route)) { /* another volume may take the write */
        worker_request_release_route(q);
        r = -EAGAIN;
    }
    if (r == -EAGAIN || disk_error_is_shortage(r))
        worker_change(q, write_work, written);
    else
        written(q, r);
}

/* Set q->data and q->length, from the message or from shared memory. */
static int find_data(struct worker_request *q, const struct msg_block_write *m)
{
    const struct worker_peer *peer = rpc_peer_user(q->rpc->peer);
    q->data = q->rpc->data;
    q->length = q->rpc->header.data_len;
    if (!m->shared_length)
        return 0;
    if (!peer->memory || m->shared_length > peer->memory->bytes ||
        m->shared_offset > peer->memory->bytes - m->shared_length)
        return -EINVAL;
    q->memory = worker_memory_ref(peer->memory);
    q->data = q->memory->p + m->shared_offset;
    q->length = m->shared_length;
    return 0;
}

void worker_write_begin(struct worker_request *q)
{
    struct msg_block_write m;
    int r = msg_block_write_decode(q->rpc->body, q->rpc->header.body_len, &m);
    if (r == 0) {
        q->block = m.block;
        q->offset = m.offset;
        q->crc = m.crc;
        q->boot = m.boot;
        q->expires = m.expires;
        r = find_data(q, &m);
    }
    if (r == 0)
        r = worker_block_check(q);
    if (r == 0 && (q->block.epoch == 0 || q->length == 0 || q->offset >= q->block.block_bytes ||
                   q->length > q->block.block_bytes - q->offset))
        r = -EINVAL;
    if (r < 0)
        return end(q, r);
    if (!m.whole || m.expires || q->offset || q->length > BLOCK_PACKED_MAX || is_fenced(q))
        worker_change(q, write_work, written);
    else if (crc32c(0, q->data, q->length) != q->crc)
        end(q, -CV_BAD_CHECKSUM);
    else
        worker_batch_add(&q->net->wholes, q, bundle_work, bundled);
}

/* ---- memory shared with the client ------------------------------------------------------------------------------ */

static void memory_sent(struct rpc_release *release)
{
    struct worker_request *q = container_of(release, struct worker_request, release);
    q->export.fd = close_fd(q->export.fd);
    worker_request_done(q, 0);
}

void worker_memory_begin(struct worker_request *q)
{
    struct worker_peer *peer = rpc_peer_user(q->rpc->peer);
    struct msg_block_memory m;
    struct net_credentials who;
    struct worker_memory *memory;
    int r = msg_block_memory_decode(q->rpc->body, q->rpc->header.body_len, &m);
    if (r == 0)
        r = rpc_peer_credentials(q->rpc->peer, &who); /* -ENOTSUP: not a unix socket */
    if (r == 0)
        r = worker_memory_new(m.bytes, &memory, &q->export.fd);
    if (r < 0)
        return end(q, r);
    worker_memory_unref(peer->memory);
    peer->memory = memory;
    struct msg_block_memory_response a = {.bytes = memory->bytes};
    q->release.run = memory_sent;
    rpc_respond_fds(q->rpc, 0, msg_block_memory_response_desc(), &a, &q->export.fd, 1, &q->release);
}

/* ---- to the disk ------------------------------------------------------------------------------------------------ */

static int confirm_block(struct worker_volumes *v, uint64_t inode, const struct rec_synced_block *b)
{
    struct worker_route *route cleanup(worker_route_release_p) = NULL;
    const struct block_key key = {.inode = inode, .index = b->index, .version = b->version};
    int r = worker_route_take(v, &(struct rec_block){.inode = inode, .index = b->index}, ROUTE_LOOKUP, true, &route);
    return r < 0 ? r : block_write_confirm(worker_route_store(route), &key, b->from, b->length);
}

static int sync_work(struct worker_request *q)
{
    struct worker_volumes *volumes = q->net->core->volumes;
    struct msg_block_sync m;
    int r = msg_block_sync_decode(q->rpc->body, q->rpc->header.body_len, &m);
    if (r == 0 && m.replicated)
        r = worker_check_interrupted(q->net->core, m.inode);
    r = r ?: worker_volumes_confirm(volumes, m.inode, m.boot);
    if (r < 0)
        return r;
    rec_for_each (synced_block, b, &m.blocks)
        r = r ?: confirm_block(volumes, m.inode, &b);
    return r;
}

void worker_sync_begin(struct worker_request *q)
{
    worker_request_work(q, sync_work, end);
}

/* ---- filling ---------------------------------------------------------------------------------------------------- */

static void fill_filled(struct worker_request *q, int r);

static uint64_t fill_chunks(const struct worker_request *q)
{
    uint64_t wanted = bits_run(q->first, q->count);
    return wanted & worker_chunks(0, q->content);
}

/* Verify the present chunks, and set q->missing to those that must be fetched. */
static int fill_work(struct worker_request *q)
{
    int r = worker_block_resolve(q, 0);
    struct block_key key = worker_block_key(&q->block);
    uint64_t chunks = fill_chunks(q);
    q->missing = 0;
    if (r < 0 || !chunks)
        return r;
    uint32_t first = (uint32_t)__builtin_ctzll(chunks) * BLOCK_CHUNK_BYTES;
    uint32_t last = 64 - (uint32_t)__builtin_clzll(chunks); /* the chunks of a request are consecutive */
    r = block_read_prepare(q->store, &key, first, last * BLOCK_CHUNK_BYTES - first,
                           q->flags & BLOCK_GUESS ? BLOCK_READ_RECHECK : 0);
    if (r < 0 && r != -ENODATA)
        return r;
    r = worker_block_missing_prepared(q->store, &q->block, chunks, &q->missing);
    if (r == 0 && !q->missing && worker_request_tiers(q) &&
        !(worker_request_tiers(q) >> worker_route_tier(q->route) & 1)) {
        worker_request_release_route(q);
        r = worker_volumes_bring(q->net->core->volumes, &q->block, worker_request_tiers(q));
        r = r ?: worker_request_route(q, true);
    }
    if (r == 0 && !q->missing && q->flags & BLOCK_PIN)
        r = worker_volumes_pin(q->net->core->volumes, q->block.inode, true);
    return r;
}

static void respond_to_fill(struct worker_request *q)
{
    struct block_presence p = {};
    int r = block_presence(q->store, q->block.inode, q->block.index, &p);
    struct msg_block_fill_response a = {.filled = q->fetched, .missed = worker_request_missed(q)};
    if (r == 0 && p.version == q->block.version) {
        a.readable = worker_block_readable(q, &p);
        a.length = min(p.length, q->content);
    }
    const struct block_key key = worker_block_key(&q->block);
    if (q->flags & BLOCK_LOAD) {
        host_copies_forget(q->net->core->host_copies, &key);
        block_store_expect(q->store, q->block.inode, q->block.index);
    }
    if (q->flags & BLOCK_GUESS && q->missed) {
        WORKER_COUNT(q->net->metrics, prefetch_bytes, q->missed);
        fill_prefetch_guessed(worker_fill_prefetch(q->net->core->fill), &q->block, (uint32_t)q->missed);
    }
    worker_request_end(q, 0, msg_block_fill_response_desc(), &a);
}

static void fill_checked(struct worker_request *q, int r)
{
    if (r < 0)
        end(q, r);
    else if (q->missing && q->flags & BLOCK_GUESS &&
             !fill_prefetch_admits(worker_fill_prefetch(q->net->core->fill), &q->block))
        end(q, -CV_NO_SPACE);
    else if (q->missing)
        worker_request_fetch(q, q->flags & BLOCK_AHEAD, fill_filled);
    else
        respond_to_fill(q);
}

/* Respond with the progress of the fetch. A job counts what was fetched so far. */
static void respond_with_progress(struct worker_request *q, int r)
{
    const struct msg_block_fill_response a = {.filled = q->fetched, .missed = q->missed};
    rpc_respond(q->rpc, r, 0, msg_block_fill_response_desc(), &a);
    worker_request_done(q, 0);
}

/* Returns whether the request is complete after the fetch. What was just fetched is verified, so only pins, tiers and
 * written blocks need a disk thread again. */
static bool is_filled(struct worker_request *q)
{
    struct block_presence p;
    return !q->requested.epoch && !(q->flags & BLOCK_PIN) && !worker_request_tiers(q) &&
           worker_request_route(q, false) == 0 && !worker_route_failed(q->route) &&
           block_presence(q->store, q->block.inode, q->block.index, &p) == 0 && p.version == q->block.version &&
           p.length >= q->content && !(fill_chunks(q) & ~(p.readable & p.checked));
}

static void fill_filled(struct worker_request *q, int r)
{
    if (r == -CV_STORE_WORKS || r == -EINPROGRESS)
        respond_with_progress(q, r);
    else if (r < 0)
        end(q, r);
    else if (is_filled(q))
        respond_to_fill(q);
    else
        worker_request_work(q, fill_work, fill_checked);
}

/* Returns whether this fill follows a block_open that was refused to make the client close its idle descriptors
 * (worker_open.c). The caller then refuses the fill too. Read-ahead, loads, pins and host copies never count. Nor does
 * a fill of a whole block: it may be for curvine_extents(), which cannot fall back to reading by message. */
static bool ends_recall(struct worker_request *q)
{
    struct worker_peer *peer = rpc_peer_user(q->rpc->peer);
    if (peer->recalled.inode != q->block.inode || peer->recalled.index != q->block.index ||
        q->flags & (BLOCK_AHEAD | BLOCK_LOAD | BLOCK_PIN | BLOCK_HOST_COPY) ||
        fill_chunks(q) == worker_chunks(0, q->content))
        return false;
    peer->recalled.inode = 0;
    return true;
}

static int recall_work(struct worker_request *q)
{
    block_export_recalled(q->store);
    return -CV_NO_SPACE;
}

/* Drop a block from the page cache, if all of it has checksums that can verify it later. The kernel drops only pages
 * that are on the disk. */
static int drop_pages_work(struct worker_request *q)
{
    const struct block_key key = worker_block_key(&q->block);
    const uint64_t all = worker_chunks(0, q->content);
    struct block_presence p;
    if (block_presence(q->store, key.inode, key.index, &p) < 0 || p.open || p.packed ||
        block_read_begin(q->store, &key, 0, q->content, BLOCK_READ_UNCHECKED | BLOCK_READ_UNCOUNTED, &q->read) < 0)
        return 0;
    if (q->read.block && q->read.length && block_io_flow_wait(q->read.fd, q->read.fd_offset, q->read.length) == 0) {
        block_read_doubt(q->store, &q->read, all, 0);
        (void)posix_fadvise(q->read.fd, (off_t)q->read.fd_offset, q->read.length, POSIX_FADV_DONTNEED);
    }
    block_read_end(q->store, &q->read);
    return 0;
}

void worker_fill_begin(struct worker_request *q)
{
    struct msg_block_fill m;
    int r = msg_block_fill_decode(q->rpc->body, q->rpc->header.body_len, &m);
    if (r == 0) {
        q->block = m.block;
        q->first = m.first;
        q->count = m.count;
        q->flags = m.flags;
        r = worker_block_check(q);
    }
    if (r == 0 && (m.count == 0 || m.first >= 64 || m.count > 64 || m.first + m.count > 64))
        r = -EINVAL;
    if (r < 0)
        return end(q, r);
    if (m.flags & BLOCK_DELIVERED)
        return worker_request_work(q, drop_pages_work, end);
    if (ends_recall(q))
        return worker_request_work(q, recall_work, end);
    if (!m.first && worker_request_misses(q))
        return fill_checked(q, 0);
    worker_request_work(q, fill_work, fill_checked);
}
