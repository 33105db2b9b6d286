/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Closes and reopens the ledger's generations. A *cutoff* closes the open generation, so that a busy job cannot keep
 * replacing entries before they are uploaded (G1). If the closed entries cannot finish, G2 reopens them. Nothing
 * replaces a closed entry, and its file stays in the cache even if a program removes it. A closed entry is *outdated*
 * if its key also has an open entry.
 *
 * - G1. The leader wants to close the generation when an entry has waited for a second, or for a flush. It also wants
 *   to when a program removes an unsent file that is large or older than a second. It closes the generation only if no
 *   entry is outdated, each rename has ended or failed, and changes have paused (W6 of ledger_wait.c). After 5 s, it no
 *   longer waits for a pause in removals. So the cache holds at most one earlier state. Up to 16 generations can be
 *   closed. The closed write of a log is still delayed (ledger_version.c). The next append moves it to the open
 *   generation, unless the log is in a closed marker's scope.
 * - G2. Closed generations can get stuck: each closed write has failed, is waiting or is sparse. If a closed entry is
 *   then outdated or a rename, the leader *reopens* all generations. It also does so when 16 are stuck. It drops all
 *   outdated entries, because dropping only the failed one would let its marker be uploaded without the data. The
 *   closed deletion of a marker also waits for a reopening if a new marker has its name in the same directory.
 * - G3. A flush recalls the delegated directories. It ends the delays that save requests, except those of logs outside
 *   its path. Each entry has the time of the oldest change that its key lacks, and passes that time on when it is
 *   replaced or dropped. The flush waits until no entry is older than its start, except for those that wait for a
 *   writer. A file that it waits for may be removed before its generation is closed. The file's deletion then stays,
 *   although the key has no object. Deletions wait for writes (W5), so the flush waits for whatever replaces the file.
 *
 * So if a job writes faster than its files are uploaded, the bucket skips some checkpoints, but keeps getting newer
 * ones. The removed files of a closed generation count as unsaved until they are uploaded.
 */
#include "meta/writeback/ledger/ledger_rows.h"

/* The longest wait for a pause in removals before the open generation is closed. */
#define PATIENCE_NS (5000 * WRITEBACK_MS)
/* After a reopening, no generation is closed for this many times as long as the reopening took. */
#define REST_SHARE 10

static uint32_t closed_count(const struct ledger *l)
{
    return l->generation_count - 1 - (l->generations[l->generation_count - 1].number == l->counters.generation);
}

static bool may_end_generation(const struct ledger *l)
{
    const struct meta_writeback_counters *counters = &l->counters;
    const uint64_t now = l->u->now_ns;
    if (counters->outdated || closed_count(l) >= LEDGER_CLOSED_MAX || now < counters->rest_until_ns)
        return false;
    if (ledger_count(l, KIND(RENAME), UINT32_MAX))
        return false;
    return ledger_is_called_in(l) && (!ledger_quiet_at(l) || now >= counters->cutoff_wanted_ns + PATIENCE_NS);
}

/*
 * Must the entries of the closed generations return to the open one (rule G2)? They must if none of their writes is
 * active, and a closed entry is outdated or a rename, or no further generation can be closed. A write that was waiting
 * may be able to run once another entry has ended, but only its next check shows that. So the result is false until all
 * entries have been checked since a closed entry last ended.
 */
static bool must_reopen(const struct ledger *l)
{
    const uint32_t closed = closed_count(l);
    const uint64_t settled_ns = l->counters.settled_ns + WRITEBACK_DELAY_NS;
    if (!closed || registry_find(&l->u->m->counter_rows, l->attachment)->served_ns < settled_ns)
        return false;
    for (uint32_t n = 1; n <= closed; n++)
        if (l->generations[n].active)
            return false;
    return l->counters.outdated || closed == LEDGER_CLOSED_MAX ||
           ledger_count(l, KINDS_RENAME, l->counters.generation - 1);
}

/*
 * Call this after dropping a write's entry. If the file has another key by now, this clears its upload error, which was
 * about the dropped key. So the upload to the new key need not wait for the pause after an error.
 */
static void forget_failure(struct ledger *l, const struct ledger_entry *dropped)
{
    struct writeback_item *t = ledger_is(dropped, KINDS_WRITE) ? ledger_item(l, dropped->id.inode) : NULL;
    if (!t || !t->inode.writeback_due_ns || !t->row.error || t->row.running ||
        text_equal(t->row.known_key, dropped->row.key))
        return;
    writeback_item_forget_errors(t);
    ledger_item_put(l, t, max(l->u->now_ns, t->row.fence_until_ns));
}

/*
 * Moves an entry from a closed generation to the open one. If its key has a newer entry, it is dropped instead, and a
 * flush that waited for it now waits for that newer entry (rule G3).
 */
static void reopen_entry(void *ledger, struct ledger_entry *e)
{
    struct ledger *l = ledger;
    struct ledger_entry *newer = NULL;
    if (!ledger_is_closed(l, e))
        return;
    if (!ledger_is(e, KINDS_RENAME))
        newer = ledger_entry(l, ledger_key_last(ledger_key(l, e->row.key, e->row.flags & ENTRY_DIRECTORY)));
    if (newer && newer != e) {
        newer->row.since_ns = min(newer->row.since_ns, e->row.since_ns);
        newer->row.flags |= e->row.flags & (ENTRY_REMOVED | ENTRY_SWAPPED);
        ledger_end(l, e);
        forget_failure(l, e);
        ledger_wake_inode(l, e->id.inode);
    } else {
        e->row.generation = l->counters.generation;
    }
    ledger_commit(l);
}

/*
 * Reopens a page of entries, in the order of their inodes. A scan by generation would have to skip the tombstones of
 * all earlier pages.
 */
static int reopen_page(struct ledger *l)
{
    uint64_t end = UINT64_MAX;
    int r = ledger_each_entry(l, KINDS_RANKED, max(l->counters.convert_from, (uint64_t)1), &end, reopen_entry, l);
    if (r < 0)
        return r;
    ledger_begin(l);
    l->counters.convert_from = end == UINT64_MAX ? 0 : end;
    return ledger_commit(l);
}

int ledger_generations_advance(struct ledger *l)
{
    struct meta_writeback_counters *counters = &l->counters;
    const uint64_t now = l->u->now_ns;
    if (counters->reopening_ns && closed_count(l))
        return reopen_page(l);
    if (counters->reopening_ns) {
        counters->rest_until_ns =
            now + max(REST_SHARE * min(now - counters->reopening_ns, counters->entries * WRITEBACK_MS),
                      (uint64_t)WRITEBACK_DELAY_NS);
        counters->reopening_ns = counters->convert_from = 0;
    } else if (must_reopen(l)) {
        counters->reopening_ns = now;
    } else if (counters->cutoff_wanted_ns && (!counters->entries || may_end_generation(l))) {
        counters->generation++;
        counters->cutoff_wanted_ns = 0;
        counters->settled_ns = max(counters->checked_ns, now);
    } else {
        return 0;
    }
    return ledger_commit(l);
}
