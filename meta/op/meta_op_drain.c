/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Operations that take a worker out of the cluster. The repair moves the blocks of a worker that drains
 * (meta_op_copy.c). Earlier releases of cv copy the data themselves, with move_begin and move_end.
 *
 *      worker_duty(DRAINING)    the worker gets no new blocks
 *      worker_blocks            which rows still name it
 *      move_begin               the row gets a new epoch; the caller copies the block under it and syncs the copy
 *      move_end                 if the row still has that epoch, it names the new worker
 *      worker_duty(REMOVED)     the worker leaves the map and cannot register again
 *
 * Every grant, every truncation of the block and every other move_begin changes the epoch, so move_end never accepts an
 * outdated copy. A file that is open for writing does not move: its worker may have acknowledged bytes that the row
 * does not count yet, and the first request under a new epoch would truncate them.
 */
#include <errno.h>
#include <stdio.h>

#include "base/bound.h"
#include "meta/meta_replica.h"
#include "meta/op/meta_op.h"
#include "meta/step/meta_content.h"
#include "meta/step/meta_eviction.h"
#include "wire/meta_flags.h"

#define EXTENT_KEY_BYTES 12

static int may_drain(const struct run *u)
{
    return is_root(&u->q->caller) ? 0 : -EPERM;
}

static int read_worker_row(struct run *u, uint64_t worker, struct meta_worker_row *ret)
{
    const struct registry_row *k = registry_find(&u->m->workers, worker);
    if (!k || !k->now)
        return -ENOENT;
    depend_on_batch(u, k->batch);
    return meta_worker_decode(worker, key_of(k->now, k->now_n), ret);
}

int op_worker_duty(struct run *u)
{
    const struct msg_worker_duty *msg = &u->q->message.worker_duty;
    uint8_t key[META_KEY_MAX], value[META_WORKER_MAX];
    struct meta_worker_row row;
    int r = may_drain(u);
    if (r == 0)
        r = read_worker_row(u, msg->worker, &row);
    if (r < 0)
        return r;
    if (msg->duty > WORKER_REMOVED || (msg->duty == WORKER_REMOVED && row.duty == WORKER_SERVING))
        return -EINVAL;
    u->q->response.worker_duty.lease_ms = u->m->options.lease_ms;
    if (u->dry || row.duty == msg->duty)
        return 0;
    r = put_reserve(u, 1, META_WORKER_MAX + 16);
    if (r < 0)
        return r;
    row.duty = msg->duty;
    put_row(u, META_TABLE_worker, key_of(key, meta_key_id(META_TABLE_worker, row.worker, key)),
            key_of(value, meta_worker_encode(&row, value)));
    put_op(u, REDO_worker, row.worker, row.duty, row.in);
    return 0;
}

/* --- the blocks of a worker --------------------------------------------------------------------------------------- */

static int list_if_held(struct run *u, struct text key, struct text value, uint32_t *count)
{
    struct meta_extent row;
    int r = meta_extent_decode(value, &row);
    if (r < 0 || !extent_held_by(&row, u->q->message.worker_blocks.worker))
        return r;
    const struct rec_drain_block b = {get_be64(key.p), get_be32(key.p + 8), row.valid_length,
                                      (uint8_t)row.replica_count};
    ++*count;
    return rec_drain_block_append(&u->q->data, &b);
}

int op_worker_blocks(struct run *u)
{
    static const uint8_t first[EXTENT_KEY_BYTES];
    struct text from = u->q->message.worker_blocks.from, key = {0}, value;
    struct buf *data = &u->q->data;
    uint32_t page = (uint32_t)bound(master_drain_rows), count = 0;
    struct scan s;
    int r = from.n && from.n != EXTENT_KEY_BYTES ? -EINVAL : may_drain(u);
    if (r < 0)
        return r;
    r = scan_init(&s, u, META_TABLE_extent, from.n ? from : key_of(first, sizeof(first)), 0, page + 1, false);
    for (uint32_t seen = 0; r == 0 && (r = scan_next(&s, &key, &value)) == 0 && seen < page; seen++)
        r = list_if_held(u, key, value, &count);
    uint32_t list_bytes = (uint32_t)data->n;
    if (r == 0) /* append the key of the next page's first row */
        r = buf_append(data, key.p, key.n);
    scan_fini(&s);
    u->q->response.worker_blocks.blocks = (struct wire_list){data->p, list_bytes, count};
    if (r == 0)
        u->q->response.worker_blocks.next = key_of(data->p + list_bytes, key.n);
    return r == -ENODATA ? 0 : r;
}

/* --- blocks that stopping workers would make unreadable --- */

static bool is_stopped(struct text stopped, uint64_t worker)
{
    for (uint32_t at = 0; at + sizeof(worker) <= stopped.n; at += sizeof(worker))
        if (get_le64(stopped.p + at) == worker)
            return true;
    return false;
}

static int check_stop(struct run *u, uint64_t inode, uint32_t index, const struct meta_extent *row, void *arg)
{
    struct msg_stop_check_response *a = arg;
    struct meta_inode i;
    uint32_t up = 0, left = 0, down = 0;
    for (uint32_t k = 0; k < row->replica_count; k++) {
        const bool counts = replica_counts(u->m, row->replicas[k]);
        const bool stops = is_stopped(u->q->message.stop_check.stopped, row->replicas[k]);
        const unsigned state = replica_state(u->m, row->replicas[k]);
        /* A worker with a failed disk counts as up, since it may still serve the last replica. */
        up += counts || (stops && state & META_WORKER_FAILED);
        left += counts && !stops;
        down += !counts && state & META_WORKER_IN;
    }
    if (!up || (left && !down) || (!row->valid_length && !handle_writer(&u->m->sessions, inode, 0)))
        return 0;
    int r = read_inode(u, inode, &i);
    if (r < 0 || row->version < i.base_version || (!i.nlink && !handle_any(&u->m->sessions, inode)) ||
        eviction_limit(u->m, i.attachment))
        return r == -ENOENT ? 0 : r;
    a->down_blocks += down > 0;
    a->unreadable.count += !left;
    return left ? 0
                : rec_drain_block_append(&u->q->data,
                                         &(struct rec_drain_block){inode, index, row->valid_length, (uint8_t)up});
}

int op_stop_check(struct run *u)
{
    const struct msg_stop_check *msg = &u->q->message.stop_check;
    struct msg_stop_check_response a = {0};
    struct rec_block_id at = {msg->inode, msg->index};
    int r = is_root(&u->q->caller) ? extents_page(u, &at, false, (uint32_t)bound(master_repair_rows), check_stop, &a)
                                   : -EPERM;
    u->q->response.stop_check = (struct msg_stop_check_response){wire_list_of(&u->q->data, a.unreadable.count),
                                                                 a.down_blocks, at.inode, at.index};
    return r;
}

/* --- moving a block ----------------------------------------------------------------------------------------------- */

struct move {
    struct meta_inode inode;
    uint32_t index;
    struct meta_extent row;
};

static int move_read(struct run *u, uint64_t inode, uint32_t index, uint64_t from, struct move *ret)
{
    ret->index = index;
    int r = may_drain(u);
    if (r == 0)
        r = read_inode(u, inode, &ret->inode);
    if (r == 0)
        r = extent_read(u, inode, index, &ret->row);
    return r < 0 ? r : extent_held_by(&ret->row, from) ? 0 : -ENOENT;
}

/* Put the row under the file's next epoch. Content and times stay as they are. */
static int move_put(struct run *u, struct move *m)
{
    int r = put_reserve(u, 2, PUT_INODE_BYTES + EXTENT_BYTES);
    if (r < 0)
        return r;
    m->row.epoch = m->inode.epoch = next_epoch(u, &m->inode);
    extent_put(u, m->inode.id, m->index, &m->row);
    put_inode(u, &m->inode);
    put_op(u, REDO_fence, m->inode.id, 1, m->inode.epoch);
    return 0;
}

/* May a client be writing the file? A new leader assumes so until all sessions have reported their open files. */
static bool may_be_written(const struct meta *m, uint64_t inode)
{
    return m->sessions.unreported || handle_writer(&m->sessions, inode, 0);
}

static int name_writer(struct run *u, const struct move *m)
{
    int r = writer_describe(u->m, handle_writer(&u->m->sessions, m->inode.id, 0), &m->row, &u->q->data);
    u->q->response.move_begin.writer = key_of(u->q->data.p, (uint32_t)u->q->data.n);
    return r;
}

/* Returns the best worker that accepts data and has no copy of the block yet, or 0. */
static uint64_t choose_target(const struct meta *meta, const struct move *m)
{
    uint64_t order[META_REPLICAS_MAX + 1];
    uint32_t n =
        meta->place ? meta->place(meta->place_arg, m->inode.id, m->index, 0, m->row.replica_count + 1, order) : 0;
    for (uint32_t k = 0; k < n; k++)
        if (!extent_held_by(&m->row, order[k]))
            return order[k];
    return 0;
}

int op_move_begin(struct run *u)
{
    const struct msg_move_begin *msg = &u->q->message.move_begin;
    struct msg_move_begin_response *a = &u->q->response.move_begin;
    uint8_t replicas[META_REPLICAS_MAX * 8];
    struct move m;
    int r = move_read(u, msg->inode, msg->index, msg->from, &m);
    if (r < 0 || u->dry)
        return r;
    if (may_be_written(u->m, msg->inode))
        return name_writer(u, &m);
    a->to = choose_target(u->m, &m);
    if (!a->to)
        return -ENOSPC;
    for (uint32_t k = 0; k < m.row.replica_count; k++)
        put_le64(replicas + 8ul * k, m.row.replicas[k]);
    r = buf_append(&u->q->data, replicas, 8ul * m.row.replica_count);
    if (r == 0)
        r = move_put(u, &m);
    a->block = extent_block(u->m, &m.inode, m.index, &m.row);
    a->replicas = key_of(u->q->data.p, (uint32_t)u->q->data.n);
    a->holes = m.row.holes;
    return r;
}

int op_move_end(struct run *u)
{
    const struct msg_move_end *msg = &u->q->message.move_end;
    const struct rec_block *copy = &msg->block;
    struct meta_worker_row target;
    struct move m;
    int r = move_read(u, copy->inode, copy->index, msg->from, &m);
    if (r < 0 || u->dry)
        return r;
    bool same =
        m.row.version == copy->version && m.row.epoch == copy->epoch && m.row.valid_length == copy->valid_length;
    bool takes_it =
        read_worker_row(u, msg->to, &target) == 0 && target.duty == WORKER_SERVING && !extent_held_by(&m.row, msg->to);
    if (!same || !takes_it || may_be_written(u->m, copy->inode))
        return -CV_STALE_EPOCH;
    for (uint32_t k = 0; k < m.row.replica_count; k++)
        if (m.row.replicas[k] == msg->from)
            m.row.replicas[k] = msg->to;
    extent_forget_stale(&m.row, msg->to);
    return move_put(u, &m); /* the higher epoch lets blocks_check delete the old copy */
}
