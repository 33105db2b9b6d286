/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Handles the requests that report what a worker has cached (presence, block_list, volume_list), and those that drop or
 * unpin it (free, unpin). They run on disk threads.
 */
#include <errno.h>

#include "base/bytes.h"
#include "base/error.h"
#include "wire/written_copy.h"
#include "worker/block/store/block_curve.h"
#include "worker/request/worker_request.h"

#define INODES_MAX 4096 /* the most inodes in one request */
#define PAGE_MAX   512  /* the most blocks in one response */

static uint64_t bytes_of(uint64_t chunks, uint32_t length)
{
    uint64_t bytes = 0;
    for (; chunks; chunks &= chunks - 1) {
        uint64_t start = (uint64_t)__builtin_ctzll(chunks) * BLOCK_CHUNK_BYTES;
        bytes += start < length ? min(length - start, (uint64_t)BLOCK_CHUNK_BYTES) : 0;
    }
    return bytes;
}

/* Get the next block of the cursor's file, and its state. Returns 1, 0 at the end, or an error. exact: also search the
 * data file for losses from a power cut, which is too slow for sums over whole trees. */
static int next_block(struct worker_volumes *v, struct block_cursor *cursor, bool exact, struct block_info *info,
                      struct block_presence *p, enum tier *ret_tier)
{
    struct worker_route *route cleanup(worker_route_release_p) = NULL;
    const uint64_t inode = cursor->inode;
    int r = worker_volumes_list(v, cursor, info, 1);
    if (r <= 0)
        return r;
    r = worker_route_take(v, &(struct rec_block){.inode = inode, .index = info->index}, ROUTE_LOOKUP, true, &route);
    if (r < 0)
        return r;
    struct block_store *s = worker_route_store(route);
    *ret_tier = worker_route_tier(route);
    if (exact)
        block_find_losses(s, inode, info->index);
    while ((r = block_presence(s, inode, info->index, p)) == -CV_NOT_PREPARED &&
           (r = block_prepare(s, inode, info->index)) == 0)
        ;
    if (r == -ENODATA || r == -CV_DATA_DAMAGED) {
        *p = (struct block_presence){.version = info->version, .length = info->length};
        info->lost = r == -CV_DATA_DAMAGED;
        r = 0;
    }
    return r < 0 ? r : 1;
}

static uint32_t flags_of(const struct block_info *i)
{
    return (i->dirty ? BLOCK_DIRTY : 0) | (i->packed ? BLOCK_PACKED : 0) | (i->pinned ? BLOCK_PINNED : 0) |
           (i->lost ? BLOCK_LOST : 0);
}

static int presence_of(struct worker_volumes *v, uint64_t inode, struct rec_presence *ret)
{
    struct block_cursor cursor = {.inode = inode, .one_file = true};
    struct block_info info;
    struct block_presence p;
    enum tier tier;
    int r;
    *ret = (struct rec_presence){.inode = inode};
    while ((r = next_block(v, &cursor, false, &info, &p, &tier)) == 1) {
        uint64_t bytes = bytes_of(p.checksummed | p.open, p.length);
        ret->cached_bytes += bytes;
        ret->dirty_bytes += info.dirty ? bytes : 0;
        ret->blocks++;
        ret->flags |= flags_of(&info);
    }
    return r;
}

static int presence_work(struct worker_request *q)
{
    struct msg_presence m;
    struct msg_presence_response a = {};
    struct buf list = {};
    int r = msg_presence_decode(q->rpc->body, q->rpc->header.body_len, &m);
    if (r == 0 && (m.inodes.n % 8 || m.inodes.n / 8 > INODES_MAX))
        r = -EINVAL;
    for (uint32_t i = 0; r == 0 && i < m.inodes.n; i += 8) {
        struct rec_presence one;
        r = presence_of(q->net->core->volumes, get_le64(m.inodes.p + i), &one);
        if (r == 0)
            r = rec_presence_append(&list, &one);
    }
    a.inodes = wire_list_of(&list, m.inodes.n / 8);
    q->out.n = 0;
    if (r == 0)
        r = msg_presence_response_encode(&a, &q->out);
    buf_fini(&list);
    return r;
}

void worker_presence_begin(struct worker_request *q)
{
    worker_request_work(q, presence_work, worker_request_respond_out);
}

static int list_work(struct worker_request *q)
{
    struct msg_block_list m;
    struct msg_block_list_response a = {};
    struct buf list = {};
    struct block_info info;
    struct block_presence p;
    enum tier tier;
    uint32_t n = 0;
    int r = msg_block_list_decode(q->rpc->body, q->rpc->header.body_len, &m);
    struct block_cursor cursor = {.inode = m.inode, .index = m.first, .one_file = true};
    while (r == 0 && n < PAGE_MAX && (r = next_block(q->net->core->volumes, &cursor, true, &info, &p, &tier)) == 1) {
        struct rec_block_state one = {
            .index = info.index,
            .version = info.version,
            .epoch = info.epoch,
            .tiers = (uint8_t)(1u << tier),
            .length = p.length,
            .readable = p.readable,
            .cached_bytes = bytes_of(p.checksummed | p.open, p.length),
            .flags = flags_of(&info) | (p.open ? BLOCK_OPEN : 0) | (p.damaged | p.torn ? BLOCK_DAMAGED : 0),
        };
        r = rec_block_state_append(&list, &one);
        a.next = info.index + 1;
        n++;
    }
    if (n < PAGE_MAX)
        a.next = 0;
    a.blocks = wire_list_of(&list, n);
    q->out.n = 0;
    if (r >= 0)
        r = msg_block_list_response_encode(&a, &q->out);
    buf_fini(&list);
    return r;
}

void worker_list_begin(struct worker_request *q)
{
    worker_request_work(q, list_work, worker_request_respond_out);
}

static uint64_t pinned_bytes(const struct rec_presence *p)
{
    return p->flags & BLOCK_PINNED ? p->cached_bytes - p->dirty_bytes : 0;
}

static int unpin_work(struct worker_request *q)
{
    struct msg_unpin m;
    struct msg_unpin_response a = {};
    int r = msg_unpin_decode(q->rpc->body, q->rpc->header.body_len, &m);
    if (r == 0 && (m.inodes.n % 8 || m.inodes.n / 8 > INODES_MAX))
        r = -EINVAL;
    for (uint32_t i = 0; r == 0 && i < m.inodes.n; i += 8) {
        struct rec_presence held;
        r = presence_of(q->net->core->volumes, get_le64(m.inodes.p + i), &held);
        if (r == 0 && held.flags & BLOCK_PINNED)
            r = worker_volumes_pin(q->net->core->volumes, held.inode, false);
        a.bytes += pinned_bytes(&held);
    }
    return r < 0 ? r : msg_unpin_response_encode(&a, &q->out);
}

void worker_unpin_begin(struct worker_request *q)
{
    worker_request_work(q, unpin_work, worker_request_respond_out);
}

static int free_work(struct worker_request *q)
{
    struct msg_free m;
    struct msg_free_response a = {};
    struct worker_volumes *v = q->net->core->volumes;
    int r = msg_free_decode(q->rpc->body, q->rpc->header.body_len, &m);
    if (r == 0 && (m.inodes.n % 8 || m.inodes.n / 8 > INODES_MAX))
        r = -EINVAL;
    for (uint32_t i = 0; r == 0 && i < 2 * (m.inodes.n / 8); i++) {
        struct rec_presence before, after;
        uint64_t inode = get_le64(m.inodes.p + (size_t)8 * (i / 2)) | (i % 2 ? WRITTEN_COPY_INODE : 0);
        r = presence_of(v, inode, &before);
        if (r == 0 && i % 2 && !before.blocks)
            continue;
        if (r == 0)
            r = worker_volumes_remove(v, inode, BLOCK_REMOVE_CLEAN);
        bool busy = r == -CV_BUSY;
        if (r == 0 || busy)
            r = presence_of(v, inode, &after);
        if (r < 0)
            break;
        a.busy += busy;
        a.freed_bytes += before.cached_bytes > after.cached_bytes ? before.cached_bytes - after.cached_bytes : 0;
        a.dirty_bytes += after.dirty_bytes;
        a.pinned_bytes += pinned_bytes(&after);
    }
    q->out.n = 0;
    return r < 0 ? r : msg_free_response_encode(&a, &q->out);
}

void worker_free_begin(struct worker_request *q)
{
    worker_request_work(q, free_work, worker_request_respond_out);
}

struct volume_list {
    struct buf list;
    uint32_t count;
    int error;
};

static void add_volume(void *arg, const struct rec_volume *volume)
{
    struct volume_list *l = arg;
    l->error = l->error ?: rec_volume_append(&l->list, volume);
    l->count++;
}

static int describe_curve(struct worker_volumes *v, struct buf *points, struct rec_curve *ret)
{
    const struct block_curve_figures f = block_curve_calibrated(worker_volumes_curve(v));
    int r = 0;
    for (unsigned i = 0; r == 0 && i < BLOCK_CURVE_SIZES; i++)
        r = rec_curve_point_append(points, &(struct rec_curve_point){block_curve_quarters[i], f.missed_bytes[i]});
    *ret = (struct rec_curve){f.capacity, f.read_bytes, f.samples, wire_list_of(points, BLOCK_CURVE_SIZES)};
    return r;
}

void worker_volume_list_begin(struct worker_request *q)
{
    struct msg_volume_list m;
    struct volume_list l = {};
    struct buf points cleanup(buf_fini) = {};
    int r = msg_volume_list_decode(q->rpc->body, q->rpc->header.body_len, &m);
    if (r == 0 && m.worker != q->net->core->worker)
        r = -ESTALE;
    if (r == 0)
        worker_volumes_describe(q->net->core->volumes, add_volume, &l);
    struct msg_volume_list_response a = {wire_list_of(&l.list, l.count)};
    r = r ?: describe_curve(q->net->core->volumes, &points, &a.curve);
    worker_request_end(q, r ?: l.error, msg_volume_list_response_desc(), &a);
    buf_fini(&l.list);
}
