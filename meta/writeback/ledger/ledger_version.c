/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Chooses which version of a file the ledger uploads (rule S4), and when. Nothing here changes a row. The first line
 * that fits says when the upload is due:
 *
 *      a flush, an fsync or another change waits for it            at once; but only a marker or its own flush hurries a log
 *      the file is still open for writing, and is no log           after its last descriptor and mapping
 *      an append to an object of 1 MiB or more                     after 2 s for each MiB of the object, 60 s at most
 *      a replacement or a rename; a temporary name in its path     after 1 s
 *      any file, for a minute after a short-lived one              after 1 s
 *      other new data                                              at once
 *
 * A file is *short-lived* if it was renamed or removed within a second of its last write. Removals and the files of a
 * delegated directory also wait a second.
 *
 * - S4. Only a finalized version is uploaded to a visible key. A marker is sent in exactly the version of its entry,
 *   and the entry holds its bytes if they are at most 4 KiB. A file that has left the entry's key is also sent in
 *   exactly that version, but the entry holds no bytes. Any other file is sent in its newest finalized version. If a
 *   writer has overwritten or truncated that version, the entry waits for the writer, or fails if there is none. But if
 *   the entry is closed or awaited, and the writer has not emptied the file, the leader finalizes the file instead. A
 *   file that was never finalized is finalized like that only if it has O_APPEND or the name of a log.
 */
#include "meta/writeback/ledger/ledger_rows.h"

/* An append waits this long for each MiB of the object, which has to be sent again. */
#define APPEND_MIB_NS (2000 * WRITEBACK_MS)
/* The longest delay of an append. */
#define APPEND_MAX_NS (60000 * WRITEBACK_MS)
/* After a new file was renamed or removed, other new files count as temporary for this long. */
#define SHORT_LIVED_NS (60000 * WRITEBACK_MS)

bool ledger_has_living_writer(const struct ledger *l, const struct meta_inode *i)
{
    return i->ledger_flags & LEDGER_UNFINALIZED && !(i->writeback_flags & MARK_FAILED) &&
           !writeback_is_abandoned(l->u, i);
}

/* A new leader finalizes no file until it knows which files are open for writing. */
bool ledger_may_finalize(const struct ledger *l, const struct writeback_item *t)
{
    const struct meta_inode *i = &t->inode;
    if (!(i->ledger_flags & LEDGER_UNFINALIZED) || i->writeback_flags & MARK_FAILED || notice_inheriting(l->u) ||
        writeback_is_rewritten(t))
        return false;
    if (i->ledger_flags & LEDGER_OLD_WRITER && !writeback_has_writers(l->u, i))
        return true;
    if (ledger_has_living_writer(l, i))
        return i->writeback_flags & MARK_URGENT || writeback_is_overdue(t);
    /* Without a writer, finalize after max_dirty_age, unless finalized bytes were overwritten (rule S2). */
    return !writeback_version_is_broken(i) &&
           l->u->now_ns >= i->writeback_since_ns + l->options->max_dirty_age_ms * WRITEBACK_MS;
}

/* Must the entry send exactly the version that it recorded, rather than the newest one? */
bool ledger_is_exact(const struct writeback_item *t, const struct ledger_entry *e)
{
    return e->row.kind == KIND_MARKER || !text_equal(t->row.known_key, e->row.key);
}

/* Is the finalized version only a header, which need not be uploaded? NumPy begins a memmap by writing a header,
 * closing the file and opening it again. The result is false if the file is in a marker's scope, since the marker may
 * refer to the small version. */
bool ledger_has_only_header(struct ledger *l, const struct writeback_item *t, const struct ledger_entry *e)
{
    const struct meta_inode *i = &t->inode;
    return i->writeback_flags & MARK_TRUNCATED && i->finalized_ns && i->finalized_size <= INLINE_MAX &&
           !(i->ledger_flags & LEDGER_AWAITS_FINALIZATION) && !writeback_fits_task(i) &&
           text_equal(t->at.key, e->row.key) && !t->row.second_entry && !ledger_is_exact(t, e) &&
           ledger_has_living_writer(l, i) && !writeback_is_rewritten(t) && !writeback_is_log(l->u, i) &&
           !ledger_has_marker(l, e->row.key, UINT32_MAX);
}

/* Returns the step that would send the right version of the file (rule S4). Its `step` is 0 if there is no such
 * version. */
struct ledger_step ledger_choose_version(struct ledger *l, const struct writeback_item *t, const struct ledger_entry *e)
{
    const struct meta_inode *i = &t->inode;
    const bool exact = ledger_is_exact(t, e), unfinalized = i->ledger_flags & LEDGER_UNFINALIZED;
    const struct ledger_step as_it_is = {WRITEBACK_UPLOAD, e->row.key, e, .size = i->size, .finalizes = true};
    struct ledger_step s = {WRITEBACK_UPLOAD, e->row.key, e, exact ? e->row.version_ns : i->finalized_ns,
                            exact ? e->row.size : writeback_finalized_size(i)};
    if (!S_ISREG(i->mode)) {
        s.is_stored = t->at.key.n;
        return s;
    }
    if (!exact && ledger_may_finalize(l, t))
        return as_it_is;
    if (ledger_has_only_header(l, t, e))
        return (struct ledger_step){};
    const bool exists =
        exact ? s.version_ns != LEDGER_NEVER_FINALIZED : !(i->ledger_flags & LEDGER_AWAITS_FINALIZATION);
    const bool intact = exists && (exact ? e->row.overwrites == i->overwrites + 1 : writeback_version_is_intact(i));
    const bool current = intact && s.size == i->size;
    s.is_stored = exists && t->at.key.n &&
                  (current && !unfinalized ? !writeback_is_unsaved(t) : t->row.saved_version_ns == s.version_ns);
    const bool at_hand = !i->base_bytes && (!(i->flags & INODE_HAS_EXTENTS) || t->row.error == CV_ARCHIVED);
    if (s.is_stored && !(current && (at_hand || i->writeback_flags & MARK_OVERWRITE)))
        s.step = WRITEBACK_COPY;
    s.from_entry = exact && !s.is_stored && !current && e->row.flags & ENTRY_HAS_BYTES;
    if (s.is_stored || intact || s.from_entry)
        return s;
    const bool is_half = i->ledger_flags & LEDGER_NEW && !writeback_is_log(l->u, i);
    const bool finalizes = !exact && !is_half && ledger_is_awaited(l, e) && ledger_has_living_writer(l, i) &&
                           writeback_has_writers(l->u, i) && !writeback_is_rewritten(t);
    return finalizes ? as_it_is : (struct ledger_step){};
}

static bool path_seems_temporary(struct text key)
{
    for (struct text above; key.n; key = above) {
        above = ledger_parent(key);
        const uint32_t at = above.n ? above.n + 1 : 0;
        if (writeback_seems_temporary((struct text){key.p + at, key.n - at}))
            return true;
    }
    return false;
}

/* Returns when the write is due, or UINT64_MAX for after the last close. Delays save requests, and cannot break the
 * order. */
uint64_t ledger_due_ns(struct ledger *l, struct writeback_item *t, const struct ledger_entry *e)
{
    const struct meta_inode *i = &t->inode;
    /* The upload of a log file stays delayed when its generation is closed, and during a flush of another path. */
    const bool rests = ledger_is_log(e) && !t->row.second_entry && !ledger_is_exact(t, e);
    const bool is_needed = rests ? e->row.flags & ENTRY_AWAITED || e->row.since_ns <= l->counters.whole_ns
                                 : ledger_is_awaited(l, e) || e->row.since_ns <= l->counters.flush_ns;
    if (is_needed || i->writeback_flags & MARK_URGENT || t->row.attempts || writeback_is_overdue(t))
        return 0;
    if (!rests && writeback_has_writers(l->u, i))
        return UINT64_MAX;
    if (S_ISREG(i->mode) && text_equal(t->at.key, e->row.key) && i->size > t->at.size && t->at.size >> 20 &&
        !(i->ledger_flags & LEDGER_REPLACED))
        return e->row.first_ns + min((t->at.size >> 20) * APPEND_MIB_NS, (uint64_t)APPEND_MAX_NS);
    const bool may_change =
        t->at.key.n || ledger_item_key(l, t, e->row.key)->row.has_object ||
        (l->counters.short_lived_ns && l->u->now_ns < l->counters.short_lived_ns + SHORT_LIVED_NS) ||
        path_seems_temporary(e->row.key);
    return may_change && !t->row.step ? e->row.first_ns + WRITEBACK_DELAY_NS : 0;
}

bool ledger_waits_for_writer(struct ledger *l, struct writeback_item *t, const struct ledger_entry *e)
{
    return ledger_due_ns(l, t, e) == UINT64_MAX ||
           (ledger_has_living_writer(l, &t->inode) && !ledger_choose_version(l, t, e).step);
}
