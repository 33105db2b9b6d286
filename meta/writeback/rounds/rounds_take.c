/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A worker asks for work. This carries out the plans of the inodes that are due, oldest first, until the worker has no free slots.
 *
 * Plans depend on the time, which only the scribe has. So the scribe goes through the inodes twice: first to find all rows that are
 * not in memory, then to change them. Each inode is changed whole or not at all.
 */
#include "meta/meta_own.h"
#include "meta/meta_pause.h"
#include "meta/step/meta_step.h"
#include "meta/step/meta_trash.h"
#include "meta/writeback/rounds/rounds_plan.h"
#include "meta/writeback/writeback_overwrite.h"
#include "meta/writeback/writeback_record.h"
#include "meta/writeback/rounds/rounds_round.h"

#define GIVE_BACK_MS 50u                    /* between looks at an inode that a mount still has as its own */
#define SHED_ROWS    2048u                  /* their bytes are enough for a second item */
#define TOO_LONG_NS  (60000 * WRITEBACK_MS) /* between looks at a path that is too long */

struct take {
    struct run *u;
    struct writeback_offer offer;
    bool indexed;       /* this pass has had its page of writeback_reindex() */
    uint64_t left_ns;   /* no inode that stays in the queue is due before this */
    bool upload_passed; /* a large one stays, and has no gate yet */
    struct writeback_item item, partner;
    struct writeback_order order;
    struct writeback_plan plan;
};

enum { HANDLED, PASSED, FULL };

static uint64_t fence_ns(const struct writeback_item *t)
{
    return t->attachment->writeback.fence_ms * WRITEBACK_MS;
}

static bool overwrites_partner(const struct writeback_item *t)
{
    return t->row.intent == INTENT_MOVE && t->row.partner;
}

static bool uploads_content(const struct take *k)
{
    return k->plan.step == WRITEBACK_UPLOAD && k->plan.action != ACTION_CHECK && S_ISREG(k->item.inode.mode) &&
           !writeback_member_sends_copy(&k->item);
}

static bool uploads_large(const struct take *k)
{
    return uploads_content(k) && k->item.inode.size >= WRITEBACK_LARGE_BYTES;
}

/* With rounds, the holder's row changes, too. No intent needs k->partner then. */
static bool inherits_in_rounds(const struct take *k)
{
    return k->plan.inherit && writeback_has_rounds(k->u, k->item.inode.attachment);
}

static void put_disinherited(struct take *k)
{
    struct writeback_item *h = &k->partner;
    const bool marker_is_back = h->row.round_removes && !writeback_is_member(&k->item.inode);
    if (marker_is_back && !WRITEBACK_MUTANT(return_ignored))
        writeback_round_spoil(k->u, h->inode.attachment);
    writeback_mark(k->u, &h->inode, 0);
    h->before = h->inode;
    if (text_equal(h->row.spare_key, k->plan.key)) {
        writeback_item_set_spare(h, (struct rec_writeback_object){0});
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
    put_inode_unseen(k->u, h);
}

/* --- steps ---------------------------------------------------------------------------------------------------------- */

/* Is the item's object at this key what its successor inherits from, or the source of its copy? */
static bool is_original(const struct writeback_item *t, struct text key)
{
    return text_equal(key, writeback_original_of(t).key) ||
           (t->inode.writeback_flags & MARK_TWIN && text_equal(key, t->row.spare_key));
}

/* In the item only. */
static void step_begin(struct take *k)
{
    struct writeback_item *t = &k->item;
    struct meta_inode *i = &t->inode;
    if (inherits_in_rounds(k))
        writeback_item_set_spare(t, writeback_item_object_at(&k->partner, k->plan.key));
    else if (k->plan.inherit)
        writeback_item_set_spare(t, writeback_object_of(&k->plan.holder));
    if (inherits_in_rounds(k) && k->partner.inode.id == t->row.predecessor && is_original(&k->partner, k->plan.key))
        t->row.predecessor = i->id;
    if (k->plan.step == WRITEBACK_DELETE && !t->row.spare_key.n && t->row.intent) {
        t->row.doomed = true;
    } else if (k->plan.step == WRITEBACK_DELETE && !t->row.spare_key.n) {
        writeback_item_set_spare(t, t->at);
        writeback_forget_object(i);
    }
    const bool copies_original = k->plan.has_successor && !writeback_has_name(i);
    const bool same = (writeback_goes_first(k->u, i->attachment) || copies_original) && !k->plan.unsaved &&
                      !(i->writeback_flags & MARK_ATTRIBUTES);
    t->row.unchecked = writeback_member_sends_copy(t);
    t->row.stamp = k->plan.early ? 0 : t->row.unchecked ? t->row.round_stamp : writeback_stamp(i);
    t->row.gate_ns = uploads_large(k) ? i->writeback_since_ns : 0;
    writeback_step_begin(t, k->plan.step, k->plan.key, same);
}

/* Does the step bring a file to a free key, because a directory above it moves there or back? */
static bool is_carried(const struct writeback_item *t)
{
    return t->inode.writeback_flags & MARK_CARRIED && !t->row.intent && !S_ISDIR(t->inode.mode) &&
           t->row.step != WRITEBACK_DELETE && writeback_judges(t->u, t->inode.attachment) &&
           text_equal(t->row.key, t->path) && !writeback_item_object_at(t, t->row.key).key.n;
}

static enum key_condition step_condition(const struct writeback_item *t)
{
    if (t->below_exclusive && is_carried(t))
        return KEY_NOT_FOUND;
    if (t->row.intent != INTENT_MOVE)
        return text_equal(t->row.key, t->path) ? t->row.condition : KEY_AS_KNOWN;
    return text_equal(t->row.key, t->row.new_key) && !S_ISDIR(t->inode.mode) ? t->row.condition : KEY_AS_KNOWN;
}

static bool may_move(const struct writeback_item *t)
{
    const struct meta_inode *i = &t->inode;
    const bool new_content = t->row.step == WRITEBACK_UPLOAD && writeback_is_unsaved(t);
    /* Its key stays until the file that has replaced it overwrites that. */
    const bool replaced = !writeback_has_name(i) && !i->trashed_ns &&
                          (i->writeback_flags & (MARK_IN_THE_WAY | MARK_CLASHES)) == MARK_IN_THE_WAY;
    const bool overwritten = t->row.successor && (!writeback_has_name(i) || i->writeback_flags & MARK_SAME);
    return t->row.step != WRITEBACK_DELETE && !new_content && t->row.intent != INTENT_YIELD && !t->row.publishes &&
           !replaced && !overwritten && t->u->m->level >= META_LEVEL_MARKS && !writeback_keeps_old_key(t);
}

static int step_describe(struct take *k)
{
    struct writeback_item *t = &k->item;
    t->row.overwrites = writeback_may_overwrite(t) && (t->inode.writeback_flags & MARK_OVERWRITE ||
                                                       (t->attachment->writeback.last_wins && t->row.conflict));
    struct rec_writeback_task task = writeback_task_of(t);
    task.flags |= (k->plan.action != ACTION_BEGIN ? WRITEBACK_AGAIN : 0) |
                  (k->plan.action == ACTION_CHECK ? WRITEBACK_CHECK : 0) | (k->plan.early ? WRITEBACK_EARLY : 0);
    task.expect = writeback_item_object_at(t, task.key);
    if (!task.expect.key.n && overwrites_partner(t))
        task.expect = writeback_item_object_at(&k->partner, task.key);
    task.condition = (uint8_t)step_condition(t);
    task.flags |= is_carried(t) ? WRITEBACK_CARRIED : 0;
    if (task.condition == KEY_ABSENT || task.condition == KEY_NOT_FOUND)
        task.expect = (struct rec_writeback_object){0};
    bool has_twin = t->inode.writeback_flags & MARK_TWIN && t->inode.writeback_flags & MARK_SAME;
    if (task.step != WRITEBACK_DELETE && (has_twin || t->inode.writeback_flags & MARK_EMPTIED))
        task.flags |= WRITEBACK_IF_MISSING;
    struct text copy = {0};
    const bool sends_copy =
        task.step == WRITEBACK_UPLOAD && k->plan.action != ACTION_CHECK && writeback_member_sends_copy(t);
    const struct writeback_version version = {t->inode.size, sends_copy ? &copy : NULL, writeback_member_is_outdated(t),
                                              may_move(t)};
    int r = sends_copy ? writeback_member_copy_see(t, &copy) : 0;
    return r < 0 ? r : writeback_offer_append(&k->offer, t, &task, &version);
}

static int await_writers(struct take *k, enum writeback_writers writers)
{
    if (!writeback_offer_awaits_writers(&k->offer, &k->item, writers, uploads_large(k))) {
        writeback_item_put(&k->item, k->u->now_ns + WRITEBACK_DELAY_NS, false);
        return HANDLED;
    }
    k->upload_passed |= uploads_large(k) && notice_inheriting(k->u);
    return PASSED;
}

static int give_step(struct take *k)
{
    struct writeback_item *t = &k->item;
    const bool large = uploads_large(k), takes_state = uploads_content(k) && !k->plan.early;
    if (k->offer.tasks + k->offer.kept >= k->offer.msg->slots)
        return FULL;
    int r = large ? writeback_offer_passes_large(&k->offer, t) : k->upload_passed && t->inode.writeback_moved_ns;
    k->upload_passed |= large && takes_state && r > 0;
    if (r != 0)
        return r < 0 ? r : PASSED;
    const enum writeback_writers writers = takes_state ? writeback_writers_see(t) : WRITERS_STILL;
    if (writers != WRITERS_STILL)
        return await_writers(k, writers);
    const bool needed = t->inode.writeback_flags & MARK_HELD || writeback_state_is_needed(t);
    if (k->plan.action == ACTION_BEGIN)
        step_begin(k);
    if (k->plan.adopts)
        writeback_early_adopt(t);
    if (takes_state && !writeback_is_staging_key(t->row.key) && writeback_has_writers(k->u, &t->inode))
        writeback_sealed(k->u, &t->inode, SEALER_LEADER, 0);
    if (takes_state)
        writeback_hold_begin(t, needed);
    else
        writeback_hold_drop(&t->inode);
    writeback_offer_lease(&k->offer, t);
    r = step_describe(k);
    if (r < 0)
        return r;
    writeback_offer_given(&k->offer, t, large, takes_state);
    if (!k->offer.put)
        return HANDLED;
    put_holder(k);
    writeback_claim(k->u, &t->inode, t->row.key);
    if (t->at.key.n && text_equal(t->at.key, t->wanted) && writeback_is_staging_key(t->row.key))
        writeback_claim(k->u, &t->inode, t->at.key); /* it is going to be a spare */
    writeback_item_put_gate(t);
    writeback_item_put(t, k->u->now_ns + fence_ns(t), false);
    return HANDLED;
}

/* --- what needs no worker ------------------------------------------------------------------------------------------- */

static int finish(struct take *k)
{
    struct writeback_item *t = &k->item;
    struct buf blocks cleanup(buf_fini) = {0};
    int r = t->inode.nlink ? writeback_offer_is_anothers(&k->offer, t)
                           : 0; /* the worker that hears of it keeps its blocks as cache */
    if (r != 0)
        return r < 0 ? r : PASSED;
    int n = writeback_clean_see(t, &blocks);
    if (n < 0 || !k->offer.put)
        return min(n, 0);
    r = writeback_item_reserve(k->u, (uint32_t)n);
    if (r < 0)
        return r;
    writeback_offer_clean(&k->offer, t, &blocks, (uint32_t)n);
    if (k->plan.action == ACTION_CLEAN) {
        writeback_item_put(t, k->u->now_ns + 1, true);
        return HANDLED;
    }
    if (t->at.key.n)
        writeback_unclaim(k->u, &t->inode, t->at.key);
    if (t->inode.writeback_flags & MARK_DOUBTED) {
        fresh_forget(&k->u->m->listed, t->inode.parent);
        fresh_forget(&k->u->m->listed, t->inode.id);
        fresh_forget(&k->u->m->looked, t->inode.id);
    }
    /* The purge of an open file fails, and then the master pauses all purges for a second. Its last close asks for one. */
    if (!t->inode.nlink && (t->inode.trashed_ns || !handle_any(&k->u->m->sessions, t->inode.id)))
        purge_wanted(k->u->m, t->inode.id);
    writeback_item_put(t, 0, true);
    return HANDLED;
}

/* A new inode without a name takes over the spare, and deletes it when a round allows that.
 * A member has left the key before the cut. So a marker there is removed within this round. But a key that it still wants
 * stays until it overwrites that. */
static void shed_spare(struct writeback_item *t, struct writeback_item *heir)
{
    struct run *u = t->u;
    struct meta_inode *i = &heir->inode;
    const bool member = writeback_is_member(&t->inode), wanted = text_equal(t->row.spare_key, t->wanted);
    const uint64_t cut_ns = writeback_tally(u, t->inode.attachment).round_cut_ns;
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
    writeback_item_set_object(heir, writeback_item_spare(t));
    writeback_claim(u, i, heir->at.key);
    i->writeback_name = writeback_name_of(i);
    i->writeback_name.n = min(i->writeback_name.n, (uint32_t)META_NAME_MAX);
    i->writeback_since_ns = t->inode.writeback_since_ns;
    i->writeback_moved_ns = wanted ? u->now_ns + 1 : min(t->inode.writeback_moved_ns, member ? cut_ns : UINT64_MAX);
    writeback_item_put(heir, u->now_ns, false); /* with an empty row, as any inode that enters the queue */
    if (!wanted && t->row.round_stage && writeback_item_is_marker(heir, heir->at.key)) {
        heir->row = (struct meta_writeback_row){.round_stage = member ? STAGE_UNMARK : t->row.round_stage,
                                                .round_key = heir->at.key,
                                                .round_changed_ns = t->row.round_changed_ns,
                                                .round_removes = true};
        writeback_item_put(heir, u->now_ns, false);
    }
    if (writeback_spare_is_original(t)) {
        heir->row.successor = t->inode.id;
        t->row.predecessor = i->id;
        writeback_row_put(u, i, &heir->row);
    }
    writeback_item_set_spare(t, (struct rec_writeback_object){0});
    t->inode.writeback_flags &= ~(uint32_t)(MARK_IN_THE_WAY | MARK_CLASHES); /* whoever waits marks the right one */
    writeback_item_put(t, u->now_ns, false);
}

/* The item keeps its place in the queue, and the worker asks again at once. */
static int reindex(struct take *k)
{
    int r = k->indexed ? 0 : writeback_reindex(k->u, k->item.inode.attachment, k->offer.put);
    k->indexed = true;
    k->u->q->hold_ms = 0;
    return r < 0 ? r : PASSED;
}

/* The item stays due, and gets its next plan with the next request. */
static int unchain(struct take *k)
{
    k->upload_passed |= k->item.inode.writeback_bytes >= WRITEBACK_LARGE_BYTES;
    see_release(k->u, 0);
    int r = writeback_leave_chain(k->u, k->plan.unchained, k->offer.put);
    return r < 0 && r != -ENOENT && r != -CV_BAD_FORMAT ? r : PASSED;
}

/* The next search finds those that this leaves out. */
static void ask_below(struct take *k)
{
    const struct writeback_below *b = &k->plan.below;
    for (uint32_t n = 0, mark = see_mark(k->u); n < b->unasked_count; n++) {
        struct meta_inode i;
        if (see_inode(k->u, b->unasked[n], &i) == 0 && put_reserve(k->u, 1, PUT_INODE_BYTES) == 0)
            writeback_wake(k->u, &i, writeback_clash_marks(&i));
        see_release(k->u, mark);
    }
}

static void postpone(struct take *k)
{
    struct writeback_item *t = &k->item;
    uint64_t now = k->u->now_ns;
    switch (k->plan.action) {
    case ACTION_FENCE:
        t->row.running = false;
        t->row.fence_until_ns = now + fence_ns(t);
        return writeback_item_put(t, t->row.fence_until_ns, false);
    case ACTION_SAVED:
        t->inode.writeback_flags = MARK_SAVED;
        t->inode.writeback_moved_ns = 0;
        t->row.error = 0;
        return writeback_item_put(t, now + WRITEBACK_DELAY_NS, !(t->before.writeback_flags & MARK_SAVED));
    case ACTION_BLOCK:
        t->row.error = ENAMETOOLONG;
        t->row.message = TEXT("the path is too long for a key: rename it, or a directory above it");
        return writeback_item_put(t, now + TOO_LONG_NS, true);
    case ACTION_OUTLAST:
        t->row.error = ENOTEMPTY;
        t->row.message = TEXT("the store keeps this directory until the blocked files in it have left");
        return writeback_item_put(t, max(k->plan.due_ns, now + WRITEBACK_DELAY_NS),
                                  !(t->before.writeback_flags & MARK_BLOCKED));
    case ACTION_UNINDEX:
        put_no_row(k->u, META_TABLE_writeback, key_of(k->plan.below.stale, k->plan.below.stale_n));
        return writeback_item_put(t, now, false);
    case ACTION_REFUSE:
        t->row.error = CV_WRITE_FAILED;
        t->row.message = t->inode.writeback_flags & MARK_FAILED
                             ? TEXT("a write to this file failed, so it may be incomplete")
                             : TEXT("its writer's mount or session ended before the close, so it may be incomplete");
        return writeback_item_put(t, max(k->plan.due_ns, now + WRITEBACK_DELAY_NS),
                                  !(t->before.writeback_flags & MARK_BLOCKED));
    case ACTION_DROP: t->row.step = 0; return writeback_item_hurry(t);
    case ACTION_WITHDRAW: return writeback_intent_withdraw(t, overwrites_partner(t) ? &k->partner : NULL);
    case ACTION_UNTRASH:
        trash_take_out(k->u, &t->inode, true);
        put_orphan(k->u, &t->inode, handle_any(&k->u->m->sessions, t->inode.id));
        writeback_item_forget_errors(t);
        return writeback_item_hurry(t);
    case ACTION_DISCARD:
        writeback_item_set_spare(t, t->at);
        writeback_forget_object(&t->inode);
        t->at = (struct rec_writeback_object){0};
        if (k->plan.has_successor && !t->row.predecessor)
            t->row.predecessor = t->inode.id;
        return shed_spare(t, &k->partner);
    case ACTION_SHED: return shed_spare(t, &k->partner);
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

/* Early uploads leave a slot to the files that are closed. */
static int make_plan(struct take *k)
{
    return k->offer.msg->early
               ? writeback_early_decide(&k->item, &k->order,
                                        k->offer.large + k->offer.kept_large + 1 < k->offer.msg->slots_large, &k->plan)
               : writeback_decide(&k->item, &k->order, &k->plan);
}

static bool waits_for_spreading(const struct writeback_item *t)
{
    const bool renamed = t->inode.writeback_flags & (MARK_CARRIED | MARK_SPREADING) || t->below_spreading ||
                         t->below_intent || (S_ISDIR(t->inode.mode) && t->inode.nlink && t->inode.entries);
    return renamed && writeback_tally(t->u, t->inode.attachment).spreading;
}

static int take_one(struct take *k, uint64_t inode)
{
    if (writeback_offer_is_full(&k->offer))
        return FULL;
    see_release(k->u, 0);
    int r = writeback_item_see(&k->item, k->u, inode);
    if (r == 0 && waits_for_spreading(&k->item))
        return PASSED;
    if (r == 0 && (r = own_see(k->u, &k->item.inode)) == -CV_OWNED) {
        k->upload_passed = true;
        k->u->q->hold_ms = GIVE_BACK_MS;
        return PASSED;
    }
    if (r == 0)
        r = make_plan(k);
    if (r == 0 && overwrites_partner(&k->item))
        r = writeback_item_see(&k->partner, k->u, k->item.row.partner);
    if (r == 0 && inherits_in_rounds(k))
        r = writeback_item_see_any(&k->partner, k->u, k->plan.holder.id);
    const bool sheds = r == 0 && (k->plan.action == ACTION_SHED || k->plan.action == ACTION_DISCARD);
    if (sheds && ids_left(k->u, 1) < 0)
        return PASSED;
    if (r == 0 && k->offer.put)
        r = writeback_item_reserve(k->u, sheds ? SHED_ROWS : 0);
    if (r < 0)
        return r == -ENOENT || r == -CV_BAD_FORMAT ? PASSED : r; /* one damaged inode does not stop the others */
    if (k->item.row.error == CV_WRITE_FAILED)                    /* the plan says whether that still holds */
        writeback_item_forget_errors(&k->item);
    if (k->item.row.error == ENOTEMPTY && !k->item.row.step && !is_cached(k->u, k->item.inode.attachment))
        k->item.row.error = 0; /* the same for ACTION_OUTLAST */
    if (k->plan.action == ACTION_INDEX)
        return reindex(k);
    if (k->plan.action == ACTION_UNCHAIN)
        return unchain(k);
    if (k->plan.step)
        return give_step(k);
    if (k->offer.put)
        pause_end(k->u, inode, PAUSE_UPLOAD);
    if (k->plan.action == ACTION_FINISH || k->plan.action == ACTION_CLEAN)
        return finish(k);
    if (!k->offer.put)
        return HANDLED;
    postpone(k);
    ask_below(k);
    if (k->item.inode.writeback_due_ns) /* it may be at the head of the queue again */
        k->left_ns = min(k->left_ns, k->item.inode.writeback_due_ns);
    return HANDLED;
}

static int take_all(struct take *k, const struct writeback_place *due, int count, bool put)
{
    int missing = 0;
    bool handled = false;
    k->offer.put = put;
    k->offer.tasks = k->offer.large = 0;
    k->upload_passed = k->indexed = false;
    k->u->q->data.n = 0;
    for (int n = 0; n < count && due[n].a <= k->u->now_ns; n++) {
        int r = take_one(k, due[n].b);
        if (put && r != HANDLED)
            k->left_ns = min(k->left_ns, due[n].a);
        if (r == -CV_NOT_PREPARED && handled && !writeback_may_read_ahead(k->u))
            return missing;
        handled |= r == HANDLED;
        if (r == -CV_NOT_PREPARED && !put && writeback_may_read_ahead(k->u))
            missing = r;
        else if (r < 0 || r == FULL)
            return r < 0 ? r : missing;
    }
    return missing;
}

static int take_due(struct run *u, const struct msg_writeback_take *msg)
{
    struct registry_row *tally = registry_find(&u->m->tallies, msg->attachment);
    struct writeback_window w;
    int r = writeback_window_see(u, msg->attachment, &w), count = w.count;
    if (r < 0 || u->dry)
        return r < 0 ? r : writeback_has_open_needs(u) ? -CV_NOT_PREPARED : 0;
    const struct writeback_place *due = w.due;
    struct take k = {.u = u, .offer = {u, msg}, .left_ns = min(w.end_ns, u->now_ns)};
    if (count && due[0].a <= u->now_ns)
        r = writeback_order_see(u, msg->attachment, &w, &k.order);
    if (r == 0)
        r = take_all(&k, due, count, false);
    if (r < 0)
        return r;
    r = take_all(&k, due, count, true);
    tally->hint_ns = k.left_ns;
    writeback_offer_answer(&k.offer);
    for (int n = 0; n < count && !u->q->changed; n++)
        if (due[n].a > u->now_ns)
            u->q->hold_ms = (uint32_t)min((uint64_t)u->q->hold_ms, (due[n].a - u->now_ns) / WRITEBACK_MS + 1);
    return r;
}

int rounds_take(struct run *u)
{
    const struct msg_writeback_take *msg = &u->q->message.writeback_take;
    int r = writeback_round_advance(u, msg->attachment);
    if (r >= 0 && u->dry && writeback_has_open_needs(u)) /* that the scribe has found */
        return -CV_NOT_PREPARED;
    if (r != 0)
        return min(r, 0);
    if (!writeback_tally(u, msg->attachment).spreading)
        return take_due(u, msg);
    if (!writeback_goes_first(u, msg->attachment) || !msg->answered_ns || hash_u64(msg->answered_ns) & 1)
        return writeback_spread(u, msg->attachment);
    r = take_due(u, msg); /* every other request serves the rest of the attachment */
    u->q->hold_ms = 0;
    return r;
}
