/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Walks the upload queue when a worker polls for tasks with --rw. It carries out the plans of the inodes that are due,
 * oldest first, until the worker has no free slots.
 *
 * Plans depend on the time, which only the apply thread has. So the apply thread goes through the inodes twice: first
 * to find all rows that are not in memory, then to change them. Each inode is changed whole or not at all.
 */
#include "meta/writeback/task/writeback_pass.h"

#include "base/bound.h"
#include "meta/access/meta_subtree.h"

#define WAIT_MAX_NS (10000 * WRITEBACK_MS)
#define WAIT_SHARE  8 /* a waiting inode is checked again after its age divided by this, to write few rows */
#define TOO_LONG_NS (60000 * WRITEBACK_MS) /* between checks of a path that is too long */
#define SWEEP_MS    100u                   /* between the pages of writeback_pass_sweep(), however many workers poll */
#define SWEEPS_MS   2000u                  /* between two scans of the queue by writeback_pass_sweep() */

/* --- the visit of one inode --- */

uint64_t writeback_recheck_ns(const struct writeback_item *t)
{
    const uint64_t now = t->u->now_ns, age = now - min(now, t->inode.writeback_since_ns);
    const uint64_t pause = min(age / WAIT_SHARE, (uint64_t)WAIT_MAX_NS);
    return now + max(pause, (uint64_t)WRITEBACK_WAIT_MIN_NS);
}

int writeback_expects_late_request(struct run *u, const struct meta_inode *i)
{
    struct meta_writeback_row row;
    return i->writeback_due_ns ? writeback_row_read(u, i, &row) ?: u->now_ns < row.late_until_ns : 0;
}

void writeback_pass_lease(struct writeback_pass *p, struct writeback_item *t, bool takes_state, bool needed)
{
    if (takes_state && !writeback_is_staging_key(t->row.key) && writeback_has_writers(t->u, &t->inode))
        writeback_finalize(t->u, &t->inode, FINALIZER_LEADER, 0);
    writeback_offer_lease(&p->offer, t, takes_state, needed);
}

struct rec_writeback_task writeback_pass_task(struct writeback_item *t)
{
    const uint32_t marks = t->inode.writeback_flags;
    t->row.overwrites = writeback_may_overwrite(t) &&
                        (marks & MARK_OVERWRITE || (t->attachment->writeback.last_wins && t->row.conflict));
    struct rec_writeback_task task = writeback_task_of(t);
    task.expect = writeback_item_object_at(t, task.key);
    if (writeback_step_restores_twin(t) || (task.step != WRITEBACK_DELETE && marks & MARK_EMPTIED))
        task.flags |= WRITEBACK_IF_MISSING;
    return task;
}

void writeback_put_leased(struct writeback_item *t)
{
    writeback_claim(t->u, &t->inode, t->row.key);
    if (t->at.key.n && text_equal(t->at.key, t->wanted) && writeback_is_staging_key(t->row.key))
        /* Reserve the object's key, since the object is going to be obsolete. */
        writeback_claim(t->u, &t->inode, t->at.key);
    writeback_item_put_blocker(t);
    writeback_item_put(t, t->u->now_ns + writeback_fence_ns(t), false);
}

void writeback_put_fenced(struct writeback_item *t)
{
    t->row.running = false;
    t->row.fence_until_ns = t->u->now_ns + writeback_fence_ns(t);
    writeback_item_put(t, t->row.fence_until_ns, false);
}

void writeback_put_saved(struct writeback_item *t)
{
    t->inode.writeback_flags = MARK_SAVED;
    t->inode.writeback_moved_ns = 0;
    t->row.error = 0;
    writeback_item_put(t, t->u->now_ns + WRITEBACK_DELAY_NS, !(t->before.writeback_flags & MARK_SAVED));
}

void writeback_put_blocked(struct writeback_item *t, uint32_t error)
{
    const bool too_long = error == ENAMETOOLONG;
    const uint64_t due_ns = t->u->now_ns + (too_long ? TOO_LONG_NS : WRITEBACK_DELAY_NS);
    writeback_block(t, error);
    writeback_item_put(t, max(writeback_recheck_ns(t), due_ns),
                       too_long || !(t->before.writeback_flags & MARK_BLOCKED));
}

int writeback_pass_finish(struct writeback_pass *p, struct writeback_item *t, bool leaves)
{
    struct buf blocks cleanup(buf_fini) = {};
    /* Leave a large file to the worker that has its first block, as long as that worker polls. The notified worker
     * keeps the blocks as cached data. */
    int r = t->inode.nlink && !p->is_sweep ? writeback_offer_is_anothers(&p->offer, t) : 0;
    if (r != 0)
        return r < 0 ? r : VISIT_PASSED;
    int n = writeback_clean_read(t, &blocks);
    if (n < 0 || !p->offer.put)
        return min(n, 0);
    r = writeback_item_reserve(t->u, (uint32_t)n);
    if (r < 0)
        return r;
    writeback_offer_clean(&p->offer, t, &blocks, (uint32_t)n);
    if (!leaves) {
        writeback_item_put(t, t->u->now_ns + 1, true);
        return VISIT_HANDLED;
    }
    if (t->at.key.n)
        writeback_unclaim(t->u, &t->inode, t->at.key);
    if (t->inode.writeback_flags & MARK_DOUBTED) {
        fresh_forget(&t->u->m->listed, t->inode.parent);
        fresh_forget(&t->u->m->listed, t->inode.id);
        fresh_forget(&t->u->m->looked_up, t->inode.id);
    }
    /* Request no purge of an open file: that would fail, and pause all purges for a second. The file's last close
     * requests the purge. */
    if (!t->inode.nlink && (t->inode.trashed_ns || !handle_any(&t->u->m->sessions, t->inode.id)))
        purge_wanted(t->u->m, t->inode.id);
    writeback_item_put(t, 0, true);
    return VISIT_HANDLED;
}

/* --- the queue --- */

static int visit_all(struct writeback_pass *p, const struct writeback_window *w, bool put)
{
    struct run *u = p->offer.u;
    bool handled = false;
    p->offer.put = put;
    p->offer.tasks = p->offer.large = 0;
    u->q->data.n = 0;
    int missing = 0;
    for (int n = 0; n < w->count && w->due[n].a <= u->now_ns; n++) {
        texts_release(u, 0);
        int r = writeback_offer_is_full(&p->offer) ? VISIT_FULL : p->visit(p, w->due[n].b);
        if (put && r != VISIT_HANDLED)
            p->left_ns = min(p->left_ns, w->due[n].a);
        if (r == -CV_NOT_PREPARED && handled && !writeback_may_read_ahead(u))
            return missing;
        handled |= r == VISIT_HANDLED;
        if (r == -CV_NOT_PREPARED && !put && writeback_may_read_ahead(u))
            missing = r;
        else if (r < 0 || r == VISIT_FULL)
            return r < 0 ? r : missing;
    }
    return missing;
}

int writeback_pass_run(struct writeback_pass *p)
{
    struct run *u = p->offer.u;
    struct writeback_window w;
    int r = writeback_window_read(u, p->offer.msg->attachment, UINT64_MAX, &w);
    if (r < 0 || u->dry)
        return r < 0 ? r : writeback_has_open_needs(u) ? -CV_NOT_PREPARED : 0;
    p->left_ns = min(w.end_ns, u->now_ns);
    r = visit_all(p, &w, false);
    if (r < 0)
        return r;
    r = visit_all(p, &w, true);
    registry_find(&u->m->counter_rows, p->offer.msg->attachment)->hint_ns = p->left_ns;
    writeback_offer_respond(&p->offer);
    for (int n = 0; n < w.count && !u->q->changed; n++)
        if (w.due[n].a > u->now_ns)
            u->q->hold_ms = (uint32_t)min((uint64_t)u->q->hold_ms, (w.due[n].a - u->now_ns) / WRITEBACK_MS + 1);
    return r;
}

/* --- the sweep of the queue while a restored cluster is paused --- */

/* Does the store already have all that the file's ledger entries would upload? */
static bool entries_are_met(const struct writeback_item *t)
{
    return !t->row.first_entry || (!t->row.second_entry && text_equal(t->row.known_key, t->at.key) &&
                                   !(t->inode.ledger_flags & LEDGER_UNFINALIZED));
}

/*
 * Makes a file clean if the store has it. The file stays in the queue for its planner. A file for which the planner
 * still has work is skipped, since the planner may rely on its written blocks.
 */
static int clean_if_saved(struct writeback_pass *p, uint64_t inode)
{
    struct run *u = p->offer.u;
    struct writeback_item t;
    const struct meta_inode *i = &t.inode;
    texts_release(u, 0);
    int r = writeback_item_read(&t, u, inode) ?: writeback_has_obsolete_blocks(u, i);
    if (r <= 0 || t.row.step || t.row.intent || !entries_are_met(&t) || t.row.obsolete_key.n || i->unrecorded_ns ||
        !text_equal(t.at.key, t.path) || writeback_is_incomplete(u, i))
        return r;
    return writeback_may_be_written(&t) ?: writeback_pass_finish(p, &t, false);
}

/* After a restore, the written blocks of a file that was uploaded since the backup may be gone. Making the file clean
 * sends its readers to its object. */
int writeback_pass_sweep(struct run *u)
{
    struct writeback_pass p = {.offer = {u, &u->q->message.writeback_take, .put = !u->dry}, .is_sweep = true};
    struct registry_row *counters = registry_find(&u->m->counter_rows, p.offer.msg->attachment);
    if (u->now_ns < counters->sweep_ns && counters->sweep_ns - u->now_ns <= SWEEPS_MS * WRITEBACK_MS) {
        u->q->hold_ms = counters->swept ? SWEEP_MS : u->q->hold_ms;
        return 0;
    }
    struct writeback_place page[WRITEBACK_WINDOW], from = {0, counters->swept};
    const uint32_t most = (uint32_t)min(bound(writeback_page), (uint64_t)WRITEBACK_WINDOW);
    const int count = writeback_keyspace_read(u, p.offer.msg->attachment, KEYSPACE_ITEM, from, most, page);
    int failure = min(count, 0);
    for (int n = 0; n < count && (!failure || (u->dry && writeback_may_read_ahead(u))); n++) {
        const int r = clean_if_saved(&p, page[n].b);
        failure = failure ?: r == -ENOENT || r == -CV_BAD_FORMAT ? 0 : min(r, 0);
        from.b = page[n].b + !failure;
    }
    const bool more = failure || count == (int)most;
    if (u->dry)
        return writeback_may_read_ahead(u) || u->q->prepares ? failure : 0;
    counters->swept = more ? from.b : 0;
    if (!failure)
        counters->sweep_ns = u->now_ns + (more ? SWEEP_MS : SWEEPS_MS) * WRITEBACK_MS;
    u->q->hold_ms = more ? SWEEP_MS : u->q->hold_ms;
    writeback_offer_respond(&p.offer);
    return failure;
}

/* --- the list --- */

/* Appends an inode to the list of unsaved files. Returns 1, or 0 if the inode is left out. */
static int list_one(struct run *u, uint64_t inode, writeback_describe_fn *describe, void *arg)
{
    struct writeback_item t;
    struct rec_writeback_entry e;
    texts_release(u, 0);
    int r = writeback_item_read(&t, u, inode);
    if (r < 0 || t.inode.writeback_flags & MARK_SAVED)
        return r;
    /* An inode whose directory was removed may have been in the caller's subtree. It is listed without its key, so that
     * a flush waits for it. */
    const int own = subtree_check_inode(u, inode);
    if (own < 0 && (own != -ESTALE || t.inode.nlink == 1 || (t.inode.nlink && S_ISDIR(t.inode.mode))))
        return own == -ESTALE ? 0 : own;
    r = describe(arg, &t, &e);
    if (own < 0 || !writeback_is_callers(&t))
        e.key = e.message = e.upload_id = TEXT("");
    return r ?: rec_writeback_entry_append(&u->q->data, &e) ?: 1;
}

int writeback_list_queue(struct run *u, writeback_describe_fn *describe, void *arg)
{
    const struct msg_writeback_list *msg = &u->q->message.writeback_list;
    struct msg_writeback_list_response *a = &u->q->response.writeback_list;
    struct writeback_place page[WRITEBACK_WINDOW];
    uint32_t most = (uint32_t)min(bound(writeback_page), (uint64_t)WRITEBACK_WINDOW), listed = 0;
    struct run timed = *u; /* the rules need a time, which only the apply thread has */
    timed.now_ns = max(u->now_ns, u->m->time_ns);
    int count =
        writeback_keyspace_read(u, msg->attachment, KEYSPACE_ITEM, (struct writeback_place){0, msg->from}, most, page);
    int missing = min(count, 0);
    for (int n = 0; n < count; n++) {
        int r = list_one(&timed, page[n].b, describe, arg);
        if (r < 0 && r != -CV_NOT_PREPARED)
            return r;
        missing = r < 0 ? r : missing;
        listed += r > 0;
    }
    a->entries = wire_list_of(&u->q->data, listed);
    a->next = count == (int)most ? page[count - 1].b + 1 : 0;
    return missing;
}
