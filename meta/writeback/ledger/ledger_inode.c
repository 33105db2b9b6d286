/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Chooses the next action for one queued inode in mode fs. An unfinished step comes first, then an upload that frees a
 * full cache, then the inode's writes in the ledger. After those the inode can leave the queue.
 */
#include "base/bound.h"
#include "meta/lease/meta_delegation.h"
#include "meta/lease/meta_pause.h"
#include "meta/step/meta_step.h"
#include "meta/step/meta_trash.h"
#include "meta/writeback/ledger/ledger_rows.h"
#include "meta/writeback/writeback_overwrite.h"
#include "meta/writeback/writeback_xattr.h"

#define GIVE_BACK_NS (50 * WRITEBACK_MS) /* between checks of an inode that is still delegated to a mount */

static int revisit_at(struct ledger *l, struct writeback_item *t, uint64_t due_ns)
{
    ledger_item_put(l, t, due_ns);
    return ledger_commit(l);
}

/* --- steps ------------------------------------------------------------------------------------------------------- */

static int check_step(struct ledger *l, struct writeback_item *t)
{
    return ledger_give_step(l, t, (struct ledger_step){.checks = true});
}

/* Should the unfinished step be continued? An upload continues even if an append has replaced its entry, because the
 * parts that it has sent are still of use. */
static bool step_is_wanted(const struct writeback_item *t, const struct ledger_entry *e)
{
    const struct meta_writeback_row *row = &t->row;
    if (row->step_is_done || writeback_is_early(row))
        return false;
    if (!row->step_entry)
        return row->step == WRITEBACK_UPLOAD && writeback_is_staging_key(row->key) && row->step_size &&
               writeback_content_is_wanted(t) && writeback_upload_is_current(t);
    if (!e || !text_equal(e->row.key, row->key) || (row->step_overwrites && !writeback_upload_is_intact(t)))
        return false;
    if (row->step == WRITEBACK_COPY && t->inode.writeback_flags & MARK_OVERWRITE)
        return false;
    return e->id.number == row->step_entry || (row->upload_id.n && row->step_overwrites && e->row.kind != KIND_MARKER);
}

/* Repeats an unfinished step, or checks whether it took effect. No other request may use the step's key until its
 * outcome is known (rule K2). */
static int continue_step(struct ledger *l, struct writeback_item *t, struct ledger_entry *e)
{
    if (t->row.running) { /* the worker's lease is over */
        writeback_count(l->u, BRANCH_ledger_fence);
        t->row.running = false;
        t->row.fence_until_ns = l->u->now_ns + ledger_fence_ns(l);
    }
    if (l->u->now_ns < t->row.fence_until_ns)
        return revisit_at(l, t, t->row.fence_until_ns);
    t->row.step_checked = false;
    e = t->row.step_entry ? e : NULL;
    return step_is_wanted(t, e) ? ledger_try_step(l, t, e, (struct ledger_step){.entry = e}) : check_step(l, t);
}

/* Must the unfinished file be uploaded to free a full cache (writeback_space.c)? */
static bool must_spill(const struct ledger *l, const struct writeback_item *t)
{
    const struct meta_inode *i = &t->inode;
    const bool is_closed_draft = i->flags & INODE_STAGED && i->nlink && i->flags & INODE_HAS_EXTENTS;
    return i->writeback_flags & MARK_FULL && writeback_is_unsaved(t) && writeback_content_is_wanted(t) &&
           (writeback_has_writers(l->u, i) || is_closed_draft || writeback_is_stranded(l->u, i));
}

/*
 * May a request for another file still change the key, such as the deletion of a removed file? In S3, a request between
 * the start and the end of a multipart upload can overrule that upload, whose completion may even seem to succeed. Once
 * the file has the name, such a request can come only from an older change: one in the inbox, or a renamed directory.
 */
static bool key_is_unsettled(struct ledger *l, const struct writeback_item *t)
{
    struct ledger_key k;
    struct ledger_entry rename;
    if (t->inode.writeback_since_ns >= l->horizon_ns ||
        ledger_find_above(l, NULL, KINDS_RENAME, ledger_path_above(t->path), &rename))
        return true;
    return ledger_key_peek(l, t->path, false, &k) &&
           (k.row.first_entry || k.row.writer || l->u->now_ns < k.row.fence_until_ns);
}

/* Begins or continues the upload of a file that is still being written (writeback_early.c). */
static int advance_early_upload(struct ledger *l, struct writeback_item *t)
{
    const uint64_t now = l->u->now_ns;
    const bool has_slot = writeback_offer_takes_early(l->offer);
    if (has_slot && t->row.step && writeback_early_has_grown(t))
        return ledger_give_step(l, t, (struct ledger_step){.early = true});
    const bool in_place = t->path.n && (!t->at.key.n || text_equal(t->at.key, t->path));
    int r = has_slot && in_place && !t->row.step && !t->row.attempts ? writeback_early_may_begin(t) : 0;
    if (r < 0)
        return r;
    if (r && !key_is_unsettled(l, t))
        return ledger_try_step(l, t, NULL, (struct ledger_step){WRITEBACK_UPLOAD, t->path, .early = true});
    const bool is_growing = (t->row.step || r) && (int64_t)(now - 2 * WRITEBACK_DELAY_NS) < t->inode.ctime_ns;
    return revisit_at(l, t, now + (is_growing ? WRITEBACK_EARLY_NS : WRITEBACK_DELAY_NS));
}

/* --- without entries --------------------------------------------------------------------------------------------- */

static int record_again(struct ledger *l, struct writeback_item *t)
{
    writeback_inbox_add(l->u, &t->inode, true);
    return revisit_at(l, t, l->u->now_ns);
}

static int await_finalization(struct ledger *l, struct writeback_item *t)
{
    struct meta_inode *i = &t->inode;
    if (ledger_may_finalize(l, t)) {
        writeback_finalize_now(l->u, i);
        return record_again(l, t);
    }
    if (writeback_is_abandoned(l->u, i) || (i->writeback_flags & MARK_FAILED && !writeback_waits_for_close(t)))
        /* The content is incomplete, since its writer has gone or a write() has failed. So it is not uploaded (rules S2
         * and S3 of writeback_finalize.c). */
        return t->row.step ? check_step(l, t) : ledger_block(l, t, CV_WRITE_FAILED);
    if (!l->u->dry && writeback_is_overdue(t))
        writeback_await_rewrite(t);
    return advance_early_upload(l, t);
}

/* Marks the inode as saved, but keeps it in the queue for a later visit. */
static int keep_queued_as_saved(struct ledger *l, struct writeback_item *t)
{
    struct meta_inode *i = &t->inode;
    writeback_count(l->u, BRANCH_ledger_saved);
    l->news = !(i->writeback_flags & MARK_SAVED);
    i->writeback_flags = i->nlink ? MARK_SAVED : i->writeback_flags | MARK_SAVED;
    i->writeback_moved_ns = 0;
    return revisit_at(l, t, l->u->now_ns + WRITEBACK_DELAY_NS);
}

/* Turns the uploaded file's written blocks into ordinary cached data. The polling worker is notified, and keeps the
 * blocks. */
static int make_clean(struct ledger *l, struct writeback_item *t, uint64_t due_ns)
{
    struct buf blocks cleanup(buf_fini) = {};
    int r = writeback_offer_is_anothers(l->offer, t);
    if (r != 0)
        return r < 0 ? r : LEDGER_PASSED;
    writeback_count(l->u, due_ns ? BRANCH_ledger_clean : BRANCH_ledger_finish);
    const int n = writeback_clean_read(t, &blocks);
    if (ledger_ok(l, n) && ledger_reserve(l, (uint32_t)n, 16ull * (uint32_t)n))
        writeback_offer_clean(l->offer, t, &blocks, (uint32_t)n);
    l->news = true;
    return revisit_at(l, t, due_ns);
}

static bool may_be_written(struct ledger *l, struct writeback_item *t)
{
    const int r = writeback_may_be_written(t);
    return ledger_ok(l, r) && r;
}

bool ledger_misses_xattrs(struct ledger *l, const struct meta_inode *i)
{
    const int r = i->ledger_flags & LEDGER_XATTRS_STAY ? 0 : writeback_xattr_any_missed(l->u, i);
    return ledger_ok(l, r) && r;
}

static int finish_named(struct ledger *l, struct writeback_item *t, bool has_successor)
{
    const struct meta_inode *i = &t->inode;
    if (writeback_is_whiteout(i))
        return ledger_block(l, t, EOPNOTSUPP);
    if (i->writeback_flags & MARK_TOO_DEEP && !text_equal(t->at.key, t->row.known_key))
        return ledger_block(l, t, ENAMETOOLONG);
    if (writeback_is_unsaved(t) || !text_equal(t->at.key, t->row.known_key) ||
        i->writeback_flags & (MARK_ATTRIBUTES | MARK_EMPTIED))
        return record_again(l, t);
    const bool stays = has_successor || (i->flags & INODE_DIRTY && may_be_written(l, t));
    if (!ledger_misses_xattrs(l, i))
        return stays ? keep_queued_as_saved(l, t) : make_clean(l, t, 0);
    return !stays && i->flags & INODE_DIRTY ? make_clean(l, t, l->u->now_ns) : ledger_block(l, t, ENODATA);
}

/*
 * Takes a removed inode out of the queue. The entry that deletes its key first copies the object to a staging key if it
 * has readers (rule K3). In that case the purge of the inode queues it again.
 */
static int finish_removed(struct ledger *l, struct writeback_item *t, bool has_successor)
{
    struct run *u = l->u;
    const struct meta_inode *i = &t->inode;
    const bool is_draft = writeback_is_draft(u, i), is_open = handle_any(&u->m->sessions, i->id);
    const bool has_spilled = is_draft && i->nlink && i->writeback_flags & MARK_SPILLS && !writeback_is_unsaved(t);
    if (has_successor && !writeback_original_of(t).key.n)
        return l->error ?: writeback_leave_chain(u, i->id, !u->dry) ?: LEDGER_PASSED;
    /* Stay queued while the file that overwrote this one has yet to inherit its headers, or while this file's copy for
     * the trash still needs new headers. Only the writeback row records that, and leaving the queue deletes it. */
    if (has_successor || (i->trashed_ns && t->row.headers && t->at.key.n && !writeback_is_staging_key(t->at.key)))
        return keep_queued_as_saved(l, t);
    if (has_spilled && (i->flags & (INODE_DIRTY | INODE_HAS_INLINE)) == INODE_DIRTY)
        return may_be_written(l, t) ? revisit_at(l, t, u->now_ns + WRITEBACK_DELAY_NS) : make_clean(l, t, u->now_ns);
    if (i->writeback_flags & (MARK_SPILLS | MARK_FAILED) && !i->trashed_ns &&
        ((is_draft && is_open) || may_be_open_unreported(u->m, i->id))) /* the unpublished file may still get a name */
        return revisit_at(l, t, u->now_ns + WRITEBACK_DELAY_NS);
    if (writeback_is_staging_key(t->at.key) && !writeback_may_be_read(u, i))
        ledger_forget_object(l, t);
    l->news = true;
    /* Request no purge of an open file: that would fail, and pause all purges for a second. The file's last close
     * requests the purge. */
    if (ledger_reserve(l, 0, 0) && !i->nlink && (i->trashed_ns || !is_open))
        purge_wanted(u->m, i->id);
    return revisit_at(l, t, 0);
}

/*
 * Handles a failed copy of an object to a staging key. This wakes the entry that is to replace or delete the object,
 * which tries the copy again. An archived object cannot be copied, so its file is deleted from the trash instead.
 */
static int retry_staging(struct ledger *l, struct writeback_item *t)
{
    struct meta_inode *i = &t->inode;
    const bool leaves_trash = t->row.error == CV_ARCHIVED && i->trashed_ns && !(i->flags & INODE_DIRTY);
    struct ledger_key *k = ledger_item_key(l, t, t->at.key);
    const struct ledger_entry *e = ledger_entry(l, ledger_key_first(k));
    const bool is_needed = e && !(ledger_is(e, KINDS_WRITE) && e->id.inode == i->id);
    ledger_key_wake(l, k);
    t->row.staging_failed = false;
    if (!is_needed || leaves_trash)
        writeback_item_forget_errors(t);
    if (leaves_trash && ledger_reserve(l, TRASH_ROWS + DROP_LINK_ROWS, TRASH_BYTES + PUT_INODE_BYTES)) {
        trash_take_out(l->u, i, true);
        put_orphan(l->u, i, handle_any(&l->u->m->sessions, i->id));
    }
    return revisit_at(l, t, l->u->now_ns + (is_needed ? WRITEBACK_DELAY_NS : 0));
}

static int finish(struct ledger *l, struct writeback_item *t)
{
    const struct meta_inode *i = &t->inode;
    const bool named = i->nlink && !(i->flags & INODE_STAGED);
    struct writeback_successor next;
    if (named && i->ledger_flags & LEDGER_UNFINALIZED)
        return await_finalization(l, t);
    if (t->row.step)
        return check_step(l, t);
    if (i->writeback_flags & MARK_SPREADING || (named && i->ledger_flags & LEDGER_TEMP_PREFIX))
        return revisit_at(l, t, ledger_recheck_ns(l, i->writeback_since_ns));
    writeback_item_forget_errors(t);
    ledger_ok(l, writeback_successor_read(l->u, i->id, t->row.successor, &next));
    return named ? finish_named(l, t, next.id) : finish_removed(l, t, next.id);
}

/* --- the visit --------------------------------------------------------------------------------------------------- */

/* Returns when to check a delegated inode again, or 0 if it is not delegated. The mount may keep the delegation for a
 * second, unless this is a large file that can begin its upload. */
static uint64_t delegated_until(struct ledger *l, const struct writeback_item *t)
{
    const struct meta_inode *i = &t->inode;
    const uint64_t now = l->u->now_ns, until_ns = i->writeback_since_ns + WRITEBACK_DELAY_NS;
    if (now < until_ns && delegation_may_exist(l->u, i) && !(i->writeback_flags & (MARK_URGENT | MARK_FULL)) &&
        !writeback_early_is_suited(l->u, i))
        return until_ns;
    int r = delegation_check(l->u, i);
    return r == -CV_OWNED || !ledger_ok(l, r) ? max(now + GIVE_BACK_NS, ledger_recheck_ns(l, until_ns)) : 0;
}

int ledger_advance_inode(struct ledger *l, uint64_t inode)
{
    struct writeback_item *t = ledger_item(l, inode);
    if (!t || !t->inode.writeback_due_ns || t->inode.writeback_due_ns > l->u->now_ns)
        return l->error; /* another visit has dealt with the inode */
    struct ledger_entry *e = ledger_item_entry(l, t);
    const struct meta_writeback_row *row = &t->row;
    const uint64_t delegated_ns = row->step ? 0 : delegated_until(l, t);
    if (delegated_ns)
        return revisit_at(l, t, delegated_ns);
    /* Clear the error. This visit sets it again if its cause remains. */
    if (row->error && (row->error == CV_WRITE_FAILED || !row->attempts))
        writeback_item_forget_errors(t);
    if (t->inode.unrecorded_ns && t->inode.unrecorded_ns < l->horizon_ns && !row->running && !l->u->dry) {
        t->inode.unrecorded_ns = 0; /* the inode was dropped from the inbox because of a damaged row, so add it again */
        writeback_inbox_add(l->u, &t->inode, false);
    }
    if (t->inode.unrecorded_ns && !row->running)
        return revisit_at(l, t, l->u->now_ns + WRITEBACK_DELAY_NS);
    if (row->step && (!writeback_is_early(row) || row->running || row->error || writeback_early_is_wasted(t)))
        return continue_step(l, t, e);
    if (row->staging_failed && t->at.key.n)
        return retry_staging(l, t);
    if (must_spill(l, t))
        return ledger_try_step(l, t, NULL,
                               (struct ledger_step){WRITEBACK_UPLOAD, writeback_item_staging(t),
                                                    .version_ns = LEDGER_NEVER_FINALIZED, .size = t->inode.size});
    if (writeback_has_spilled_all(t) && !may_be_written(l, t))
        return make_clean(l, t, l->u->now_ns);
    return e ? ledger_advance_write(l, t, e) : finish(l, t);
}
