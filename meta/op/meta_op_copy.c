/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Handles the requests with which workers repair, reconcile and move the replicas of written blocks
 * (worker/repair/copy_block.h has the worker's part).
 *
 *      repair_scan   which rows need a copy, and which worker should run it
 *      copy_begin    the row gets a new version; a worker makes its replicas and a target equal under it, and syncs them
 *      copy_end      if the row is still as it was, the equal ones are its replicas
 *
 * Every grant, truncation and copy_begin changes the epoch, and marking a replica as stale changes the number of
 * replicas. So copy_end never accepts an outdated copy, and the leader keeps no state of a running copy.
 *
 * A writer may have acknowledged bytes that the row does not count yet, and a worker would truncate them at the first
 * request under a new version. So a copy first pauses the file's writers (meta_pause.h).
 */
#include "base/bound.h"
#include "meta/step/meta_move.h"
#include "meta/lease/meta_delegation.h"
#include "meta/lease/meta_pause.h"
#include "meta/meta_replica.h"
#include "meta/op/meta_op.h"
#include "meta/step/meta_content.h"
#include "meta/writeback/writeback.h"

/* --- planning ---------------------------------------------------------------------------------------------------- */

struct plan {
    struct repair_need need;
    uint64_t target;
    enum repair_state state;
};

/* Returns a writer that the leader's notices do not reach, so that it cannot be made to give up its write lease. */
static const struct handle *deaf_writer(const struct run *u, uint64_t inode)
{
    return active_writer(u, inode, REACHABLE_NEVER) ?: active_writer(u, inode, REACHABLE_NO_MORE);
}

static uint64_t choose_target(const struct meta *m, uint64_t inode, uint32_t index, const struct meta_extent *row,
                              const struct repair_need *need)
{
    struct meta_spread s = {.inode = inode,
                            .block = index,
                            .count = need->staying_count,
                            .wanted = need->staying_count + 1,
                            .preferred = row->stale,
                            .preferred_count = row->stale_count,
                            .avoid = row->replicas,
                            .avoid_count = row->replica_count};
    if (!m->replicas.spread || row->replica_count == META_REPLICAS_MAX)
        return 0;
    memcpy(s.workers, need->staying, sizeof(s.workers));
    m->replicas.spread(m->replicas.arg, &s);
    return s.count == s.wanted ? s.workers[s.count - 1] : 0;
}

/*
 * Returns the state of a block's repair. Writers are paused only for a replica that is missing, damaged or on a
 * draining worker. Replicas that merely may differ are not worth a pause, since the next overwrite would make them
 * differ again.
 */
static enum repair_state state_of(const struct run *u, const struct meta_inode *i, const struct meta_extent *row,
                                  const struct plan *p)
{
    const struct repair_need *n = &p->need;
    if (!n->source_count && row->valid_length)
        return REPAIR_UNREACHABLE;
    if (n->awaits || extent_is_unchecked(u->m, row) ||
        (row->version < incarnation_base(u->m->incarnation) && replicas_may_be_found(u->m)))
        return REPAIR_WORKER;
    if (n->copies && !p->target && !n->compares)
        return REPAIR_NO_SPACE;
    if (!(n->flags & REPAIR_OPEN))
        return REPAIR_DUE;
    bool lacks = p->target && (n->flags & REPAIR_SHORT || replicas_written(u->m, i) > row->replica_count);
    bool urgent = lacks || (n->drops && (p->target || !n->copies)) || row->flags & EXTENT_SUSPECT;
    bool can_pause = !deaf_writer(u, i->id) || move_has_idle_writer(u->m, i);
    return urgent && !extent_has_unreported_writer(u->m, i->id, row) && can_pause ? REPAIR_DUE : REPAIR_WRITER;
}

/* Plan the repair of a row. Returns whether there is something to do or to report. */
static bool plan_row(const struct run *u, const struct meta_inode *i, uint32_t index, const struct meta_extent *row,
                     struct plan *p)
{
    const struct meta *m = u->m;
    if (!extent_needs_repair(m, i, row, move_leaves(m, i->id, index), &p->need) &&
        (p->need.source_count || !row->valid_length))
        return false;
    if (extent_has_unreported_writer(m, i->id, row) || handle_writer(&m->sessions, i->id, 0))
        p->need.flags |= REPAIR_OPEN;
    p->target = p->need.copies ? choose_target(m, i->id, index, row, &p->need) : 0;
    p->state = state_of(u, i, row, p);
    return true;
}

/* --- the scan ---------------------------------------------------------------------------------------------------- */

static uint64_t choose_runner(const struct meta *m, const struct plan *p)
{
    if (p->target && replica_state(m, p->target) & META_WORKER_REPAIRS)
        return p->target;
    for (uint32_t k = p->need.source_count; k-- > 0;)
        if (replica_state(m, p->need.sources[k]) & META_WORKER_REPAIRS)
            return p->need.sources[k];
    return 0;
}

static int list_if_needy(struct run *u, uint64_t inode, uint32_t index, const struct meta_extent *row, void *arg)
{
    struct buf writer cleanup(buf_fini) = {};
    struct meta_inode i;
    struct plan p;
    int r = read_inode(u, inode, &i);
    if (r < 0 || !plan_row(u, &i, index, row, &p))
        return r == -ENOENT ? 0 : r;
    if (p.state == REPAIR_WRITER)
        r = writer_describe(u->m, deaf_writer(u, inode) ?: handle_writer(&u->m->sessions, inode, 0), row, &writer);
    const struct rec_repair_row out = {.inode = inode,
                                       .index = index,
                                       .length = row->valid_length,
                                       .state = p.state,
                                       .flags = p.need.flags,
                                       .runner = choose_runner(u->m, &p),
                                       .writer = key_of(writer.p, (uint32_t)writer.n)};
    ++*(uint32_t *)arg;
    return r < 0 ? r : rec_repair_row_append(&u->q->data, &out);
}

int op_repair_scan(struct run *u)
{
    const struct msg_repair_scan *msg = &u->q->message.repair_scan;
    struct rec_block_id at = {msg->inode, msg->index};
    uint32_t count = 0;
    if (!is_root(&u->q->caller))
        return -EPERM;
    int r = extents_page(u, &at, msg->one_file, (uint32_t)bound(master_repair_rows), list_if_needy, &count);
    u->q->response.repair_scan =
        (struct msg_repair_scan_response){wire_list_of(&u->q->data, count), at.inode, at.index};
    return r;
}

/* --- one block of a batch ---------------------------------------------------------------------------------------- */

struct copied {
    struct meta_inode inode;
    uint32_t index;
    struct meta_extent row;
};

/* Reads a block and its file. Errors: -ENOENT either is gone. */
static int copied_read(struct run *u, uint64_t inode, uint32_t index, struct copied *c)
{
    texts_release(u, 0);
    c->index = index;
    int missing = extent_read(u, inode, index, &c->row);
    int r = missing == 0 || missing == -CV_NOT_PREPARED ? read_inode(u, inode, &c->inode) : missing;
    if (r == 0)
        r = writeback_restamp_read(u, &c->inode);
    if (r == 0)
        r = delegation_prepare(u, &c->inode);
    return r < 0 ? r : missing;
}

/* Keep the first real error. Reads go on after a missing row, so that one fetch gets all. */
static int combine_read_errors(int r, int so_far)
{
    return so_far < 0 && so_far != -CV_NOT_PREPARED ? so_far : r == 0 || r == -ENOENT ? so_far : r;
}

/* Put the row under the file's next epoch. Content and times stay as they are. */
static int copied_put(struct run *u, struct copied *c, bool new_version)
{
    const struct meta_inode before = c->inode;
    int r = put_reserve(u, 3, PUT_INODE_BYTES + EXTENT_BYTES + META_KEY_MAX + META_WRITEBACK_MAX);
    if (r < 0)
        return r;
    c->row.epoch = c->inode.epoch = next_epoch(u, &c->inode);
    if (new_version)
        c->row.version = c->row.epoch;
    extent_put(u, c->inode.id, c->index, &c->row);
    writeback_restamp(u, &before, &c->inode);
    put_inode(u, &c->inode);
    put_op(u, REDO_fence, c->inode.id, 1, c->inode.epoch);
    return 0;
}

/* --- copy_begin -------------------------------------------------------------------------------------------------- */

/* Pauses the file's writers, and returns whether all have given up their write lease. Those that have not are sent a
 * notice. */
static bool take_write_lease(struct run *u, uint64_t inode)
{
    if (!pause_begin(u, inode, PAUSE_COPY))
        return false;
    return !active_writer(u, inode, REACHABLE_NOW) && !deaf_writer(u, inode);
}

static int begin_one(struct run *u, struct copied *c, struct msg_copy_begin_response *a)
{
    struct plan p;
    uint8_t sources[8 * META_REPLICAS_MAX];
    if (!plan_row(u, &c->inode, c->index, &c->row, &p) || p.state != REPAIR_DUE)
        return 0;
    if (delegation_check(u, &c->inode) < 0 ||
        (p.need.flags & REPAIR_OPEN && !move_has_idle_writer(u->m, &c->inode) && !take_write_lease(u, c->inode.id))) {
        a->waiting++;
        return 0;
    }
    int r = buf_reserve(&u->q->data, 512);
    /* Convert a row of an old format first. Its flags depend on its being old, which its new version would hide. */
    extent_flag(u->m, &c->row, 0);
    if (r < 0 || (r = copied_put(u, c, true)) < 0)
        return r;
    handle_end_grants(&u->m->sessions, c->inode.id, 0);
    const struct rec_copy_plan plan = {.block = extent_block(u->m, &c->inode, c->index, &c->row),
                                       .replicas = (uint8_t)c->row.replica_count,
                                       .sources = workers_pack(p.need.sources, p.need.source_count, sources),
                                       .target = p.target,
                                       .holes = c->row.holes};
    a->plans.count += rec_copy_plan_append(&u->q->data, &plan) == 0;
    return 0;
}

/* If memory runs out, the remaining blocks are left for the next request. */
int op_copy_begin(struct run *u)
{
    const struct wire_list *blocks = &u->q->message.copy_begin.blocks;
    struct msg_copy_begin_response *a = &u->q->response.copy_begin;
    struct copied c;
    int r = blocks->count > REPLICA_BATCH_MAX ? -EINVAL : 0;
    rec_for_each (block_id, b, blocks)
        r = r == -EINVAL ? r : combine_read_errors(copied_read(u, b.inode, b.index, &c), r);
    if (r < 0 || u->dry)
        return r;
    rec_for_each (block_id, b, blocks)
        if (r == 0 && copied_read(u, b.inode, b.index, &c) == 0)
            r = begin_one(u, &c, a);
    a->plans = wire_list_of(&u->q->data, a->plans.count);
    return u->q->changed ? 0 : r;
}

/* --- copy_end ---------------------------------------------------------------------------------------------------- */

static bool keeps_replica(const struct meta *m, const struct copied *c, uint64_t worker)
{
    return worker != move_leaves(m, c->inode.id, c->index) &&
           (replica_state(m, worker) & (META_WORKER_IN | META_WORKER_DRAINS)) == META_WORKER_IN;
}

/* Sorts the workers that have identical copies of a block. Those that would be chosen for a new block, on different
 * racks, come first. Surplus replicas are then dropped from the end. */
static void order_surplus(const struct meta *m, const struct copied *c, uint64_t *equal, uint32_t count)
{
    struct meta_spread s = {.inode = c->inode.id,
                            .block = c->index,
                            .workers = {equal[0]},
                            .count = keeps_replica(m, c, equal[0]),
                            .wanted = replicas_most(m, &c->inode),
                            .preferred = equal,
                            .preferred_count = count,
                            .needs_no_space = true};
    if (count <= s.wanted || !m->replicas.spread)
        return;
    m->replicas.spread(m->replicas.arg, &s);
    for (uint32_t k = 0, front = 0; k < s.count; k++)
        for (uint32_t at = front; at < count; at++)
            if (equal[at] == s.workers[k]) {
                equal[at] = equal[front];
                equal[front++] = s.workers[k];
            }
}

/* Makes the workers with identical copies of the block its replicas. A draining worker leaves the row only when enough
 * other workers have the block. */
static void take_equal(const struct meta *m, struct copied *c, const uint64_t *equal, uint32_t count)
{
    struct meta_extent *row = &c->row;
    const struct meta_extent before = *row;
    uint32_t staying = 0;
    for (uint32_t k = 0; k < count; k++)
        staying += keeps_replica(m, c, equal[k]);
    bool complete = staying >= replicas_possible(m, &c->inode);
    row->replica_count = 0;
    for (uint32_t k = 0; k < count; k++) {
        extent_forget_stale(row, equal[k]);
        bool wanted = !complete || (keeps_replica(m, c, equal[k]) && row->replica_count < replicas_most(m, &c->inode));
        if (wanted && !extent_held_by(row, equal[k]))
            row->replicas[row->replica_count++] = equal[k];
    }
    for (uint32_t k = 0; k < before.replica_count; k++)
        if (!extent_held_by(row, before.replicas[k]))
            extent_add_stale(m, row, before.replicas[k]);
    if (complete)
        row->stale_count = 0;
    row->flags = EXTENT_TRACKED;
    row->min_epoch = row->valid_length ? row->version : 0;
}

static int end_one(struct run *u, struct copied *c, const struct rec_copy_result *result)
{
    uint64_t equal[META_REPLICAS_MAX];
    uint32_t count = workers_unpack(result->equal, equal);
    bool same = c->row.epoch == result->version && c->row.replica_count == result->replicas;
    if (!count || !same)
        return 0;
    order_surplus(u->m, c, equal, count);
    take_equal(u->m, c, equal, count);
    int r = copied_put(u, c, false); /* the higher epoch lets blocks_check delete the dropped replicas */
    if (r < 0)
        return r;
    extent_note(u, &c->inode, &c->row);
    u->q->response.copy_end.done++;
    return 0;
}

int op_copy_end(struct run *u)
{
    const struct wire_list *results = &u->q->message.copy_end.results;
    struct copied c;
    int r = results->count > REPLICA_BATCH_MAX ? -EINVAL : 0;
    rec_for_each (copy_result, b, results)
        r = r == -EINVAL ? r : combine_read_errors(copied_read(u, b.inode, b.index, &c), r);
    if (r < 0 || u->dry)
        return r;
    rec_for_each (copy_result, b, results) {
        pause_end(u, b.inode, PAUSE_COPY);
        if (r == 0 && copied_read(u, b.inode, b.index, &c) == 0)
            r = end_one(u, &c, &b);
    }
    return u->q->changed ? 0 : r;
}

/* --- accepting a stale replica, as the last resort --------------------------------------------------------------- */

/*
 * Makes a stale replica the block's only one. The block keeps its length, so bytes that the replica lacks at its end
 * give errors, never zeros. The content may change, so an upload begins anew.
 */
static int accept_stale(struct run *u, struct copied *c, uint64_t worker)
{
    const struct meta_extent before = c->row;
    int r = put_reserve(u, 2, PUT_INODE_BYTES + EXTENT_BYTES);
    if (r < 0)
        return r;
    extent_forget_stale(&c->row, worker);
    c->row.replicas[0] = worker;
    c->row.replica_count = 1;
    for (uint32_t k = 0; k < before.replica_count; k++)
        extent_add_stale(u->m, &c->row, before.replicas[k]);
    c->row.min_epoch = 0;
    c->row.version = c->row.epoch = c->inode.epoch = next_epoch(u, &c->inode);
    c->inode.change++;
    writeback_hold_drop(&c->inode);
    extent_put(u, c->inode.id, c->index, &c->row);
    put_inode(u, &c->inode);
    put_op(u, REDO_fence, c->inode.id, 1, c->inode.epoch);
    handle_end_grants(&u->m->sessions, c->inode.id, 0);
    extent_note(u, &c->inode, &c->row);
    return 0;
}

int op_replica_accept(struct run *u)
{
    const struct msg_replica_accept *msg = &u->q->message.replica_accept;
    uint8_t packed[8 * META_REPLICAS_MAX];
    struct copied c;
    int r = is_root(&u->q->caller) ? copied_read(u, msg->inode, msg->index, &c) : -EPERM;
    if (r < 0 || u->dry)
        return r == -ENOENT ? -ESTALE : r;
    if (msg->worker) {
        bool same = c.row.epoch == msg->epoch && workers_have(c.row.stale, c.row.stale_count, msg->worker);
        return same ? accept_stale(u, &c, msg->worker) : extent_held_by(&c.row, msg->worker) ? 0 : -ESTALE;
    }
    const struct text stale = workers_pack(c.row.stale, c.row.stale_count, packed);
    r = stale.n ? buf_append(&u->q->data, stale.p, stale.n) : 0;
    u->q->response.replica_accept.stale = key_of(u->q->data.p, r == 0 ? stale.n : 0);
    return r;
}
