/* SPDX-License-Identifier: Apache-2.0 */
/* Applies a worker's report on a step to the inode and its intent, for an attachment with --rw. */
#include "meta/writeback/rw/rw_plan.h"

static bool deletes_for_intent(const struct writeback_item *t)
{
    return t->row.step == WRITEBACK_DELETE && t->row.intent == INTENT_REMOVE && !t->row.obsolete_key.n;
}

static void object_written(struct writeback_item *t, struct rec_writeback_object object)
{
    struct meta_inode *i = &t->inode;
    writeback_object_written(t, object);
    i->writeback_flags &= ~(uint32_t)MARK_CONFLICT_REPORTED;
    if (t->row.source_key.n)
        writeback_clean_put(t, (struct wire_list){});
    if (t->row.step == WRITEBACK_UPLOAD && t->row.stamp != writeback_stamp(i) && !t->row.obsolete_key.n &&
        text_equal(t->row.key, t->wanted)) {
        i->writeback_since_ns = t->row.begun_ns; /* all older changes have arrived */
        i->writeback_moved_ns = 0;
    }
}

static uint64_t record_success(struct writeback_item *t, const struct msg_writeback_report *msg,
                               struct meta_writeback_counters *counters)
{
    writeback_outcome_count(t, msg, counters);
    if (deletes_for_intent(t))
        t->row.gone = true;
    else if (t->row.step == WRITEBACK_DELETE)
        writeback_obsolete_gone(t);
    else
        object_written(t, msg->object);
    return writeback_step_done(t);
}

static uint64_t not_deleted(struct writeback_item *t, const struct msg_writeback_report *msg,
                            struct meta_writeback_counters *counters)
{
    if ((msg->error == ENOTEMPTY || t->row.condition == KEY_SAME) && deletes_for_intent(t)) {
        writeback_step_end(t);
        return writeback_report_error(t);
    }
    if (msg->error != ENOTEMPTY || t->row.attempts >= WRITEBACK_NOT_EMPTY_ATTEMPTS ||
        t->inode.writeback_flags & MARK_IN_THE_WAY)
        return record_success(t, msg, counters); /* our object is gone, and the one at the key is another program's */
    t->row.attempts += !counters->moving;
    writeback_step_end(t);
    return t->u->now_ns + WRITEBACK_NOT_EMPTY_NS;
}

static uint64_t step_ended(struct writeback_item *t, const struct msg_writeback_report *msg,
                           struct meta_writeback_counters *counters)
{
    if (msg->outcome == WRITEBACK_DONE)
        return record_success(t, msg, counters);
    if (t->row.step == WRITEBACK_DELETE)
        return not_deleted(t, msg, counters);
    if (writeback_not_written(t, msg))
        return writeback_item_front(t);
    const uint64_t retry_ns = writeback_report_error(t), expiry_ns = rw_conflict_expiry_ns(t);
    return expiry_ns > t->u->now_ns ? min(retry_ns, expiry_ns) : retry_ns;
}

int rw_report(struct writeback_item *t)
{
    t->u->q->response.writeback_report.changed = writeback_step_is_cancelled(t);
    return writeback_outcome_put(t, step_ended);
}
