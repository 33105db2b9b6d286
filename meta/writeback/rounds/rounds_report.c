/* SPDX-License-Identifier: Apache-2.0 */
/* Records what a worker says about its step. The inode then returns to the head of the queue, or waits to be tried again. */
#include "meta/writeback/rounds/rounds_plan.h"
#include "meta/writeback/rounds/rounds_index.h"
#include "meta/writeback/writeback_overwrite.h"
#include "meta/writeback/writeback_record.h"
#include "meta/writeback/rounds/rounds_round.h"
#include "meta/writeback/writeback_xattr.h"

#define NOT_EMPTY_NS       (200 * WRITEBACK_MS)
#define NOT_EMPTY_ATTEMPTS 25u /* then the directory holds files of another program, and stays */

static bool content_moved(const struct writeback_item *t)
{
    if (writeback_is_early(&t->row))
        return writeback_early_is_wasted(t);
    if (writeback_member_sends_copy(t) && t->row.stamp == t->row.round_stamp)
        return false;
    return t->row.step == WRITEBACK_UPLOAD && S_ISREG(t->inode.mode) &&
           (!writeback_content_is_wanted(t) || writeback_is_leaving(t) || writeback_upload_is_spoiled(t));
}

static void step_end(struct writeback_item *t)
{
    t->row.step = 0;
    writeback_item_put_gate(t);
}

static bool deletes_for_intent(const struct writeback_item *t)
{
    return t->row.step == WRITEBACK_DELETE && t->row.intent == INTENT_REMOVE && !t->row.spare_key.n;
}

static void spare_gone(struct writeback_item *t)
{
    writeback_unclaim(t->u, &t->inode, t->row.spare_key);
    writeback_item_set_spare(t, (struct rec_writeback_object){0});
    t->inode.writeback_flags &= ~(uint32_t)(MARK_IN_THE_WAY | MARK_CLASHES);
}

/*
 * The inode takes the new object even if it was written meanwhile. Blocks without an extent row were not written, so they are the
 * same in both objects.
 */
static void object_written(struct writeback_item *t, struct rec_writeback_object object)
{
    struct meta_inode *i = &t->inode;
    const bool of_cut = writeback_member_sends_staged(t);
    object.key = t->row.key;
    writeback_record_step_done(t);
    if (writeback_step_inherits(i, t->row.step, t->row.key))
        t->row.predecessor = 0;
    if (!text_equal(t->at.key, object.key)) {
        writeback_item_set_spare(t, t->at); /* a former spare was at this key */
        i->writeback_flags |= i->writeback_flags & MARK_SAME && t->at.key.n ? MARK_TWIN : 0;
    }
    writeback_item_set_object(t, object);
    i->writeback_flags &= ~(uint32_t)(MARK_OVERWRITE | MARK_EMPTIED);
    if (t->row.source_key.n)
        writeback_clean_put(t, (struct wire_list){0});
    if (of_cut && !writeback_member_has_moved(t))
        i->writeback_since_ns = writeback_tally(t->u, i->attachment).round_cut_ns;
    if (t->row.step != WRITEBACK_UPLOAD)
        return;
    t->row.saved_stamp = WRITEBACK_MUTANT(clean_too_soon) ? writeback_stamp(i) : t->row.stamp;
    if (!is_cached(t->u, i->attachment) && (t->row.stamp == writeback_stamp(i) || writeback_is_member(i)))
        i->writeback_flags &= ~(uint32_t)MARK_REOPENED;
    if (t->row.stamp == writeback_stamp(i)) {
        i->writeback_bytes = 0;
    } else if (!t->row.spare_key.n && text_equal(object.key, t->wanted) && !writeback_member_has_moved(t)) {
        const struct meta_writeback_tally tally = writeback_tally(t->u, i->attachment);
        /* All older changes have arrived. */
        i->writeback_since_ns = t->row.round_copied ? min(t->row.begun_ns, tally.round_cut_ns) : t->row.begun_ns;
        i->writeback_moved_ns = tally.round_state == ROUND_CUTTING ? i->writeback_moved_ns : 0;
    }
}

static uint64_t done(struct writeback_item *t, const struct msg_writeback_report *msg,
                     struct meta_writeback_tally *tally)
{
    bool handed_over =
        msg->error == ENOTEMPTY && t->inode.writeback_flags & MARK_IN_THE_WAY; /* to a directory of ours */
    if (deletes_for_intent(t))
        t->row.gone = true;
    else if (t->row.step == WRITEBACK_DELETE)
        spare_gone(t);
    else
        object_written(t, msg->object);
    tally->deleted += t->row.step == WRITEBACK_DELETE && !msg->error;
    tally->spared += t->row.step == WRITEBACK_DELETE && msg->error && !handed_over;
    writeback_report_count(t, tally);
    writeback_item_forget_errors(t);
    step_end(t);
    return writeback_item_front(t);
}

static uint64_t not_deleted(struct writeback_item *t, const struct msg_writeback_report *msg,
                            struct meta_writeback_tally *tally)
{
    bool may_empty = t->row.attempts < NOT_EMPTY_ATTEMPTS && !(t->inode.writeback_flags & MARK_IN_THE_WAY);
    if ((msg->error == ENOTEMPTY || t->row.condition == KEY_SAME) && deletes_for_intent(t)) {
        step_end(t);
        return writeback_report_error(t);
    }
    if (msg->error == ENOTEMPTY && t->inode.writeback_flags & MARK_IN_THE_WAY &&
        writeback_has_rounds(t->u, t->inode.attachment)) {
        /* The directory that has asked inherits the spare. If it is gone by now, the key still has an owner. */
        t->inode.writeback_flags &= ~(uint32_t)MARK_IN_THE_WAY;
        step_end(t);
        return t->u->now_ns + NOT_EMPTY_NS;
    }
    if (msg->error != ENOTEMPTY || !may_empty)
        return done(t, msg, tally); /* ours is gone, and what is there belongs to another program */
    t->row.attempts += !tally->moving || writeback_has_index(t->u, t->inode.attachment);
    if (!writeback_goes_first(t->u, t->inode.attachment))
        t->inode.writeback_flags |= MARK_CLASHES;
    step_end(t);
    return t->u->now_ns + NOT_EMPTY_NS;
}

static uint64_t not_written(struct writeback_item *t, const struct msg_writeback_report *msg)
{
    if (!text_equal(t->row.key, t->at.key) && !text_equal(t->row.key, t->row.spare_key))
        writeback_unclaim(t->u, &t->inode, t->row.key);
    bool conflict = msg->error == CV_SYNC_CONFLICT;
    bool may_overwrite = t->attachment->writeback.last_wins || t->inode.writeback_flags & MARK_OVERWRITE;
    bool renamed = t->inode.writeback_moved_ns > t->row.begun_ns;
    bool moot = writeback_intent_is_over(t->u, &t->row) ||
                (conflict && (writeback_is_leaving(t) || (!t->inode.nlink && !t->row.publishes)));
    bool at_once = !msg->error || renamed || moot ||
                   (conflict && may_overwrite && !t->row.overwrites && writeback_may_overwrite(t));
    t->row.conflict |= conflict;
    const bool makes_way = t->row.step == WRITEBACK_COPY && writeback_is_staging_key(t->row.key);
    if (conflict && makes_way)
        t->row.successor = 0; /* another program has replaced or deleted the original */
    writeback_step_undo(t);
    step_end(t);
    if (makes_way && t->row.successor && t->row.attempts && !msg->error)
        return writeback_retry_ns(t->u, t->row.attempts); /* the successor can inherit only between two steps */
    return at_once ? writeback_item_front(t) : writeback_report_error(t);
}

static uint64_t failed(struct writeback_item *t, const struct msg_writeback_report *msg)
{
    const uint64_t late_ns = t->u->now_ns + t->attachment->writeback.fence_ms * WRITEBACK_MS;
    const uint64_t due_ns = writeback_report_failure(t, msg->outcome == WRITEBACK_IN_DOUBT ? late_ns : 0);
    writeback_item_put_gate(t);
    return due_ns;
}

static void record(struct writeback_item *t, const struct msg_writeback_report *msg)
{
    struct meta_writeback_tally tally = writeback_tally(t->u, t->inode.attachment);
    uint64_t due_ns;
    writeback_report_progress(t, &tally);
    switch (msg->outcome) {
    case WRITEBACK_RUNNING: due_ns = t->u->now_ns + t->attachment->writeback.fence_ms * WRITEBACK_MS; break;
    case WRITEBACK_DONE: due_ns = done(t, msg, &tally); break;
    case WRITEBACK_NOT_DONE:
        if (t->u->now_ns < t->row.late_until_ns) /* the silent worker may still do it */
            due_ns = t->row.fence_until_ns = max(failed(t, msg), t->row.late_until_ns);
        else
            due_ns = t->row.step == WRITEBACK_DELETE ? not_deleted(t, msg, &tally) : not_written(t, msg);
        break;
    default: due_ns = failed(t, msg);
    }
    writeback_tally_put(t->u, t->inode.attachment, &tally);
    writeback_item_put(t, due_ns, msg->outcome != WRITEBACK_RUNNING);
}

/* Rule 4 of rounds_rules.c. An upload that has succeeded counts at once, since a close and readers wait for it. Any other
 * step stays in the row, and is repeated after the fence. */
static bool counts_as_done(const struct writeback_item *t, const struct msg_writeback_report *msg)
{
    return msg->outcome == WRITEBACK_DONE &&
           (!msg->in_doubt || (t->row.step == WRITEBACK_UPLOAD && t->u->m->level >= META_LEVEL_OLD_KEYS));
}

static void record_in_doubt(struct writeback_item *t, const struct msg_writeback_report *msg)
{
    struct msg_writeback_report fenced = *msg;
    if (counts_as_done(t, msg)) {
        const uint64_t until_ns = t->u->now_ns + t->attachment->writeback.fence_ms * WRITEBACK_MS;
        t->row.late_until_ns = max(t->row.late_until_ns, until_ns);
    } else {
        fenced.outcome = WRITEBACK_IN_DOUBT;
    }
    record(t, &fenced);
}

/* Does the directory above the deleted key wait to be empty, for a clash? 1 or 0. */
static int see_emptied(const struct writeback_item *t, struct meta_inode *ret)
{
    const struct text key = t->row.key;
    const bool clashes = t->row.step == WRITEBACK_DELETE && t->inode.writeback_flags & MARK_CLASHES;
    const char *slash = clashes ? memrchr(key.p, '/', key.n) : NULL;
    uint64_t holder;
    if (!slash)
        return 0;
    const struct text above = {key.p, (uint32_t)(slash - key.p)};
    int r = writeback_number_see(t->u, t->inode.attachment, LANE_CLAIM, writeback_claim_place(above, true), &holder);
    if (r == 0)
        r = holder && holder != t->inode.id ? see_inode(t->u, holder, ret) : -ENOENT;
    if (r < 0)
        return r == -ENOENT || r == -CV_BAD_FORMAT ? 0 : r;
    return ret->writeback_flags & MARK_CLASHES && ret->writeback_due_ns > t->u->now_ns;
}

int rounds_report(struct run *u)
{
    const struct msg_writeback_report *msg = &u->q->message.writeback_report;
    struct writeback_item t;
    int r = writeback_item_see(&t, u, msg->inode);
    if (r < 0)
        return r == -ENOENT ? -ESTALE : r;
    if (t.row.in_ledger || !t.row.step || (t.row.ticket != msg->ticket && !WRITEBACK_MUTANT(old_step)))
        return -ESTALE;
    struct meta_inode above;
    const int wakes = msg->outcome == WRITEBACK_DONE ? see_emptied(&t, &above) : 0;
    if (wakes < 0)
        return wakes;
    struct writeback_xattr_change xattrs cleanup(writeback_xattr_change_fini) = {0};
    if (counts_as_done(&t, msg) && (r = writeback_xattr_saved_see(&t, &xattrs)) < 0)
        return r;
    u->q->answer.writeback_report.changed = content_moved(&t);
    writeback_hold_report(&t);
    if (u->dry || msg->outcome == WRITEBACK_READ)
        return 0;
    r = writeback_item_reserve_bytes(u, 1, PUT_NAME_BYTES + xattrs.row.n);
    if (r < 0)
        return r;
    writeback_xattr_change_put(u, &t.inode, &xattrs);
    const bool has_lost =
        msg->outcome == WRITEBACK_NOT_DONE && (msg->error == CV_SYNC_CONFLICT || msg->error == CV_CONFLICT);
    if (msg->in_doubt && msg->outcome != WRITEBACK_RUNNING && !has_lost) /* else the late request fails its condition */
        record_in_doubt(&t, msg);
    else
        record(&t, msg);
    if (wakes)
        writeback_wake(u, &above, 0);
    return r;
}
