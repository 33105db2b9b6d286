/* SPDX-License-Identifier: Apache-2.0 */
/* Updates an inode's row as a step (one request to the store) starts, makes progress, succeeds or fails. Both planners
 * use it. */
#include "attachment/attachment_key.h"
#include "base/data/backoff.h"
#include "meta/writeback/task/writeback_task.h"
#include "meta/writeback/writeback_overwrite.h"
#include "meta/writeback/writeback_record.h"

/* A step counts as advancing if it made progress within this time. A worker reports more often. */
#define ADVANCES_MS    2500u
#define ALONE_MS       30000u
#define AWAITED_NS     (3000 * WRITEBACK_MS) /* a waiting program polls more often than this */
#define RETRY_FIRST_NS (1000 * WRITEBACK_MS)
#define RETRY_MAX_NS   (64000 * WRITEBACK_MS)

void writeback_step_begin(struct writeback_item *t, enum writeback_step step, struct text key, bool same)
{
    struct meta_inode *i = &t->inode;
    assert(!t->row.step && key.n);
    t->row.step = (uint8_t)step;
    t->row.key = key;
    t->row.begun_ns = t->u->now_ns;
    writeback_record_step_begin(t, writeback_step_lasts(t));
    if (!(i->writeback_flags & MARK_ATTRIBUTES))
        i->writeback_flags |= MARK_CHANGES;
    if (i->writeback_flags & MARK_ATTRIBUTES || !text_equal(t->row.key, t->at.key))
        /* The step also changes attributes or the key, so it does more than keep an emptied directory visible. */
        i->writeback_flags &= ~(uint32_t)MARK_EMPTIED;
    if (step != WRITEBACK_DELETE)
        i->writeback_flags = (i->writeback_flags & ~(uint32_t)(MARK_ATTRIBUTES | MARK_SAME)) | (same ? MARK_SAME : 0);
    if (step == WRITEBACK_UPLOAD && !writeback_is_rewritten(t))
        i->writeback_flags &= ~(uint32_t)MARK_TRUNCATED;
    if (step == WRITEBACK_UPLOAD)
        i->writeback_flags &= ~(uint32_t)(MARK_URGENT | MARK_FULL);
}

void writeback_step_undo(struct writeback_item *t)
{
    bool only_moved =
        t->row.step == WRITEBACK_COPY && !writeback_changes(&t->inode) && !(t->inode.writeback_flags & MARK_DESCRIBED);
    t->inode.writeback_flags |= only_moved || t->inode.writeback_flags & MARK_SAME ? 0 : MARK_ATTRIBUTES;
    t->row.step = 0;
}

struct rec_writeback_task writeback_task_of(const struct writeback_item *t)
{
    return (struct rec_writeback_task){
        .inode = t->inode.id,
        .task_id = t->row.task_id,
        .tag = hash_u64(t->row.begun_ns ^ hash_u64(t->inode.id)) | 1,
        .step = t->row.step,
        .flags = t->row.overwrites && t->row.step != WRITEBACK_DELETE ? WRITEBACK_OVERWRITE : 0,
        .lease_ms = (uint32_t)t->attachment->writeback.fence_ms,
        .key = t->row.key,
        .upload_id = t->row.upload_id,
        .begun_ns = t->row.begun_ns,
    };
}

void writeback_block(struct writeback_item *t, uint32_t error)
{
    static const struct {
        uint32_t error, marks;
        const char *message;
    } reasons[] = {
        {CV_WRITE_FAILED, MARK_FAILED, "a write to this file failed, so it may be incomplete"},
        {CV_WRITE_FAILED, 0, "its writer's mount or session ended before the close, so it may be incomplete"},
        {CV_UFS_FAILED, 0, "it waits for a private directory above it, which is blocked"},
        {ENOTEMPTY, 0, "the store keeps this directory until the blocked files in it have left"},
        {EOPNOTSUPP, 0,
         "a store cannot keep an overlay's whiteout, so deleted files would come back: move the upper layer to scratch "
         "space"},
        {ENODATA, 0,
         "the store has it without its trusted.overlay.* attributes: move it to scratch space, or accept that "
         "with cv sync retry --overwrite"},
    };
    const char *message = attachment_key_problem(error);
    for (size_t n = 0; !message; n++) {
        assert(n < array_size(reasons));
        if (reasons[n].error == error && !(reasons[n].marks & ~t->inode.writeback_flags))
            message = reasons[n].message;
    }
    t->row.error = error;
    t->row.message = text_of(message);
}

/* --- reports ----------------------------------------------------------------------------------------------------- */

void writeback_report_progress(struct writeback_item *t, struct meta_writeback_counters *counters)
{
    const struct msg_writeback_report *msg = &t->u->q->message.writeback_report;
    struct registry_row *k = registry_find(&t->u->m->attachments, t->inode.attachment);
    const bool advances = msg->idle_ms && msg->idle_ms <= min(msg->took_ms, (uint64_t)ADVANCES_MS);
    if ((advances || msg->sent_bytes > t->row.sent_bytes) && !t->u->dry)
        k->hint_ns = t->u->now_ns;
    /* A step that keeps failing while others advance is not in an outage, so its error has to be reported. */
    const bool fails_alone = msg->idle_ms > ALONE_MS && t->u->now_ns < k->hint_ns + ALONE_MS / 2 * WRITEBACK_MS;
    t->u->q->response.writeback_report.awaited = t->u->now_ns < k->awaited_ns + AWAITED_NS && !fails_alone;
    /* A rename or other change that waits for this step keeps waiting while this count grows. */
    t->row.progress += advances;
    counters->sent_bytes += msg->sent_bytes - min(msg->sent_bytes, t->row.sent_bytes);
    t->row.sent_bytes = max(msg->sent_bytes, t->row.sent_bytes);
    t->row.done_bytes = msg->done_bytes;
    t->row.parts = msg->parts;
    t->row.parts_done = msg->parts_done;
    t->row.upload_id = msg->upload_id;
    t->row.running = true;
}

void writeback_report_count(const struct writeback_item *t, struct meta_writeback_counters *counters)
{
    const struct msg_writeback_report *msg = &t->u->q->message.writeback_report;
    counters->copied += t->row.step == WRITEBACK_COPY;
    counters->uploaded += t->row.step == WRITEBACK_UPLOAD;
    counters->uploaded_bytes += t->row.step == WRITEBACK_UPLOAD && S_ISREG(t->inode.mode) ? msg->object.size : 0;
}

uint64_t writeback_retry_ns(const struct run *u, uint32_t attempts)
{
    return u->now_ns + backoff_pause(RETRY_FIRST_NS, attempts - 1, RETRY_MAX_NS);
}

uint64_t writeback_report_error(struct writeback_item *t)
{
    const struct msg_writeback_report *msg = &t->u->q->message.writeback_report;
    if (!msg->error)
        return writeback_item_front(t);
    t->row.error = msg->error;
    t->row.message = (struct text){msg->message.p, min(msg->message.n, (uint32_t)META_MESSAGE_MAX)};
    return writeback_retry_ns(t->u, ++t->row.attempts);
}

/* An attempt whose outcome is merely unknown records no error. */
uint64_t writeback_report_failure(struct writeback_item *t, uint64_t late_until_ns)
{
    const bool has_failed = !late_until_ns || t->u->q->message.writeback_report.outcome >= WRITEBACK_FAILED;
    uint64_t due_ns = has_failed ? writeback_report_error(t) : 0;
    t->row.running = false;
    t->row.task_id = 0;
    t->row.fence_until_ns = late_until_ns ?: t->row.fence_until_ns;
    if (writeback_is_early(&t->row) && writeback_waits_for_close(t))
        due_ns = max(due_ns, t->u->now_ns + WRITEBACK_EARLY_NS);
    return max(due_ns, t->row.fence_until_ns);
}
