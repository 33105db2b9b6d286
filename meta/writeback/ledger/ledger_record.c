/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Turns the inodes in the inbox (writeback_inbox.h) into entries, and keeps the links between inodes, keys and entries.
 * - A file that was never finalized gets a write only if it is renamed over another file.
 * - A renamed directory also gets a *rename entry*. That has the directory listed, and puts its inodes into the inbox,
 *   a page at a time.
 * - A file is *sparse* if it has more holes than data, and over 1 GiB of holes. Any other file is *large* if it has at
 *   least 4 MiB of data, and otherwise *small*.
 * - A write is a *log* if it appends less than 4 MiB to an object of 1 MiB or more.
 *
 * A new entry replaces the open entry of the same key. If a removed file has no object yet, its deletion ends at once.
 * So temporary files usually cost nothing.
 *
 * For each inode, the leader adds a write for the key of its present path. If the inode had another key before, it adds
 * a deletion for that one.
 *
 * Once an entry waits for a log, the log counts as small data.
 */
#include <inttypes.h>
#include <stdio.h>

#include "meta/step/meta_content.h"
#include "meta/writeback/ledger/ledger_rows.h"
#include "meta/writeback/writeback_overwrite.h"

#define SPARSE_BYTES (1ull << 30) /* a sparse file has more holes than this */
/* The timestamps of one rename or overwrite differ by less than this. The ledger counts such changes as recorded only
 * together. */
#define OPERATION_NS   16u
#define LONG_KEY_BYTES 2000u /* the key of a path that is too long keeps this many bytes */

/* --- entries ----------------------------------------------------------------------------------------------------- */

void ledger_want_cutoff(struct ledger *l)
{
    l->counters.cutoff_wanted_ns = l->counters.cutoff_wanted_ns ?: l->u->now_ns;
}

void ledger_wake(struct ledger *l, struct ledger_ref id)
{
    struct ledger_entry *e = ledger_entry(l, id);
    if (e && ledger_is(e, KINDS_WRITE))
        ledger_wake_inode(l, id.inode);
    else if (e && !e->row.error && e->row.reason)
        e->row.due_ns = min(e->row.due_ns, l->u->now_ns);
    l->news |= e != NULL;
}

/* Removes the entry from its key. The entry's inode notices that later, in ledger_item_entry(). */
static void remove_entry(struct ledger *l, struct ledger_key *k, struct ledger_entry *e)
{
    if (k && k->row.first_entry == e->id.number) {
        k->row.first_inode = k->row.second_inode;
        k->row.first_entry = k->row.second_entry;
    } else {
        ledger_assert(l, !k || k->row.second_entry == e->id.number);
    }
    if (k)
        k->row.second_inode = k->row.second_entry = 0;
    e->exists = false;
    ledger_wake(l, (struct ledger_ref){e->row.waiter_inode, e->row.waiter_entry});
}

/*
 * Does a flush wait for this deletion (rule G3)? It does if the flush was waiting for the file when that was removed.
 * Deletions run after writes, so the flush then also waits for any file that replaces the removed one.
 */
static bool is_flushed(const struct ledger *l, const struct ledger_entry *e)
{
    return e->row.since_ns <= l->counters.flush_ns && l->counters.flush_ns;
}

/*
 * Drops the deletions of a key without an object, so that a temporary file costs no request. The entry of a directory
 * stays, since it stands for the keys below it.
 */
static void drop_needless(struct ledger *l, struct ledger_key *k)
{
    for (struct ledger_entry *e; !k->directory && !k->row.has_object && !k->row.writer &&
                                 (e = ledger_entry(l, ledger_key_first(k))) && !ledger_is(e, KINDS_WRITE) &&
                                 !is_flushed(l, e);)
        remove_entry(l, k, e);
}

void ledger_key_wake(struct ledger *l, struct ledger_key *k)
{
    drop_needless(l, k);
    ledger_wake(l, ledger_key_first(k));
}

void ledger_end(struct ledger *l, struct ledger_entry *e)
{
    const bool has_key = ledger_is(e, KINDS_WRITE | KINDS_DELETION | KIND(SWEEP));
    struct ledger_key *k = has_key ? ledger_key(l, e->row.key, e->row.flags & ENTRY_DIRECTORY) : NULL;
    remove_entry(l, k, e);
    if (k)
        ledger_key_wake(l, k);
    if (e->row.kind == KIND_RMDIR && ledger_parent(e->row.key).n)
        ledger_key_wake(l, ledger_key(l, ledger_parent(e->row.key), true));
    l->news = true;
}

static enum ledger_kind data_kind(const struct meta_inode *i)
{
    const uint64_t data = min(content_allocated(i), i->size), holes = i->size - data;
    return holes > data && holes > SPARSE_BYTES ? KIND_SPARSE : data >= WRITEBACK_LARGE_BYTES ? KIND_LARGE : KIND_SMALL;
}

/* Adds an entry that says that the key should hold this inode, or nothing. The new entry replaces the key's open
 * entry. */
static struct ledger_entry *add_entry(struct ledger *l, struct ledger_key *k, const struct meta_inode *i, bool writes)
{
    struct text scope = {};
    struct ledger_entry *old = ledger_entry(l, ledger_key_last(k));
    const bool is_users = old && old->row.kind != KIND_SWEEP; /* a user may give a file the name of a staging key */
    const bool staging = !writes && !is_users && writeback_is_staging_key(k->key),
               carried = i->writeback_flags & MARK_CARRIED;
    const bool marker = !k->directory && attachment_key_is_marker(l->options, k->key, &scope);
    const enum ledger_kind kind = staging        ? KIND_SWEEP
                                  : k->directory ? (writes ? KIND_MKDIR : KIND_RMDIR)
                                  : marker       ? (writes ? KIND_MARKER : KIND_UNMARK)
                                                 : (writes ? data_kind(i) : KIND_DELETE);
    struct ledger_entry *e = ledger_entry_new(l, kind, i->id, k->key);
    e->row.flags = k->directory ? ENTRY_DIRECTORY : 0;
    e->row.uid = i->uid;
    e->row.scope_bytes = scope.n;
    e->row.first_ns = i->unrecorded_ns ?: l->u->now_ns;
    e->row.since_ns = writes || carried || staging || !i->unrecorded_ns ? i->writeback_since_ns
                                                                        : min(i->unrecorded_ns, i->changed_ns);
    e->row.changed_ns = staging ? 0 : i->changed_ns;
    e->row.order_ns = k->directory ? k->key.n : carried ? (uint64_t)i->ctime_ns : i->changed_ns;
    e->row.due_ns = staging ? l->u->now_ns : i->changed_ns + WRITEBACK_DELAY_NS;
    if (old && !ledger_is_closed(l, old)) {
        e->row.since_ns = min(e->row.since_ns, old->row.since_ns);
        e->row.first_ns = min(e->row.first_ns, old->row.first_ns);
        e->row.flags |= old->row.flags & (ENTRY_REMOVED | ENTRY_SWAPPED);
        remove_entry(l, k, old);
    }
    ledger_assert(l, !k->row.second_entry);
    *(k->row.first_entry ? &k->row.second_inode : &k->row.first_inode) = i->id;
    *(k->row.first_entry ? &k->row.second_entry : &k->row.first_entry) = e->id.number;
    return e;
}

/* Records that the new `marker`, with the entry e, replaces a marker that was removed from the directory `parent`. The
 * old one may have to be deleted from the store before new data arrives (rule W7). If the whole directory was replaced,
 * the new one may have to be uploaded under a temporary prefix. */
static void note_succession(struct ledger *l, const struct writeback_item *marker, struct ledger_entry *e,
                            uint64_t parent)
{
    e->row.flags |= ENTRY_REMOVED | (parent && parent != marker->inode.parent ? ENTRY_SWAPPED : 0);
    if (!ledger_needs_temp_prefix(l, marker, e))
        return;
    l->temp_prefix = marker->inode.parent;
    l->temp_prefix_since_ns = e->row.since_ns;
    /* Taking a temporary prefix is a rename, so the ledger's wait for a pause in renames begins again. */
    l->counters.removed_ns = max(l->counters.removed_ns, l->u->now_ns);
}

/* Adds a deletion for a key that the inode has left, unless another file has already taken the key. */
static void leave_key(struct ledger *l, struct writeback_item *t, struct text key)
{
    struct ledger_key *k = ledger_item_key(l, t, key);
    struct ledger_entry *last = ledger_entry(l, ledger_key_last(k));
    const bool is_removed = !(t->inode.ledger_flags & LEDGER_NAME_TAKEN);
    if (is_removed && last && last->row.kind == KIND_MARKER && last->id.inode != t->inode.id &&
        !ledger_is_closed(l, last) && !l->counters.converting) {
        const struct writeback_item *next = ledger_item(l, last->id.inode);
        if (next)
            note_succession(l, next, last, t->inode.parent);
    }
    if (last ? last->id.inode != t->inode.id || !ledger_is(last, KINDS_WRITE)
             : k->row.has_object && k->row.inode != t->inode.id)
        return;
    struct ledger_entry *e = add_entry(l, k, &t->inode, false), rename;
    if (k->row.has_object && ledger_find_above(l, NULL, KINDS_RENAME, ledger_path_above(key), &rename))
        /* The inode left the key because a directory was renamed. So date the deletion back to that rename: a flush
         * that began after the rename must wait for the deletion too (rule G3). */
        e->row.since_ns = min(e->row.since_ns, rename.row.since_ns);
    if (is_removed && e->row.kind == KIND_UNMARK) {
        e->row.flags |= ENTRY_REMOVED;
        e->row.version_ns = t->inode.parent;
    }
    if (is_removed) /* if another file took the name, keep the deletion: that file's write takes over its times */
        drop_needless(l, k);
}

/* --- keys and objects -------------------------------------------------------------------------------------------- */

void ledger_key_set_object(struct ledger_key *k, struct rec_writeback_object o, uint64_t inode)
{
    k->row.has_object = true;
    k->row.left = false;
    k->row.inode = inode;
    k->row.etag = o.etag;
    k->row.size = o.size;
    k->row.mtime_ns = o.mtime_ns;
}

void ledger_key_fence(struct ledger *l, struct ledger_key *k, uint64_t until_ns)
{
    struct ledger_entry *e = ledger_entry_new(l, KIND_FENCE, 0, k->key);
    e->row.flags = k->directory ? ENTRY_DIRECTORY : 0;
    e->row.due_ns = k->row.fence_until_ns = max(k->row.fence_until_ns, until_ns);
    l->counters.fence_until_ns = max(l->counters.fence_until_ns, until_ns);
}

struct ledger_key *ledger_item_key(struct ledger *l, struct writeback_item *t, struct text key)
{
    struct ledger_key *k = ledger_key(l, key, S_ISDIR(t->inode.mode));
    if (text_equal(t->at.key, key))
        ledger_key_set_object(k, t->at, t->inode.id);
    return k;
}

struct writeback_item *ledger_key_user(struct ledger *l, const struct ledger_key *k)
{
    struct writeback_item *t = k->row.has_object && !k->row.left ? ledger_item(l, k->row.inode) : NULL;
    return t && text_equal(t->at.key, k->key) ? t : NULL;
}

void ledger_leave_object(struct ledger *l, struct writeback_item *t)
{
    if (!t->at.key.n)
        return;
    struct ledger_key *k = ledger_item_key(l, t, t->at.key);
    k->row.left = true;
    /* Delete a staging key that the inode no longer uses (rule K3). */
    if (writeback_is_staging_key(k->key) && !text_equal(k->key, t->row.known_key))
        add_entry(l, k, &t->inode, false);
}

void ledger_forget_object(struct ledger *l, struct writeback_item *t)
{
    ledger_leave_object(l, t);
    writeback_forget_object(&t->inode);
    t->at = (struct rec_writeback_object){};
    t->row.saved_version_ns = LEDGER_NEVER_FINALIZED;
    ledger_item_put(l, t, t->inode.writeback_due_ns ?: t->inode.nlink ? l->u->now_ns : 0);
}

/* --- items ------------------------------------------------------------------------------------------------------- */

/*
 * Converts a writeback row from before feature level 13: its obsolete object and its step move into the ledger's rows
 * for their keys. Only the planner of those levels leaves them in a row that is not in the ledger.
 */
static void take_over_keys(struct ledger *l, struct writeback_item *t)
{
    struct meta_writeback_row *row = &t->row;
    const struct text keys[] = {row->obsolete_key, row->step && !writeback_is_early(row) ? row->key : TEXT("")};
    struct ledger_key *k = keys[1].n ? ledger_item_key(l, t, keys[1]) : NULL;
    if (row->obsolete_key.n) {
        struct ledger_key *obsolete = ledger_item_key(l, t, row->obsolete_key);
        ledger_key_set_object(obsolete, writeback_item_obsolete(t), t->inode.id);
        obsolete->row.left = true;
        row->known_key = row->known_key.n || !text_equal(obsolete->key, t->path) ? row->known_key : obsolete->key;
    }
    if (k && row->step == WRITEBACK_DELETE) {
        ledger_key_fence(l, k, row->running ? t->inode.writeback_due_ns + ledger_fence_ns(l) : row->fence_until_ns);
        k->row.task_id = row->task_id;
        row->step = row->running = 0;
        row->fence_until_ns = 0;
        writeback_item_forget_errors(t);
    } else if (k) {
        k->row.writer = t->inode.id;
        row->step_version_ns = LEDGER_NEVER_FINALIZED;
        row->step_is_whole = true;
    }
    if (row->late_until_ns && t->at.key.n)
        ledger_key_fence(l, ledger_item_key(l, t, t->at.key), row->late_until_ns);
    for (size_t n = 0; n < array_size(keys); n++)
        if (keys[n].n && !text_equal(keys[n], row->known_key) && (n == 0 || !writeback_is_staging_key(keys[n])))
            leave_key(l, t, keys[n]);
    if (!writeback_obsolete_is_original(t)) /* otherwise the inode's next upload still inherits from that object */
        writeback_item_set_obsolete(t, (struct rec_writeback_object){});
    if (row->round_doubtful)
        t->inode.ledger_flags |= LEDGER_DOUBTFUL;
    row->late_until_ns = row->blocker_ns = row->round_stage = 0;
}

static void enter_ledger(struct ledger *l, struct writeback_item *t)
{
    struct meta_inode *i = &t->inode;
    const bool staged = text_equal(t->at.key, writeback_item_staging(t));
    writeback_inbox_adopt(l->u, i);
    i->writeback_name = writeback_name_of(i);
    i->writeback_since_ns = i->writeback_since_ns ?: l->u->now_ns;
    t->row.in_ledger = true;
    t->row.known_key = staged ? TEXT("") : t->at.key;
    t->row.saved_version_ns = staged && i->writeback_flags & MARK_SPILLS ? LEDGER_NEVER_FINALIZED : 0;
    t->wanted = t->path;
    if (!i->writeback_due_ns)
        return;
    take_over_keys(l, t);
    ledger_item_put(l, t, i->writeback_due_ns);
}

struct writeback_item *ledger_item(struct ledger *l, uint64_t inode)
{
    struct writeback_item *t = l->items;
    for (; t < l->items + l->item_count; t++)
        if (t->inode.id == inode)
            return t;
    assert(l->item_count < array_size(l->items));
    int r = writeback_item_read_any(t, l->u, inode);
    if (r == -ENOENT || !ledger_ok(l, r) || t->inode.attachment != l->attachment)
        return NULL;
    l->items_changed[l->item_count++] = false;
    if (!t->row.in_ledger)
        enter_ledger(l, t);
    return t;
}

struct ledger_entry *ledger_item_entry(struct ledger *l, struct writeback_item *t)
{
    struct ledger_entry *first = ledger_entry(l, (struct ledger_ref){t->inode.id, t->row.first_entry});
    struct ledger_entry *second = ledger_entry(l, (struct ledger_ref){t->inode.id, t->row.second_entry});
    t->row.second_entry = first && second ? second->id.number : 0;
    first = first ?: second;
    t->row.first_entry = first ? first->id.number : 0;
    return first; /* W1: an inode's writes run in order */
}

/* --- recording one inode ----------------------------------------------------------------------------------------- */

struct scratch {
    char key[META_UFS_AT_MAX], content[INLINE_MAX];
};

/*
 * Returns a placeholder key for a path that is too long: the start of that path. The key is never written. It only lets
 * markers and deletions find the file that they must wait for.
 */
static struct text start_of_long_path(struct ledger *l, const struct writeback_item *t, char out[META_UFS_AT_MAX])
{
    const uint32_t mark = texts_mark(l->u);
    uint32_t n = 0;
    for (struct meta_inode i = t->inode; i.id != t->attachment->attachment.inode;) {
        const struct text name = writeback_name_of(&i);
        const uint32_t length = min(name.n, (uint32_t)META_NAME_MAX);
        n = min(n, LONG_KEY_BYTES - length - 1);
        memmove(out + length + 1, out, n);
        memcpy(out, length ? name.p : "", length);
        out[length] = '/';
        n += length + 1;
        texts_release(l->u, mark);
        if (!ledger_ok(l, read_inode(l->u, i.parent, &i)))
            break;
    }
    return (struct text){out, n + (uint32_t)snprintf(out + n, META_UFS_AT_MAX - n, "...%" PRIu64, t->inode.id)};
}

static void record_version(struct ledger *l, const struct meta_inode *i, struct ledger_entry *e, char *content)
{
    struct text inlined;
    const bool intact = writeback_version_is_intact(i);
    e->row.version_ns = i->ledger_flags & LEDGER_AWAITS_FINALIZATION ? LEDGER_NEVER_FINALIZED : i->finalized_ns;
    e->row.size = writeback_finalized_size(i);
    e->row.overwrites = intact ? i->overwrites + 1 : 0;
    if (e->row.kind != KIND_MARKER || !intact || !writeback_fits_task(i) ||
        !ledger_ok(l, inline_read(l->u, i, &inlined)))
        return;
    memset(content, 0, INLINE_MAX);
    memcpy(content, inlined.n ? inlined.p : "", inlined.n);
    e->row.data = (struct text){content, (uint32_t)e->row.size};
    e->row.flags |= ENTRY_HAS_BYTES;
}

static bool only_appends(struct ledger *l, const struct writeback_item *t, const struct ledger_key *k)
{
    const struct meta_inode *i = &t->inode;
    const struct ledger_entry *first = ledger_entry(l, ledger_key_first(k));
    const uint64_t size = writeback_finalized_size(i);
    return S_ISREG(i->mode) && text_equal(t->at.key, k->key) && t->at.size && size > t->at.size &&
           size - t->at.size < WRITEBACK_LARGE_BYTES &&
           !(i->ledger_flags & (LEDGER_REPLACED | LEDGER_AWAITS_FINALIZATION)) &&
           (!first || (first->id.inode == i->id && ledger_is(first, KINDS_WRITE)));
}

/* Moves the entry of a log file that has grown from a closed generation to the open one. Otherwise the key would have
 * an entry in both, and no further generation could be closed (rule G1). If a marker of a closed generation has the log
 * in its scope, the entry stays, and its upload is no longer delayed. */
static void reopen_log(struct ledger *l, struct ledger_entry *old)
{
    if (ledger_has_marker(l, old->row.key, l->counters.generation - 1))
        ledger_need(old);
    else
        old->row.generation = l->counters.generation;
}

/* Can the marker's scope grow by one directory? It can if it is the marker's own directory, and that is not the top. */
static bool may_widen_scope(const struct ledger_entry *marker)
{
    return ledger_parent(marker->row.key).n && marker->row.scope_bytes == ledger_parent(marker->row.key).n + 1;
}

static void add_write(struct ledger *l, struct writeback_item *t, struct scratch *s)
{
    const struct meta_inode *i = &t->inode;
    struct ledger_key *k = ledger_item_key(l, t, t->row.known_key);
    struct ledger_entry *old = ledger_entry(l, ledger_key_last(k));
    const bool appends = only_appends(l, t, k), was_log = appends && old && ledger_is_log(old);
    if (was_log && ledger_is_closed(l, old))
        reopen_log(l, old);
    struct ledger_entry *e = add_entry(l, k, i, true);
    if (appends && ledger_is(e, KIND(LARGE) | KIND(SMALL)))
        e->row.flags |= ENTRY_APPENDS;
    if (e->row.flags & ENTRY_APPENDS && t->at.size >= LEDGER_LOG_BYTES) {
        e->row.kind = KIND_SPARSE;
        e->row.order_ns = LEDGER_PASSABLE;
        /* A flush that waited for the old entry waits for the new one. */
        e->row.flags |= was_log && !old->exists && !t->row.step ? old->row.flags & ENTRY_AWAITED : 0;
    }
    if (e->row.kind == KIND_MARKER && old && old->row.kind == KIND_UNMARK && old->row.flags & ENTRY_REMOVED)
        note_succession(l, t, e, old->row.version_ns);
    if (e->row.kind == KIND_MARKER && i->ledger_flags & LEDGER_DOUBTFUL && may_widen_scope(e))
        e->row.scope_bytes--; /* widen the scope by one directory: see widen_marker_scope() */
    e->row.flags |= (t->path.n ? 0 : ENTRY_TOO_LONG) | (t->guard ? ENTRY_GUARDED : 0);
    if (i->writeback_moved_ns && !text_equal(t->at.key, t->path))
        e->row.flags |= i->writeback_flags & MARK_CARRIED ? ENTRY_CARRIED : ENTRY_RENAMED;
    if (S_ISREG(i->mode))
        record_version(l, i, e, s->content);
    ledger_item_entry(l, t);
    ledger_assert(l, !t->row.second_entry);
    *(t->row.first_entry ? &t->row.second_entry : &t->row.first_entry) = e->id.number;
}

static void record_directory(struct ledger *l, struct writeback_item *t, struct text key)
{
    struct meta_inode *i = &t->inode;
    const struct text known = t->row.known_key;
    const struct text old = known.n && !text_equal(known, key) ? known : t->at.key.n ? t->at.key : key;
    if (i->writeback_flags & MARK_SPREADING && i->ledger_flags & LEDGER_MOVED) {
        struct ledger_entry *e = ledger_entry_new(l, KIND_RENAME, i->id, key.n ? key : old);
        e->row.data = old;
        e->row.uid = i->uid;
        e->row.since_ns = i->writeback_since_ns;
    }
    if (key.n && i->ledger_flags & LEDGER_TEMP_PREFIX && i->ledger_flags & LEDGER_MOVED)
        ledger_temp_prefix_record(l, t);
    if (i->delegation_root == i->id && !(i->ledger_flags & LEDGER_DELEGATED)) {
        ledger_entry_new(l, KIND_DELEGATED, i->id, TEXT(""))->row.due_ns = i->unrecorded_ns + WRITEBACK_DELAY_NS;
        i->ledger_flags |= LEDGER_DELEGATED;
    }
}

/*
 * Handles a marker whose directory has lost a file before that file was uploaded. The job may be in the middle of an rm
 * -r of this checkpoint, and an incomplete checkpoint must not become the newest one in the store. So the marker's
 * scope grows to the directory above, which makes the marker wait for the next checkpoint's files.
 */
static void widen_marker_scope(struct ledger *l, const struct ledger_entry *removed, uint64_t removed_ns)
{
    const struct ledger_range range = {l->counters.generation, KIND_MARKER, ledger_path_above(removed->row.key),
                                       .only_here = true};
    struct ledger_ref id;
    struct ledger_key k;
    if (!range.path.depth || !ledger_count(l, KIND(MARKER), UINT32_MAX) || !ledger_order_read(l, &range, 1, &id))
        return;
    struct ledger_entry *marker = ledger_entry(l, id);
    if (!marker || marker->row.order_ns <= removed->row.order_ns || marker->row.changed_ns > removed_ns ||
        !may_widen_scope(marker) || !ledger_key_peek(l, marker->row.key, false, &k) || k.row.has_object)
        return;
    marker->row.scope_bytes--;
}

/*
 * Handles a file that was finished before a flush began, and removed before it got an entry. This backdates its key's
 * last entry, or adds a deletion, so that the flush waits for whatever replaces the file (rule G3). The file's
 * directory may be gone, too.
 */
static void keep_flush_waiting(struct ledger *l, struct writeback_item *t, struct scratch *s)
{
    struct text key;
    int r = writeback_item_path(t, NULL, s->key, &key);
    if (r != -CV_BAD_FORMAT && !ledger_ok(l, r))
        return;
    key = key.n ? key : t->inode.writeback_name;
    struct ledger_key *k = key.n ? ledger_key(l, key, false) : NULL;
    struct ledger_entry *last = k ? ledger_entry(l, ledger_key_last(k)) : NULL;
    if (last)
        last->row.since_ns = min(last->row.since_ns, t->inode.unrecorded_ns);
    else if (k && !k->row.has_object && !k->row.writer)
        add_entry(l, k, &t->inode, false);
}

/*
 * Returns when a changed inode is due. An earlier error is cleared, since it was about the old key or version, unless
 * the store has refused the same key.
 */
static uint64_t due_after_change(struct ledger *l, struct writeback_item *t, bool moved)
{
    if (moved || t->row.error == CV_WRITE_FAILED || (t->row.error && !t->row.attempts))
        writeback_item_forget_errors(t);
    if (t->row.running || t->row.error)
        return t->inode.writeback_due_ns;
    return max(min(t->inode.writeback_due_ns, l->u->now_ns), t->row.fence_until_ns);
}

static void record_item(struct ledger *l, struct writeback_item *t, struct scratch *s)
{
    struct meta_inode *i = &t->inode;
    const bool named = i->nlink && !(i->flags & INODE_STAGED) && !writeback_is_whiteout(i);
    const struct text key = !named ? TEXT("") : t->path.n ? t->path : start_of_long_path(l, t, s->key);
    const bool moved = !text_equal(key, t->row.known_key);
    const struct ledger_entry *unsent = ledger_item_entry(l, t);
    if (!named && unsent &&
        (unsent->row.kind == KIND_LARGE || unsent->row.since_ns + WRITEBACK_DELAY_NS < i->changed_ns))
        ledger_want_cutoff(
            l); /* without a cutoff, a job that removes its files early would never get any into the store */
    if (!named && unsent && !ledger_is_closed(l, unsent))
        widen_marker_scope(l, unsent, i->changed_ns);
    if (moved && t->row.known_key.n)
        leave_key(l, t, t->row.known_key);
    else if (!i->nlink && !t->row.known_key.n && i->finalized_ns && i->finalized_ns <= l->counters.flush_ns &&
             !unsent && !t->at.key.n && i->unrecorded_ns <= l->counters.flush_ns &&
             i->changed_ns > l->counters.flush_ns)
        keep_flush_waiting(l, t, s);
    if (S_ISDIR(i->mode))
        record_directory(l, t, key);
    t->row.known_key = key;
    if (named && (!(i->ledger_flags & LEDGER_NEW) || i->ledger_flags & LEDGER_AWAITS_FINALIZATION))
        add_write(l, t, s);
    if (!ledger_item_entry(l, t) && !i->nlink && !writeback_is_draft(l->u, i))
        i->writeback_bytes = 0;
    l->counters.newest_ns = max(l->counters.newest_ns, i->changed_ns);
    i->unrecorded_ns = 0;
    i->ledger_flags &= ~(uint32_t)(LEDGER_MOVED | LEDGER_NAME_TAKEN | LEDGER_DOUBTFUL);
    ledger_item_put(l, t, due_after_change(l, t, moved));
}

/* --- the inbox --------------------------------------------------------------------------------------------------- */

/* Has this directory's path changed because a directory above it was renamed, while it is not yet queued as moved? */
static bool is_left_behind(struct ledger *l, uint64_t directory)
{
    struct writeback_item t;
    return ledger_ok(l, writeback_item_read_any(&t, l->u, directory)) && !(t.inode.ledger_flags & LEDGER_MOVED) &&
           t.path.n && !text_equal(t.row.in_ledger ? t.row.known_key : t.at.key, t.path);
}

/* Returns the inode that must be recorded first: the outermost directory above the item that the ledger does not know
 * at its present path, or else the item itself. */
static uint64_t first_to_record(struct ledger *l, const struct writeback_item *t, bool *ret_left_behind)
{
    const uint32_t mark = texts_mark(l->u);
    uint64_t first = t->inode.id;
    *ret_left_behind = false;
    for (struct meta_inode i = t->inode; t->path.n && t->below_queued && i.parent != t->attachment->attachment.inode;) {
        const uint64_t child = S_ISDIR(i.mode) ? i.id : 0;
        if (!ledger_ok(l, read_inode(l->u, i.parent, &i)))
            break;
        if (i.unrecorded_ns || (child && i.writeback_flags & MARK_SPREADING && is_left_behind(l, child))) {
            first = i.unrecorded_ns ? i.id : child;
            *ret_left_behind = !i.unrecorded_ns;
        }
        texts_release(l->u, mark);
    }
    return first;
}

/* Removes a damaged inode from the inbox, so that it does not stop the others. cv fsck reports the inode. */
static int drop_from_inbox(struct ledger *l, struct writeback_place place)
{
    ledger_begin(l);
    if (ledger_reserve(l, 1, PUT_NAME_BYTES))
        writeback_keyspace_remove(l->u, l->attachment, KEYSPACE_INBOX, place);
    return ledger_commit(l);
}

/*
 * Records the inode, or first an unrecorded directory above it. Returns 1 after such a directory, which leaves the
 * inode itself in the inbox.
 */
static int record_step(struct ledger *l, struct writeback_place place, bool is_oldest)
{
    struct scratch s;
    bool left_behind;
    ledger_begin(l);
    struct writeback_item *t = ledger_item(l, place.b);
    if (!t || t->inode.unrecorded_ns != place.a)
        return l->error ?: drop_from_inbox(l, place);
    const uint64_t first = first_to_record(l, t, &left_behind);
    if (left_behind && !l->error)
        return writeback_carry(l->u, first) ?: !l->u->dry;
    /* Fetch the inode's rows too, since the real run records it after its directory. */
    if (first != place.b && l->u->dry)
        record_item(l, t, &s);
    if (first != place.b && !l->error) {
        ledger_begin(l);
        t = ledger_item(l, first);
    }
    if (t && t->inode.unrecorded_ns)
        record_item(l, t, &s);
    l->counters.recorded_ns = is_oldest ? place.a : l->counters.recorded_ns;
    int r = ledger_commit(l);
    if (r == 0 && l->temp_prefix)
        r = ledger_temp_prefix_begin(l, l->temp_prefix, l->temp_prefix_since_ns);
    return r ?: first != place.b && !l->u->dry;
}

int ledger_record(struct ledger *l)
{
    struct writeback_place page[LEDGER_PAGE];
    const struct writeback_place from = {writeback_scan_start(l->counters.recorded_ns), 0};
    const uint32_t count = l->counters.unrecorded ? ledger_keyspace_read(l, KEYSPACE_INBOX, from, page) : 0;
    uint32_t recorded = 0;
    int failure = l->error;
    if (failure)
        return failure;
    for (uint32_t n = 0; n < count && (!failure || writeback_may_read_ahead(l->u)); n++) {
        int r;
        while ((r = record_step(l, page[n], !failure)) > 0)
            continue;
        r = r == -CV_BAD_FORMAT || r == -ENOENT ? drop_from_inbox(l, page[n]) : r;
        failure = failure ?: r;
        recorded += !failure;
    }
    const bool more =
        count && (count == ledger_page() || (!l->u->dry && writeback_counters(l->u, l->attachment).unrecorded));
    l->horizon_ns = recorded < count || more ? page[min(recorded, count - 1)].a - OPERATION_NS : ++l->u->now_ns;
    return failure ?: more;
}
