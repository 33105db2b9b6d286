/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides which entry of the ledger must wait for which, so that the store gets data before markers and deletions
 * (rules W1 to W6). An entry waits only for one of lower rank, so waits form no cycle. Nothing here changes a row.
 *
 * A write has *failed* after five failed attempts (15 s), after a conflict, or if it has no version to send. It has
 * also failed if it was to rename a file, an attempt has failed, and the file has its old name again. A directory's
 * rename has failed if the directory cannot be listed. The ledger keeps retrying failed entries. A rename entry never
 * waits.
 * - W1. An entry waits for those of its key. A write also waits for the writes of its inode, and for writes that clash
 *   with it.
 * - W2. An entry waits for a rename whose old prefix lies above or below its key. In W4 and W5, a rename counts as a
 *   write at its new prefix.
 * - W3. In a store with real directories, a write waits for a parent that may be missing. In any store, a directory's
 *   deletion waits for everything below it. A directory is *private* if its group or others lack r-x. If a private
 *   directory is new or renamed, or has new rights in a bucket, a write below it waits for all directories above its
 *   key.
 * - W4. A marker waits for all writes in its scope, also for failed ones. A small file waits for the large files in and
 *   below its directory, except for failed writes, sparse files and logs. If the small file was itself renamed to its
 *   key, it waits for such large files anywhere, because it may be the commit of a format that we do not know. If a job
 *   removes an older, unsent file beside a new marker, it may be deleting that checkpoint. The marker's scope then
 *   grows by one directory.
 * - W5. A deletion waits for the deletions of the markers whose scope has its key. It also waits for all writes of the
 *   attachment except logs, because any of them may be its replacement. So one refused file stops all later deletions.
 *   A sparse file or a failed rename stops a deletion in only two cases. Either it is the new name of the deleted file,
 *   or it lies in or below the nearest directory above the deleted key that the user has not removed. A file whose key
 *   the store cannot hold stops a deletion only in the first case.
 *   A file counts as sparse once its write has found that another program has deleted or replaced its object, unless
 *   the file is a marker or has unsaved data. It still stops the deletions near it, which may be those of the last
 *   whole checkpoint.
 * - W6. An open entry of the phases 4 to 7 also needs *quiet*. That means no removal or rename for 250 ms, no delegated
 *   directory, and no change in the inbox that is older than a recorded one. The leader recalls a delegation after a
 *   second.
 *
 * Entries are ranked by generation, then by phase, then by the time of the change. The phases are:
 * - 1: renames
 * - 2: new directories, outer ones first
 * - 3: data, large files first
 * - 4: markers, those of inner scopes first
 * - 5: deletions of markers, those of outer scopes first
 * - 6: deletions of files
 * - 7: deletions of directories, inner ones first
 */
#include "meta/writeback/ledger/ledger_rows.h"

#define QUIET_NS   (250 * WRITEBACK_MS)
#define CALLING_NS (50 * WRITEBACK_MS) /* between checks while the leader recalls delegations */
/* ledger_may_move() examines this many markers of one scope. If it finds that many, it assumes that some marker refers
 * to the file's old key. */
#define MARKERS_MAX 16u

/* --- ranks ------------------------------------------------------------------------------------------------------- */

static int inner_order(const struct ledger_entry *e)
{
    if (e->row.flags & ENTRY_DIRECTORY)
        return e->row.kind == KIND_MKDIR ? (int)e->row.key.n : -(int)e->row.key.n;
    if (!ledger_is(e, KIND(MARKER) | KIND(UNMARK)))
        return 0;
    const int depth = (int)ledger_entry_path(&e->row, e->row.kind).depth;
    return e->row.kind == KIND_MARKER ? -depth : depth;
}

bool ledger_ranks_lower(const struct ledger_entry *a, const struct ledger_entry *b)
{
    if (a->row.generation != b->row.generation)
        return a->row.generation < b->row.generation;
    if (a->row.kind != b->row.kind)
        return a->row.kind < b->row.kind;
    if (inner_order(a) != inner_order(b))
        return inner_order(a) < inner_order(b);
    if (ledger_entry_order(&a->row) != ledger_entry_order(&b->row))
        return ledger_entry_order(&a->row) < ledger_entry_order(&b->row);
    return a->id.number < b->id.number;
}

/* --- searches ---------------------------------------------------------------------------------------------------- */

static bool is_lower(struct ledger *l, const struct ledger_entry *e, struct ledger_ref id, struct ledger_entry *ret)
{
    return ledger_entry_peek(l, id, ret) && (!e || ledger_ranks_lower(ret, e));
}

/*
 * Finds an entry of lower rank in the range, with one seek for each generation and kind that has entries. The search
 * prefers the highest rank, which is likely to end last.
 */
static bool search(struct ledger *l, const struct ledger_entry *e, uint32_t kinds, struct ledger_range range,
                   struct ledger_entry *ret)
{
    for (const struct ledger_generation *g = l->generations + l->generation_count; --g > l->generations;)
        for (int kind = KIND_RMDIR; kind >= 0 && (!e || g->number <= e->row.generation); kind--) {
            const bool same_generation = e && g->number == e->row.generation;
            struct ledger_ref id;
            if (!(1u << kind & kinds) || !g->counts[kind] || (same_generation && kind > e->row.kind))
                continue;
            const bool among_peers = same_generation && kind == e->row.kind && kind != KIND_RMDIR &&
                                     ledger_entry_path(&e->row, kind).depth == range.path.depth;
            range.generation = (uint32_t)g->number;
            range.kind = kind;
            range.after = among_peers ? e : NULL;
            if (ledger_order_read(l, &range, 1, &id) && is_lower(l, e, id, ret))
                return true;
        }
    return false;
}

bool ledger_find_below(struct ledger *l, const struct ledger_entry *e, uint32_t kinds, struct ledger_path path,
                       struct ledger_entry *ret)
{
    return search(l, e, kinds, (struct ledger_range){.path = path}, ret);
}

bool ledger_find_above(struct ledger *l, const struct ledger_entry *e, uint32_t kinds, struct ledger_path path,
                       struct ledger_entry *ret)
{
    for (bool more = ledger_count(l, kinds, UINT32_MAX); more; more = path.depth-- > 0)
        if (search(l, e, kinds, (struct ledger_range){.path = path, .only_here = true}, ret))
            return true;
    return false;
}

static bool find_at_key(struct ledger *l, const struct ledger_entry *e, uint32_t kinds, const struct ledger_key *k,
                        struct ledger_entry *ret)
{
    return (is_lower(l, e, ledger_key_last(k), ret) && ledger_is(ret, kinds)) ||
           (is_lower(l, e, ledger_key_first(k), ret) && ledger_is(ret, kinds));
}

/* The search ends at once if the ledger has no deletion. The namespace never has both the file `a` and the directory
 * `a`, so of two conflicting keys one is waiting to be deleted. */
bool ledger_next_clash(struct ledger *l, const struct ledger_entry *e, struct text *rest, struct ledger_key *ret)
{
    while (rest->n && ledger_count(l, KINDS_DELETION, UINT32_MAX)) {
        const struct text key = *rest;
        *rest = ledger_parent(key);
        if (ledger_key_peek(l, key, key.n == e->row.key.n && !(e->row.flags & ENTRY_DIRECTORY), ret))
            return true;
    }
    return false;
}

static bool next_page(struct ledger *l, struct ledger_covering *c)
{
    struct ledger_path path = ledger_path_above(c->key);
    while (!c->depths) {
        if (++c->generation_at >= l->generation_count || l->generations[c->generation_at].number > c->generation)
            return false;
        c->depths = l->generations[c->generation_at].counts[c->kind] ? path.depth + 1 : 0;
    }
    path.depth = --c->depths;
    const struct ledger_range range = {(uint32_t)l->generations[c->generation_at].number, c->kind, path,
                                       .only_here = true};
    c->count = ledger_order_read(l, &range, LEDGER_COVERING_MAX, c->ids);
    c->at = 0;
    c->is_partial |= c->count == LEDGER_COVERING_MAX;
    return true;
}

bool ledger_next_covering(struct ledger *l, struct ledger_covering *c, struct ledger_entry *ret)
{
    while (ledger_count(l, 1u << c->kind, c->generation) && (c->at < c->count || next_page(l, c)))
        if (c->at < c->count && ledger_entry_peek(l, c->ids[c->at++], ret) &&
            writeback_key_begins(c->key, (struct text){ret->row.key.p, ret->row.scope_bytes}))
            return true;
    return false;
}

bool ledger_has_marker(struct ledger *l, struct text key, uint32_t generation)
{
    struct ledger_entry marker;
    return ledger_next_covering(l, &(struct ledger_covering){key, KIND_MARKER, generation}, &marker);
}

/* --- writes ------------------------------------------------------------------------------------------------------ */

/* Must the write wait for an earlier write at a conflicting key, as the file `a` conflicts with the directory `a` (rule
 * W1)? */
static bool waits_for_clash(struct ledger *l, const struct ledger_entry *e, struct ledger_entry *ret)
{
    struct ledger_key k;
    for (struct text rest = e->row.key; ledger_next_clash(l, e, &rest, &k);)
        if (find_at_key(l, e, KINDS_WRITE, &k, ret) ||
            (k.directory && ledger_find_below(l, e, KINDS_WRITE, ledger_path_of(k.key), ret)))
            return true;
    return false;
}

/* Does the key's object certainly exist? A deletion that was sent may have taken effect, whatever its outcome said. */
static bool is_surely_there(const struct ledger_key *k)
{
    return k->row.has_object && !k->row.task_id && !k->row.left;
}

/* Does the write wait for its parent directory (W3)? The parent in turn waits for its own parent. */
static bool waits_for_parent(struct ledger *l, const struct ledger_entry *e, struct ledger_entry *ret)
{
    const uint32_t kinds = KIND(MKDIR) | KIND(RMDIR);
    struct ledger_key k;
    return l->real && ledger_count(l, kinds, e->row.generation) &&
           ledger_key_peek(l, ledger_parent(e->row.key), true, &k) &&
           find_at_key(l, e, is_surely_there(&k) ? KIND(RMDIR) : kinds, &k, ret);
}

/* Does a write below a private directory wait for a directory above it (W3)? */
static bool waits_for_guard(struct ledger *l, const struct ledger_entry *e, struct ledger_entry *ret)
{
    struct ledger_key k;
    if (!(e->row.flags & ENTRY_GUARDED) || !ledger_count(l, KIND(MKDIR), e->row.generation))
        return false;
    for (struct text above = ledger_parent(e->row.key); above.n; above = ledger_parent(above))
        if (ledger_key_peek(l, above, true, &k) && find_at_key(l, e, KIND(MKDIR), &k, ret))
            return true;
    return false;
}

/* Must a marker or a small file wait for the upload of other data (rule W4)? A directory's rename may bring large files
 * that are not queued yet. So a marker waits for it, and so does a small file that has moved with its directory. */
static bool waits_for_data(struct ledger *l, const struct ledger_entry *e, struct ledger_entry *ret)
{
    const struct ledger_path here = ledger_entry_path(&e->row, e->row.kind), all = {};
    if (e->row.kind == KIND_MARKER)
        return ledger_find_below(l, e, KINDS_WRITE | KINDS_ARRIVAL, here, ret);
    const bool is_small = e->row.kind == KIND_SMALL || (ledger_is_log(e) && e->row.size < WRITEBACK_LARGE_BYTES);
    if (!is_small)
        return false;
    return ledger_find_below(l, e, KIND(LARGE), e->row.flags & ENTRY_RENAMED ? all : here, ret) ||
           (e->row.flags & ENTRY_CARRIED && ledger_find_below(l, e, KIND(ARRIVAL), here, ret));
}

/* --- deletions --------------------------------------------------------------------------------------------------- */

#define KINDS_STALLED (KIND(SPARSE) | KIND(ARRIVAL_STALLED))

static uint32_t kinds_before_deletions(void)
{
    return KIND(ARRIVAL) | KIND(MKDIR) | KIND(LARGE) | KIND(SMALL) | KIND(MARKER);
}

bool ledger_deletions_wait(const struct ledger *l, uint32_t generation)
{
    return ledger_count(l, kinds_before_deletions(), generation);
}

/*
 * Must the deletion wait for a sparse file or a failed rename (rule W5)? It waits for those in and below the nearest
 * directory above its key that was not removed. It never waits for a log or a temporary prefix.
 */
static bool waits_for_stalled(struct ledger *l, const struct ledger_entry *e, struct ledger_entry *ret)
{
    struct ledger_key k;
    struct text remains = ledger_parent(e->row.key);
    if (!ledger_count(l, KINDS_STALLED, e->row.generation))
        return false;
    while (remains.n && ledger_key_peek(l, remains, true, &k) && find_at_key(l, NULL, KIND(RMDIR), &k, ret))
        remains = ledger_parent(remains);
    return search(l, e, KINDS_STALLED, (struct ledger_range){.path = ledger_path_of(remains), .skips_passable = true},
                  ret);
}

/* Must the deletion wait for a stalled write of the same file under its new name (rule W5)? */
static bool waits_for_new_name(struct ledger *l, const struct ledger_entry *e, uint64_t inode, struct ledger_entry *ret)
{
    struct meta_writeback_row row;
    if (!inode || !ledger_count(l, KIND(SPARSE), e->row.generation))
        return false;
    int r = writeback_row_read(l->u, &(struct meta_inode){.id = inode, .attachment = l->attachment}, &row);
    return r != -CV_BAD_FORMAT && ledger_ok(l, r) && is_lower(l, e, (struct ledger_ref){inode, row.first_entry}, ret);
}

/*
 * Must a directory's deletion wait for an entry below it (rule W3)? The index does not distinguish very deep
 * directories, so it may return an entry of a sibling. A deletion that a write needs (ENTRY_CLASHES) waits for such an
 * entry only if it has that flag too.
 */
static bool waits_for_contents(struct ledger *l, const struct ledger_entry *e, struct ledger_entry *ret)
{
    struct ledger_range range = {.path = ledger_path_of(e->row.key)};
    if (!(e->row.flags & ENTRY_CLASHES))
        return search(l, e, KINDS_RANKED, range, ret);
    range.only_here = range.only_clashes = range.path.depth == LEDGER_DEPTH_MAX;
    return search(l, e, KINDS_DELETION, range, ret) &&
           (ledger_is_below(ret->row.key, e->row.key) || ret->row.flags & ENTRY_CLASHES);
}

/* Must the deletion wait for another entry? A deletion that a write needs (ENTRY_CLASHES) waits only for deletions with
 * that flag, or below its own key (rule K5). */
static bool deletion_waits(struct ledger *l, const struct ledger_entry *e, const struct ledger_key *k,
                           struct ledger_entry *ret)
{
    const bool clashes = e->row.flags & ENTRY_CLASHES;
    if (!clashes && ledger_find_below(l, e, kinds_before_deletions(), (struct ledger_path){}, ret))
        return true;
    if (e->row.kind == KIND_RMDIR && waits_for_contents(l, e, ret))
        return true;
    if (ledger_find_above(l, e, KIND(UNMARK), ledger_path_above(e->row.key), ret))
        return !clashes || ret->row.flags & ENTRY_CLASHES;
    return !clashes &&
           (waits_for_stalled(l, e, ret) || waits_for_new_name(l, e, k->row.has_object ? k->row.inode : 0, ret));
}

/* --- all entries ------------------------------------------------------------------------------------------------- */

/* Does the entry wait for a rename above or below its key (W2)? */
static bool waits_for_rename(struct ledger *l, const struct ledger_entry *e, struct ledger_entry *ret)
{
    const struct ledger_path path = ledger_path_of(e->row.key);
    return ledger_find_above(l, e, KINDS_RENAME, path, ret) || ledger_find_below(l, e, KINDS_RENAME, path, ret);
}

bool ledger_waits(struct ledger *l, const struct ledger_entry *e, struct ledger_entry *ret)
{
    struct ledger_key k;
    if (!ledger_is(e, KINDS_WRITE | KINDS_DELETION))
        return false;
    ledger_key_peek(l, e->row.key, e->row.flags & ENTRY_DIRECTORY, &k);
    if (k.row.first_entry != e->id.number) /* W1: the entries of a key run in order */
        return ledger_entry_peek(l, ledger_key_first(&k), ret);
    if (waits_for_rename(l, e, ret))
        return true;
    if (ledger_is(e, KINDS_DELETION))
        return deletion_waits(l, e, &k, ret);
    return waits_for_clash(l, e, ret) || waits_for_parent(l, e, ret) || waits_for_guard(l, e, ret) ||
           waits_for_data(l, e, ret);
}

bool ledger_is_called_in(const struct ledger *l)
{
    return l->counters.newest_ns < l->horizon_ns && !ledger_count(l, KIND(DELEGATED), 0);
}

uint64_t ledger_quiet_at(const struct ledger *l)
{
    if (l->u->now_ns < l->counters.removed_ns + QUIET_NS)
        return l->counters.removed_ns + QUIET_NS;
    return ledger_is_called_in(l) ? 0 : l->u->now_ns + CALLING_NS;
}

/* --- moves ------------------------------------------------------------------------------------------------------- */

/* May a marker in the range refer to the file's old key? It may if the store has the marker, or will get it before the
 * move. */
static bool marker_may_name(struct ledger *l, const struct ledger_entry *e, const struct ledger_range *range)
{
    struct ledger_ref ids[MARKERS_MAX];
    struct ledger_entry marker;
    struct ledger_key k;
    const uint32_t count = ledger_order_read(l, range, MARKERS_MAX, ids);
    for (uint32_t n = 0; n < count; n++)
        if (ledger_entry_peek(l, ids[n], &marker) && ledger_key_peek(l, marker.row.key, false, &k) &&
            (k.row.has_object || k.row.writer || marker.row.generation < e->row.generation))
            return true;
    return count == MARKERS_MAX;
}

bool ledger_may_move(struct ledger *l, const struct ledger_entry *e, struct text source)
{
    struct ledger_entry other;
    struct ledger_key k;
    if (writeback_is_staging_key(source))
        return true;
    if (!ledger_key_peek(l, source, false, &k) || !ledger_entry_peek(l, ledger_key_first(&k), &other) ||
        !ledger_is(&other, KINDS_DELETION))
        return false;
    for (const struct ledger_generation *g = l->generations; g < l->generations + l->generation_count; g++)
        for (enum ledger_kind kind = KIND_MARKER; kind <= KIND_UNMARK; kind++) {
            struct ledger_range range = {(uint32_t)g->number, kind, ledger_path_above(source), .only_here = true};
            for (bool more = g->counts[kind]; more; more = range.path.depth-- > 0)
                if (marker_may_name(l, e, &range))
                    return false;
        }
    return !ledger_find_above(l, NULL, KINDS_RENAME, ledger_path_above(source), &other);
}
