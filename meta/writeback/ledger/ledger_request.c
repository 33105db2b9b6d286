/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Turns a request that the ledger has chosen into a task for the polling worker. An upload or copy is stored as the
 * step in its inode's row, and locks its key (rule K7). A deletion needs no inode, and can simply be repeated. So the
 * key's row only stores its task id and a fence, and the worker's report lifts the fence.
 */
#include "meta/lease/meta_pause.h"
#include "meta/writeback/ledger/ledger_rows.h"

int ledger_give_deletion(struct ledger *l, struct ledger_entry *e, struct ledger_key *k)
{
    struct buf *list = &l->u->q->data;
    const size_t before = list->n;
    struct rec_writeback_task task = {.inode = e->id.inode,
                                      .task_id = l->u->now_ns,
                                      .tag = hash_u64(e->id.number) | 1,
                                      .step = WRITEBACK_DELETE,
                                      .flags = k->row.task_id || e->row.attempts ? WRITEBACK_AGAIN : 0,
                                      .lease_ms = (uint32_t)l->options->fence_ms,
                                      .key = k->key,
                                      /* Fail if another program has changed the object (rule K1). */
                                      .expect = ledger_key_object(k),
                                      .mode = k->directory ? S_IFDIR : S_IFREG,
                                      .begun_ns = l->u->now_ns};
    ledger_assert(l,
                  k->row.has_object && !k->row.writer && (!ledger_is(e, KINDS_WRITE) || e->row.flags & ENTRY_REMOVED));
    ledger_assert(l, !ledger_key_user(l, k)); /* no file has its content there any more (rule K3) */
    if (k->directory && l->real)
        task.expect.etag = TEXT(""); /* a real directory must be deleted, even if we only created it implicitly */
    writeback_count(l->u, BRANCH_ledger_delete);
    k->row.left = true;
    k->row.task_id = task.task_id;
    k->row.worker = l->offer->msg->worker;
    e->row.due_ns = k->row.fence_until_ns = l->u->now_ns + 2 * ledger_fence_ns(l);
    e->row.reason = 0;
    ledger_ok(l, rec_writeback_task_append(list, &task));
    if (ledger_commit(l) < 0)
        list->n = before;
    l->offer->tasks += !l->error;
    return l->error;
}

static void step_begin(struct ledger *l, struct writeback_item *t, const struct ledger_step *s)
{
    struct meta_inode *i = &t->inode;
    struct meta_writeback_row *row = &t->row;
    if (s->finalizes)
        writeback_finalize_now(l->u, i);
    if (row->step) {
        writeback_early_adopt(t);
    } else {
        const bool same = s->is_stored && !s->entry && !(i->writeback_flags & MARK_ATTRIBUTES);
        writeback_step_begin(t, s->step, s->key, same);
        row->stamp = s->early ? 0 : writeback_stamp(i);
    }
    row->step_entry = s->entry ? s->entry->id.number : 0;
    row->step_version_ns = s->finalizes ? i->finalized_ns : s->version_ns;
    row->step_size = s->size;
    row->step_overwrites = s->step == WRITEBACK_UPLOAD && s->entry && !s->from_entry ? i->overwrites + 1 : 0;
    row->step_moves = s->moves;
    row->step_from_entry = s->from_entry;
    row->step_is_whole = !S_ISREG(i->mode);
    row->step_is_done = false;
    row->unchecked = s->from_entry;
    i->writeback_flags &= ~(uint32_t)MARK_SAVED;
    if (s->early) /* the parts of an early upload change no key */
        return;
    struct ledger_key *k = ledger_item_key(l, t, s->key);
    k->row.writer = i->id;
    k->row.task_id = 0; /* a late report of an earlier deletion is not about this object */
}

static void step_describe(struct ledger *l, struct writeback_item *t, const struct ledger_step *s, bool again)
{
    const struct meta_writeback_row *row = &t->row;
    const bool stages = row->step == WRITEBACK_COPY && writeback_is_staging_key(row->key);
    t->row.overwrites =
        t->inode.writeback_flags & MARK_OVERWRITE || (row->conflict && (l->options->last_wins || stages));
    struct rec_writeback_task task = writeback_task_of(t);
    task.flags |= (again ? WRITEBACK_AGAIN : 0) | (s->checks ? WRITEBACK_CHECK : 0) | (s->early ? WRITEBACK_EARLY : 0) |
                  (t->inode.writeback_flags & MARK_EMPTIED ? WRITEBACK_IF_MISSING : 0);
    const struct ledger_key *k = ledger_item_key(l, t, row->key);
    /* The request is conditional on the object that the ledger knows at this key (rule K1 of ledger_plan.c). */
    task.expect = ledger_key_object(k);
    /* A directory that takes another directory's key inherits nothing from it (rule K8). */
    if (k->directory && k->row.has_object && k->row.inode != t->inode.id)
        task.flags |= WRITEBACK_REPLACES;
    const struct writeback_version version = {
        .size = s->early || s->checks ? t->inode.size : row->step_size,
        .bytes = row->step_from_entry && s->entry ? &s->entry->row.data : NULL,
        .is_outdated = row->step == WRITEBACK_UPLOAD && !row->step_is_whole && !s->early,
        .may_move = row->step_moves && !row->step_is_done,
    };
    ledger_ok(l, writeback_offer_append(l->offer, t, &task, &version));
}

/*
 * Must writers leave this upload intact (writeback_hold.c)? Otherwise the next overwrite cancels the upload, which
 * costs the writer nothing.
 */
static bool needs_hold(const struct ledger *l, const struct writeback_item *t, const struct ledger_entry *e)
{
    return t->inode.writeback_flags & MARK_HELD || writeback_state_is_needed(t) ||
           (e && (ledger_is_awaited(l, e) || e->row.since_ns <= l->counters.flush_ns));
}

int ledger_give_step(struct ledger *l, struct writeback_item *t, struct ledger_step s)
{
    struct run *u = l->u;
    struct meta_inode *i = &t->inode;
    const bool again = t->row.step;
    if (again && s.step && (s.step != WRITEBACK_UPLOAD || s.from_entry || !text_equal(s.key, t->row.key)))
        s = (struct ledger_step){.checks = true}; /* end the early upload, whose parts do not fit the new step */
    const bool reads = (s.step ?: t->row.step) == WRITEBACK_UPLOAD && S_ISREG(i->mode) && !s.checks &&
                       !(s.step ? s.from_entry : t->row.step_from_entry);
    const bool large = reads && i->size >= WRITEBACK_LARGE_BYTES, takes_state = reads && !s.early;
    int r = l->error ?: large ? writeback_offer_passes_large(l->offer, t) : 0;
    if (r != 0)
        return r < 0 ? r : LEDGER_PASSED;
    const enum writeback_writers writers = takes_state && !u->dry ? writeback_writers_read(t) : WRITERS_STILL;
    if (writers != WRITERS_STILL && writeback_offer_awaits_writers(l->offer, t, writers, large))
        return LEDGER_PASSED;
    if (writers != WRITERS_STILL) {
        ledger_item_put(l, t, u->now_ns + WRITEBACK_DELAY_NS);
        return ledger_commit(l);
    }
    const bool holds = needs_hold(l, t, s.entry);
    const bool continues = !s.checks && writeback_early_continues(l->offer, t);
    if (s.step)
        step_begin(l, t, &s);
    if (takes_state) {
        t->row.stamp = writeback_stamp(i);
        t->row.step_is_whole = t->row.step_size == i->size;
    }
    writeback_offer_lease(l->offer, t, takes_state, holds && !u->dry);
    const size_t before = u->q->data.n;
    step_describe(l, t, &s, again && !continues);
    ledger_item_put(l, t, u->now_ns + ledger_fence_ns(l));
    if (ledger_commit(l) < 0) {
        u->q->data.n = before;
        return l->error;
    }
    writeback_offer_given(l->offer, t, large, takes_state);
    return LEDGER_HANDLED;
}
