/* SPDX-License-Identifier: Apache-2.0 */
/* Handles the write-back requests of workers and users. Most go to the attachment's planner, which chooses the requests
 * to the store. The counts of cv sync status are handled here. */
#include "meta/access/meta_subtree.h"
#include "meta/meta_handlers.h"
#include "meta/writeback/ledger/ledger.h"
#include "meta/writeback/rw/rw.h"
#include "meta/writeback/task/writeback_pass.h"

#define IDLE_POLLS_PER_S 500u /* the polls a second that all idle workers send for all attachments */
/* The longest delay of an idle poll. Workers of released versions give a poll up after 20 s. */
#define IDLE_HOLD_MAX_MS 15000u

/* Has write-back any work? If not, only a change of the counters can give a worker a task. */
static bool has_work(const struct meta_writeback_counters *counters)
{
    return counters->queued || counters->entries || counters->cutoff_wanted_ns || counters->converting;
}

/* Returns how long an idle poll is delayed. Each worker polls for each attachment, so the delay grows with their
 * product. */
static uint32_t idle_hold_ms(const struct meta *m)
{
    const uint64_t ms = (uint64_t)m->workers.count * m->counter_rows.count * 1000 / IDLE_POLLS_PER_S;
    return (uint32_t)min(max(ms, (uint64_t)META_HOLD_MS), (uint64_t)IDLE_HOLD_MAX_MS);
}

static int plan(struct run *u, uint32_t attachment)
{
    if (writeback_has_ledger(u, attachment))
        return ledger_take(u);
    return u->q->changed ? 0 : rw_take(u);
}

int op_writeback_take(struct run *u)
{
    const struct msg_writeback_take *msg = &u->q->message.writeback_take;
    const struct meta_writeback_counters counters = writeback_counters(u, msg->attachment);
    struct registry_row *worker = registry_find(&u->m->workers, msg->worker);
    if (!writeback_is_on(u, msg->attachment))
        return -ENOENT;
    const uint8_t paused = writeback_paused(u, &counters);
    const bool idle = paused == WRITEBACK_PAUSED || (paused && !counters.queued) || !has_work(&counters);
    u->q->awaits_counters = idle;
    u->q->hold_ms = idle ? idle_hold_ms(u->m) : META_HOLD_MS;
    /* A worker whose poll is delayed still counts as active, so no other worker takes its large files. */
    if (worker && !u->dry)
        worker->hint_ns = max(worker->hint_ns, u->now_ns + (u->q->hold_ms - META_HOLD_MS) * WRITEBACK_MS);
    u->q->response.writeback_take.time_ns = u->now_ns;
    u->q->to_list_count = 0;
    if (idle)
        return 0;
    int r = paused ? writeback_pass_sweep(u)
                   : (counters.queued ? writeback_release_lost(u) : 0) ?: plan(u, msg->attachment);
    if (u->q->changed)
        u->q->hold_ms = 0;
    return u->q->changed ? 0 : r;
}

int op_writeback_report(struct run *u)
{
    const struct msg_writeback_report *msg = &u->q->message.writeback_report;
    if (!msg->task_id || msg->outcome < WRITEBACK_RUNNING || msg->outcome > WRITEBACK_IN_DOUBT ||
        msg->object.etag.n > META_ETAG_MAX || msg->upload_id.n > META_UPLOAD_ID_MAX)
        return -EINVAL;
    if (!u->dry)
        u->m->writeback_contact_ns = max(u->m->writeback_contact_ns, u->q->as_of_ns);
    if (writeback_has_ledger(u, msg->attachment))
        return ledger_report(u);
    struct writeback_item t;
    int r = writeback_outcome_read(&t, u);
    return r < 0 ? r : writeback_goes_first(u, t.inode.attachment) ? rw_report(&t) : -ESTALE;
}

static void depend_on_counters(struct run *u, uint32_t attachment)
{
    const struct registry_row *k = registry_find(&u->m->counter_rows, attachment);
    if (k)
        depend_on_batch(u, k->batch);
}

int op_writeback_status(struct run *u)
{
    struct msg_writeback_status_response *a = &u->q->response.writeback_status;
    uint32_t count = 0;
    int r = 0;
    for (uint32_t n = 0; n < u->m->attachments.count && r == 0; n++) {
        const struct registry_row *k = u->m->attachments.rows[n];
        int shown = writeback_is_on(u, (uint32_t)k->id) ? subtree_meets(u, k->attachment.inode) : 0;
        r = min(shown, 0);
        if (shown < 1)
            continue;
        const struct meta_writeback_counters t = writeback_counters(u, k->attachment.attachment);
        const struct rec_writeback_attachment m = {
            .attachment = k->attachment.attachment,
            .path = k->attachment.path,
            .uri = k->attachment.uri,
            .paused = writeback_paused(u, &t),
            .pending = t.pending + t.entries_pending,
            .pending_bytes = t.pending_bytes,
            .blocked = t.blocked + t.entries_blocked,
            .uploaded = t.uploaded,
            .uploaded_bytes = t.uploaded_bytes,
            .sent_bytes = t.sent_bytes,
            .copied = t.copied,
            .deleted = t.deleted,
            .kept = t.kept,
            .max_dirty_bytes = k->writeback.max_dirty_bytes,
            .max_dirty_age_ms = k->writeback.max_dirty_age_ms,
        };
        depend_on_counters(u, m.attachment);
        r = rec_writeback_attachment_append(&u->q->data, &m);
        count++;
    }
    a->attachments = wire_list_of(&u->q->data, count);
    a->now_ns = u->m->time_ns;
    return r;
}

int op_writeback_list(struct run *u)
{
    const uint32_t attachment = u->q->message.writeback_list.attachment;
    return !writeback_is_on(u, attachment)       ? -ENOENT
           : u->q->message.writeback_list.kept   ? writeback_list_kept(u)
           : writeback_has_ledger(u, attachment) ? ledger_list(u)
                                                 : rw_list(u);
}

int op_writeback_control(struct run *u)
{
    const struct msg_writeback_control *msg = &u->q->message.writeback_control;
    const bool retries = msg->command == WRITEBACK_RETRY || msg->command == WRITEBACK_RETRY_OVERWRITE;
    if (msg->command == WRITEBACK_FLUSH_PART && msg->inode)
        return writeback_has_ledger(u, msg->attachment) ? ledger_hurry_log(u, msg->attachment, msg->inode) : 0;
    int r = writeback_control(u);
    if (r == 0 && retries && writeback_has_ledger(u, msg->attachment))
        r = ledger_retry(u, msg->attachment, msg->inode);
    return u->q->changed ? 0 : r;
}
