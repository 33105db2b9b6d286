/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Stores fetched small files in groups. Files that arrive together share one disk task, which packs them into a
 * segment, and one write of the index. While many files arrive in quick succession (a *stream*), each waits up to
 * PACK_NS for others. A reader of a whole file then gets its bytes from memory, before they are stored. cv load always
 * waits until they are stored.
 */
#include <string.h>

#include "base/bound.h"
#include "base/clock.h"
#include "rpc/rpc_buffer.h"
#include "worker/fill/worker_flight.h"

#define PACK_NS     (5 * NS_PER_MS)
#define PACK_STREAM 16u /* from this many files in flight or in quick succession on, files wait to be stored together */

/* ---- in a disk queue ---- */

/* Report a read that was served from memory to the block store, since eviction has to know of it. */
static void count_read(const struct fetch_run *r)
{
    const struct block_key key = run_key(r);
    struct block_read read;
    if (block_read_begin(worker_route_store(r->route), &key, 0, r->bytes, BLOCK_READ_UNCHECKED, &read) == 0)
        block_read_end(worker_route_store(r->route), &read);
}

/* Store a group of small files on a disk thread. Returns the error for the files that could not be stored, or 0. */
static int pack_work(struct disk_task *task)
{
    struct fetch_run *first = container_of(task, struct fetch_run, task);
    struct block_fill *fills[BLOCK_PACK_MAX];
    const void *data[BLOCK_PACK_MAX];
    unsigned count = 0, checksummed = 0;
    for (const struct fetch_run *r = first; r; r = r->packed_next) {
        fills[count] = r->fill;
        data[count++] = list_entry(r->writing.next, struct ufs_piece, link)->p;
    }
    int e = worker_route_failed(first->route) ? -CV_STOPPING : 0;
    while (e >= 0 && checksummed < count &&
           (e = block_fill_pack(fills + checksummed, data + checksummed, count - checksummed)) > 0)
        checksummed += (unsigned)e;
    e = run_store_error(first, min(e, 0));
    for (struct fetch_run *r = first; r; r = r->packed_next) {
        r->checksumming = checksummed > 0;
        checksummed -= checksummed > 0;
        if (r->was_read && r->checksumming)
            count_read(r);
        r->fill = block_fill_end(r->fill);
    }
    return e;
}

/* ---- on the loop ---- */

static void on_packed(struct disk_task *task, int result)
{
    for (struct fetch_run *r = container_of(task, struct fetch_run, task), *next; r; r = next) {
        next = take(r->packed_next);
        r->all->packing.done(&r->task, r->checksumming ? 0 : result);
    }
}

/* Start one disk task for each volume that has small files waiting. */
static void pack_all(struct loop_timer *timer)
{
    struct packing *p = container_of(timer, struct packing, timer);
    while (p->count) {
        struct fetch_run *first = p->runs[0], *last = first;
        unsigned left = 0;
        for (unsigned i = 1; i < p->count; i++)
            if (worker_route_store(p->runs[i]->route) == worker_route_store(first->route))
                last = last->packed_next = p->runs[i];
            else
                p->runs[left++] = p->runs[i];
        p->count = left;
        loop_timer_stop(first->all->loop, timer);
        first->task = (struct disk_task){pack_work, on_packed, p->stuck, first->all->loop, .is_brief = true};
        disk_task_start(&first->task, first->all->o.core->volumes, first->route);
    }
}

/* Give the reader a copy of the small file from memory, before it is stored. Returns whether that was done. The fetch
 * keeps its slot in the queue and its struct flight until the file is stored. So the copy is given only if a slot and a
 * struct flight are left for the reader's next file. */
static bool give_copy(struct fetch_run *r, struct fill_wait *w)
{
    if (!w->takes_copy || w->block.base_length != r->bytes || r->all->flight_count >= bound(worker_flights) / 2 ||
        !fetch_queue_has_capacity(&r->all->queue, r->block.attachment) || !(w->copy = rpc_buffer_new(r->bytes)))
        return false;
    memcpy(w->copy, list_entry(r->writing.next, struct ufs_piece, link)->p, r->bytes);
    flight_settle(r->flight, r->mine, (struct fill_cost){r->bytes, r->bytes});
    return r->was_read = true;
}

/* Returns whether the fetched file may wait to be stored with others: more files are likely to come, and no reader will
 * wait for the disk. A waiting reader gets a copy from memory for that purpose. */
static bool try_to_linger(struct fetch_run *r)
{
    const struct list *waits = &r->flight->waits;
    if (list_empty(waits) || waits->next != waits->prev)
        return false;
    struct fill_wait *w = list_entry(waits->next, struct fill_wait, link);
    return w->load ? r->all->queue.active >= r->all->packing.count + PACK_STREAM
                   : r->all->packing.streak >= PACK_STREAM && give_copy(r, w);
}

void run_pack(struct fetch_run *r, void (*done)(struct disk_task *, int), void (*stuck)(struct disk_task *))
{
    struct packing *p = &r->all->packing;
    const uint64_t now = loop_now(r->all->loop);
    p->streak = now < p->last_ns + PACK_NS ? p->streak + 1 : p->streak / 2;
    p->streak = min(p->streak, UINT64_C(4) * PACK_STREAM);
    p->last_ns = now;
    p->done = done;
    p->stuck = stuck;
    r->working = true;
    const bool lingers = try_to_linger(r);
    if (!p->count)
        loop_timer_init(&p->timer, pack_all);
    if (!p->count || !lingers)
        loop_timer_start(r->all->loop, &p->timer, lingers ? now + PACK_NS : now);
    p->runs[p->count++] = r;
    if (p->count == BLOCK_PACK_MAX)
        pack_all(&p->timer);
}
