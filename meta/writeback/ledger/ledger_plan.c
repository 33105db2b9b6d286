/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Chooses the next request to the store for one entry of the ledger, by the rules K1 to K8 below and S4 of
 * ledger_version.c.
 *
 * An entry that cannot go on is checked again after an eighth of its age, so no lost wake-up can hang it. It also
 * registers with the entry that it waits for, which wakes the last such waiter when it ends.
 *
 * - K1. Each request is conditional on the object that the ledger knows. If it finds another object, a write is
 *   blocked, and a deletion ends.
 * - K2. An attempt with an unknown outcome may still reach the store. So its key and its source take no other request
 *   until the fence is over. If a retry has succeeded, the entry still ends at once. After the fence, a worker checks
 *   the written key again.
 * - K3. Before a request replaces or deletes an object, the object is copied to the staging key of the inode whose
 *   content it is, if that inode still needs it. That is so if the inode has a name, a write, a reader or a place in
 *   the trash, or if a file that has overwritten it must still inherit its headers. The entry waits until that copy
 *   succeeds or is no longer needed. An unused staging key is deleted.
 * - K4. After an upload, the inode refers to the new object. It keeps its present object if that has bytes that the new
 *   one lacks. That happens when a file was finalized, grew further and was uploaded to a staging key to free a full
 *   cache.
 * - K5. A removed key may *clash* with a write, as the file `a` does with `a/b`. Once the write waits for nothing else,
 *   the deletions of such keys go first. They then wait only for each other, and by W1 and W2 of ledger_wait.c.
 * - K6. A bucket renames by a copy and a deletion. A store that can move a file moves it instead, if the old key's next
 *   entry is a deletion.
 *   It still copies if a failed rename covers the old key. It also copies if a marker with an entry covers that key,
 *   and the marker has an object, a request or an earlier generation.
 * - K7. Each key and each inode has one request at a time.
 * - K8. A directory that takes the key of a removed or renamed one inherits nothing from it. So a store with real
 *   directories resets the ACL and the user. attributes. If the renamed directory has not reached its new key yet, they
 *   are first saved on an empty staging directory, as in K3.
 * The leader cancels an upload when no entry wants its inode at that key any more.
 */
#include "attachment/attachment_key.h"
#include "meta/lease/meta_pause.h"
#include "meta/writeback/ledger/ledger_rows.h"
#include "meta/writeback/writeback_overwrite.h"
#include "meta/writeback/writeback_record.h"

#define POLL_MIN_NS (20 * WRITEBACK_MS)
#define POLL_MAX_NS (10000 * WRITEBACK_MS)
#define POLL_GAP_NS (WRITEBACK_MS / 2) /* the least average time between two checks of old entries, however many wait */
#define POLL_SHARE  8
#define CLASHES_MAX 32u                 /* one visit gives ENTRY_CLASHES to at most this many deletions */
#define GOES_ON     (LEDGER_PASSED + 1) /* result of a check within a visit: nothing to do, so run the next check */

/* The subject of a visit: a deletion, a write with its inode, or an inode alone. */
struct visit {
    struct ledger *l;
    struct ledger_entry *e;
    struct writeback_item *t;
};

/* --- waiting ----------------------------------------------------------------------------------------------------- */

uint64_t ledger_recheck_ns(const struct ledger *l, uint64_t since_ns)
{
    const uint64_t now = l->u->now_ns, pause = (now - min(now, since_ns)) / POLL_SHARE;
    const uint64_t longest = max((uint64_t)POLL_MAX_NS, (uint64_t)(l->counters.entries * POLL_GAP_NS));
    return now + (pause < POLL_MIN_NS ? POLL_MIN_NS : min(pause, longest));
}

static void count_wait(const struct ledger *l, enum writeback_reason reason)
{
    static const enum writeback_branch branches[] = {
        [REASON_DELAY] = BRANCH_ledger_wait_delay,
        [REASON_ENTRY] = BRANCH_ledger_wait_entry,
        [REASON_QUIET] = BRANCH_ledger_wait_quiet,
        [REASON_WRITER] = BRANCH_ledger_wait_writer,
        [REASON_KEY] = BRANCH_ledger_wait_key,
        [REASON_BLOCKED_KEY] = BRANCH_ledger_wait_blocked_key,
        [REASON_CLASH] = BRANCH_ledger_wait_clash,
        [REASON_FENCE] = BRANCH_ledger_wait_fence,
        [REASON_OLD_FILES] = BRANCH_ledger_wait_old_files,
        [REASON_OLD_MARKER] = BRANCH_ledger_wait_old_marker,
    };
    assert(reason < array_size(branches) && branches[reason]);
    writeback_count(l->u, branches[reason]);
}

/* Records why the visited entry or inode waits, and when to visit it again. until_ns is 0 if the end of the wait is not
 * known. */
static void note_wait(struct visit n, enum writeback_reason reason, uint64_t until_ns)
{
    struct ledger *l = n.l;
    count_wait(l, reason);
    until_ns = until_ns ?: ledger_recheck_ns(l, n.e ? n.e->row.first_ns : n.t->inode.writeback_since_ns);
    if (n.t)
        ledger_item_put(l, n.t, until_ns);
    else
        n.e->row.due_ns = until_ns;
    if (!n.e)
        return;
    n.e->row.reason = (uint8_t)reason;
    const bool for_entry = reason == REASON_ENTRY || reason == REASON_OLD_FILES || reason == REASON_OLD_MARKER;
    if (for_entry || reason == REASON_WRITER || reason == REASON_BLOCKED_KEY || reason == REASON_CLASH)
        n.e->row.flags |= ENTRY_IDLE;
    if (for_entry)
        l->counters.checked_ns = max(l->counters.checked_ns, until_ns);
    const bool has_waited =
        (for_entry || reason == REASON_QUIET) && l->u->now_ns >= n.e->row.first_ns + WRITEBACK_DELAY_NS;
    if (has_waited && !ledger_is_closed(l, n.e))
        ledger_want_cutoff(l);
}

static int postpone(struct visit n, enum writeback_reason reason, uint64_t until_ns)
{
    note_wait(n, reason, until_ns);
    return ledger_commit(n.l);
}

static int wait_for_entry(struct visit n, const struct ledger_entry *found)
{
    struct ledger_entry *awaited = ledger_entry(n.l, found->id);
    ledger_assert(n.l, awaited && ledger_ranks_lower(awaited, n.e));
    if (!awaited)
        return n.l->error;
    if (!(awaited->row.flags & ENTRY_AWAITED))
        ledger_wake(n.l, awaited->id);
    ledger_need(awaited);
    awaited->row.waiter_inode = n.e->id.inode;
    awaited->row.waiter_entry = n.e->id.number;
    if (n.e->row.kind != KIND_RMDIR || found->row.kind != KIND_RMDIR)
        return postpone(n, REASON_ENTRY, 0);
    /* Check later than usual: the deletion of a directory wakes its parent's entry anyway. So the levels of a deep tree
     * need few checks. */
    return postpone(n, REASON_ENTRY, ledger_recheck_ns(n.l, n.e->row.first_ns) + WRITEBACK_DELAY_NS);
}

/*
 * Postpones the entry if another entry must reach the store first (rules W1 to W6 of ledger_wait.c). It also waits
 * while an older change is still in the inbox, since that change may become such an entry.
 */
static int await_order(struct visit n)
{
    struct ledger_entry found;
    if (n.e->row.changed_ns >= n.l->horizon_ns)
        return postpone(n, REASON_DELAY, 0);
    if (ledger_waits(n.l, n.e, &found))
        return wait_for_entry(n, &found);
    const bool needs_quiet = ledger_is(n.e, KIND(MARKER) | KINDS_DELETION) && !ledger_is_closed(n.l, n.e) &&
                             !(n.e->row.flags & ENTRY_CLASHES);
    return needs_quiet && ledger_quiet_at(n.l) ? postpone(n, REASON_QUIET, ledger_quiet_at(n.l)) : GOES_ON;
}

static bool is_fenced(const struct ledger *l, const struct ledger_key *k)
{
    return l->u->now_ns < k->row.fence_until_ns;
}

/* Postpones the visit while another request uses the key, or may still reach it (K2 and K7). */
static int await_key(struct visit n, const struct ledger_key *k)
{
    if (k->row.writer)
        return postpone(n, REASON_KEY, 0);
    return is_fenced(n.l, k) ? postpone(n, k->row.task_id ? REASON_KEY : REASON_FENCE, n.t ? 0 : k->row.fence_until_ns)
                             : GOES_ON;
}

/*
 * Postpones the visit while the inode `other` has a step (rule K7). If that step is only waiting for a retry, a worker
 * is told to end it, unless it is the copy that this visit needs.
 */
static int await_step(struct visit n, struct writeback_item *other, bool needs_copy)
{
    const struct meta_writeback_row *row = &other->row;
    const bool rests =
        !row->running && n.l->u->now_ns >= row->fence_until_ns && !(needs_copy && writeback_is_staging_key(row->key));
    /* Check again soon if the other step is ending: its inode then pauses for a second, so that this entry can go
     * first. */
    const bool ends = other != n.t && (row->step_checked ? row->running : rests);
    note_wait(n, row->error ? REASON_BLOCKED_KEY : REASON_KEY, ends ? n.l->u->now_ns + WRITEBACK_DELAY_NS / 4 : 0);
    if (!rests || other == n.t || row->step_checked)
        return ledger_commit(n.l);
    other->row.step_checked = true;
    return ledger_give_step(n.l, other, (struct ledger_step){.checks = true});
}

int ledger_block(struct ledger *l, struct writeback_item *t, uint32_t error)
{
    writeback_count(l->u, BRANCH_ledger_block);
    writeback_block(t, error);
    l->news |= !(t->before.writeback_flags & MARK_BLOCKED);
    ledger_item_put(l, t, max(ledger_recheck_ns(l, t->inode.writeback_since_ns), l->u->now_ns + WRITEBACK_DELAY_NS));
    return ledger_commit(l);
}

/* --- steps ------------------------------------------------------------------------------------------------------- */

static struct writeback_successor successor_of(struct ledger *l, const struct writeback_item *t)
{
    struct writeback_successor next;
    ledger_ok(l, writeback_successor_read(l->u, t->inode.id, t->row.successor, &next));
    return next;
}

/* Postpones an upload until it can inherit from the object of the file that it has replaced (writeback_overwrite.h). */
static int await_predecessor(struct visit n)
{
    struct ledger *l = n.l;
    const bool inherits = n.t->row.predecessor && !writeback_obsolete_is_original(n.t);
    struct writeback_item *before = inherits ? ledger_item(l, n.t->row.predecessor) : NULL;
    if (!before || before->row.successor != n.t->inode.id)
        return GOES_ON;
    if (before->row.step)
        return await_step(n, before, false);
    const bool has_original = writeback_original_of(before).key.n;
    const struct ledger_entry *first = has_original ? NULL : ledger_item_entry(l, before);
    if (first && first->row.generation < n.e->row.generation)
        return wait_for_entry(n, first);
    if (has_original && !writeback_record_must_pass(before, n.t))
        return GOES_ON;
    texts_release(l->u, 0);
    return l->error ?: writeback_leave_chain(l->u, before->inode.id, !l->u->dry) ?: LEDGER_PASSED;
}

/* Gives the worker a step for `t`, unless another request uses its keys. `t` is the visited inode, or an inode whose
 * object has to move out of its way. */
static int try_step(struct visit n, struct writeback_item *t, struct ledger_step s)
{
    struct ledger *l = n.l;
    int r = GOES_ON;
    if (successor_of(l, t).inherits_now)
        return postpone(n, REASON_KEY, 0);
    if (s.step && !s.early) {
        const struct ledger_key *k = ledger_item_key(l, t, s.key);
        const struct ledger_key *source = t->at.key.n ? ledger_item_key(l, t, t->at.key) : k;
        if (!s.entry && k->row.first_entry) /* the inode's staging key is being deleted */
            return postpone(n, REASON_KEY, 0);
        r = await_key(n, k);
        r = r == GOES_ON && (s.moves || source->row.writer) ? await_key(n, source) : r;
    }
    if (r == GOES_ON && t != n.t)
        note_wait(n, REASON_KEY, 0);
    return r == GOES_ON ? ledger_give_step(l, t, s) : r;
}

int ledger_try_step(struct ledger *l, struct writeback_item *t, struct ledger_entry *e, struct ledger_step s)
{
    const struct visit n = {l, e, t};
    int r = e ? await_predecessor(n) : GOES_ON;
    return r == GOES_ON ? try_step(n, t, s) : r;
}

/*
 * Can the inode's object be copied to a staging key? A renamed directory in a store with real directories can, since
 * its ACL and attributes come from its old key. But it cannot leave that key while the keys of its children are
 * relative to it.
 */
static bool can_be_staged(const struct ledger *l, const struct meta_inode *i)
{
    return S_ISREG(i->mode) || (S_ISDIR(i->mode) && l->real && i->nlink && !ledger_holds_children(i));
}

/*
 * Copies the key's object to a staging key if the inode that it belongs to still needs it (rule K3). `writer` is about
 * to replace the object; NULL means a deletion.
 */
static int preserve_object(struct visit n, struct ledger_key *k, const struct writeback_item *writer)
{
    struct ledger *l = n.l;
    struct writeback_item *user = ledger_key_user(l, k);
    if (!user || user == writer)
        return GOES_ON;
    if (user->row.step)
        return await_step(n, user, true);
    const struct meta_inode *i = &user->inode;
    const uint64_t heir = successor_of(l, user).id;
    const bool inherited = writer && heir == writer->inode.id;
    const bool needed =
        i->nlink || ledger_item_entry(l, user) || writeback_may_be_read(l->u, i) || (heir && !inherited);
    if (!needed || !can_be_staged(l, i)) {
        if (!inherited)
            ledger_forget_object(l, user);
        return GOES_ON;
    }
    if (user->row.staging_failed && user->row.error)
        return postpone(n, REASON_BLOCKED_KEY, 0);
    /* Wait rather than copy: a new leader will soon know whether anybody reads the file. */
    if (!i->nlink && !i->trashed_ns && notice_inheriting(l->u))
        return postpone(n, REASON_DELAY, 0);
    user->inode.writeback_since_ns = i->nlink ? i->writeback_since_ns : min(i->writeback_since_ns, n.e->row.since_ns);
    const bool is_file = S_ISREG(i->mode);
    const struct ledger_step s = {is_file ? WRITEBACK_COPY : WRITEBACK_UPLOAD, writeback_item_staging(user),
                                  .version_ns = user->row.saved_version_ns, .is_stored = true,
                                  .moves = l->real && !writer && is_file};
    return try_step(n, user, s);
}

/* --- deletions --------------------------------------------------------------------------------------------------- */

static void note_clash(struct ledger *l, struct ledger_entry *e)
{
    if (!(e->row.flags & ENTRY_CLASHES) && !e->row.error)
        e->row.due_ns = min(e->row.due_ns, l->u->now_ns);
    e->row.flags |= ENTRY_CLASHES;
}

static bool lies_below(struct text key, const struct ledger_entry *dir)
{
    return !dir->row.key.n || ledger_is_below(key, dir->row.key);
}

/* Sets ENTRY_CLASHES on the deletions in the range, because a write needs their path. Returns whether it has found new
 * ones. */
static bool note_clashes_in(struct ledger *l, const struct ledger_entry *dir, const struct ledger_range *range)
{
    struct ledger_ref ids[LEDGER_PAGE];
    struct ledger_entry found;
    uint32_t noted = 0;
    for (uint32_t n = 0, count = ledger_order_read(l, range, LEDGER_PAGE, ids); n < count && noted < CLASHES_MAX; n++) {
        if (!ledger_entry_peek(l, ids[n], &found))
            noted++; /* the entry's row is being fetched */
        else if (found.row.flags & ENTRY_CLASHES && range->only_here)
            break;
        else if (!(found.row.flags & ENTRY_CLASHES) && lies_below(found.row.key, dir))
            note_clash(l, ledger_entry(l, ids[n])), noted++;
    }
    return noted;
}

/* Sets ENTRY_CLASHES on the deletions inside a removed directory whose path a write needs (rule K5). The search also
 * goes upwards, since a marker may be indexed under a directory above. */
static bool note_clashes_below(struct ledger *l, const struct ledger_entry *dir)
{
    for (enum ledger_kind kind = KIND_UNMARK; kind <= KIND_RMDIR; kind++)
        for (const struct ledger_generation *g = l->generations; g < l->generations + l->generation_count; g++) {
            struct ledger_range range = {(uint32_t)g->number, kind, ledger_path_of(dir->row.key), .only_here = true};
            for (bool more = g->counts[kind] && g->number <= dir->row.generation; more;
                 more = kind == KIND_UNMARK && range.path.depth-- > 0)
                if (note_clashes_in(l, dir, &range))
                    return true;
        }
    return false;
}

/*
 * Is e the deletion of a marker that the job has since written again in the same directory? That happens if a
 * generation is closed between `rm latest` and the next `latest`. The deletion then waits until the generations are
 * reopened (rule G2), so the store keeps the old marker and its data.
 */
static bool marker_is_back(struct ledger *l, const struct ledger_entry *e, const struct ledger_key *k)
{
    struct ledger_entry other;
    struct ledger_key directory;
    if (e->row.kind != KIND_UNMARK || e->row.flags & ENTRY_CLASHES ||
        !ledger_entry_peek(l, ledger_key_last(k), &other) || !ledger_is(&other, KINDS_WRITE))
        return false;
    return !ledger_key_peek(l, ledger_parent(k->key), true, &directory) ||
           !ledger_entry_peek(l, ledger_key_first(&directory), &other) || other.row.kind != KIND_RMDIR;
}

int ledger_advance_deletion(struct ledger *l, struct ledger_entry *e)
{
    const struct visit n = {l, e};
    if (e->row.kind == KIND_RMDIR && e->row.flags & ENTRY_CLASHES && note_clashes_below(l, e))
        return ledger_commit(l) ?: LEDGER_PASSED;
    int r = await_order(n);
    if (r != GOES_ON)
        return r;
    struct ledger_key *k = ledger_key(l, e->row.key, e->row.flags & ENTRY_DIRECTORY);
    if (!k->row.has_object && !k->row.writer) {
        ledger_end(l, e);
        return ledger_commit(l);
    }
    r = marker_is_back(l, e, k) ? postpone(n, REASON_DELAY, 0) : await_key(n, k);
    r = r == GOES_ON ? preserve_object(n, k, NULL) : r;
    return r == GOES_ON ? ledger_give_deletion(l, e, k) : r;
}

/*
 * Postpones a write until the removed keys that block its path are deleted, such as the file `a` before `a/b` (rule
 * K5). Deletions normally wait for writes. These deletions stop doing so, which avoids a deadlock.
 */
static int clear_clashes(struct visit n)
{
    struct ledger_key k;
    struct ledger_entry found;
    for (struct text rest = n.e->row.key; ledger_next_clash(n.l, n.e, &rest, &k);) {
        if (!ledger_entry_peek(n.l, ledger_key_first(&k), &found) || !ledger_is(&found, KINDS_DELETION) ||
            found.row.generation > n.e->row.generation)
            continue;
        struct ledger_entry *e = ledger_entry(n.l, found.id);
        note_clash(n.l, e);
        e->row.waiter_inode = n.e->id.inode;
        e->row.waiter_entry = n.e->id.number;
        return postpone(n, REASON_CLASH, 0);
    }
    return GOES_ON;
}

/* --- replaced directories ---------------------------------------------------------------------------------------- */

static int await_deletion(struct visit n, struct ledger_entry *deletion)
{
    deletion->row.waiter_inode = n.e->id.inode;
    deletion->row.waiter_entry = n.e->id.number;
    return postpone(n, REASON_OLD_FILES, 0);
}

/*
 * Postpones a write until a marker that the user has removed is deleted from the store, so that the marker never stands
 * beside newer data (rule W7). m is the first entry at the marker's key. If m is already the write of a new marker, no
 * entry would delete the old one, so this function sends that request itself.
 */
static int delete_old_marker(struct visit n, struct ledger_entry *m)
{
    struct ledger *l = n.l;
    struct ledger_key *k = ledger_key(l, m->row.key, false);
    if (!ledger_is_closed(l, n.e) && ledger_quiet_at(l))
        return postpone(n, REASON_QUIET, ledger_quiet_at(l));
    if (m != n.e && !(m->row.flags & ENTRY_CLASHES) && !k->row.task_id && ledger_needs_old_marker(l, n.e, m))
        return postpone(n, REASON_OLD_MARKER, 0);
    if (m->row.kind == KIND_UNMARK)
        note_clash(l, m);
    if (m->row.kind == KIND_UNMARK || k->row.writer || is_fenced(l, k))
        return await_deletion(n, m);
    if (m->row.error && l->u->now_ns < m->row.due_ns) {
        ledger_stall(n.e);
        n.t->row.error = m->row.error;
        n.t->row.message = TEXT("the store does not delete the old marker of its directory, which has to go first");
        ledger_item_put(l, n.t, m->row.due_ns);
        return ledger_commit(l);
    }
    int r = preserve_object(n, k, NULL);
    if (r != GOES_ON)
        return r;
    note_wait(n, REASON_OLD_FILES, 0);
    m->row.waiter_inode = n.e->id.inode;
    m->row.waiter_entry = n.e->id.number;
    return ledger_give_deletion(l, m, k);
}

/*
 * Postpones a write until the store has deleted a removed marker that would falsely declare the new data complete (rule
 * W7). A write that may replace something also waits while the children of a renamed directory above it are being
 * queued, since they may reveal such a marker. While older changes are still in the inbox, any write may replace
 * something: one of them may be the removal of the directory that had this path.
 */
static int await_old_marker(struct visit n, const struct ledger_key *k)
{
    struct ledger *l = n.l;
    struct ledger_entry found;
    if (k->directory || ledger_is_log(n.e))
        return GOES_ON;
    const bool has_old = ledger_find_old_marker(l, n.t, n.e, &found);
    const struct ledger_ref first =
        has_old ? ledger_key_first(ledger_key(l, found.row.key, false)) : (struct ledger_ref){};
    const bool may_replace = has_old || k->row.has_object || l->counters.newest_ns >= l->horizon_ns;
    if (may_replace && ledger_find_above(l, n.e, KIND(ARRIVAL), ledger_path_above(k->key), &found))
        return wait_for_entry(n, &found);
    struct ledger_entry *m = ledger_entry(l, first);
    if (!m)
        return GOES_ON;
    const bool is_outdated = ledger_key(l, m->row.key, false)->row.second_entry;
    return is_outdated && m->row.kind == KIND_MARKER && m->row.generation < n.e->row.generation
               ? wait_for_entry(n, m)
               : delete_old_marker(n, m);
}

/*
 * Postpones a marker until the deletions in its scope are done (rule W8). These deletions then wait for no write, as in
 * rule K5. Deletions of markers go first.
 */
static int await_old_files(struct visit n, const struct ledger_key *k)
{
    struct ledger *l = n.l;
    struct ledger_entry dir = {}, found;
    if (!ledger_follows_deletions(l, n.e, &dir.row.key))
        return GOES_ON;
    const struct ledger_path path = ledger_path_of(dir.row.key);
    if (ledger_find_below(l, n.e, KIND(RENAME), path, &found))
        return wait_for_entry(n, &found);
    for (enum ledger_kind kind = KIND_UNMARK; kind <= KIND_DELETE; kind++)
        for (const struct ledger_generation *g = l->generations; g < l->generations + l->generation_count; g++) {
            const struct ledger_range range = {(uint32_t)g->number, kind, path};
            struct ledger_ref id;
            if (!g->counts[kind] || g->number > n.e->row.generation || !ledger_order_read(l, &range, 1, &id) ||
                !ledger_entry_peek(l, id, &found) || !lies_below(found.row.key, &dir))
                continue;
            if (n.e->row.flags & ENTRY_REMOVED && k->row.has_object)
                return delete_old_marker(n, n.e);
            if (note_clashes_in(l, &dir, &range))
                return ledger_commit(l) ?: LEDGER_PASSED;
            return await_deletion(n, ledger_entry(l, id));
        }
    return GOES_ON;
}

/* --- writes ------------------------------------------------------------------------------------------------------ */

/*
 * Handles a write whose file has no finalized version to upload. A later entry, or a program that is still writing,
 * will bring one. If the key gets a newer entry meanwhile, this write is dropped when the generations are reopened
 * (rule G2).
 */
static int lack_version(struct visit n)
{
    struct meta_inode *i = &n.t->inode;
    const bool is_last = !n.t->row.second_entry && text_equal(n.t->row.known_key, n.e->row.key);
    if (is_last && (ledger_may_finalize(n.l, n.t) || !(i->ledger_flags & LEDGER_UNFINALIZED))) {
        writeback_finalize_now(n.l->u, i);
        writeback_inbox_add(n.l->u, i, true);
        return postpone(n, REASON_DELAY, 0);
    }
    if (ledger_may_give_up(n.l, n.t, n.e)) { /* the file was emptied: drop the write (rule S5 of ledger_marker.c) */
        ledger_end(n.l, n.e);
        ledger_item_entry(n.l, n.t);
        ledger_item_put(n.l, n.t, writeback_item_front(n.t));
        return ledger_commit(n.l);
    }
    if (!ledger_is_exact(n.t, n.e) && ledger_has_living_writer(n.l, i)) {
        if (!n.l->u->dry && (ledger_is_awaited(n.l, n.e) || writeback_is_overdue(n.t)))
            writeback_await_rewrite(n.t);
        return postpone(n, REASON_WRITER, n.l->u->now_ns + WRITEBACK_DELAY_NS);
    }
    ledger_stall(n.e);
    return is_last && !ledger_has_living_writer(n.l, i) ? ledger_block(n.l, n.t, CV_WRITE_FAILED)
                                                        : postpone(n, REASON_WRITER, 0);
}

/*
 * Decides whether the store renames a file by moving it, or by a copy and a deletion (rule K6). A copy would be a new
 * file for the store. So the write waits until the ledger knows enough to tell whether a move is safe.
 */
static int choose_move(struct visit n, struct ledger_step *s)
{
    struct ledger *l = n.l;
    struct ledger_entry rename;
    s->moves = l->real && s->is_stored && !S_ISDIR(n.t->inode.mode);
    if (!s->moves || text_equal(n.t->at.key, s->key))
        return GOES_ON;
    if (n.e->row.flags & ENTRY_CARRIED && ledger_find_below(l, n.e, KIND(RENAME), (struct ledger_path){}, &rename))
        return wait_for_entry(n, &rename);
    if (!ledger_is_closed(l, n.e) && !ledger_is_called_in(l))
        return postpone(n, REASON_QUIET, 0);
    s->moves = ledger_may_move(l, n.e, n.t->at.key);
    return GOES_ON;
}

static int check_key(const struct writeback_item *t, const struct ledger_entry *e, const struct ledger_key *k)
{
    if (e->row.flags & ENTRY_TOO_LONG)
        return -ENAMETOOLONG;
    return k->row.has_object ? 0 : attachment_key_check(t->attachment->attachment.uri, k->key, k->directory);
}

/*
 * Blocks a write whose key is invalid in the store. No retry can help, so deletions stop waiting for this write (rule
 * W5). They do keep waiting for the write of a marker, so that the store does not lose the older checkpoint.
 */
static int block_key(struct visit n, int error)
{
    if (n.e->row.kind != KIND_MARKER) {
        n.e->row.kind = KIND_SPARSE;
        n.e->row.order_ns = LEDGER_PASSABLE;
    }
    ledger_stall(n.e);
    return ledger_block(n.l, n.t, (uint32_t)-error);
}

int ledger_advance_write(struct ledger *l, struct writeback_item *t, struct ledger_entry *e)
{
    const struct visit n = {l, e, t};
    const struct meta_inode *i = &t->inode;
    struct ledger_key *k = ledger_item_key(l, t, e->row.key);
    struct ledger_step s = ledger_choose_version(l, t, e);
    const bool has_attributes = !(i->writeback_flags & (MARK_ATTRIBUTES | MARK_EMPTIED)) ||
                                i->ledger_flags & LEDGER_UNFINALIZED || t->row.second_entry || !i->nlink;
    const bool is_there = s.is_stored && text_equal(t->at.key, k->key) && has_attributes && !k->row.writer;
    const uint64_t due = is_there || !s.step ? 0 : ledger_due_ns(l, t, e), now = l->u->now_ns;
    /* Only an object that holds the entry's version may stand in for an upload. */
    ledger_assert(l, !s.is_stored || !S_ISREG(i->mode) || writeback_object_holds(t, writeback_stamp(i)) ||
                         t->row.saved_version_ns == s.version_ns);
    e->row.reason = 0;
    if (!ledger_has_failed(t))
        e->row.flags &= ~(uint32_t)ENTRY_IDLE;
    const int key_error = check_key(t, e, k);
    if (key_error)
        return block_key(n, key_error);
    if (due > now) /* a flush or a cutoff makes the write due at once */
        return postpone(n, REASON_DELAY,
                        min(due == UINT64_MAX ? ledger_recheck_ns(l, e->row.first_ns) : due, now + WRITEBACK_DELAY_NS));
    int r = s.step ? await_order(n) : lack_version(n);
    if (r == GOES_ON && is_there) {
        writeback_count(l->u, BRANCH_ledger_skip);
        ledger_end(l, e);
        ledger_item_entry(l, t);
        ledger_item_put(l, t, writeback_item_front(t));
        return ledger_commit(l);
    }
    r = r == GOES_ON ? clear_clashes(n) : r;
    r = r == GOES_ON ? await_key(n, k) : r;
    r = r == GOES_ON && !(s.is_stored && text_equal(t->at.key, k->key)) ? await_old_marker(n, k) : r;
    r = r == GOES_ON ? await_old_files(n, k) : r;
    r = r == GOES_ON ? await_predecessor(n) : r;
    r = r == GOES_ON ? choose_move(n, &s) : r;
    r = r == GOES_ON ? preserve_object(n, k, t) : r;
    return r == GOES_ON ? try_step(n, t, s) : r;
}
