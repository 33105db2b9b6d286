/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Chooses the next request to the store for one inode of an attachment with --rw. Files need no order among them, since
 * callers wait for the store, and intents lock the names (writeback_first.c). The rules:
 *
 *      1. A step ends, and its outcome is committed, before the inode's next one begins. If the outcome is unknown, a
 *         worker checks the store for it.
 *      2. Only an obsolete object is deleted. An object is obsolete when its content is elsewhere, or when nobody can
 *         read it any more.
 *      3. A step writes only a key that the inode owns or that nobody has reserved. An inode whose key another one
 *         needs moves to its staging key.
 *      4. After a silent worker or an attempt with an unknown outcome, nothing else happens to the inode's keys until
 *         `fence` is over. If a close waits, the same upload is repeated during the fence: whichever request comes
 *         second finds the key changed.
 *      5. An inode with an intent is planned as if its name had already changed. Despite rule 2, that may delete or
 *         overwrite an object that is still in use. So an open file first gets a copy under a staging key, and nobody
 *         opens a file whose deletion has begun.
 *      6. A write waits until the store has the private directories above it, with their rights.
 */
#include "meta/writeback/rw/rw_plan.h"

#define EARLY_BLOCKERS_MAX 32 /* no early upload begins while this many large uploads are running */

static int plan_action(struct rw_plan *p, enum rw_action action)
{
    p->action = action;
    return 0;
}

static int plan_step(struct rw_plan *p, enum writeback_step step, struct text key)
{
    p->step = (uint8_t)step;
    p->key = key;
    return plan_action(p, RW_BEGIN);
}

/*
 * Plans a wait for an inode that cannot take its wanted key yet. If the inode is in another one's way, it first moves
 * to its staging key.
 */
static int plan_wait(struct writeback_item *t, struct rw_plan *p, enum rw_action waiting)
{
    const bool is_in_the_way = t->inode.writeback_flags & MARK_IN_THE_WAY && !S_ISDIR(t->inode.mode);
    if (!is_in_the_way || !t->at.key.n || text_equal(t->at.key, t->wanted) || writeback_is_staged(t) ||
        t->row.obsolete_key.n)
        return plan_action(p, waiting);
    return plan_step(p, S_ISLNK(t->inode.mode) ? WRITEBACK_UPLOAD : WRITEBACK_COPY, writeback_item_staging(t));
}

/* Does the store lack this private directory, or its rights (rule 6)? */
static bool guard_lags(const struct writeback_item *t)
{
    return writeback_is_private(&t->inode) && t->wanted.n &&
           (!text_equal(t->at.key, t->wanted) || writeback_has_new_rights(t->u, &t->inode));
}

/* --- old keys --- */

/*
 * Plans the deletion of a key. A directory's old key is deleted after the keys below it. It does not wait for them if
 * they are blocked by an error, or are themselves waiting for this directory's next step.
 */
static int plan_deletion(struct writeback_item *t, struct rw_plan *p, struct text key)
{
    const struct meta_inode *i = &t->inode;
    struct meta_inode first;
    const bool waits = S_ISDIR(i->mode) && !guard_lags(t) && !(i->writeback_flags & MARK_IN_THE_WAY) &&
                       t->u->now_ns < i->writeback_moved_ns + WRITEBACK_EMPTYING_NS;
    int r = waits ? writeback_any_below(t->u, i->attachment, KEYSPACE_BELOW, key, &first.id) : 0;
    if (r > 0 && (r = read_inode(t->u, first.id, &first)) == 0 && !(first.writeback_flags & MARK_BLOCKED))
        return plan_action(p, RW_WAIT);
    return r < 0 && r != -ENOENT ? r : plan_step(p, WRITEBACK_DELETE, key);
}

/*
 * Reads the unsaved file that has taken the removed item's name, and returns 1 if there is one. That file will
 * overwrite the object, so no deletion is needed and the key is never missing.
 */
static int read_next_file(const struct writeback_item *t, struct meta_inode *ret)
{
    struct meta_dentry d;
    if (S_ISDIR(t->inode.mode) || writeback_is_staging_key(t->at.key))
        return 0;
    int r = read_inode(t->u, t->inode.parent, ret);
    if (r == 0 && (r = read_name(t->u, ret->id, t->inode.writeback_name, &d)) == 0)
        r = read_inode(t->u, d.child, ret);
    return r == 0 ? !S_ISDIR(ret->mode) && writeback_is_lacking(ret) : r == -ENOENT ? 0 : r;
}

static int plan_removed(struct writeback_item *t, struct rw_plan *p)
{
    if (!t->at.key.n)
        return plan_action(p, RW_FINISH);
    if (writeback_is_read(t->u, &t->inode))
        return plan_wait(t, p, RW_KEEP);
    /* The file may be open without the leader knowing it, so its object stays. If the object is at a staging key, the
     * inode can leave the queue, since its purge queues it again. */
    if (t->inode.base_bytes && writeback_handles_unknown(t))
        return plan_wait(t, p, writeback_is_staged(t) ? RW_KEEP : RW_WAIT);
    int r = read_next_file(t, &(struct meta_inode){});
    return r < 0 ? r : r ? plan_action(p, RW_WAIT) : plan_deletion(t, p, t->at.key);
}

/* Plans for an inode without a name. An unpublished file may be uploaded to free the cache, and stays queued while it
 * may still get a name. */
static int plan_unnamed(struct writeback_item *t, struct rw_plan *p)
{
    const struct meta_inode *i = &t->inode;
    const uint32_t marks = i->writeback_flags;
    const bool is_draft = writeback_is_draft(t->u, i);
    const bool began = marks & MARK_SPILLS && is_draft && (!t->at.key.n || writeback_is_staged(t));
    const bool spills = began && writeback_has_writers(t->u, i);
    const bool is_closed = began && !spills && i->nlink && i->flags & INODE_HAS_EXTENTS;
    if ((spills || is_closed) && marks & MARK_FULL && writeback_is_unsaved(t))
        return plan_step(p, WRITEBACK_UPLOAD, writeback_item_staging(t));
    if (is_closed && !writeback_is_unsaved(t) && (i->flags & (INODE_DIRTY | INODE_HAS_INLINE)) == INODE_DIRTY) {
        int written = writeback_may_be_written(t);
        return written < 0 ? written : plan_action(p, written ? RW_WAIT : RW_CLEAN);
    }
    const bool keeps_mark = spills || (marks & MARK_FAILED && (marks & MARK_SAVED || is_draft));
    if (!keeps_mark || !(writeback_handles_unknown(t) || handle_any(&t->u->m->sessions, i->id)))
        return plan_removed(t, p);
    p->due_ns = t->u->now_ns + WRITEBACK_DELAY_NS;
    return plan_action(p, RW_WAIT);
}

/*
 * May the obsolete object be deleted (rule 2)? It stays if the file is incomplete and will not be uploaded, since it is
 * then the last whole version that the store has.
 */
static bool has_stale_obsolete(struct writeback_item *t)
{
    const uint32_t marks = t->inode.writeback_flags;
    if (!t->row.obsolete_key.n || text_equal(t->row.obsolete_key, t->wanted))
        return false;
    const bool refused = writeback_is_incomplete(t->u, &t->inode) && (marks & MARK_SPILLS || writeback_is_unsaved(t));
    return !refused || !writeback_has_name(&t->inode) || writeback_is_leaving(t) || !writeback_is_staged(t) ||
           marks & MARK_IN_THE_WAY;
}

/* --- the wanted key --- */

/* Does another inode need the wanted key (rule 3)? Returns 1 or 0. */
static int key_is_taken(const struct writeback_item *t, struct rw_plan *p)
{
    const struct meta_inode *h = &p->holder;
    const bool directory = S_ISDIR(t->inode.mode);
    uint64_t holder;
    int r = writeback_target_read(t->u, t->inode.attachment, t->wanted, &holder);
    if (r < 0 || (holder && holder != t->inode.id))
        return r < 0 ? r : 1;
    r = writeback_number_read(t->u, t->inode.attachment, KEYSPACE_CLAIM, writeback_claim_place(t->wanted, directory),
                              &holder);
    if (r < 0 || !holder || holder == t->inode.id)
        return r;
    r = read_inode(t->u, holder, &p->holder) ?: writeback_expects_late_request(t->u, h);
    if (r != 0)
        return r == -ENOENT ? 0 : r;
    const bool needed =
        directory ? h->writeback_flags & MARK_TOO_DEEP : writeback_has_name(h) || writeback_may_be_read(t->u, h);
    p->inherit = !needed && !(h->writeback_flags & (MARK_INTENT | MARK_BUSY)) &&
                 text_equal(writeback_object_of(h).key, t->wanted);
    return !p->inherit;
}

/*
 * Must the write wait for a private directory above it (rule 6)? A change with an intent has waited before it began.
 * Returns 1 or 0.
 */
static int lacks_guard(const struct writeback_item *t, struct rw_plan *p)
{
    struct writeback_item above;
    const uint32_t mark = texts_mark(t->u);
    for (uint64_t guard = t->row.intent ? 0 : t->guard; guard; guard = above.row.intent ? 0 : above.guard) {
        int r = writeback_item_read(&above, t->u, guard);
        if (r < 0)
            return r;
        const bool lags = guard_lags(&above);
        texts_release(t->u, mark);
        p->error = lags && above.row.error ? CV_UFS_FAILED : 0;
        if (lags)
            return 1;
    }
    return 0;
}

static int plan_write(struct writeback_item *t, struct rw_plan *p)
{
    const struct meta_inode *i = &t->inode;
    const bool owns_key = text_equal(t->at.key, t->wanted) || t->row.obsolete_key.n || t->row.partner;
    int r = lacks_guard(t, p) ?: owns_key ? 0 : key_is_taken(t, p);
    if (r != 0)
        return r < 0 ? r : plan_wait(t, p, p->error ? RW_BLOCK : RW_WAIT);
    if (t->row.source_key.n)
        return plan_step(p, WRITEBACK_COPY, t->wanted);
    const bool is_carried =
        t->at.key.n && !text_equal(t->at.key, t->wanted) && !writeback_is_staged(t) && !t->row.intent;
    /* Copy the old object: while the file is being rewritten, that is its last whole version. */
    if (is_carried && writeback_is_rewritten(t))
        return plan_step(p, WRITEBACK_COPY, t->wanted);
    const bool at_hand = !i->base_bytes && (!(i->flags & INODE_HAS_EXTENTS) || t->row.error == CV_ARCHIVED);
    const bool uploads = writeback_is_unsaved(t) || at_hand || i->writeback_flags & MARK_OVERWRITE;
    return plan_step(p, uploads ? WRITEBACK_UPLOAD : WRITEBACK_COPY, t->wanted);
}

static int plan_named(struct writeback_item *t, struct rw_plan *p)
{
    const struct meta_inode *i = &t->inode;
    const bool placed = text_equal(t->at.key, t->wanted), unsaved = writeback_is_unsaved(t);
    if (!t->wanted.n || (i->writeback_flags & MARK_TOO_DEEP && !placed)) {
        p->error = ENAMETOOLONG;
        return plan_action(p, RW_BLOCK);
    }
    if (placed && !unsaved && !(i->writeback_flags & (MARK_ATTRIBUTES | MARK_EMPTIED))) {
        int r = i->flags & INODE_DIRTY ? writeback_may_be_written(t) : 0;
        return r < 0 ? r : plan_action(p, r ? RW_SAVED : RW_FINISH);
    }
    const int written = writeback_has_spilled_all(t) ? writeback_may_be_written(t) : 1;
    if (written <= 0)
        return written ?: plan_action(p, RW_CLEAN);
    const bool full =
        unsaved && i->writeback_flags & MARK_FULL && (writeback_has_writers(t->u, i) || writeback_is_stranded(t->u, i));
    if (full && writeback_may_stage(t))
        return plan_step(p, WRITEBACK_UPLOAD, writeback_item_staging(t));
    /* An object that was uploaded to free a full cache has only the beginning of the file. */
    const bool spilled = i->writeback_flags & MARK_SPILLS && writeback_is_staged(t);
    const bool awaited = t->row.intent || (t->at.key.n && !placed && (!spilled || t->below_intent));
    if ((unsaved || spilled) && !awaited && !full && !p->early && writeback_waits_for_close(t)) {
        p->due_ns = t->u->now_ns + WRITEBACK_DELAY_NS;
        return plan_wait(t, p, RW_WAIT);
    }
    if (!(unsaved || spilled) || !writeback_is_incomplete(t->u, i))
        return plan_write(t, p);
    const bool writer_may_return = !(i->writeback_flags & MARK_FAILED) && writeback_handles_unknown(t);
    p->error = CV_WRITE_FAILED;
    return plan_wait(t, p, writer_may_return ? RW_WAIT : RW_BLOCK);
}

/* --- steps and intents that have begun --- */

/* Plans for a step whose outcome is not recorded yet (rules 1 and 4). */
static int plan_unfinished(struct writeback_item *t, struct rw_plan *p)
{
    const struct meta_writeback_row *row = &t->row;
    const bool over = writeback_intent_is_over(t->u, row);
    if (row->running)
        return plan_action(p, RW_FENCE);
    if (row->step == WRITEBACK_DELETE && (over || text_equal(row->key, t->wanted)))
        return plan_action(p, RW_DROP);
    const bool same_place = text_equal(row->key, t->wanted) || text_equal(row->key, writeback_item_staging(t));
    const bool overruled = row->step == WRITEBACK_COPY && t->inode.writeback_flags & MARK_OVERWRITE;
    const bool stays = row->intent ? !over && !writeback_is_leaving(t) : writeback_content_is_wanted(t);
    const bool wanted = stays && same_place && writeback_upload_is_current(t) && !overruled;
    p->step = row->step;
    p->key = row->key;
    return plan_action(p, row->step == WRITEBACK_DELETE || wanted ? RW_REPEAT : RW_CHECK);
}

/* Plans the withdrawal of an intent. An inode that a rename was to overwrite (INTENT_YIELD) waits as long as the
 * renamed inode, its `partner`, has its intent, since the overwrite may still take effect. */
static int plan_withdrawal(struct writeback_item *t, struct rw_plan *p)
{
    struct meta_inode partner;
    struct meta_writeback_row row = {};
    int r = t->row.intent == INTENT_YIELD && t->row.partner ? read_inode(t->u, t->row.partner, &partner) : -ENOENT;
    if (r == 0 && partner.writeback_flags & MARK_INTENT)
        r = writeback_row_read(t->u, &partner, &row);
    return r < 0 && r != -ENOENT ? r : plan_action(p, row.partner == t->inode.id ? RW_WAIT : RW_WITHDRAW);
}

/* Plans the next step of an inode that has none. With `early`, it plans as if the file were closed. */
static int plan_next(struct writeback_item *t, bool early, struct rw_plan *p)
{
    *p = (struct rw_plan){.due_ns = writeback_recheck_ns(t), .early = early};
    if (writeback_intent_is_over(t->u, &t->row))
        return plan_withdrawal(t, p);
    /* The intent is met, or its condition has failed. Wait for the client's retry, which ends the intent. But new rights
     * of a renamed directory go first: the files below wait for them (rule 6), and the rename waits for those files. */
    const bool owes_rights = t->row.intent == INTENT_MOVE && guard_lags(t);
    if (t->row.intent && ((writeback_intent_is_met(t) && !owes_rights) || (t->row.condition && t->row.error)))
        return plan_action(p, RW_WAIT);
    if (has_stale_obsolete(t))
        return plan_deletion(t, p, t->row.obsolete_key);
    if (writeback_is_leaving(t)) /* plan as if its name were removed already (rule 5) */
        return writeback_intent_needs_staging(t) ? plan_step(p, WRITEBACK_COPY, writeback_item_staging(t))
                                                 : plan_deletion(t, p, t->at.key);
    return writeback_has_name(&t->inode) || t->row.intent ? plan_named(t, p) : plan_unnamed(t, p);
}

/* --- uploads that begin before the close (writeback_early.c) --- */

static bool uploads_file(const struct writeback_item *t, const struct rw_plan *p)
{
    return p->step == WRITEBACK_UPLOAD && writeback_is_unsaved(t) && !p->holder.id && text_equal(p->key, t->wanted);
}

static int plan_first_parts(struct writeback_item *t, struct rw_plan *p)
{
    struct writeback_place blockers[EARLY_BLOCKERS_MAX];
    struct rw_plan closed;
    int r = writeback_early_may_begin(t);
    if (r <= 0)
        return r;
    r = writeback_keyspace_read(t->u, t->inode.attachment, KEYSPACE_BLOCKER, (struct writeback_place){},
                                EARLY_BLOCKERS_MAX, blockers);
    if (r >= 0 && r < EARLY_BLOCKERS_MAX && (r = plan_next(t, true, &closed)) == 0 && uploads_file(t, &closed))
        *p = closed;
    return min(r, 0);
}

/* Plans for an upload that began before the close. Between its attempts, the rules are evaluated as if that upload did
 * not exist. */
static int plan_further_parts(struct writeback_item *t, bool has_slot, struct rw_plan *p)
{
    const uint64_t now = t->u->now_ns;
    int r = plan_next(t, false, p);
    if (r < 0)
        return r;
    if (uploads_file(t, p)) {
        p->action = RW_REPEAT;
        p->adopts = true;
    } else if (p->action != RW_WAIT || !writeback_early_only_grows(t)) {
        *p = (struct rw_plan){};
        return plan_unfinished(t, p);
    } else if (has_slot && writeback_early_has_grown(t)) {
        *p = (struct rw_plan){RW_REPEAT, WRITEBACK_UPLOAD, t->row.key, .early = true};
    } else if ((int64_t)(now - 2 * WRITEBACK_DELAY_NS) < t->inode.ctime_ns) {
        p->due_ns = now + WRITEBACK_EARLY_NS;
    }
    return 0;
}

/* --- the whole plan --- */

static void assert_plan(struct writeback_item *t, const struct rw_plan *p)
{
    const struct meta_inode *i = &t->inode;
    if (p->action == RW_FINISH) {
        assert(!t->row.step && !t->row.obsolete_key.n);
        assert(writeback_has_name(i) ? !writeback_is_unsaved(t) && text_equal(t->at.key, t->wanted) : !t->at.key.n);
    } else if (p->action == RW_BEGIN && p->step != WRITEBACK_DELETE) {
        assert(text_equal(p->key, t->wanted) || text_equal(p->key, writeback_item_staging(t)));
        assert(!t->row.obsolete_key.n || text_equal(p->key, t->row.obsolete_key) || text_equal(p->key, t->at.key));
    } else if (p->action == RW_BEGIN) {
        assert(text_equal(p->key, t->row.obsolete_key.n ? t->row.obsolete_key : t->at.key));
        assert(t->row.obsolete_key.n || t->row.intent || (!writeback_has_name(i) && !writeback_is_read(t->u, i)));
        /* A staging key may have the only copy of the file's clean blocks, until the file has another object. */
        assert(!text_equal(p->key, writeback_item_staging(t)) || !writeback_has_name(i) || !i->base_bytes ||
               t->row.intent || (t->at.key.n && !writeback_is_staged(t)));
    }
}

int rw_decide(struct writeback_item *t, const struct writeback_offer *o, struct rw_plan *ret)
{
    const struct meta_writeback_row *row = &t->row;
    const bool has_slot = writeback_offer_takes_early(o);
    const bool is_fenced = t->u->now_ns < row->late_until_ns;
    const bool grows = writeback_is_early(row) && !row->running && !row->error && !writeback_early_is_wasted(t);
    *ret = (struct rw_plan){};
    int r = !row->step            ? plan_next(t, false, ret)
            : grows && !is_fenced ? plan_further_parts(t, has_slot, ret)
                                  : plan_unfinished(t, ret);
    if (r == 0 && !row->step && ret->action == RW_WAIT && has_slot)
        r = plan_first_parts(t, ret);
    if (r < 0)
        return r;
    /* An earlier request may still reach the store, so wait (rule 4). */
    if (is_fenced && ret->action != RW_REPEAT && ret->action != RW_FENCE)
        *ret = (struct rw_plan){.action = RW_WAIT, .due_ns = row->late_until_ns};
    assert_plan(t, ret);
    return 0;
}

/*
 * Describes an item for cv sync status. A removed file counts as open while the file that has taken its name is open.
 */
static int describe_item(void *none, struct writeback_item *t, struct rec_writeback_entry *ret)
{
    struct meta_inode i = t->inode;
    int r = i.nlink || (writeback_is_draft(t->u, &i) && !t->row.intent);
    if (!r && t->at.key.n && !writeback_is_read(t->u, &i) && !t->row.intent)
        r = read_next_file(t, &i);
    *ret = writeback_item_shown(t, r > 0 && writeback_has_writers(t->u, &i));
    return min(r, 0);
}

int rw_list(struct run *u)
{
    return writeback_list_queue(u, describe_item, NULL);
}
