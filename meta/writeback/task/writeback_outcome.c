/* SPDX-License-Identifier: Apache-2.0 */
/* Records a worker's report on its step, for the planner of --rw. The inode then returns to the head of the queue, or
 * waits for a retry. */
#include "meta/writeback/task/writeback_pass.h"
#include "meta/writeback/writeback_xattr.h"

bool writeback_step_is_cancelled(const struct writeback_item *t)
{
    if (writeback_is_early(&t->row))
        return writeback_early_is_wasted(t);
    return t->row.step == WRITEBACK_UPLOAD && S_ISREG(t->inode.mode) &&
           (!writeback_content_is_wanted(t) || writeback_is_leaving(t) || writeback_upload_is_spoiled(t));
}

void writeback_step_end(struct writeback_item *t)
{
    t->row.step = 0;
    writeback_item_put_blocker(t);
}

void writeback_obsolete_gone(struct writeback_item *t)
{
    writeback_unclaim(t->u, &t->inode, t->row.obsolete_key);
    writeback_item_set_obsolete(t, (struct rec_writeback_object){});
    t->inode.writeback_flags &= ~(uint32_t)(MARK_IN_THE_WAY | MARK_CONFLICT_REPORTED);
}

/* Returns the stamp of the content that the step has written. A file that copies another object has no other
 * content. */
static uint64_t written_stamp(const struct writeback_item *t)
{
    if (t->row.step == WRITEBACK_UPLOAD)
        return t->row.stamp;
    return t->row.source_key.n ? writeback_stamp(&t->inode) : t->row.saved_stamp;
}

/*
 * The inode takes the new object even if a program has written the file during the upload. Blocks without an extent row
 * were not written, so they are the same in both objects.
 */
void writeback_object_written(struct writeback_item *t, struct rec_writeback_object object)
{
    struct meta_inode *i = &t->inode;
    object.key = t->row.key;
    const bool moves = !text_equal(t->at.key, object.key);
    const bool leaves_twin = moves && i->writeback_flags & MARK_SAME && writeback_step_keeps_content(t);
    if (moves) /* this loses no obsolete object: if there was one, the step has overwritten it */
        writeback_item_set_obsolete(t, t->at);
    writeback_item_set_object(t, object, written_stamp(t));
    i->writeback_flags &= ~(uint32_t)(MARK_OVERWRITE | MARK_EMPTIED);
    i->writeback_flags |= leaves_twin ? MARK_TWIN : 0;
    if (t->row.step == WRITEBACK_UPLOAD && t->row.stamp == writeback_stamp(i))
        i->writeback_bytes = 0;
}

void writeback_outcome_count(const struct writeback_item *t, const struct msg_writeback_report *msg,
                             struct meta_writeback_counters *counters)
{
    const bool goes_to_our_directory = msg->error == ENOTEMPTY && t->inode.writeback_flags & MARK_IN_THE_WAY;
    counters->deleted += t->row.step == WRITEBACK_DELETE && !msg->error;
    counters->kept += t->row.step == WRITEBACK_DELETE && msg->error && !goes_to_our_directory;
    writeback_report_count(t, counters);
}

uint64_t writeback_step_done(struct writeback_item *t)
{
    writeback_item_forget_errors(t);
    writeback_step_end(t);
    return writeback_item_front(t);
}

bool writeback_not_written(struct writeback_item *t, const struct msg_writeback_report *msg)
{
    if (!text_equal(t->row.key, t->at.key) && !text_equal(t->row.key, t->row.obsolete_key))
        writeback_unclaim(t->u, &t->inode, t->row.key);
    bool conflict = msg->error == CV_SYNC_CONFLICT;
    bool may_overwrite = t->attachment->writeback.last_wins || t->inode.writeback_flags & MARK_OVERWRITE;
    bool renamed = t->inode.writeback_moved_ns > t->row.begun_ns;
    bool moot = writeback_intent_is_over(t->u, &t->row) ||
                (conflict && (writeback_is_leaving(t) || (!t->inode.nlink && !t->row.publishes)));
    bool at_once = !msg->error || renamed || moot ||
                   (conflict && may_overwrite && !t->row.overwrites && writeback_may_overwrite(t));
    t->row.conflict |= conflict;
    writeback_step_undo(t);
    writeback_step_end(t);
    return at_once;
}

static uint64_t record_failure(struct writeback_item *t, const struct msg_writeback_report *msg)
{
    const uint64_t late_ns = t->u->now_ns + writeback_fence_ns(t);
    const uint64_t due_ns = writeback_report_failure(t, msg->outcome == WRITEBACK_IN_DOUBT ? late_ns : 0);
    writeback_item_put_blocker(t);
    return due_ns;
}

static void record_outcome(struct writeback_item *t, const struct msg_writeback_report *msg,
                           writeback_outcome_fn *ended)
{
    struct meta_writeback_counters counters = writeback_counters(t->u, t->inode.attachment);
    uint64_t due_ns;
    writeback_report_progress(t, &counters);
    switch (msg->outcome) {
    case WRITEBACK_RUNNING: due_ns = t->u->now_ns + writeback_fence_ns(t); break;
    case WRITEBACK_DONE: due_ns = ended(t, msg, &counters); break;
    case WRITEBACK_NOT_DONE:
        if (t->u->now_ns < t->row.late_until_ns) /* the silent worker's request may still take effect */
            due_ns = t->row.fence_until_ns = max(record_failure(t, msg), t->row.late_until_ns);
        else
            due_ns = ended(t, msg, &counters);
        break;
    default: due_ns = record_failure(t, msg);
    }
    writeback_counters_put(t->u, t->inode.attachment, &counters);
    writeback_item_put(t, due_ns, msg->outcome != WRITEBACK_RUNNING);
}

/*
 * May the reported step end now (rule 4 of rw_rules.c)? An upload that has succeeded counts at once, since a close and
 * readers wait for it. Any other step stays in the row, and is repeated after the fence.
 */
static bool counts_as_done(const struct writeback_item *t, const struct msg_writeback_report *msg)
{
    return msg->outcome == WRITEBACK_DONE && (!msg->in_doubt || t->row.step == WRITEBACK_UPLOAD);
}

static void record_in_doubt(struct writeback_item *t, const struct msg_writeback_report *msg,
                            writeback_outcome_fn *ended)
{
    struct msg_writeback_report fenced = *msg;
    if (counts_as_done(t, msg))
        t->row.late_until_ns = max(t->row.late_until_ns, t->u->now_ns + writeback_fence_ns(t));
    else
        fenced.outcome = WRITEBACK_IN_DOUBT;
    record_outcome(t, &fenced, ended);
}

int writeback_outcome_read(struct writeback_item *t, struct run *u)
{
    const struct msg_writeback_report *msg = &u->q->message.writeback_report;
    int r = writeback_item_read(t, u, msg->inode);
    if (r < 0)
        return r == -ENOENT ? -ESTALE : r;
    return !t->row.in_ledger && t->row.step && t->row.task_id == msg->task_id ? 0 : -ESTALE;
}

int writeback_outcome_put(struct writeback_item *t, writeback_outcome_fn *ended)
{
    struct run *u = t->u;
    const struct msg_writeback_report *msg = &u->q->message.writeback_report;
    struct writeback_xattr_change xattrs cleanup(writeback_xattr_change_fini) = {};
    int r = counts_as_done(t, msg) ? writeback_xattr_saved_read(t, &xattrs) : 0;
    if (r < 0)
        return r;
    writeback_hold_report(t);
    if (u->dry || msg->outcome == WRITEBACK_READ)
        return 0;
    r = writeback_item_reserve_bytes(u, 1, PUT_NAME_BYTES + xattrs.row.n);
    if (r < 0)
        return r;
    writeback_xattr_change_put(u, &t->inode, &xattrs);
    const bool has_lost =
        msg->outcome == WRITEBACK_NOT_DONE && (msg->error == CV_SYNC_CONFLICT || msg->error == CV_CONFLICT);
    /* A failed condition needs no fence, since a late request would fail that condition too. */
    if (msg->in_doubt && msg->outcome != WRITEBACK_RUNNING && !has_lost)
        record_in_doubt(t, msg, ended);
    else
        record_outcome(t, msg, ended);
    return 0;
}
