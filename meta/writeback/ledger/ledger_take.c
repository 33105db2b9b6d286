/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Handles a worker's request for tasks. The leader turns the inbox into entries, and visits the entries and inodes that
 * are due, until the worker has no free slots.
 *
 * The dry run does the same without committing, and so has the rows fetched. If a row is still missing on the apply
 * thread, its entry or inode stays in the queue for the next poll.
 */
#include "meta/writeback/ledger/ledger.h"
#include "meta/writeback/ledger/ledger_rows.h"

#define CUTOFF_MS 50u /* the time between checks while deletions wait for a pause in changes */

struct taking {
    struct ledger *l;
    struct ledger_expansion expansion;
    int failure;
};

/*
 * Ends a visit. One damaged row does not stop the others. Returns whether the visited entry or inode has left its place
 * in the queue.
 */
static bool note_result(struct taking *k, int r)
{
    if (r < 0 && r != -CV_BAD_FORMAT && r != -ENOENT)
        k->failure = k->failure ?: r;
    ledger_begin(k->l);
    return r == LEDGER_HANDLED;
}

static bool has_capacity(const struct taking *k, uint32_t slots)
{
    const struct writeback_offer *o = k->l->offer;
    return o->tasks + o->kept < slots && !writeback_offer_is_full(o) && (!k->failure || writeback_may_read_ahead(o->u));
}

/* Has due_ns come? If not, this shortens the worker's wait, so that it polls again at that time. */
static bool is_due(struct run *u, uint64_t due_ns)
{
    if (due_ns > u->now_ns)
        u->q->hold_ms = (uint32_t)min((uint64_t)u->q->hold_ms, (due_ns - u->now_ns) / WRITEBACK_MS + 1);
    return due_ns <= u->now_ns;
}

/* --- entries without an inode ------------------------------------------------------------------------------------ */

static int advance_entry(struct taking *k, struct ledger_ref id)
{
    struct ledger *l = k->l;
    struct ledger_entry *e = ledger_entry(l, id);
    if (!e || e->row.due_ns > l->u->now_ns)
        return l->error;
    if (ledger_is(e, KINDS_RENAME))
        return ledger_advance_rename(l, e, &k->expansion);
    if (e->row.kind == KIND_DELEGATED)
        return ledger_advance_delegated(l, e);
    if (e->row.kind != KIND_FENCE)
        return ledger_advance_deletion(l, e);
    ledger_key_wake(l, ledger_key(l, e->row.key, e->row.flags & ENTRY_DIRECTORY));
    ledger_end(l, e);
    return ledger_commit(l);
}

/* Records where the generation's next scan of due entries begins, so that it skips tombstones. That is safe, because
 * visits move entries only to the present or later. */
static int note_head(struct ledger *l, uint32_t generation, uint64_t due_ns)
{
    for (struct ledger_generation *g = l->generations; g < l->generations + l->generation_count; g++)
        if (g->number == generation && writeback_scan_start(g->due_from_ns) < writeback_scan_start(due_ns)) {
            g->due_from_ns = due_ns;
            return ledger_commit(l);
        }
    return 0;
}

/* Visits the due entries of a generation. Deletions leave half of the slots to writes. */
static void take_entries(struct taking *k, const struct ledger_generation *g)
{
    struct ledger *l = k->l;
    struct ledger_ref ids[LEDGER_PAGE];
    uint64_t due_ns[LEDGER_PAGE];
    const uint32_t count = ledger_due_read(l, (uint32_t)g->number, writeback_scan_start(g->due_from_ns), ids, due_ns);
    uint32_t slots = l->counters.pending ? (l->offer->msg->slots + 1) / 2 : l->offer->msg->slots;
    if (!note_result(k, l->error) || !count || !is_due(l->u, due_ns[0]))
        return;
    note_result(k, note_head(l, (uint32_t)g->number, due_ns[0]));
    for (uint32_t n = 0; n < count && has_capacity(k, slots) && is_due(l->u, due_ns[n]); n++) {
        const int r = advance_entry(k, ids[n]);
        /* An entry whose rows are still being fetched will probably become a task. Count its slot as used, so that no
         * rows are fetched for entries that would get no slot. */
        slots -= r == -CV_NOT_PREPARED;
        note_result(k, r);
    }
}

/* Visits the deletions of a generation. While all wait for the same thing, none of them needs a visit. */
static void take_deletions(struct taking *k, const struct ledger_generation *g)
{
    struct ledger *l = k->l;
    const bool open = g->number == l->counters.generation, waits = ledger_deletions_wait(l, (uint32_t)g->number);
    if (!(g->counts[KIND_UNMARK] + g->counts[KIND_DELETE] + g->counts[KIND_RMDIR]) || !is_due(l->u, g->due_from_ns))
        return;
    if (!waits && !(open && ledger_quiet_at(l)))
        return take_entries(k, g);
    l->u->q->hold_ms = waits ? l->u->q->hold_ms : min(l->u->q->hold_ms, CUTOFF_MS);
    if (open && !l->counters.cutoff_wanted_ns) {
        ledger_want_cutoff(l);
        note_result(k, ledger_commit(l));
    }
}

/* Makes those deletions due again that an earlier leader committed for this worker but never delivered.
 * writeback_release_lost() does the same for steps. */
static void release_lost_deletions(struct taking *k, uint32_t generation)
{
    struct ledger *l = k->l;
    const struct msg_writeback_take *msg = l->offer->msg;
    struct ledger_ref ids[LEDGER_PAGE];
    uint64_t due_ns[LEDGER_PAGE];
    if (!msg->responded_ns || msg->responded_ns >= l->u->m->inherited_ns)
        return;
    const uint32_t count = ledger_due_read(l, generation, msg->responded_ns + 2 * ledger_fence_ns(l), ids, due_ns);
    for (uint32_t n = 0; note_result(k, l->error), n < count; n++) {
        struct ledger_entry *e = ledger_entry(l, ids[n]);
        if (!e || !ledger_is(e, KINDS_DELETION | KIND(SWEEP)))
            continue;
        struct meta_ledger_key *key = &ledger_key(l, e->row.key, e->row.flags & ENTRY_DIRECTORY)->row;
        if (key->worker != msg->worker || key->task_id <= msg->responded_ns || key->task_id > l->u->m->inherited_ns)
            continue;
        key->task_id = key->fence_until_ns = 0;
        e->row.due_ns = l->u->now_ns;
        ledger_commit(l);
    }
}

/* --- inodes ------------------------------------------------------------------------------------------------------ */

/* Visits the due inodes. The remembered head of the queue (hint_ns) is updated first, because visits put inodes back
 * there. */
static void take_inodes(struct taking *k)
{
    struct run *u = k->l->u;
    struct registry_row *hints = registry_find(&u->m->counter_rows, k->l->attachment);
    struct writeback_window w;
    int n = 0;
    if (!note_result(k, writeback_window_read(u, k->l->attachment, u->now_ns, &w)))
        return;
    (void)is_due(u, w.end_ns); /* the next inode may lie just after the window */
    if (!u->dry)
        hints->hint_ns = w.count ? min(w.due[0].a, u->now_ns) : u->now_ns;
    for (; n < w.count && is_due(u, w.due[n].a) && has_capacity(k, k->l->offer->msg->slots); n++)
        note_result(k, ledger_advance_inode(k->l, w.due[n].b));
    if (!u->dry && !k->failure)
        hints->served_ns = min(n < w.count ? w.due[n].a : w.end_ns, u->now_ns);
}

/* --- the request ------------------------------------------------------------------------------------------------- */

static void take_all(struct taking *k)
{
    struct ledger *l = k->l;
    struct ledger_generation generations[array_size(l->generations)];
    const int more = ledger_record(l);
    k->expansion.inbox_is_long = more != 0;
    note_result(k, more);
    note_result(k, l->error ?: l->counters.converting ? ledger_convert(l) : ledger_generations_advance(l));
    if (l->error || l->counters.reopening_ns || l->counters.converting > 1)
        return;
    const uint32_t count = l->counters.converting ? 1 : l->generation_count;
    memcpy(generations, l->generations, sizeof(generations[0]) * count);
    for (uint32_t n = 0; n < count && l->counters.entries; n++) {
        release_lost_deletions(k, (uint32_t)generations[n].number);
        if (n)
            take_deletions(k, &generations[n]);
        else if (ledger_count(l, ~KINDS_WRITE & (KIND(COUNT) - 1), UINT32_MAX))
            take_entries(k, &generations[0]);
    }
    if (!l->counters.converting)
        take_inodes(k);
}

int ledger_take(struct run *u)
{
    struct writeback_offer offer = {.u = u, .msg = &u->q->message.writeback_take, .put = !u->dry};
    struct ledger *l cleanup(ledger_free_p) = ledger_new(u, offer.msg->attachment);
    struct taking k = {l};
    if (!l || l->error)
        return l ? l->error : -ENOMEM;
    if (l->counters.converting && notice_inheriting(u)) /* the conversion has to know which files are open */
        return 0;
    l->offer = &offer;
    take_all(&k);
    writeback_offer_respond(&offer);
    /* The visits have advanced the clock, and no task id may be later than the response's time. */
    u->q->response.writeback_take.time_ns = u->now_ns;
    return u->dry ? ledger_dry_result(u) : k.failure;
}
