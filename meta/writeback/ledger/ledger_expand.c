/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Advances the entries that stand for unknown changes below a directory. For a renamed directory it queues the
 * children, a page at a time. For a delegated directory it waits until the mount has sent its changes.
 */
#include "meta/lease/meta_delegation.h"
#include "meta/writeback/ledger/ledger_rows.h"

/* If the listing of a renamed directory brings no name for this long, other entries stop waiting for the rename. */
#define LISTING_NS (10000 * WRITEBACK_MS)
#define LISTED_MS  10u  /* between checks of a directory that is being listed */
#define NAMES_MAX  256u /* one request queues about this many children of renamed directories */

static int entry_again(struct ledger *l, struct ledger_entry *e, uint64_t due_ns)
{
    e->row.due_ns = due_ns;
    return ledger_commit(l);
}

static int stall_rename(struct ledger *l, struct ledger_entry *e, uint32_t error, struct text message)
{
    e->row.kind = KIND_RENAME_STALLED;
    e->row.error = error;
    e->row.message = message;
    e->row.requested_ns = 0;
    l->news = true;
    return entry_again(l, e, writeback_retry_ns(l->u, ++e->row.attempts));
}

/*
 * Waits while the master lists the directory in the background. The entry keeps its place in the queue, so only the
 * first few directories are listed at a time.
 */
static int await_listing(struct ledger *l, struct ledger_entry *e, const struct meta_inode *dir,
                         struct ledger_expansion *x)
{
    struct meta_request *q = l->u->q;
    const uint64_t now = l->u->now_ns;
    const bool requested = e->row.requested_ns > l->u->m->inherited_ns, stalled = e->row.kind == KIND_RENAME_STALLED;
    const bool is_late = requested && now >= e->row.requested_ns + LISTING_NS;
    const bool advances = is_late && e->row.size != dir->entries;
    if (advances && !l->u->dry) /* note the progress, which extends the deadlines of waiting programs */
        registry_find(&l->u->m->attachments, l->attachment)->hint_ns = now;
    if (is_late && !advances && q->being_listed >> dir->id % 64 & 1) { /* the listing is slow, which is no error */
        e->row.attempts = 0;
        return stall_rename(l, e, 0, TEXT(""));
    }
    if (is_late && !advances)
        return stall_rename(l, e, CV_UFS_FAILED,
                            TEXT("the store does not list this renamed directory: allow that, or rename it back"));
    q->hold_ms = stalled ? q->hold_ms : min(q->hold_ms, LISTED_MS);
    if (x->listings++ >= array_size(q->to_list) || (requested && !is_late && !stalled))
        return LEDGER_PASSED;
    if (!requested || is_late) {
        e->row.requested_ns = now;
        e->row.size = dir->entries;
        if (ledger_reserve(l, 0, 0))
            q->to_list[q->to_list_count++] = dir->id;
    }
    return stalled ? entry_again(l, e, now + WRITEBACK_DELAY_NS) : ledger_commit(l) ?: LEDGER_PASSED;
}

/*
 * Ends the entry of a directory's rename after all its children were put into the inbox. The entry stays until the
 * ledger has made entries for all changes up to that moment, including those of names that left the directory earlier.
 */
static int end_rename(struct ledger *l, struct ledger_entry *e)
{
    if (!(e->row.flags & ENTRY_EXPANDED)) {
        e->row.flags |= ENTRY_EXPANDED;
        e->row.changed_ns = l->counters.unrecorded ? l->u->now_ns : 0;
    } else if (e->row.changed_ns >= l->horizon_ns) {
        return LEDGER_PASSED;
    }
    if (e->row.changed_ns < l->horizon_ns) {
        ledger_end(l, e);
        ledger_wake_inode(l, e->id.inode);
    }
    return ledger_commit(l) ?: e->exists ? LEDGER_PASSED : LEDGER_HANDLED;
}

/*
 * Queues the next children of a renamed directory. If the rename's entry is in a closed generation, it first waits
 * until that generation is reopened (rule G2). Otherwise the children would join the later, open generation, and the
 * closed entries that wait for the rename would reach the store before the children.
 */
int ledger_advance_rename(struct ledger *l, struct ledger_entry *e, struct ledger_expansion *x)
{
    struct writeback_item *t = ledger_item(l, e->id.inode);
    const uint32_t marks = t ? t->inode.writeback_flags : 0;
    const bool is_away = t && t->inode.nlink && t->inode.ufs_at.n && !text_equal(t->at.key, t->path);
    if (l->error)
        return l->error;
    if (e->row.flags & ENTRY_TEMP_PREFIX && ledger_temp_prefix_is_over(l, t, e)) {
        ledger_end(l, e);
        return ledger_commit(l);
    }
    if (e->row.flags & ENTRY_TEMP_PREFIX)
        return ledger_advance_temp_prefix(l, t, e);
    if (is_away && marks & MARK_SPREADING && t->inode.flags & (INODE_LISTING_PARTIAL | INODE_LISTING_UNKNOWN))
        return await_listing(l, e, &t->inode, x);
    if (is_away && (marks & (MARK_SPREADING | MARK_TOO_DEEP)) == MARK_TOO_DEEP)
        return stall_rename(l, e, ENAMETOOLONG, TEXT("a key below this directory is too long to move: rename it back"));
    e->row.error = 0;
    if (ledger_is_closed(l, e) && e->row.kind == KIND_RENAME_STALLED)
        return entry_again(l, e, l->u->now_ns + WRITEBACK_DELAY_NS / 4);
    if (e->row.kind == KIND_RENAME_STALLED || (marks & MARK_SPREADING && e->row.flags & ENTRY_EXPANDED)) {
        e->row.kind = KIND_RENAME;
        e->row.flags &= ~(uint32_t)ENTRY_EXPANDED;
        return ledger_commit(l) ?: LEDGER_PASSED;
    }
    if (!(marks & MARK_SPREADING))
        return end_rename(l, e);
    if (x->inbox_is_long || x->names >= NAMES_MAX || t->inode.unrecorded_ns)
        return LEDGER_PASSED;
    x->names += 1 + (uint32_t)min(t->inode.entries, (uint64_t)NAMES_MAX);
    return writeback_spread_page(l->u, l->attachment, e->id.inode) ?: LEDGER_PASSED;
}

/*
 * Ends the entry of a delegated directory once the mount has returned it. The mount's log arrives first, so all its
 * changes are in the inbox by then.
 */
int ledger_advance_delegated(struct ledger *l, struct ledger_entry *e)
{
    struct meta_inode dir;
    int r = read_inode(l->u, e->id.inode, &dir) ?: delegation_check(l->u, &dir);
    if (r == -CV_OWNED)
        return entry_again(l, e, ledger_recheck_ns(l, e->row.first_ns + WRITEBACK_DELAY_NS));
    ledger_ok(l, r == -ENOENT ? 0 : r);
    l->counters.newest_ns = l->u->now_ns;
    ledger_end(l, e);
    return ledger_commit(l);
}
