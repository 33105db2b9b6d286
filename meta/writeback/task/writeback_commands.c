/* SPDX-License-Identifier: Apache-2.0 */
/* Users' commands for write-back: list the unsaved inodes, save one inode now, and cv sync pause, resume and retry. */
#include <errno.h>
#include <sys/stat.h>

#include "meta/lease/meta_pause.h"
#include "meta/meta_handlers.h"
#include "meta/writeback/task/writeback_task.h"

#define DEAD_NS (8000 * WRITEBACK_MS) /* a worker that is silent for this long has missed several renewals */

bool writeback_is_callers(const struct writeback_item *t)
{
    return is_privileged(&t->u->q->caller) || t->u->q->caller.uid == t->inode.uid;
}

static int hurry(struct writeback_item *t, uint32_t marks)
{
    int r = t->u->dry ? 0 : writeback_item_reserve(t->u, 0);
    if (r < 0 || t->u->dry)
        return r;
    t->inode.writeback_flags |= marks;
    writeback_item_hurry(t);
    return 0;
}

/*
 * Has the upload that a close or fsync waits for ended without saving the file, because the file or a replica changed?
 * Then request another. None would begin by itself before the file's last close, and that close may be the call that is
 * waiting.
 */
static bool needs_another_upload(const struct writeback_item *t)
{
    return !t->row.step && !t->row.error && !(t->inode.writeback_flags & MARK_URGENT) &&
           (writeback_is_unsaved(t) || t->inode.writeback_flags & MARK_SPILLS);
}

/*
 * Has the caller nothing to wait for? An unpublished or removed file has nothing to save, and its object may stay until
 * the file that took its name is closed. Only with --rw does a removal wait for the store.
 */
static bool needs_no_wait(const struct run *u, const struct meta_inode *i)
{
    const bool closes = u->q->message.writeback_wait.handle;
    return i->flags & INODE_STAGED || (!i->nlink && (closes || !is_cached(u, i->attachment)));
}

/*
 * Frees the upload of a silent worker for another worker (rule 4 of rw_rules.c). Workers first get a moment to find a
 * new leader.
 */
static bool take_over(struct writeback_item *t)
{
    const struct run *u = t->u;
    if (writeback_silence_ns(t) < DEAD_NS || u->q->as_of_ns < u->m->replays.since_ns + DEAD_NS ||
        !is_cached(u, t->inode.attachment) || t->row.step != WRITEBACK_UPLOAD || t->row.intent ||
        !writeback_upload_is_current(t))
        return false;
    t->row.late_until_ns = t->inode.writeback_due_ns + writeback_fence_ns(t);
    t->row.running = false;
    t->row.task_id = 0;
    return true;
}

/* Has the store the item's content and attributes at its path, so that only clean-up is left? */
static bool is_in_store(const struct writeback_item *t)
{
    return !t->row.step && !t->row.obsolete_key.n && !t->row.intent && !writeback_is_unsaved(t) &&
           text_equal(t->at.key, t->path) && !(t->inode.writeback_flags & (MARK_ATTRIBUTES | MARK_EMPTIED));
}

/*
 * Pauses the caller's writes if it is the file's only writer. That saves time: the caller gives up its grants while
 * this request is committed, and not only once a worker polls for the upload.
 */
static void pause_sole_writer(const struct writeback_item *t)
{
    struct run *u = t->u;
    if (!u->dry && !t->row.step && writeback_is_unsaved(t) && is_cached(u, t->inode.attachment) &&
        !handle_shared(&u->m->sessions, t->inode.id, u->q->caller.session) &&
        writeback_writers_read(t) == WRITERS_ACTIVE)
        pause_begin(u, t->inode.id, PAUSE_UPLOAD);
}

static int note_conflict_reported(struct writeback_item *t)
{
    if (t->u->dry || t->row.error != CV_SYNC_CONFLICT || !is_cached(t->u, t->inode.attachment) ||
        t->inode.writeback_flags & MARK_CONFLICT_REPORTED)
        return 0;
    int r = writeback_item_reserve(t->u, 0);
    if (r < 0)
        return r;
    if (fresh_at(&t->u->m->conflicts, t->inode.id) < t->inode.writeback_since_ns)
        fresh_note(&t->u->m->conflicts, t->inode.id, t->u->now_ns);
    t->inode.writeback_flags |= MARK_CONFLICT_REPORTED;
    writeback_item_put(t, t->inode.writeback_due_ns, false);
    return 0;
}

int op_writeback_wait(struct run *u)
{
    const struct msg_writeback_wait *msg = &u->q->message.writeback_wait;
    struct msg_writeback_wait_response *a = &u->q->response.writeback_wait;
    struct writeback_item t;
    int r = read_inode(u, msg->inode, &t.inode);
    a->done = r == -ENOENT;
    if (r < 0)
        return a->done ? 0 : r;
    if (!writeback_is_on(u, t.inode.attachment))
        return -ENODATA;
    const struct meta_writeback_counters counters = writeback_counters(u, t.inode.attachment);
    u->q->hold_ms = 0;
    a->progress = counters.uploaded + counters.copied + counters.deleted + counters.sent_bytes;
    a->hurried_ns = msg->flags & WRITEBACK_HURRY ? u->now_ns : msg->hurried_ns;
    a->done = !writeback_is_lacking(&t.inode) || needs_no_wait(u, &t.inode) ||
              (msg->hurried_ns && t.inode.writeback_since_ns > msg->hurried_ns);
    /* With --rw, take a saved and closed file out of the queue at once. While it is queued, it hides what other
     * programs write to its key. */
    const bool leaves = msg->flags & WRITEBACK_HURRY && t.inode.writeback_flags & MARK_SAVED && t.inode.nlink &&
                        is_cached(u, t.inode.attachment) && !writeback_has_writers(u, &t.inode);
    if (a->done && !leaves)
        return 0;
    r = writeback_item_read(&t, u, msg->inode);
    if (r < 0 || leaves)
        return r < 0 ? r : hurry(&t, 0);
    a->done = (t.row.late_until_ns || t.row.error == ENODATA) && is_in_store(&t);
    if (a->done)
        return 0;
    struct registry_row *k = registry_find(&u->m->attachments, t.inode.attachment);
    if (msg->flags & WRITEBACK_PATIENT && !u->dry)
        k->awaited_ns = u->now_ns;
    a->progress += t.row.done_bytes + k->hint_ns;
    bool paused = writeback_paused(u, &counters);
    if (!t.row.step && writeback_is_rewritten(&t))
        a->progress += t.inode.change;
    if (writeback_is_fenced(&t) || (!t.row.running && writeback_writers_read(&t) == WRITERS_SILENT))
        /* Report progress, so that the caller does not time out. The wait for a fence or for a silent writer ends by
         * itself. */
        a->progress += u->now_ns / WRITEBACK_MS;
    bool first = msg->flags & WRITEBACK_HURRY;
    bool as_it_is = (first || !paused) && writeback_ends_rewrite(&t, msg);
    if (as_it_is)
        t.inode.writeback_flags &= ~(uint32_t)MARK_TRUNCATED;
    if (as_it_is && !writeback_is_abandoned(u, &t.inode))
        writeback_finalize(u, &t.inode, FINALIZER_HURRY, msg->handle);
    if (as_it_is && !paused)
        pause_sole_writer(&t);
    if (first || as_it_is || (!paused && (needs_another_upload(&t) || take_over(&t))))
        return hurry(&t, MARK_URGENT);
    a->error = paused ? CV_SYNC_PAUSED : t.row.error;
    u->q->hold_ms = a->error ? 0 : META_HOLD_MS;
    r = t.row.error && t.row.message.n && writeback_is_callers(&t)
            ? buf_append(&u->q->data, t.row.message.p, t.row.message.n)
            : 0;
    a->message = key_of(u->q->data.p, (uint32_t)u->q->data.n);
    return r == 0 && msg->flags & WRITEBACK_REPORTS && !paused ? note_conflict_reported(&t) : r;
}

static enum writeback_state state_of(const struct writeback_item *t, bool open)
{
    if (t->row.error)
        return WRITEBACK_BLOCKED;
    if (t->row.running && !(open && writeback_is_early(&t->row)))
        return WRITEBACK_ACTIVE;
    return open ? WRITEBACK_OPEN : WRITEBACK_WAITING;
}

struct text writeback_key_to_show(const struct writeback_item *t)
{
    const struct text keys[] = {t->wanted, t->at.key, t->row.obsolete_key, t->row.key};
    for (size_t n = 0; n < array_size(keys); n++)
        if (keys[n].n)
            return keys[n];
    return t->inode.writeback_name;
}

struct rec_writeback_entry writeback_item_shown(const struct writeback_item *t, bool open)
{
    return (struct rec_writeback_entry){
        .inode = t->inode.id,
        .key = t->path.n ? t->path : writeback_key_to_show(t),
        .message = t->row.message,
        .upload_id = t->row.upload_id,
        .state = state_of(t, open),
        .removed = !writeback_content_is_wanted(t) && !t->row.intent,
        .bytes = t->inode.writeback_bytes,
        .done_bytes = min(t->row.done_bytes, t->inode.writeback_bytes),
        .since_ns = t->inode.writeback_since_ns,
        .due_ns = t->inode.writeback_due_ns,
        .attempts = t->row.attempts,
        .error = t->row.error,
        .worker = t->row.worker,
        .parts = t->row.parts,
        .parts_done = t->row.parts_done,
    };
}

static int retry(struct run *u, const struct msg_writeback_control *msg)
{
    struct writeback_item t;
    int r = writeback_item_read(&t, u, msg->inode);
    if (r < 0)
        return r == -ENOENT ? 0 : r;
    if (!writeback_is_callers(&t))
        return -EPERM;
    if (msg->command == WRITEBACK_RETRY_OVERWRITE && t.row.error == CV_WRITE_FAILED)
        writeback_finalize(u, &t.inode, FINALIZER_USER, 0);
    if (msg->command == WRITEBACK_RETRY_OVERWRITE && t.row.error == ENODATA && t.row.in_ledger)
        t.inode.ledger_flags |= LEDGER_XATTRS_STAY;
    return hurry(&t, msg->command == WRITEBACK_RETRY_OVERWRITE && t.row.conflict ? MARK_OVERWRITE : 0);
}

/* Handles cv sync flush --open for one file. */
static int save_open(struct run *u, const struct msg_writeback_control *msg)
{
    struct writeback_item t;
    int r = is_root(&u->q->caller) ? writeback_item_read(&t, u, msg->inode) : -EPERM;
    if (r < 0 || t.inode.attachment != msg->attachment || !writeback_is_lacking(&t.inode))
        return r == -ENOENT ? 0 : r;
    t.inode.writeback_flags &= ~(uint32_t)MARK_TRUNCATED;
    return hurry(&t, MARK_URGENT);
}

/* Records the start of a flush in a ledger (G3 of docs/internals/ledger.md). */
static void begin_flush(const struct run *u, bool whole, struct meta_writeback_counters *counters)
{
    if (!counters->generation) /* an attachment with --rw has no ledger, so its generation number is 0 */
        return;
    counters->flush_ns = u->now_ns;
    counters->whole_ns = whole ? u->now_ns : counters->whole_ns;
    if (counters->entries || counters->unrecorded)
        counters->cutoff_wanted_ns = counters->cutoff_wanted_ns ?: u->now_ns;
}

int writeback_control(struct run *u)
{
    const struct msg_writeback_control *msg = &u->q->message.writeback_control;
    struct meta_writeback_counters counters = writeback_counters(u, msg->attachment);
    if (!writeback_is_on(u, msg->attachment))
        return -ENOENT;
    if (msg->command == WRITEBACK_SAVE_OPEN && msg->inode)
        return save_open(u, msg);
    const bool flushes = msg->command == WRITEBACK_FLUSH || msg->command == WRITEBACK_FLUSH_PART;
    switch (msg->command) {
    case WRITEBACK_RETRY:
    case WRITEBACK_RETRY_OVERWRITE: return retry(u, msg);
    case WRITEBACK_PAUSE: counters.paused = true; break;
    case WRITEBACK_RESUME: counters.paused = false, counters.incarnation = u->m->incarnation; break;
    case WRITEBACK_SAVE_OPEN: counters.save_open_ns = u->now_ns; break;
    case WRITEBACK_FLUSH:
    case WRITEBACK_FLUSH_PART: begin_flush(u, msg->command == WRITEBACK_FLUSH, &counters); break;
    default: return -EINVAL;
    }
    int r = !is_root(&u->q->caller) && !flushes ? -EPERM : u->dry ? 0 : put_reserve(u, 1, META_COUNTERS_MAX);
    if (r < 0 || u->dry)
        return r;
    writeback_counters_put(u, msg->attachment, &counters);
    put_op(u, REDO_writeback, 0, 0, true);
    return 0;
}
