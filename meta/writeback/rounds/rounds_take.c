/* SPDX-License-Identifier: Apache-2.0 */
/* A worker asks for work. This carries out the plans of the inodes that are due. */
#include "meta/lease/meta_delegation.h"
#include "meta/lease/meta_pause.h"
#include "meta/step/meta_step.h"
#include "meta/step/meta_trash.h"
#include "meta/writeback/rounds/rounds_plan.h"
#include "meta/writeback/writeback_overwrite.h"
#include "meta/writeback/writeback_record.h"
#include "meta/writeback/rounds/rounds_round.h"

#define GIVE_BACK_MS 50u   /* between looks at an inode that a mount still has as its own */
#define SHED_ROWS    2048u /* their bytes are enough for a second item */

struct take {
    struct run *u;
    struct writeback_pass pass;
    bool indexed;       /* this pass has had its page of writeback_reindex() */
    bool upload_passed; /* a large one stays, and has no gate yet */
    struct writeback_item item, partner;
    struct writeback_order order;
    struct writeback_plan plan;
};

static bool uploads_content(const struct take *k)
{
    return k->plan.step == WRITEBACK_UPLOAD && k->plan.action != ACTION_CHECK && S_ISREG(k->item.inode.mode) &&
           !writeback_member_sends_copy(&k->item);
}

static bool uploads_large(const struct take *k)
{
    return uploads_content(k) && k->item.inode.size >= WRITEBACK_LARGE_BYTES;
}

/* With rounds, the holder's row changes, too. */
static bool inherits_in_rounds(const struct take *k)
{
    return k->plan.inherit && writeback_has_rounds(k->u, k->item.inode.attachment);
}

static void put_disinherited(struct take *k)
{
    struct writeback_item *h = &k->partner;
    const bool marker_is_back = h->row.round_removes && !writeback_is_member(&k->item.inode);
    if (marker_is_back)
        writeback_round_spoil(k->u, h->inode.attachment);
    writeback_mark(k->u, &h->inode, 0);
    h->before = h->inode;
    if (text_equal(h->row.obsolete_key, k->plan.key)) {
        writeback_item_set_obsolete(h, (struct rec_writeback_object){0});
    } else {
        writeback_forget_object(&h->inode);
        h->at = (struct rec_writeback_object){0};
    }
    h->inode.writeback_flags &= ~(uint32_t)(MARK_IN_THE_WAY | MARK_CLASHES);
    writeback_item_put(h, h->inode.writeback_due_ns, false);
}

static void put_holder(struct take *k)
{
    struct meta_inode *h = &k->plan.holder;
    if (!h->id)
        return;
    if (inherits_in_rounds(k))
        return put_disinherited(k);
    uint32_t marks = k->plan.clashes ? writeback_clash_marks(h) : MARK_IN_THE_WAY;
    if (k->plan.clashes && !(h->writeback_flags & MARK_CLASHES))
        return writeback_wake(k->u, h, marks);
    writeback_mark(k->u, h, k->plan.inherit ? 0 : marks);
    if (k->plan.inherit)
        writeback_forget_object(h);
    put_inode_without_notice(k->u, h);
}

/* --- steps ---------------------------------------------------------------------------------------------------------- */

/* Is the item's object at this key what its successor inherits from, or the source of its copy? */
static bool is_original(const struct writeback_item *t, struct text key)
{
    return text_equal(key, writeback_original_of(t).key) ||
           (t->inode.writeback_flags & MARK_TWIN && text_equal(key, t->row.obsolete_key));
}

/* In the item only. */
static void step_begin(struct take *k)
{
    struct writeback_item *t = &k->item;
    struct meta_inode *i = &t->inode;
    if (inherits_in_rounds(k))
        writeback_item_set_obsolete(t, writeback_item_object_at(&k->partner, k->plan.key));
    else if (k->plan.inherit)
        writeback_item_set_obsolete(t, writeback_object_of(&k->plan.holder));
    if (inherits_in_rounds(k) && k->partner.inode.id == t->row.predecessor && is_original(&k->partner, k->plan.key))
        t->row.predecessor = i->id;
    if (k->plan.step == WRITEBACK_DELETE && !t->row.obsolete_key.n) {
        writeback_item_set_obsolete(t, t->at);
        writeback_forget_object(i);
    }
    const bool copies_original = k->plan.has_successor && !writeback_has_name(i);
    const bool same = copies_original && !k->plan.unsaved && !(i->writeback_flags & MARK_ATTRIBUTES);
    t->row.unchecked = writeback_member_sends_copy(t);
    t->row.stamp = k->plan.early ? 0 : t->row.unchecked ? t->row.round_stamp : writeback_stamp(i);
    t->row.blocker_ns = uploads_large(k) ? i->writeback_since_ns : 0;
    writeback_step_begin(t, k->plan.step, k->plan.key, same);
}

static bool may_move(const struct writeback_item *t)
{
    const struct meta_inode *i = &t->inode;
    const bool new_content = t->row.step == WRITEBACK_UPLOAD && writeback_is_unsaved(t);
    /* Its key stays until the file that has replaced it overwrites that. */
    const bool replaced = !writeback_has_name(i) && !i->trashed_ns &&
                          (i->writeback_flags & (MARK_IN_THE_WAY | MARK_CLASHES)) == MARK_IN_THE_WAY;
    const bool overwritten = t->row.successor && (!writeback_has_name(i) || i->writeback_flags & MARK_SAME);
    return t->row.step != WRITEBACK_DELETE && !new_content && !replaced && !overwritten &&
           t->u->m->level >= META_LEVEL_MARKS && !writeback_keeps_old_key(t);
}

static int step_describe(struct take *k)
{
    struct writeback_item *t = &k->item;
    struct rec_writeback_task task = writeback_pass_task(t);
    task.flags |= (k->plan.action != ACTION_BEGIN ? WRITEBACK_AGAIN : 0) |
                  (k->plan.action == ACTION_CHECK ? WRITEBACK_CHECK : 0) | (k->plan.early ? WRITEBACK_EARLY : 0);
    struct text copy = {0};
    const bool sends_copy =
        task.step == WRITEBACK_UPLOAD && k->plan.action != ACTION_CHECK && writeback_member_sends_copy(t);
    const struct writeback_version version = {t->inode.size, sends_copy ? &copy : NULL, writeback_member_is_outdated(t),
                                              may_move(t)};
    int r = sends_copy ? writeback_member_copy_read(t, &copy) : 0;
    return r < 0 ? r : writeback_offer_append(&k->pass.offer, t, &task, &version);
}

static int await_writers(struct take *k, enum writeback_writers writers)
{
    if (!writeback_offer_awaits_writers(&k->pass.offer, &k->item, writers, uploads_large(k))) {
        writeback_item_put(&k->item, k->u->now_ns + WRITEBACK_DELAY_NS, false);
        return VISIT_HANDLED;
    }
    k->upload_passed |= uploads_large(k) && notice_inheriting(k->u);
    return VISIT_PASSED;
}

static int give_step(struct take *k)
{
    struct writeback_item *t = &k->item;
    const bool large = uploads_large(k), takes_state = uploads_content(k) && !k->plan.early;
    if (k->pass.offer.tasks + k->pass.offer.kept >= k->pass.offer.msg->slots)
        return VISIT_FULL;
    int r = large ? writeback_offer_passes_large(&k->pass.offer, t) : k->upload_passed && t->inode.writeback_moved_ns;
    k->upload_passed |= large && takes_state && r > 0;
    if (r != 0)
        return r < 0 ? r : VISIT_PASSED;
    const enum writeback_writers writers = takes_state ? writeback_writers_read(t) : WRITERS_STILL;
    if (writers != WRITERS_STILL)
        return await_writers(k, writers);
    const bool needed = t->inode.writeback_flags & MARK_HELD || writeback_state_is_needed(t);
    if (k->plan.action == ACTION_BEGIN)
        step_begin(k);
    if (k->plan.adopts)
        writeback_early_adopt(t);
    writeback_pass_lease(&k->pass, t, takes_state, needed);
    r = step_describe(k);
    if (r < 0)
        return r;
    writeback_offer_given(&k->pass.offer, t, large, takes_state);
    if (!k->pass.offer.put)
        return VISIT_HANDLED;
    put_holder(k);
    writeback_put_leased(t);
    return VISIT_HANDLED;
}

/* --- what needs no worker ------------------------------------------------------------------------------------------- */

/* A new inode without a name takes over the spare, and deletes it when a round allows that.
 * A member has left the key before the cut. So a marker there is removed within this round. But a key that it still wants
 * stays until it overwrites that. */
static void shed_obsolete(struct writeback_item *t, struct writeback_item *heir)
{
    struct run *u = t->u;
    struct meta_inode *i = &heir->inode;
    const bool member = writeback_is_member(&t->inode), wanted = text_equal(t->row.obsolete_key, t->wanted);
    const uint64_t cutoff_ns = writeback_counters(u, t->inode.attachment).round_cutoff_ns;
    *heir = (struct writeback_item){.u = u, .attachment = t->attachment};
    *i = heir->before = (struct meta_inode){.id = id_take(u),
                                            .mode = S_ISDIR(t->inode.mode) ? S_IFDIR : S_IFREG,
                                            .uid = t->inode.uid,
                                            .parent = t->inode.parent,
                                            .attachment = t->inode.attachment,
                                            .change = 1};
    put_orphan(u, i, true);
    u->m->now.inodes++;
    u->m->now.directories += S_ISDIR(i->mode);
    writeback_item_set_object(heir, writeback_item_obsolete(t));
    writeback_claim(u, i, heir->at.key);
    i->writeback_name = writeback_name_of(i);
    i->writeback_name.n = min(i->writeback_name.n, (uint32_t)META_NAME_MAX);
    i->writeback_since_ns = t->inode.writeback_since_ns;
    i->writeback_moved_ns = wanted ? u->now_ns + 1 : min(t->inode.writeback_moved_ns, member ? cutoff_ns : UINT64_MAX);
    writeback_item_put(heir, u->now_ns, false); /* with an empty row, as any inode that enters the queue */
    if (!wanted && t->row.round_stage && writeback_item_is_marker(heir, heir->at.key)) {
        heir->row = (struct meta_writeback_row){.round_stage = member ? STAGE_UNMARK : t->row.round_stage,
                                                .round_key = heir->at.key,
                                                .round_changed_ns = t->row.round_changed_ns,
                                                .round_removes = true};
        writeback_item_put(heir, u->now_ns, false);
    }
    if (writeback_obsolete_is_original(t)) {
        heir->row.successor = t->inode.id;
        t->row.predecessor = i->id;
        writeback_row_put(u, i, &heir->row);
    }
    writeback_item_set_obsolete(t, (struct rec_writeback_object){0});
    t->inode.writeback_flags &= ~(uint32_t)(MARK_IN_THE_WAY | MARK_CLASHES); /* whoever waits marks the right one */
    writeback_item_put(t, u->now_ns, false);
}

/* The item keeps its place in the queue, and the worker asks again at once. */
static int reindex(struct take *k)
{
    int r = k->indexed ? 0 : writeback_reindex(k->u, k->item.inode.attachment, k->pass.offer.put);
    k->indexed = true;
    k->u->q->hold_ms = 0;
    return r < 0 ? r : VISIT_PASSED;
}

/* The item stays due, and gets its next plan with the next request. */
static int unchain(struct take *k)
{
    k->upload_passed |= k->item.inode.writeback_bytes >= WRITEBACK_LARGE_BYTES;
    texts_release(k->u, 0);
    int r = writeback_leave_chain(k->u, k->plan.unchained, k->pass.offer.put);
    return r < 0 && r != -ENOENT && r != -CV_BAD_FORMAT ? r : VISIT_PASSED;
}

/* The next search finds those that this leaves out. */
static void request_removals_below(struct take *k)
{
    const struct writeback_below *b = &k->plan.below;
    for (uint32_t n = 0, mark = texts_mark(k->u); n < b->unrequested_count; n++) {
        struct meta_inode i;
        if (read_inode(k->u, b->unrequested[n], &i) == 0 && put_reserve(k->u, 1, PUT_INODE_BYTES) == 0)
            writeback_wake(k->u, &i, writeback_clash_marks(&i));
        texts_release(k->u, mark);
    }
}

static void postpone(struct take *k)
{
    struct writeback_item *t = &k->item;
    uint64_t now = k->u->now_ns;
    switch (k->plan.action) {
    case ACTION_FENCE: return writeback_put_fenced(t);
    case ACTION_SAVED: return writeback_put_saved(t);
    case ACTION_BLOCK: return writeback_put_blocked(t, ENAMETOOLONG);
    case ACTION_OUTLAST: return writeback_put_blocked(t, ENOTEMPTY);
    case ACTION_REFUSE: return writeback_put_blocked(t, CV_WRITE_FAILED);
    case ACTION_UNINDEX:
        put_no_row(k->u, META_TABLE_writeback, key_of(k->plan.below.stale, k->plan.below.stale_n));
        return writeback_item_put(t, now, false);
    case ACTION_UNTRASH:
        trash_take_out(k->u, &t->inode, true);
        put_orphan(k->u, &t->inode, handle_any(&k->u->m->sessions, t->inode.id));
        writeback_item_forget_errors(t);
        return writeback_item_hurry(t);
    case ACTION_DISCARD:
        writeback_item_set_obsolete(t, t->at);
        writeback_forget_object(&t->inode);
        t->at = (struct rec_writeback_object){0};
        if (k->plan.has_successor && !t->row.predecessor)
            t->row.predecessor = t->inode.id;
        return shed_obsolete(t, &k->partner);
    case ACTION_SHED: return shed_obsolete(t, &k->partner);
    case ACTION_KEEP: return writeback_item_put(t, 0, true);
    default:
        if (k->plan.wants_round)
            writeback_round_want(k->u, t->inode.attachment, now);
        if (k->plan.wants_round && !t->row.step && !(t->row.conflict && t->inode.nlink))
            t->row.error = 0; /* or it would be stuck in each round, and never get its next attempt */
        if (k->plan.stage)
            t->row.round_stage = k->plan.stage;
        t->row.round_doubtful |= k->plan.doubtful;
        if (k->plan.steps_aside &&
            !writeback_member_has_moved(t)) /* it has left its old key, so no directory has to wait for it */
            t->inode.writeback_moved_ns = 0;
        if (writeback_is_overdue(t) || (writeback_is_member(&t->inode) && !t->row.round_copied))
            writeback_await_rewrite(t);
        writeback_order_note(t, &k->plan);
        put_holder(k);
        return writeback_item_put(t, k->plan.due_ns, false);
    }
}

/* --- the queue ------------------------------------------------------------------------------------------------------ */

static int make_plan(struct take *k)
{
    const struct writeback_offer *o = &k->pass.offer;
    return o->msg->early ? writeback_early_decide(&k->item, &k->order, writeback_offer_takes_early(o), &k->plan)
                         : writeback_decide(&k->item, &k->order, &k->plan);
}

static int take_one(struct writeback_pass *pass, uint64_t inode)
{
    struct take *k = container_of(pass, struct take, pass);
    int r = writeback_item_read(&k->item, k->u, inode);
    if (r == 0 && (r = delegation_check(k->u, &k->item.inode)) == -CV_OWNED) {
        k->upload_passed = true;
        k->u->q->hold_ms = GIVE_BACK_MS;
        return VISIT_PASSED;
    }
    if (r == 0)
        r = make_plan(k);
    if (r == 0 && inherits_in_rounds(k))
        r = writeback_item_read_any(&k->partner, k->u, k->plan.holder.id);
    const bool sheds = r == 0 && (k->plan.action == ACTION_SHED || k->plan.action == ACTION_DISCARD);
    if (sheds && ids_left(k->u, 1) < 0)
        return VISIT_PASSED;
    if (r == 0 && k->pass.offer.put)
        r = writeback_item_reserve(k->u, sheds ? SHED_ROWS : 0);
    if (r < 0)
        return r == -ENOENT || r == -CV_BAD_FORMAT ? VISIT_PASSED : r; /* one damaged inode does not stop the others */
    if (k->item.row.error == CV_WRITE_FAILED)                          /* the plan says whether that still holds */
        writeback_item_forget_errors(&k->item);
    if (k->item.row.error == ENOTEMPTY && !k->item.row.step && !is_cached(k->u, k->item.inode.attachment))
        k->item.row.error = 0; /* the same for ACTION_OUTLAST */
    if (k->plan.action == ACTION_INDEX)
        return reindex(k);
    if (k->plan.action == ACTION_UNCHAIN)
        return unchain(k);
    if (k->plan.step)
        return give_step(k);
    if (k->pass.offer.put)
        pause_end(k->u, inode, PAUSE_UPLOAD);
    if (k->plan.action == ACTION_FINISH || k->plan.action == ACTION_CLEAN)
        return writeback_pass_finish(pass, &k->item, k->plan.action == ACTION_FINISH);
    if (!k->pass.offer.put)
        return VISIT_HANDLED;
    postpone(k);
    request_removals_below(k);
    if (k->item.inode.writeback_due_ns) /* it may be at the head of the queue again */
        pass->left_ns = min(pass->left_ns, k->item.inode.writeback_due_ns);
    return VISIT_HANDLED;
}

static int begin_pass(struct writeback_pass *pass, const struct writeback_window *w)
{
    struct take *k = container_of(pass, struct take, pass);
    const bool is_due = w->count && w->due[0].a <= k->u->now_ns;
    k->upload_passed = k->indexed = false;
    return is_due && !pass->offer.put ? writeback_order_read(k->u, pass->offer.msg->attachment, w, &k->order) : 0;
}

int rounds_take(struct run *u)
{
    const struct msg_writeback_take *msg = &u->q->message.writeback_take;
    int r = writeback_round_advance(u, msg->attachment);
    if (r >= 0 && u->dry && writeback_has_open_needs(u)) /* that the apply thread has found */
        return -CV_NOT_PREPARED;
    if (r != 0)
        return min(r, 0);
    if (writeback_counters(u, msg->attachment).spreading)
        return writeback_spread(u, msg->attachment);
    struct take k = {u, {.offer = {u, msg}, .begin = begin_pass, .visit = take_one}};
    return writeback_pass_run(&k.pass);
}
