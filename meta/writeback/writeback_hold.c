/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Makes sure that an upload sends one consistent state of a file that programs may be writing. The rules:
 *
 *      1. An upload begins only while no writer can change a block without a request: writers have yielded, and their
 *         grants have ended. It waits for a silent writer until the writer has lost its write lease or its session.
 *      2. A later change *spoils* (invalidates) the upload. The worker checks after each read, and gives a spoiled
 *         upload up.
 *      3. If the upload is *needed*, it *holds* the file's state instead, by copy-on-write. A grant or truncation of a
 *         held block then waits until the worker has a copy (worker/writeback/writeback_cow.h). If the worker has no
 *         space for one, the change waits for the end of the upload.
 *      4. A change that cannot wait, or that waits for a worker without progress, drops the hold.
 *      5. A file that a handle has truncated to zero is *being rewritten* until that handle closes, and no upload
 *         begins. If an upload has waited for such a close, the next truncation waits for the upload to begin.
 *         Otherwise a loop of cp would never let the upload begin.
 *
 * MARK_HELD says that all changes since the start of the upload have obeyed rule 3. What the worker has copied is only
 * in the leader's memory: a new leader requests the copies again.
 *
 * Rule 4 applies after 10 s without progress, during cv sync pause, and after 10 s if several clients write. The
 * truncation of rule 5 waits up to 3 s. After a failover, a rewritten file waits for all programs that had it open for
 * writing, and max_dirty_age begins again.
 *
 * With --rw, every upload is needed (rule 3). In mode fs, an upload is needed if the file has been unsaved for
 * max_dirty_age, or if a marker, a flush or anything else waits for it.
 *
 * With --rw, a close does not wait for data that other programs write after it was called. It does wait while they keep
 * changing the file's attributes. If another program has truncated the file to zero since the caller's last write, the
 * close waits for that program's close. If that program writes nothing for 5 s, the file is uploaded as it is.
 *
 * cp and > truncate a file to zero bytes before they write it. The bucket should not get half a file, so by rule 5 the
 * upload and its markers wait until that program closes the file, or for max_dirty_age.
 */
#include "base/bound.h"
#include "meta/lease/meta_pause.h"
#include "meta/writeback/writeback_item.h"

#define SILENCE_NS (3000 * WRITEBACK_MS) /* a worker or a client that has sent no request for this long is gone */
/* A change waits this long for a worker without progress. That is well below a client's default deadline. */
#define PATIENCE_NS (10000 * WRITEBACK_MS)
/* A program that has not written for this long is not in the middle of a cp. */
#define IDLE_NS (5000 * WRITEBACK_MS)

/* --- changes that wait ------------------------------------------------------------------------------------------- */

static struct hold_wait *wait_find(const struct run *u, uint64_t inode, uint64_t task_id)
{
    for (struct hold_wait *w = u->m->hold_waits; w < u->m->hold_waits + HOLD_WAITS_MAX; w++)
        if (w->inode == inode && w->task_id == task_id && u->now_ns < w->requested_ns + SILENCE_NS)
            return w;
    return NULL;
}

/* Finds or adds the record of the changes that wait for this upload. Returns NULL if all records are in use. */
static struct hold_wait *wait_get(const struct run *u, uint64_t inode, uint64_t task_id)
{
    struct hold_wait *w = wait_find(u, inode, task_id);
    const uint64_t most = min(bound(writeback_hold_waits), (uint64_t)HOLD_WAITS_MAX);
    for (struct hold_wait *old = u->m->hold_waits; !w && old < u->m->hold_waits + most; old++)
        if (!old->inode || old->inode == inode || u->now_ns >= old->requested_ns + SILENCE_NS) {
            w = old;
            *w = (struct hold_wait){.inode = inode, .task_id = task_id};
        }
    if (w)
        w->requested_ns = u->now_ns;
    return w;
}

static void wait_begin(const struct run *u, struct hold_wait *w)
{
    if (!w->since_ns)
        w->since_ns = w->last_contact_ns = w->progress_ns = u->now_ns;
}

static bool may_wait(const struct run *u, const struct meta_inode *i)
{
    return !was_acknowledged(u) && !writeback_is_paused(u, i->attachment);
}

/* --- rule 5 ------------------------------------------------------------------------------------------------------ */

void writeback_truncated(struct run *u, struct meta_inode *i, struct handle *emptier)
{
    handle_for_each (h, &u->m->sessions, i->id)
        h->rewrites = h == emptier;
    if (!emptier || !i->writeback_due_ns)
        return;
    handle_for_each (h, &u->m->sessions, i->id)
        if (h != emptier || !(i->writeback_flags & MARK_TRUNCATED))
            h->emptied_ns = 0, h->joined = false;
    emptier->emptied_ns = emptier->emptied_ns ?: u->now_ns;
    i->writeback_flags |= MARK_TRUNCATED;
}

static bool is_idle(const struct run *u, const struct meta_inode *i)
{
    return age_of(u, i->ctime_ns) >= IDLE_NS;
}

/* Returns when the handle truncated its file to zero, or 0. A writing handle that was opened under an earlier leader is
 * assumed to have done so at the failover. */
static uint64_t emptied_at(const struct run *u, const struct handle *h)
{
    return h->emptied_ns ?: h->inherited && handle_writes(h) ? u->m->inherited_ns : 0;
}

uint64_t writeback_emptied_ns(const struct writeback_item *t)
{
    uint64_t emptied_ns = 0;
    handle_for_each (h, &t->u->m->sessions, t->inode.id)
        emptied_ns = max(emptied_ns, emptied_at(t->u, h));
    return emptied_ns;
}

bool writeback_is_rewritten(const struct writeback_item *t)
{
    const struct run *u = t->u;
    const struct meta_inode *i = &t->inode;
    if (!(i->writeback_flags & MARK_TRUNCATED))
        return false;
    if (notice_inheriting(u))
        return true;
    const uint64_t emptied_ns = writeback_emptied_ns(t);
    if (emptied_ns <= writeback_counters(u, i->attachment).save_open_ns)
        return false;
    return u->now_ns < emptied_ns + t->attachment->writeback.max_dirty_age_ms * WRITEBACK_MS ||
           (!i->size && !is_idle(u, i));
}

static bool caller_has_emptied(const struct run *u, uint64_t inode)
{
    bool any = false;
    handle_for_each (h, &u->m->sessions, inode) {
        if (!handle_writes(h) || h->session->link.key != u->q->caller.session)
            continue;
        if (!emptied_at(u, h))
            return false;
        any = true;
    }
    return any;
}

/* Does the handle take part in the rewrite of the file? It does if its program has emptied the file, or has opened or
 * written the file since. */
static bool joins_rewrite(const struct run *u, const struct meta_inode *i, uint64_t handle)
{
    bool rewritten = false;
    handle_for_each (h, &u->m->sessions, i->id) {
        if (emptied_at(u, h) && (h->by_id.key == handle || (i->size && (h->joined || h->by_id.key < handle))))
            return true;
        rewritten |= emptied_at(u, h) != 0;
    }
    return !rewritten && i->size;
}

bool writeback_may_finalize(const struct run *u, const struct meta_inode *i, uint64_t handle)
{
    handle_for_each (h, &u->m->sessions, i->id)
        if (h->rewrites && h->by_id.key != handle)
            return joins_rewrite(u, i, handle);
    return true;
}

/* If another program has just emptied the file, the caller waits for that program's close. The wait ends once the file
 * is idle, since that program may keep it open. */
bool writeback_ends_rewrite(const struct writeback_item *t, const struct msg_writeback_wait *msg)
{
    const struct run *u = t->u;
    if (msg->flags & WRITEBACK_HURRY && msg->handle)
        return joins_rewrite(u, &t->inode, msg->handle);
    if (msg->flags & WRITEBACK_HURRY) /* a job names no handle */
        return t->inode.size || caller_has_emptied(u, t->inode.id);
    return !t->row.step && !t->row.error && u->now_ns >= msg->hurried_ns + IDLE_NS && is_idle(u, &t->inode) &&
           writeback_is_rewritten(t);
}

void writeback_await_rewrite(const struct writeback_item *t)
{
    struct hold_wait *w = !t->row.step && writeback_is_rewritten(t) ? wait_get(t->u, t->inode.id, 0) : NULL;
    if (w)
        w->since_ns = 0;
}

static int admit_emptying(struct run *u, const struct meta_inode *i)
{
    struct writeback_item t;
    bool awaited = i->writeback_flags & MARK_URGENT || wait_find(u, i->id, 0);
    if (!awaited || !i->nlink || i->writeback_flags & MARK_BLOCKED || !may_wait(u, i))
        return 0;
    int r = writeback_item_read(&t, u, i->id);
    if (r < 0 || u->dry)
        return r == -CV_NOT_PREPARED ? r : 0;
    struct hold_wait *w = writeback_is_unsaved(&t) && !writeback_is_rewritten(&t) ? wait_get(u, i->id, 0) : NULL;
    if (!w)
        return 0;
    wait_begin(u, w);
    return u->now_ns < w->since_ns + SILENCE_NS ? -CV_STORE_WORKS : 0;
}

/* --- rules 1 and 2 ----------------------------------------------------------------------------------------------- */

bool writeback_state_is_needed(const struct writeback_item *t)
{
    return t->inode.writeback_flags & (MARK_URGENT | MARK_FULL) || is_cached(t->u, t->inode.attachment) ||
           writeback_is_overdue(t);
}

enum writeback_writers writeback_writers_read(const struct writeback_item *t)
{
    const struct run *u = t->u;
    const struct meta_inode *i = &t->inode;
    if (!(i->flags & INODE_HAS_EXTENTS) || writeback_fits_task(i))
        return WRITERS_STILL;
    if (notice_inheriting(u) || active_writer(u, i->id, REACHABLE_NO_MORE))
        return WRITERS_SILENT;
    /* A writer that waits for space in a full cache (task/writeback_space.c) cannot yield, because its write is stuck.
     * It has given up its grants instead, so an upload may begin. */
    const bool repeats = i->writeback_flags & MARK_SPILLS && t->row.step && writeback_is_staging_key(t->row.key);
    bool spills = (i->writeback_flags & MARK_FULL || repeats) && !handle_others_granted(&u->m->sessions, i->id, 0);
    return spills || !active_writer(u, i->id, REACHABLE_NOW) ? WRITERS_STILL : WRITERS_ACTIVE;
}

void writeback_hold_begin(struct writeback_item *t, bool needed)
{
    struct meta_inode *i = &t->inode;
    assert(t->row.step == WRITEBACK_UPLOAD && t->row.stamp == writeback_stamp(i));
    struct hold_wait *truncation = needed ? wait_find(t->u, i->id, 0) : NULL;
    if (truncation)
        *truncation = (struct hold_wait){};
    bool deaf = i->flags & INODE_HAS_EXTENTS && active_writer(t->u, i->id, REACHABLE_NEVER);
    t->row.unchecked = writeback_fits_task(i);
    bool held = t->row.unchecked || (needed && !deaf);
    i->writeback_flags = (i->writeback_flags & ~(uint32_t)MARK_HELD) | (held ? MARK_HELD : 0);
    t->row.hold_epoch = held ? i->epoch + 1 : 0;
}

/*
 * Is the upload protected from writers by copy-on-write (rule 3)? A leader below feature level 10 stored no hold_epoch,
 * and may have ignored MARK_HELD. So that leader's uploads count as unprotected.
 */
static bool is_held(const struct run *u, const struct meta_inode *i, const struct meta_writeback_row *row)
{
    return i->writeback_flags & MARK_HELD && (row->hold_epoch || row->task_id > u->m->inherited_ns);
}

bool writeback_upload_is_current(const struct writeback_item *t)
{
    /* A leader before 0.4 may have begun this upload as `unchecked`, which let writers keep their grants. Unless the
     * whole content was sent inside the task, the file may then have changed unnoticed. */
    bool of_older_leader = t->row.unchecked && !writeback_fits_task(&t->inode);
    return t->row.stamp == writeback_stamp(&t->inode) && !of_older_leader;
}

bool writeback_upload_is_spoiled(const struct writeback_item *t)
{
    return !writeback_upload_is_current(t) && !writeback_upload_is_intact(t) && !is_held(t->u, &t->inode, &t->row);
}

/* --- rules 3 and 4 ----------------------------------------------------------------------------------------------- */

void writeback_hold_drop(struct meta_inode *i)
{
    i->writeback_flags &= ~(uint32_t)MARK_HELD;
}

static bool covers(struct block_range outer, struct block_range inner)
{
    return outer.first <= inner.first && inner.end <= outer.end;
}

static bool may_keep_waiting(const struct run *u, const struct hold_wait *w, bool patient)
{
    return u->now_ns < w->last_contact_ns + SILENCE_NS &&
           u->now_ns < (patient ? w->progress_ns : w->since_ns) + PATIENCE_NS;
}

/* Reads the writeback row of a file that an upload is reading. Returns 1 if there is such an upload. */
static int reading_upload_read(struct run *u, const struct meta_inode *i, struct meta_writeback_row *row)
{
    if (!writeback_is_busy(i) || !writeback_is_on(u, i->attachment))
        return 0;
    int r = writeback_row_read(u, i, row);
    if (r < 0)
        return r == -CV_BAD_FORMAT ? 0 : r; /* with a damaged row, no report of the upload is accepted */
    return row->step == WRITEBACK_UPLOAD && !row->unchecked && !writeback_is_early(row);
}

int writeback_admit_blocks(struct run *u, struct meta_inode *i, struct block_range blocks, bool patient)
{
    struct meta_writeback_row row;
    /* Ignore the blocks after the end of the file. Either the upload does not read them, or the truncation that removed
     * them has waited until the worker had a copy. */
    blocks.end = min(blocks.end, i->size ? ((i->size - 1) >> block_shift_of(i)) + 1 : 0);
    int r = blocks.first < blocks.end ? reading_upload_read(u, i, &row) : 0;
    if (r <= 0 || u->dry)
        return min(r, 0);
    struct hold_wait *w = is_held(u, i, &row) && row.running ? wait_get(u, i->id, row.task_id) : NULL;
    if (w && covers(w->copied, blocks)) {
        w->since_ns = 0;
        return 0;
    }
    if (w)
        wait_begin(u, w);
    if (!w || !may_wait(u, i) || !may_keep_waiting(u, w, patient)) {
        writeback_hold_drop(i);
        return 1;
    }
    w->wanted = blocks;
    return -CV_STORE_WORKS;
}

int writeback_admit_truncation(struct run *u, struct meta_inode *i, uint64_t size)
{
    if (size >= i->size || !i->writeback_due_ns || !writeback_is_on(u, i->attachment))
        return 0;
    struct meta_writeback_row row = {};
    int r = reading_upload_read(u, i, &row);
    if (r < 0)
        return r;
    if (!writeback_is_busy(i) || writeback_is_early(&row))
        return size ? 0 : admit_emptying(u, i);
    const struct block_range blocks = {size >> block_shift_of(i), UINT64_MAX};
    r = writeback_admit_blocks(u, i, blocks, u->q->message.head.flags & OP_PATIENT);
    return min(r, 0);
}

int writeback_admit_commit(struct run *u, struct meta_inode *i, const struct msg_write_commit *msg)
{
    struct meta_writeback_row row;
    if (i->writeback_flags & MARK_TRUNCATED && !u->dry && (msg->lengths.count || msg->valid & COMMIT_INLINE))
        handle_for_each (h, &u->m->sessions, i->id)
            h->joined |= h->emptied_ns && h->session->link.key != u->q->caller.session;
    int r = i->writeback_flags & MARK_HELD ? reading_upload_read(u, i, &row) : 0;
    if (r <= 0)
        return r;
    rec_for_each (written_length, w, &msg->lengths)
        if (w.epoch < row.hold_epoch)
            writeback_hold_drop(i);
    /* A commit of inline data ends the upload's protection from writers, unless the file is small and has no blocks.
     * The upload no longer reads such a file: either its content was sent inside the task, or the worker copied the
     * blocks aside before a truncation removed them. */
    if (msg->valid & COMMIT_INLINE && !writeback_fits_task(i))
        writeback_hold_drop(i);
    return 0;
}

static bool is_finished(const struct writeback_item *t)
{
    if (t->row.in_ledger)
        return !(t->inode.ledger_flags & LEDGER_UNFINALIZED);
    return !writeback_has_writers(t->u, &t->inode) || t->inode.writeback_flags & MARK_URGENT;
}

void writeback_hold_report(const struct writeback_item *t)
{
    const struct run *u = t->u;
    const struct msg_writeback_report *msg = &u->q->message.writeback_report;
    struct hold_wait *w =
        !u->dry && t->inode.writeback_flags & MARK_HELD ? wait_find(u, t->inode.id, msg->task_id) : NULL;
    if (writeback_is_early(&t->row) && is_finished(t))
        /* Tell an early upload the file's final size (attachment/early_upload.h). */
        u->q->response.writeback_report.wanted_end = t->inode.size;
    if (!w)
        return;
    const uint64_t progress = msg->done_bytes + msg->read_bytes;
    w->last_contact_ns = u->now_ns;
    w->progress_ns = progress > w->progress ? u->now_ns : w->progress_ns;
    if (msg->idle_ms)
        w->progress_ns = max(w->progress_ns, u->now_ns - msg->idle_ms * WRITEBACK_MS);
    w->progress = max(w->progress, progress);
    w->copied = (struct block_range){msg->copied_first, msg->copied_end};
    u->q->response.writeback_report.wanted_first = w->wanted.first;
    u->q->response.writeback_report.wanted_end = w->wanted.end;
}

bool writeback_waits_for_close(const struct writeback_item *t)
{
    /* After a failover, wait only for the clients that are still connected to report their open files. An upload that
     * begins too soon loses no data. */
    bool open = writeback_has_writers(t->u, &t->inode) || (writeback_handles_unknown(t) && notice_inheriting(t->u));
    return (open && !(t->inode.writeback_flags & MARK_URGENT) && !writeback_is_overdue(t)) || writeback_is_rewritten(t);
}
