/* SPDX-License-Identifier: Apache-2.0 */
/* Handles a worker's poll for tasks with --rw: it carries out the plan (rw_rules.c) of each inode that is due. */
#include "meta/lease/meta_pause.h"
#include "meta/writeback/rw/rw_plan.h"

struct visit {
    struct writeback_pass *pass;
    struct writeback_item item, partner;
    struct rw_plan plan;
};

static bool overwrites_partner(const struct writeback_item *t)
{
    return t->row.intent == INTENT_MOVE && t->row.partner;
}

static void put_holder(struct run *u, struct rw_plan *p)
{
    if (!p->holder.id)
        return;
    writeback_mark(u, &p->holder, p->inherit ? 0 : MARK_IN_THE_WAY);
    if (p->inherit)
        writeback_forget_object(&p->holder);
    put_inode_without_notice(u, &p->holder);
}

/* --- steps --- */

/* Begins the planned step in the item, and puts no row. */
static void step_begin(struct writeback_item *t, const struct rw_plan *p, bool large)
{
    struct meta_inode *i = &t->inode;
    if (p->inherit)
        writeback_item_set_obsolete(t, writeback_object_of(&p->holder));
    if (p->step == WRITEBACK_DELETE && !t->row.obsolete_key.n && t->row.intent) {
        t->row.doomed = true;
    } else if (p->step == WRITEBACK_DELETE && !t->row.obsolete_key.n) {
        writeback_item_set_obsolete(t, t->at);
        writeback_forget_object(i);
    }
    t->row.unchecked = false;
    t->row.stamp = p->early ? 0 : writeback_stamp(i);
    t->row.blocker_ns = large ? i->writeback_since_ns : 0;
    const bool has_new_content = p->step == WRITEBACK_UPLOAD && writeback_is_unsaved(t);
    writeback_step_begin(t, p->step, p->key, !has_new_content && !(i->writeback_flags & MARK_ATTRIBUTES));
}

/* Does the step write a file to its path because a directory above it is being renamed, or that rename is being undone?
 * The file must have no object at that key yet. */
static bool is_carried(const struct writeback_item *t)
{
    return t->inode.writeback_flags & MARK_CARRIED && !t->row.intent && !S_ISDIR(t->inode.mode) &&
           t->row.step != WRITEBACK_DELETE && text_equal(t->row.key, t->path) &&
           !writeback_item_object_at(t, t->row.key).key.n;
}

static enum key_condition step_condition(const struct writeback_item *t)
{
    if (t->below_exclusive && is_carried(t))
        return KEY_NOT_FOUND;
    if (t->row.intent != INTENT_MOVE)
        return text_equal(t->row.key, t->path) ? t->row.condition : KEY_AS_KNOWN;
    return text_equal(t->row.key, t->row.new_key) && !S_ISDIR(t->inode.mode) ? t->row.condition : KEY_AS_KNOWN;
}

/* May the store move the object, and not copy it? Not if another file has replaced the inode: the key must exist until
 * that file overwrites it. Nor if a rename is about to overwrite the inode (INTENT_YIELD): that rename may fail, and
 * the inode then keeps its key. */
static bool may_move(const struct writeback_item *t)
{
    const bool new_content = t->row.step == WRITEBACK_UPLOAD && writeback_is_unsaved(t);
    const bool replaced = !writeback_has_name(&t->inode) && t->inode.writeback_flags & MARK_IN_THE_WAY;
    return t->row.step != WRITEBACK_DELETE && !new_content && !replaced && t->row.intent != INTENT_YIELD &&
           !t->row.publishes;
}

static int step_describe(struct visit *k, bool again)
{
    struct writeback_item *t = &k->item;
    struct rec_writeback_task task = writeback_pass_task(t);
    task.flags |= (again ? WRITEBACK_AGAIN : 0) | (k->plan.action == RW_CHECK ? WRITEBACK_CHECK : 0) |
                  (k->plan.early ? WRITEBACK_EARLY : 0);
    if (!task.expect.key.n && overwrites_partner(t))
        task.expect = writeback_item_object_at(&k->partner, task.key);
    task.condition = (uint8_t)step_condition(t);
    task.flags |= is_carried(t) ? WRITEBACK_CARRIED : 0;
    if (task.condition == KEY_ABSENT || task.condition == KEY_NOT_FOUND)
        task.expect = (struct rec_writeback_object){};
    const struct writeback_version version = {.size = t->inode.size, .may_move = may_move(t)};
    return writeback_offer_append(&k->pass->offer, t, &task, &version);
}

static int give_step(struct visit *k)
{
    struct writeback_offer *o = &k->pass->offer;
    struct writeback_item *t = &k->item;
    const bool reads = k->plan.step == WRITEBACK_UPLOAD && k->plan.action != RW_CHECK && S_ISREG(t->inode.mode);
    const bool large = reads && t->inode.size >= WRITEBACK_LARGE_BYTES, takes_state = reads && !k->plan.early;
    if (o->tasks + o->kept >= o->msg->slots)
        return VISIT_FULL;
    int r = large ? writeback_offer_passes_large(o, t) : 0;
    if (r != 0)
        return r < 0 ? r : VISIT_PASSED;
    const enum writeback_writers writers = takes_state ? writeback_writers_read(t) : WRITERS_STILL;
    if (writers != WRITERS_STILL && writeback_offer_awaits_writers(o, t, writers, large))
        return VISIT_PASSED;
    if (writers != WRITERS_STILL) {
        writeback_item_put(t, t->u->now_ns + WRITEBACK_DELAY_NS, false);
        return VISIT_HANDLED;
    }
    const bool again = k->plan.action != RW_BEGIN && !(reads && writeback_early_continues(o, t));
    if (k->plan.action == RW_BEGIN)
        step_begin(t, &k->plan, large);
    if (k->plan.adopts)
        writeback_early_adopt(t);
    writeback_pass_lease(k->pass, t, takes_state, true);
    r = step_describe(k, again);
    if (r < 0)
        return r;
    writeback_offer_given(o, t, large, takes_state);
    if (o->put) {
        put_holder(t->u, &k->plan);
        writeback_put_leased(t);
    }
    return VISIT_HANDLED;
}

/* --- the queue --- */

static void postpone(struct visit *k)
{
    struct writeback_item *t = &k->item;
    switch (k->plan.action) {
    case RW_FENCE: return writeback_put_fenced(t);
    case RW_SAVED: return writeback_put_saved(t);
    case RW_BLOCK: return writeback_put_blocked(t, k->plan.error);
    case RW_DROP: t->row.step = 0; return writeback_item_hurry(t);
    case RW_WITHDRAW: return writeback_intent_withdraw(t, overwrites_partner(t) ? &k->partner : NULL);
    case RW_KEEP: return writeback_item_put(t, 0, true);
    default:
        if (writeback_is_overdue(t))
            writeback_await_rewrite(t);
        put_holder(t->u, &k->plan);
        return writeback_item_put(t, k->plan.due_ns, false);
    }
}

static bool waits_for_spreading(const struct writeback_item *t)
{
    const bool renamed = t->inode.writeback_flags & (MARK_CARRIED | MARK_SPREADING) || t->below_spreading ||
                         t->below_intent || (S_ISDIR(t->inode.mode) && t->inode.nlink && t->inode.entries);
    return renamed && writeback_counters(t->u, t->inode.attachment).spreading;
}

/* Counts an action that gives no task. */
static void count_action(const struct run *u, enum rw_action action)
{
    static const enum writeback_branch branches[] = {
        [RW_WAIT] = BRANCH_rw_wait,         [RW_FENCE] = BRANCH_rw_fence, [RW_DROP] = BRANCH_rw_drop,
        [RW_WITHDRAW] = BRANCH_rw_withdraw, [RW_BLOCK] = BRANCH_rw_block, [RW_SAVED] = BRANCH_rw_saved,
        [RW_KEEP] = BRANCH_rw_keep,         [RW_CLEAN] = BRANCH_rw_clean, [RW_FINISH] = BRANCH_rw_finish,
    };
    assert(action < array_size(branches) && branches[action]);
    writeback_count(u, branches[action]);
}

static int take_one(struct writeback_pass *pass, uint64_t inode)
{
    struct run *u = pass->offer.u;
    struct visit k; /* the struct is large, so only the used fields are set */
    struct writeback_item *t = &k.item;
    k.pass = pass;
    int r = writeback_item_read(t, u, inode);
    if (r == 0 && waits_for_spreading(t))
        return VISIT_PASSED;
    struct meta_inode parent;
    if (r == 0 && (r = rw_conflict_has_expired(t, &parent)) > 0)
        return (pass->offer.put ? rw_conflict_drop(t, &parent) : 0) ?: VISIT_HANDLED;
    if (r == 0)
        r = rw_decide(t, &pass->offer, &k.plan);
    if (r == 0 && overwrites_partner(t))
        r = writeback_item_read(&k.partner, u, t->row.partner);
    if (r == 0 && pass->offer.put)
        r = writeback_item_reserve(u, 0);
    if (r != 0)
        return r == -ENOENT || r == -CV_BAD_FORMAT ? VISIT_PASSED : r; /* one damaged inode does not stop the others */
    if (t->row.error == CV_WRITE_FAILED) /* clear the error: the plan sets it again if its cause remains */
        writeback_item_forget_errors(t);
    if (k.plan.step)
        return give_step(&k);
    count_action(u, k.plan.action);
    if (pass->offer.put)
        pause_end(u, inode, PAUSE_UPLOAD);
    if (k.plan.action == RW_FINISH || k.plan.action == RW_CLEAN)
        return writeback_pass_finish(pass, t, k.plan.action == RW_FINISH);
    if (!pass->offer.put)
        return VISIT_HANDLED;
    postpone(&k);
    if (t->inode.writeback_due_ns) /* the inode may be at the head of the queue again */
        pass->left_ns = min(pass->left_ns, t->inode.writeback_due_ns);
    return VISIT_HANDLED;
}

/* While the children of a renamed directory are being queued, half of the polls do that, and the others serve the rest
 * of the attachment. */
int rw_take(struct run *u)
{
    const struct msg_writeback_take *msg = &u->q->message.writeback_take;
    const bool spreading = writeback_counters(u, msg->attachment).spreading;
    if (u->dry && writeback_has_open_needs(u)) /* first fetch the rows that the apply thread has missed */
        return -CV_NOT_PREPARED;
    if (spreading && (!msg->responded_ns || hash_u64(msg->responded_ns) & 1))
        return writeback_spread(u, msg->attachment);
    int r = writeback_pass_run(&(struct writeback_pass){.offer = {u, msg}, .visit = take_one});
    if (spreading)
        u->q->hold_ms = 0;
    return r;
}
