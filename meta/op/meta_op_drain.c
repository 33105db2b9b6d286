/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Operations that take a worker out of the cluster. The repair moves the blocks of a worker that drains
 * (meta_op_copy.c).
 *
 *      worker_duty(DRAINING)    the worker gets no new blocks
 *      worker_blocks            which rows still name it
 *      worker_duty(REMOVED)     the worker leaves the map and cannot register again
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

/* --- the blocks of a worker -------------------------------------------------------------------------------------- */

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
    struct text from = u->q->message.worker_blocks.from, key = {}, value;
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
        /* A worker that is to stop counts as up even with a failed disk, since it may still serve the last replica. */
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
    struct msg_stop_check_response a = {};
    struct rec_block_id at = {msg->inode, msg->index};
    int r = is_root(&u->q->caller) ? extents_page(u, &at, false, (uint32_t)bound(master_repair_rows), check_stop, &a)
                                   : -EPERM;
    u->q->response.stop_check = (struct msg_stop_check_response){wire_list_of(&u->q->data, a.unreadable.count),
                                                                 a.down_blocks, at.inode, at.index};
    return r;
}
