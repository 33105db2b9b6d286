/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the response to a worker's request for tasks, whichever planner chooses them. */
#include "base/log.h"
#include "meta/lease/meta_pause.h"
#include "meta/step/meta_content.h"
#include "meta/writeback/task/writeback_task.h"

#define YIELD_MS         100u /* the longest time between checks of writers that have not yielded */
#define RESPONSE_BYTES   (256u << 10)
#define FULL_NS          (1000 * WRITEBACK_MS) /* a writer that waits for space asks the leader more often than this */
#define ACTIVE_WORKER_NS (3000 * WRITEBACK_MS) /* a worker that has polled within this time will take its own files */

bool writeback_offer_is_full(const struct writeback_offer *o)
{
    return o->u->q->data.n + o->saved.n > RESPONSE_BYTES;
}

/* Is a slot free for an upload before the close? Such uploads leave one slot to the files that are closed. */
bool writeback_offer_takes_early(const struct writeback_offer *o)
{
    return o->large + o->kept_large + 1 < o->msg->slots_large;
}

/* A large file is left to the worker that has its first block, as long as that worker polls. */
int writeback_offer_is_anothers(const struct writeback_offer *o, struct writeback_item *t)
{
    struct meta_extent e;
    const bool matters = t->inode.size >= WRITEBACK_LARGE_BYTES && t->inode.flags & INODE_HAS_EXTENTS;
    int r = matters ? extent_read(o->u, t->inode.id, 0, &e) : -ENOENT;
    if (r < 0 || !e.replica_count || e.replicas[0] == o->msg->worker)
        return r == -ENOENT ? 0 : r;
    const struct registry_row *w = registry_find(&o->u->m->workers, e.replicas[0]);
    return w && w->hint_ns + ACTIVE_WORKER_NS > o->u->now_ns && !o->u->dry;
}

int writeback_offer_passes_large(const struct writeback_offer *o, struct writeback_item *t)
{
    return o->large + o->kept_large >= o->msg->slots_large ? 1 : writeback_offer_is_anothers(o, t);
}

/*
 * Most writers pause within a millisecond, so a slot is kept for their file, and the worker's next poll comes soon at
 * first. But a writer that waits for space cannot pause. No slot is kept then, since it needs the other uploads.
 */
bool writeback_offer_awaits_writers(struct writeback_offer *o, const struct writeback_item *t,
                                    enum writeback_writers writers, bool large)
{
    struct run *u = o->u;
    uint64_t again_ms = YIELD_MS;
    if (o->put && writers == WRITERS_SILENT && !notice_inheriting(u))
        return false;
    if (o->put && writers == WRITERS_ACTIVE && pause_begin(u, t->inode.id, PAUSE_UPLOAD)) {
        again_ms = min(again_ms, 1 + pause_age_ns(u, t->inode.id) / WRITEBACK_MS / 2);
        const bool keeps = u->now_ns >= registry_find(&u->m->counter_rows, t->inode.attachment)->awaited_ns + FULL_NS;
        o->kept += keeps;
        o->kept_large += keeps && large;
    }
    u->q->hold_ms = min(u->q->hold_ms, (uint32_t)again_ms);
    return true;
}

void writeback_offer_lease(const struct writeback_offer *o, struct writeback_item *t, bool takes_state, bool needed)
{
    if (takes_state)
        writeback_hold_begin(t, needed);
    else
        writeback_hold_drop(&t->inode);
    t->row.task_id = o->u->now_ns;
    t->row.worker = o->msg->worker;
    t->row.running = true;
    t->row.sent_bytes = 0;
}

#define OF_PLANNER(t, name) ((t)->row.in_ledger ? BRANCH_ledger_##name : BRANCH_rw_##name)

static enum writeback_branch branch_of(const struct writeback_item *t, const struct rec_writeback_task *task)
{
    if (task->flags & WRITEBACK_CHECK)
        return OF_PLANNER(t, check);
    if (task->flags & WRITEBACK_EARLY)
        return OF_PLANNER(t, early);
    if (writeback_key_begins(task->upload_id, TEXT(WRITEBACK_EARLY_ID)))
        return OF_PLANNER(t, adopt);
    if (task->flags & WRITEBACK_AGAIN)
        return OF_PLANNER(t, repeat);
    if (task->flags & WRITEBACK_IF_MISSING && !S_ISDIR(task->mode))
        return OF_PLANNER(t, skip);
    if (task->step == WRITEBACK_DELETE)
        return OF_PLANNER(t, delete);
    if (writeback_is_staging_key(task->key))
        return task->step == WRITEBACK_COPY ? OF_PLANNER(t, stage) : OF_PLANNER(t, spill);
    if (task->step == WRITEBACK_COPY)
        return writeback_is_staging_key(task->base.key) ? OF_PLANNER(t, unstage) : OF_PLANNER(t, copy);
    return task->base.key.n ? OF_PLANNER(t, change) : OF_PLANNER(t, upload);
}

int writeback_offer_append(const struct writeback_offer *o, struct writeback_item *t, struct rec_writeback_task *task,
                           const struct writeback_version *version)
{
    const int left_out = writeback_task_append(t, task, version, &o->u->q->data);
    if (left_out >= 0 && o->put)
        writeback_count(o->u, branch_of(t, task));
    if (left_out > 0 && o->put)
        log_warn(0,
                 "write back inode %llu: the store does not get %d of the changes of extended attributes: "
                 "they are too large, or a master of 0.3 has queued a removal",
                 (unsigned long long)task->inode, left_out);
    return min(left_out, 0);
}

void writeback_offer_given(struct writeback_offer *o, const struct writeback_item *t, bool large, bool takes_state)
{
    o->tasks++;
    o->large += large;
    if (o->put && takes_state && !t->row.unchecked)
        handle_end_grants(&o->u->m->sessions, t->inode.id, 0);
    if (o->put)
        pause_end(o->u, t->inode.id, PAUSE_UPLOAD);
}

void writeback_offer_clean(struct writeback_offer *o, struct writeback_item *t, const struct buf *blocks,
                           uint32_t count)
{
    if (count && blocks->n < RESPONSE_BYTES && buf_append(&o->saved, blocks->p, blocks->n) == 0)
        o->saved_count += count;
    writeback_clean_put(t, wire_list_of(blocks, count));
}

void writeback_offer_respond(struct writeback_offer *o)
{
    struct msg_writeback_take_response *a = &o->u->q->response.writeback_take;
    struct buf *data = &o->u->q->data;
    size_t at = data->n;
    if (o->saved.n && buf_append(data, o->saved.p, o->saved.n) == 0)
        a->saved = (struct wire_list){data->p + at, (uint32_t)o->saved.n, o->saved_count};
    a->tasks = (struct wire_list){data->p, (uint32_t)at, o->tasks};
    buf_fini(&o->saved);
}

bool writeback_has_open_needs(const struct run *u)
{
    for (uint32_t n = 0; n < u->q->need_count; n++)
        if (!u->q->needs[n].done)
            return true;
    return false;
}

/* --- steps that never reached the worker ------------------------------------------------------------------------- */

static int release_if_lost(struct writeback_item *t, struct run *u, uint64_t inode, bool put)
{
    const struct msg_writeback_take *msg = &u->q->message.writeback_take;
    texts_release(u, 0);
    int r = writeback_item_read(t, u, inode);
    if (r < 0 || !put)
        return r == -ENOENT || r == -CV_BAD_FORMAT ? 0 : r;
    bool no_response = t->row.task_id > msg->responded_ns;
    if (!t->row.step || !t->row.running || t->row.worker != msg->worker || !no_response ||
        t->row.task_id > u->m->inherited_ns)
        return 0;
    r = writeback_item_reserve(u, 0);
    if (r < 0)
        return r;
    t->row.running = false;
    t->row.task_id = 0;
    writeback_item_hurry(t);
    return 0;
}

/*
 * Frees the steps that never reached the polling worker. An earlier leader may have committed steps and died before it
 * responded. The worker says which response it got last, so it has never begun a step with a later task id. Such steps
 * need no fence. This leader's own task ids are left alone: a delayed request could name an old response.
 */
int writeback_release_lost(struct run *u)
{
    const struct msg_writeback_take *msg = &u->q->message.writeback_take;
    const struct meta *m = u->m;
    uint64_t fence = registry_find(&m->attachments, msg->attachment)->writeback.fence_ms * WRITEBACK_MS;
    if (!msg->responded_ns || msg->responded_ns >= m->inherited_ns)
        return 0;
    struct writeback_item t;
    struct writeback_place due[WRITEBACK_WINDOW], from = {msg->responded_ns + fence, 0};
    int count = writeback_keyspace_read(u, msg->attachment, KEYSPACE_DUE, from, WRITEBACK_WINDOW, due),
        missing = min(count, 0);
    for (int put = 0; put <= !u->dry && !missing; put++)
        for (int n = 0; n < count && due[n].a <= m->inherited_ns + fence; n++) {
            int r = release_if_lost(&t, u, due[n].b, put);
            if (r < 0 && (put || r != -CV_NOT_PREPARED))
                return r;
            missing = r < 0 ? r : missing;
        }
    return missing;
}
