/* SPDX-License-Identifier: Apache-2.0 */
/* What the outcome of a step means for rounds, clashes and overwrites. */
#include "meta/writeback/rounds/rounds_plan.h"
#include "meta/writeback/rounds/rounds_index.h"
#include "meta/writeback/writeback_overwrite.h"
#include "meta/writeback/writeback_record.h"
#include "meta/writeback/rounds/rounds_round.h"

static void object_written(struct writeback_item *t, struct rec_writeback_object object)
{
    struct meta_inode *i = &t->inode;
    const bool of_cutoff = writeback_member_sends_staged(t);
    writeback_record_step_done(t);
    if (writeback_step_inherits(i, t->row.step, t->row.key))
        t->row.predecessor = 0;
    writeback_object_written(t, object);
    if (of_cutoff && !writeback_member_has_moved(t))
        i->writeback_since_ns = writeback_counters(t->u, i->attachment).round_cutoff_ns;
    if (t->row.step != WRITEBACK_UPLOAD)
        return;
    if (!is_cached(t->u, i->attachment) && (t->row.stamp == writeback_stamp(i) || writeback_is_member(i)))
        i->writeback_flags &= ~(uint32_t)MARK_REOPENED;
    if (t->row.stamp != writeback_stamp(i) && !t->row.obsolete_key.n && text_equal(t->row.key, t->wanted) &&
        !writeback_member_has_moved(t)) {
        const struct meta_writeback_counters counters = writeback_counters(t->u, i->attachment);
        /* All older changes have arrived. */
        i->writeback_since_ns = t->row.round_copied ? min(t->row.begun_ns, counters.round_cutoff_ns) : t->row.begun_ns;
        i->writeback_moved_ns = counters.round_state == ROUND_CUTOFF ? i->writeback_moved_ns : 0;
    }
}

static uint64_t done(struct writeback_item *t, const struct msg_writeback_report *msg,
                     struct meta_writeback_counters *counters)
{
    writeback_outcome_count(t, msg, counters);
    if (t->row.step == WRITEBACK_DELETE)
        writeback_obsolete_gone(t);
    else
        object_written(t, msg->object);
    return writeback_step_done(t);
}

static uint64_t not_deleted(struct writeback_item *t, const struct msg_writeback_report *msg,
                            struct meta_writeback_counters *counters)
{
    bool may_empty = t->row.attempts < WRITEBACK_NOT_EMPTY_ATTEMPTS && !(t->inode.writeback_flags & MARK_IN_THE_WAY);
    if (msg->error == ENOTEMPTY && t->inode.writeback_flags & MARK_IN_THE_WAY &&
        writeback_has_rounds(t->u, t->inode.attachment)) {
        /* The directory that has asked inherits the spare. If it is gone by now, the key still has an owner. */
        t->inode.writeback_flags &= ~(uint32_t)MARK_IN_THE_WAY;
        writeback_step_end(t);
        return t->u->now_ns + WRITEBACK_NOT_EMPTY_NS;
    }
    if (msg->error != ENOTEMPTY || !may_empty)
        return done(t, msg, counters); /* ours is gone, and what is there belongs to another program */
    t->row.attempts += !counters->moving || writeback_has_index(t->u, t->inode.attachment);
    t->inode.writeback_flags |= MARK_CLASHES;
    writeback_step_end(t);
    return t->u->now_ns + WRITEBACK_NOT_EMPTY_NS;
}

static uint64_t not_written(struct writeback_item *t, const struct msg_writeback_report *msg)
{
    const bool makes_way = t->row.step == WRITEBACK_COPY && writeback_is_staging_key(t->row.key);
    if (msg->error == CV_SYNC_CONFLICT && makes_way)
        t->row.successor = 0; /* another program has replaced or deleted the original */
    const bool at_once = writeback_not_written(t, msg);
    if (makes_way && t->row.successor && t->row.attempts && !msg->error)
        return writeback_retry_ns(t->u, t->row.attempts); /* the successor can inherit only between two steps */
    return at_once ? writeback_item_front(t) : writeback_report_error(t);
}

static uint64_t step_ended(struct writeback_item *t, const struct msg_writeback_report *msg,
                           struct meta_writeback_counters *counters)
{
    if (msg->outcome == WRITEBACK_DONE)
        return done(t, msg, counters);
    return t->row.step == WRITEBACK_DELETE ? not_deleted(t, msg, counters) : not_written(t, msg);
}

/* Does the directory above the deleted key wait to be empty, for a clash? 1 or 0. */
static int read_emptied(const struct writeback_item *t, struct meta_inode *ret)
{
    const struct text key = t->row.key;
    const bool clashes = t->row.step == WRITEBACK_DELETE && t->inode.writeback_flags & MARK_CLASHES;
    const char *slash = clashes ? memrchr(key.p, '/', key.n) : NULL;
    uint64_t holder;
    if (!slash)
        return 0;
    const struct text above = {key.p, (uint32_t)(slash - key.p)};
    int r =
        writeback_number_read(t->u, t->inode.attachment, KEYSPACE_CLAIM, writeback_claim_place(above, true), &holder);
    if (r == 0)
        r = holder && holder != t->inode.id ? read_inode(t->u, holder, ret) : -ENOENT;
    if (r < 0)
        return r == -ENOENT || r == -CV_BAD_FORMAT ? 0 : r;
    return ret->writeback_flags & MARK_CLASHES && ret->writeback_due_ns > t->u->now_ns;
}

int rounds_report(struct writeback_item *t)
{
    struct run *u = t->u;
    struct meta_inode above;
    const int wakes = u->q->message.writeback_report.outcome == WRITEBACK_DONE ? read_emptied(t, &above) : 0;
    if (wakes < 0)
        return wakes;
    const bool sends_copy =
        !writeback_is_early(&t->row) && writeback_member_sends_copy(t) && t->row.stamp == t->row.round_stamp;
    u->q->response.writeback_report.changed = !sends_copy && writeback_step_is_cancelled(t);
    int r = writeback_outcome_put(t, step_ended);
    if (r == 0 && wakes && !u->dry)
        writeback_wake(u, &above, 0);
    return r;
}
