/* SPDX-License-Identifier: Apache-2.0 */
/* Passes the messages of write-back to the planner of their attachment. */
#include "meta/meta_handlers.h"
#include "meta/writeback/rounds/rounds.h"
#include "meta/writeback/task/writeback_task.h"

int op_writeback_take(struct run *u)
{
    const struct msg_writeback_take *msg = &u->q->message.writeback_take;
    const struct meta_writeback_tally tally = writeback_tally(u, msg->attachment);
    struct registry_row *worker = registry_find(&u->m->workers, msg->worker);
    if (!writeback_is_on(u, msg->attachment))
        return -ENOENT;
    if (worker && !u->dry)
        worker->hint_ns = u->now_ns;
    u->q->hold_ms = META_HOLD_MS;
    u->q->answer.writeback_take.time_ns = u->now_ns;
    if ((!tally.queued && !tally.round_state && !tally.round_wanted_ns) || writeback_paused(u, &tally))
        return 0;
    int r = writeback_release_lost(u);
    if (r == 0 && !u->q->changed)
        r = rounds_take(u);
    if (u->q->changed)
        u->q->hold_ms = 0;
    return u->q->changed ? 0 : r;
}

int op_writeback_report(struct run *u)
{
    const struct msg_writeback_report *msg = &u->q->message.writeback_report;
    if (!msg->ticket || msg->outcome < WRITEBACK_RUNNING || msg->outcome > WRITEBACK_IN_DOUBT ||
        msg->object.etag.n > META_ETAG_MAX || msg->upload_id.n > META_UPLOAD_ID_MAX)
        return -EINVAL;
    if (!u->dry)
        u->m->writeback_heard_ns = max(u->m->writeback_heard_ns, u->q->as_of_ns);
    return rounds_report(u);
}

int op_writeback_list(struct run *u)
{
    const uint32_t attachment = u->q->message.writeback_list.attachment;
    return !writeback_is_on(u, attachment) ? -ENOENT : rounds_list(u);
}

int op_writeback_control(struct run *u)
{
    return writeback_control(u);
}
