/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps marker files such as _SUCCESS truthful in the store when their data is truncated or replaced. A marker's
 * *scope* is the key prefix whose files it declares complete. These rules add to those of ledger_wait.c. Nothing here
 * changes a row.
 *
 * - S5. If a truncation to zero has destroyed the version that a write was to send, the write is dropped 2 s later. It
 *   is kept in these cases, of which a) and b) do not apply to a file with the name of a log (SPECIAL_LOG):
 *     a) a marker was written between that version and the truncation, and so may refer to the version;
 *     b) the version has 4 MiB or more, is no append, and no later marker exists: a job may be saving it again;
 *     c) the key holds another file's object, or this file's object has yet to move there;
 *     d) the file is a marker or has left the key, so no later version can stand in (S4 of ledger_version.c).
 *   NumPy empties a file, closes it after a header of at most 4 KiB, and opens it again to fill it. The write of such a
 *   header is dropped at once, so that it does not replace the object, unless the file is a log or in a marker's scope.
 * - W7. A marker that the user has removed or renamed is deleted from the store before a write that would make it
 *   untrue. Which writes in its scope do that depends on the marker's name:
 *     _SUCCESS (SPECIAL_MARKS_ALL)     any write
 *     .metadata (SPECIAL_MARKS_OWN)    an overwrite
 *     other markers                    an overwrite, if their directory was replaced by another of the same name
 *   If a new marker has replaced the deletion's entry, the write itself sends the request to delete. Before that, the
 *   write waits for the markers that would give the store another whole checkpoint: the old one under its new name, and
 *   those in the directories beside it. It follows their chains of waits, to avoid a deadlock.
 * - W8. _SUCCESS is written after the deletions in its scope. So is a marker whose directory has taken the name of
 *   another.
 *
 * The deletions that W7 and W8 need wait for no write, as in rule K5 of ledger_plan.c.
 */
#include "attachment/special_name.h"
#include "meta/writeback/ledger/ledger_rows.h"

#define REWRITE_NS (2000 * WRITEBACK_MS) /* a program that saves a small file closes it within this time */
#define CHAIN_MAX  8u

/* --- S5: a version that its program has emptied ------------------------------------------------------------------ */

/*
 * A truncation to zero has destroyed the version of a file that e was to upload. May a reader of the store need that
 * version? Yes, if a marker such as _SUCCESS was written after the version and before the truncation, since the marker
 * may refer to it. If a directory's rename gave the file its key, any marker from before the truncation counts. Also
 * yes for a large file, which may be a checkpoint that is being saved again, unless the version only appends, or a
 * marker after the truncation shows that the job goes on without the file.
 */
static bool is_missed(struct ledger *l, const struct ledger_entry *e, uint64_t emptied_ns)
{
    struct ledger_covering c = {e->row.key, KIND_MARKER, UINT32_MAX};
    struct ledger_entry marker;
    bool has_later = false;
    while (ledger_next_covering(l, &c, &marker))
        if (marker.row.order_ns > emptied_ns)
            has_later = true;
        else if (marker.row.changed_ns >= e->row.first_ns || e->row.flags & ENTRY_CARRIED)
            return true;
    return c.is_partial || (!has_later && e->row.size >= WRITEBACK_LARGE_BYTES && !(e->row.flags & ENTRY_APPENDS));
}

/*
 * May the write of a file that was truncated to zero be dropped without an upload (rule S5)? It must stay if the key
 * holds another file's object, or if this file's object has yet to move there.
 */
bool ledger_may_give_up(struct ledger *l, struct writeback_item *t, const struct ledger_entry *e)
{
    const struct meta_inode *i = &t->inode;
    if (!(i->writeback_flags & MARK_TRUNCATED) || i->ledger_flags & LEDGER_AWAITS_FINALIZATION || ledger_is_exact(t, e))
        return false;
    if (ledger_has_only_header(l, t, e))
        return (uint64_t)i->ctime_ns < l->horizon_ns;
    if (!text_equal(t->at.key, e->row.key) && (t->at.key.n || ledger_item_key(l, t, e->row.key)->row.has_object))
        return false;
    const uint64_t emptied_ns = writeback_emptied_ns(t) ?: (uint64_t)i->ctime_ns;
    if (l->u->now_ns < emptied_ns + REWRITE_NS && !l->u->dry)
        return false;
    return emptied_ns < l->horizon_ns && (special_name_is(SPECIAL_LOG, e->row.key) || !is_missed(l, e, emptied_ns));
}

/* --- W7 and W8: directories whose content is replaced ------------------------------------------------------------ */

/* Returns the scope that follows from the marker's name. The scope in its entry may be one directory wider
 * (widen_marker_scope()). */
static struct text own_scope(const struct ledger *l, const struct ledger_entry *marker)
{
    struct text scope = {marker->row.key.p, marker->row.scope_bytes};
    attachment_key_is_marker(l->options, marker->row.key, &scope);
    return scope;
}

/* Would this write put new data beside an old marker in the store, which would then falsely declare that data complete?
 * A marker that only names a checkpoint, such as `latest`, stays true unless its whole directory was replaced. */
static bool invalidates_marker(struct ledger *l, struct writeback_item *t, const struct ledger_entry *e,
                               const struct ledger_entry *marker)
{
    if (special_name_is(SPECIAL_MARKS_ALL, marker->row.key))
        return true;
    const bool is_beside = text_equal(ledger_parent(e->row.key), ledger_parent(marker->row.key));
    const bool is_swapped =
        marker->row.flags & ENTRY_SWAPPED || (marker->row.kind == KIND_UNMARK && is_beside && marker->row.version_ns &&
                                              marker->row.version_ns != t->inode.parent);
    return ledger_item_key(l, t, e->row.key)->row.has_object && !(e->row.flags & ENTRY_APPENDS) &&
           (is_swapped || special_name_is(SPECIAL_MARKS_OWN, marker->row.key));
}

/* Has the store an older marker at this entry's key, or is it about to get one? */
static bool is_marked(struct ledger *l, const struct ledger_entry *marker)
{
    struct ledger_key k;
    struct ledger_entry first;
    if (!ledger_key_peek(l, marker->row.key, false, &k))
        return false;
    if (k.row.first_entry != marker->id.number && ledger_entry_peek(l, ledger_key_first(&k), &first) &&
        first.row.kind == KIND_MARKER)
        return true;
    const uint64_t own = marker->row.kind == KIND_MARKER ? marker->id.inode : 0;
    return (k.row.has_object && k.row.inode != own) || (k.row.writer && k.row.writer != own);
}

bool ledger_find_old_marker(struct ledger *l, struct writeback_item *t, const struct ledger_entry *e,
                            struct ledger_entry *ret)
{
    for (enum ledger_kind kind = KIND_MARKER; kind <= KIND_UNMARK; kind++)
        for (struct ledger_covering c = {e->row.key, kind, e->row.generation}; ledger_next_covering(l, &c, ret);)
            if (ret->row.flags & ENTRY_REMOVED && !text_equal(ret->row.key, e->row.key) &&
                writeback_key_begins(e->row.key, own_scope(l, ret)) && invalidates_marker(l, t, e, ret) &&
                is_marked(l, ret))
                return true;
    return false;
}

/*
 * Can the marker be uploaded before the writes in `scope`, so that those writes can wait for it without a deadlock? To
 * find out, this follows the chain of entries that the marker waits for.
 */
static bool can_arrive(struct ledger *l, const struct ledger_entry *marker, struct text scope)
{
    struct ledger_entry chain[2];
    const struct ledger_entry *link = marker;
    const struct text its_scope = {marker->row.key.p, marker->row.scope_bytes};
    for (uint32_t n = 0; n < CHAIN_MAX && !writeback_key_begins(link->row.key, scope); link = &chain[n++ % 2])
        if (!ledger_waits(l, link, &chain[n % 2]))
            return link->row.reason != REASON_OLD_MARKER || writeback_key_begins(link->row.key, its_scope);
    return false;
}

/* Will the store have one more complete checkpoint directory once this marker's entry is done? */
static bool brings_checkpoint(struct ledger *l, const struct ledger_entry *e, struct text scope)
{
    struct ledger_key k;
    struct ledger_entry first;
    if (e->row.kind != KIND_MARKER || writeback_key_begins(scope, (struct text){e->row.key.p, e->row.scope_bytes}) ||
        !ledger_key_peek(l, e->row.key, false, &k) || !ledger_entry_peek(l, ledger_key_first(&k), &first))
        return false;
    return (!k.row.has_object || k.row.task_id || first.row.flags & ENTRY_CLASHES) && can_arrive(l, e, scope);
}

/* Do renamed markers take each other's keys in a cycle that leads back to `start`? Then one of them has to go first. */
static bool is_exchanged(struct ledger *l, const struct ledger_entry *moved, struct text start)
{
    struct ledger_entry chain[2];
    struct ledger_key k;
    struct meta_writeback_row row;
    for (uint32_t n = 0; n < CHAIN_MAX && !text_equal(moved->row.key, start); moved = &chain[n++ % 2]) {
        if (!ledger_key_peek(l, moved->row.key, false, &k) || !k.row.has_object || k.row.inode == moved->id.inode)
            return false;
        int r = writeback_row_read(l->u, &(struct meta_inode){.id = k.row.inode, .attachment = l->attachment}, &row);
        if (r == -CV_BAD_FORMAT || !ledger_ok(l, r) ||
            !ledger_entry_peek(l, (struct ledger_ref){k.row.inode, row.first_entry}, &chain[n % 2]))
            return false;
    }
    return true;
}

/* A removed marker stays in the store until another complete checkpoint that is on its way has arrived, so that the
 * store keeps one. That may be the old checkpoint under its new name, or a newer one in a sibling directory. */
bool ledger_needs_old_marker(struct ledger *l, const struct ledger_entry *e, const struct ledger_entry *marker)
{
    struct ledger_ref ids[LEDGER_COVERING_MAX];
    struct ledger_entry other;
    const struct text scope = own_scope(l, marker);
    if (!scope.n)
        return false;
    struct writeback_item *user = ledger_key_user(l, ledger_key(l, marker->row.key, false));
    const struct ledger_entry *moved = user ? ledger_item_entry(l, user) : NULL;
    if (moved && moved->row.kind == KIND_MARKER && !is_exchanged(l, moved, marker->row.key) &&
        can_arrive(l, moved, scope))
        return true;
    const struct ledger_path beside = ledger_path_above((struct text){scope.p, scope.n - 1});
    if (ledger_find_below(l, e, KIND(ARRIVAL), beside, &other))
        return true;
    for (const struct ledger_generation *g = l->generations; g < l->generations + l->generation_count; g++) {
        const struct ledger_range range = {(uint32_t)g->number, KIND_MARKER, beside};
        const bool counts = g->counts[KIND_MARKER] && g->number <= e->row.generation;
        for (uint32_t n = counts ? ledger_order_read(l, &range, LEDGER_COVERING_MAX, ids) : 0; n--;)
            if (ledger_entry_peek(l, ids[n], &other) && brings_checkpoint(l, &other, scope))
                return true;
    }
    return false;
}

bool ledger_follows_deletions(const struct ledger *l, const struct ledger_entry *e, struct text *ret_directory)
{
    if (e->row.kind != KIND_MARKER || !(e->row.flags & ENTRY_SWAPPED || special_name_is(SPECIAL_MARKS_ALL, e->row.key)))
        return false;
    const struct text scope = own_scope(l, e);
    *ret_directory = (struct text){scope.p, scope.n ? scope.n - 1 : 0};
    return true;
}
