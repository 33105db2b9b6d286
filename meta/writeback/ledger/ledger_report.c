/* SPDX-License-Identifier: Apache-2.0 */
/* Applies a worker's report on an upload, copy or deletion to the ledger: it ends the entry, or schedules a retry. */
#include "meta/writeback/ledger/ledger.h"
#include "meta/writeback/ledger/ledger_rows.h"
#include "meta/writeback/writeback_overwrite.h"
#include "meta/writeback/writeback_record.h"
#include "meta/writeback/writeback_xattr.h"
#include "wire/writeback_conflict.h"

/* Returns until when a request of this attempt may still reach the store (K2), or 0 if none can. */
static uint64_t late_until_ns(const struct ledger *l, const struct msg_writeback_report *msg)
{
    const bool in_doubt = msg->outcome == WRITEBACK_IN_DOUBT || msg->in_doubt;
    return in_doubt ? l->u->now_ns + ledger_fence_ns(l) : 0;
}

/* --- deletions --------------------------------------------------------------------------------------------------- */

/*
 * Finds the key that a deletion's report is about. A worker adds a '/' to the key of a directory. The key of a file can
 * end with one, too.
 */
static struct ledger_key *deleted_key(struct ledger *l, const struct msg_writeback_report *msg)
{
    const struct text key = msg->object.key;
    struct ledger_key *k = NULL;
    if (key.n > 1 && key.n <= META_UFS_AT_MAX && key.p[key.n - 1] == '/')
        k = ledger_key(l, (struct text){key.p, key.n - 1}, true);
    if ((!k || k->row.task_id != msg->task_id) && key.n && key.n < META_UFS_AT_MAX)
        k = ledger_key(l, key, false);
    return k && k->row.task_id == msg->task_id ? k : NULL;
}

/*
 * Records the outcome of a deletion. WRITEBACK_NOT_DONE ends the entry too: the condition failed (rule K1), so our
 * object is gone and the present one is another program's.
 */
static int report_deletion(struct ledger *l, const struct msg_writeback_report *msg)
{
    if (l->counters.converting)
        ledger_item(l, msg->inode);
    struct ledger_key *k = deleted_key(l, msg);
    if (!k || msg->outcome == WRITEBACK_READ)
        return l->error ?: -ESTALE;
    struct ledger_entry *e = ledger_entry(l, ledger_key_first(k));
    /* A write may have sent this deletion, to remove an old marker (rule W7). That write's entry stays, and keeps any
     * error. */
    const bool only_unmarks = e && ledger_is(e, KINDS_WRITE);
    e = only_unmarks && !(e->row.flags & ENTRY_REMOVED) ? NULL : e;
    if (msg->outcome == WRITEBACK_RUNNING) {
        k->row.fence_until_ns = l->u->now_ns + 2 * ledger_fence_ns(l);
        return ledger_commit(l);
    }
    k->row.task_id = k->row.fence_until_ns = 0;
    if (late_until_ns(l, msg))
        ledger_key_fence(l, k, late_until_ns(l, msg));
    if (msg->outcome == WRITEBACK_DONE || msg->outcome == WRITEBACK_NOT_DONE) {
        /* The directory stays if it is not empty and has a newer entry: our later keys lie below it. */
        k->row.has_object = msg->error == ENOTEMPTY && k->row.second_entry;
        *(msg->error ? &l->counters.kept : &l->counters.deleted) += 1;
        if (e && only_unmarks)
            ledger_wake(l, (struct ledger_ref){e->row.waiter_inode, e->row.waiter_entry});
        else if (e)
            ledger_end(l, e);
    } else if (e) {
        e->row.error = msg->error;
        e->row.message = (struct text){msg->message.p, min(msg->message.n, (uint32_t)META_MESSAGE_MAX)};
        e->row.due_ns = max(writeback_retry_ns(l->u, ++e->row.attempts), k->row.fence_until_ns);
    }
    ledger_key_wake(l, k);
    l->news = true;
    return ledger_commit(l);
}

/* --- steps ------------------------------------------------------------------------------------------------------- */

/* Should the worker give the upload up? */
static bool is_cancelled(const struct ledger *l, const struct writeback_item *t, const struct ledger_entry *e)
{
    const struct meta_writeback_row *row = &t->row;
    if (writeback_is_early(row))
        return writeback_early_is_wasted(t);
    if (row->step != WRITEBACK_UPLOAD || !S_ISREG(t->inode.mode) || row->unchecked)
        return false;
    const bool wanted = !row->step_entry
                            ? writeback_content_is_wanted(t)
                            : e && text_equal(e->row.key, row->key) && (t->inode.nlink || ledger_is_closed(l, e));
    return !wanted || writeback_upload_is_spoiled(t);
}

/*
 * Must the inode go on referring to its present object, rather than to the object o that was just written (rule K4)? A
 * file must if the present object has bytes that o lacks. A directory must while its children store their keys relative
 * to its key.
 */
static bool keeps_object(const struct writeback_item *t, struct rec_writeback_object o)
{
    const struct meta_inode *i = &t->inode;
    if (!t->at.key.n || text_equal(t->at.key, o.key))
        return false;
    if (S_ISDIR(i->mode))
        return ledger_holds_children(i);
    return t->row.step == WRITEBACK_UPLOAD && i->base_bytes > (t->row.step_from_entry ? 0 : o.size);
}

static void take_object(struct ledger *l, struct writeback_item *t, struct rec_writeback_object o)
{
    struct meta_inode *i = &t->inode;
    if (!text_equal(t->at.key, o.key))
        ledger_leave_object(l, t);
    writeback_record_step_done(t);
    if (t->row.predecessor && writeback_step_inherits(i, t->row.step, o.key)) {
        ledger_wake_inode(l, t->row.predecessor);
        writeback_item_set_obsolete(t, (struct rec_writeback_object){});
        t->row.predecessor = 0;
    }
    const bool has_read_file = t->row.step == WRITEBACK_UPLOAD && S_ISREG(i->mode);
    writeback_item_set_object(t, o, !has_read_file ? t->row.saved_stamp : t->row.step_is_whole ? t->row.stamp : 0);
    t->row.saved_version_ns = t->row.step_version_ns;
    if (!has_read_file)
        return;
    i->writeback_bytes = writeback_is_unsaved(t) ? i->writeback_bytes : 0;
    if (writeback_upload_is_intact(t))
        i->ledger_flags &= ~(uint32_t)LEDGER_REPLACED;
}

/* Advances the time of the file's oldest unsaved change past the version that the step has uploaded. So an earlier
 * flush or fsync no longer waits for this file. */
static void note_arrival(struct ledger *l, struct writeback_item *t)
{
    struct meta_inode *i = &t->inode;
    struct ledger_entry *next = ledger_item_entry(l, t);
    if (t->row.step != WRITEBACK_UPLOAD || !S_ISREG(i->mode) || !text_equal(t->row.key, t->path) || t->row.second_entry)
        return;
    const uint64_t since_ns = max(t->row.step_version_ns + 1, t->row.step_is_whole ? t->row.begun_ns : 0);
    if (next && ledger_item_key(l, t, t->row.key)->row.first_entry != next->id.number)
        return;
    /* Keep the old time if attributes were not uploaded, so that a waiting flush reports them. */
    if (!next && !writeback_is_unsaved(t) && ledger_misses_xattrs(l, i))
        return;
    i->writeback_since_ns = max(i->writeback_since_ns, since_ns);
    if (next) {
        next->row.since_ns = max(next->row.since_ns, since_ns);
        next->row.first_ns = max(next->row.first_ns, since_ns);
    }
}

static void object_written(struct ledger *l, struct writeback_item *t, struct ledger_key *k,
                           struct rec_writeback_object o)
{
    struct writeback_item *replaced = ledger_key_user(l, k);
    struct ledger_entry *e = ledger_entry(l, (struct ledger_ref){t->inode.id, t->row.step_entry});
    if (replaced && replaced != t) /* the new object has inherited from the replaced file */
        ledger_forget_object(l, replaced);
    o.key = k->key;
    const bool keeps = keeps_object(t, o);
    if (!keeps)
        take_object(l, t, o);
    ledger_key_set_object(k, o, t->inode.id);
    k->row.left = keeps;
    t->inode.writeback_flags &= ~(uint32_t)(t->row.step_entry ? MARK_OVERWRITE | MARK_EMPTIED : 0);
    if (e)
        ledger_end(l, e);
    note_arrival(l, t);
    writeback_item_forget_errors(t);
}

/*
 * Records a successful step, and returns when the inode is due. By K2, a late duplicate of the request may give the
 * object another identity. So the step stays, for a check after the fence.
 */
static uint64_t record_success(struct ledger *l, struct writeback_item *t, struct ledger_key *k,
                               const struct msg_writeback_report *msg)
{
    struct meta_inode *i = &t->inode;
    const uint64_t late_ns = late_until_ns(l, msg);
    if (late_ns && t->at.key.n) /* fence the source too, since many stores ignore the conditions of a copy */
        ledger_key_fence(l, ledger_item_key(l, t, t->at.key), late_ns);
    writeback_report_count(t, &l->counters);
    object_written(l, t, k, msg->object);
    if (!late_ns) {
        t->row.step = 0;
        return writeback_item_front(t);
    }
    ledger_key_fence(l, k, late_ns);
    t->row.step_is_done = t->row.unchecked = true;
    t->row.running = false;
    t->row.task_id = 0;
    t->row.upload_id = TEXT("");
    if (!t->row.first_entry && !i->unrecorded_ns && !(i->ledger_flags & LEDGER_UNFINALIZED) &&
        !(i->writeback_flags & (MARK_SPREADING | MARK_ATTRIBUTES)) && !ledger_misses_xattrs(l, i))
        i->writeback_flags |= MARK_SAVED;
    return t->row.fence_until_ns = late_ns;
}

static uint64_t recheck_time(struct writeback_item *t, struct ledger_key *k, const struct msg_writeback_report *msg)
{
    const bool uses = text_equal(t->at.key, k->key);
    if (msg->outcome == WRITEBACK_DONE && !k->directory) {
        ledger_key_set_object(k, msg->object, t->inode.id);
        k->row.left = !uses;
    }
    if (uses)
        writeback_item_set_object(t, ledger_key_object(k), t->row.saved_stamp);
    writeback_item_forget_errors(t);
    t->row.step = 0;
    return writeback_item_front(t);
}

/*
 * Records a step that the store has not carried out. For a copy to a staging key, the first conflict may be about the
 * staging key. A second conflict means that another program has replaced the source. Then the inode takes the staging
 * key without an object, so that its readers get an error and never the other program's bytes.
 */
static uint64_t record_refusal(struct ledger *l, struct writeback_item *t, struct ledger_key *k,
                               const struct msg_writeback_report *msg)
{
    struct meta_inode *i = &t->inode;
    const bool conflict = msg->error == CV_SYNC_CONFLICT;
    const bool stages = (t->row.step == WRITEBACK_COPY || k->directory) && writeback_is_staging_key(k->key);
    const bool may_overwrite = l->options->last_wins || i->writeback_flags & MARK_OVERWRITE || stages;
    const struct ledger_entry *e = ledger_item_entry(l, t);
    const bool is_moot = t->row.step_entry && !(e && text_equal(e->row.key, k->key));
    if (conflict && stages && t->row.overwrites) {
        object_written(l, t, k, t->at);
        t->row.successor = t->row.step = 0;
        return writeback_item_front(t);
    }
    writeback_step_undo(t);
    /* Retry with the whole file: the object that it extends may only have been deleted. */
    if (conflict && !is_moot && writeback_extends_object(t)) {
        t->row.attempts++;
        return writeback_item_front(t);
    }
    t->row.conflict |= conflict && !is_moot;
    t->row.staging_failed = stages;
    /* Another entry may have had this step cancelled: pause, so that it runs first. */
    if (!msg->error && t->row.step_checked)
        return l->u->now_ns + WRITEBACK_DELAY_NS;
    return is_moot || (conflict && may_overwrite && !t->row.overwrites) ? writeback_item_front(t)
                                                                        : writeback_report_error(t);
}

/* Records the end of an attempt, whatever its outcome. Returns when the inode is due again. */
static uint64_t step_ended(struct ledger *l, struct writeback_item *t, const struct msg_writeback_report *msg)
{
    const uint64_t late_ns = late_until_ns(l, msg);
    const bool is_known = msg->outcome == WRITEBACK_DONE ? !(late_ns && t->row.step_is_done)
                                                         : msg->outcome == WRITEBACK_NOT_DONE && !late_ns;
    if (!is_known)
        return writeback_report_failure(t, late_ns);
    struct ledger_key *k = ledger_item_key(l, t, t->row.key);
    struct ledger_key *source = t->at.key.n ? ledger_item_key(l, t, t->at.key) : k;
    const uint64_t due_ns = t->row.step_is_done              ? recheck_time(t, k, msg)
                            : msg->outcome == WRITEBACK_DONE ? record_success(l, t, k, msg)
                                                             : record_refusal(l, t, k, msg);
    if (!t->row.step && k->row.writer == t->inode.id)
        k->row.writer = 0;
    if (k->row.first_inode != t->inode.id || !t->row.step_checked)
        ledger_key_wake(l, k);
    if (source != k)
        ledger_key_wake(l, source);
    return due_ns;
}

/*
 * Has the write failed because its file has lost its object, and has no unsaved data (W5)? A staging key may hold data
 * that the user has yet to find in the store, so its loss does not count.
 */
static bool has_lost_object(const struct writeback_item *t, const struct ledger_entry *e,
                            const struct msg_writeback_report *msg)
{
    return writeback_source_is_gone(msg->error, msg->message) && t->row.step_entry == e->id.number &&
           !writeback_is_unsaved(t) && !writeback_is_staging_key(t->at.key);
}

static int report_step(struct ledger *l, const struct msg_writeback_report *msg)
{
    struct writeback_xattr_change xattrs cleanup(writeback_xattr_change_fini) = {};
    struct writeback_item *t = ledger_item(l, msg->inode);
    if (!t || !t->row.step || t->row.task_id != msg->task_id)
        return l->error ?: -ESTALE;
    struct ledger_entry *e = ledger_item_entry(l, t);
    l->u->q->response.writeback_report.changed = is_cancelled(l, t, e);
    writeback_hold_report(t);
    if (msg->outcome == WRITEBACK_READ)
        return l->error;
    if (msg->outcome == WRITEBACK_DONE && !t->row.step_is_done)
        ledger_ok(l, writeback_xattr_saved_read(t, &xattrs));
    writeback_report_progress(t, &l->counters);
    l->news = msg->outcome != WRITEBACK_RUNNING;
    ledger_item_put(l, t, l->news ? step_ended(l, t, msg) : l->u->now_ns + ledger_fence_ns(l));
    const bool is_taken_back = e && t->row.error && t->at.key.n && text_equal(t->at.key, t->row.known_key) &&
                               !text_equal(e->row.key, t->at.key);
    /* Mark the entry as failed. If its key has a newer entry, reopening the generations can then drop it (rule G2). */
    if (e && e->exists && (ledger_has_failed(t) || is_taken_back))
        ledger_stall(e);
    if (e && e->exists && e->row.kind == KIND_SMALL && has_lost_object(t, e, msg))
        e->row.kind = KIND_SPARSE;
    if (ledger_reserve(l, 1, PUT_NAME_BYTES + xattrs.row.n))
        writeback_xattr_change_put(l->u, &t->inode, &xattrs);
    return ledger_commit(l);
}

int ledger_report(struct run *u)
{
    const struct msg_writeback_report *msg = &u->q->message.writeback_report;
    struct ledger *l cleanup(ledger_free_p) = ledger_new(u, msg->attachment);
    if (!l)
        return -ENOMEM;
    return msg->step == WRITEBACK_DELETE ? report_deletion(l, msg) : report_step(l, msg);
}
