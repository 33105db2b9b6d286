/* SPDX-License-Identifier: Apache-2.0 */
/* Between the attempts of an early step (writeback_early.c), the rules are asked what they would do without it. */
#include "meta/writeback/rounds/rounds_plan.h"
#include "meta/writeback/rounds/rounds_round.h"

#define BLOCKERS_MAX                                                                                                   \
    32u /* with so many large uploads, no early one begins: the rules look at a limited number of gates */

static bool uploads_to(const struct writeback_plan *p, struct text key)
{
    return p->action == ACTION_BEGIN && p->step == WRITEBACK_UPLOAD && p->unsaved && !p->holder.id &&
           text_equal(p->key, key);
}

static int decide_first(struct writeback_item *t, const struct writeback_order *order, struct writeback_plan *p)
{
    struct writeback_place blockers[BLOCKERS_MAX];
    struct writeback_plan closed;
    const uint32_t marks = t->inode.writeback_flags;
    int r = p->action == ACTION_WAIT && !t->row.round_stage ? writeback_early_may_begin(t) : 0;
    if (r <= 0)
        return r;
    r = writeback_keyspace_read(t->u, t->inode.attachment, KEYSPACE_BLOCKER, (struct writeback_place){0}, BLOCKERS_MAX,
                                blockers);
    if (r < 0 || r == BLOCKERS_MAX)
        return min(r, 0);
    t->inode.writeback_flags = (marks | MARK_URGENT) & ~(uint32_t)MARK_TRUNCATED;
    r = writeback_decide(t, order, &closed);
    t->inode.writeback_flags = marks;
    if (r == 0 && uploads_to(&closed, t->wanted)) {
        *p = closed;
        p->early = true;
    }
    return r;
}

static int decide_next(struct writeback_item *t, const struct writeback_order *order, bool may_send,
                       struct writeback_plan *p)
{
    const uint64_t now = t->u->now_ns;
    t->row.step = 0;
    int r = writeback_decide(t, order, p);
    t->row.step = WRITEBACK_UPLOAD;
    if (r < 0 || (p->action == ACTION_WAIT && writeback_member_stage(t) != t->row.round_stage))
        return r;
    if (uploads_to(p, t->row.key)) {
        p->action = ACTION_REPEAT;
        p->adopts = true;
    } else if (p->action != ACTION_WAIT || p->yields || !writeback_early_only_grows(t)) {
        return writeback_decide(t, order, p);
    } else if (may_send && writeback_early_has_grown(t)) {
        *p = (struct writeback_plan){ACTION_REPEAT, WRITEBACK_UPLOAD, t->row.key, .early = true};
    } else if ((int64_t)(now - 2 * WRITEBACK_DELAY_NS) < t->inode.ctime_ns) {
        p->due_ns = now + WRITEBACK_EARLY_NS;
    }
    return 0;
}

int writeback_early_decide(struct writeback_item *t, const struct writeback_order *order, bool may_send,
                           struct writeback_plan *ret)
{
    if (writeback_is_early(&t->row) && !t->row.running && !t->row.error && !writeback_early_is_wasted(t))
        return decide_next(t, order, may_send, ret);
    int r = writeback_decide(t, order, ret);
    return r < 0 || t->row.step || !may_send ? r : decide_first(t, order, ret);
}
