/* SPDX-License-Identifier: Apache-2.0 */
/* What operations tell the rounds. */
#include "meta/writeback/rounds/rounds_index.h"
#include "meta/writeback/rounds/rounds_round.h"

void rounds_attached(struct run *u, uint32_t attachment)
{
    if (writeback_has_index(u, attachment))
        registry_find(&u->m->counter_rows, attachment)->indexed = INDEXED_ALL;
}

void rounds_queued(struct run *u, const struct meta_inode *i)
{
    if (u->logged &&
        writeback_counters(u, i->attachment).round_state == ROUND_CUTOFF) /* it may be older than the cut */
        writeback_round_spoil(u, i->attachment);
}

/* If this row does not fit now, write-back records the mark when it next looks at the file. */
void writeback_reopened(struct run *u, struct meta_inode *i)
{
    if (!writeback_has_rounds(u, i->attachment) || !writeback_is_lacking(i) || !i->writeback_bytes ||
        i->writeback_flags & MARK_REOPENED || was_acknowledged(u) || u->provisional)
        return;
    if (put_reserve(u, 1, PUT_INODE_BYTES) < 0)
        return;
    i->writeback_flags |= MARK_REOPENED;
    put_inode_without_notice(u, i);
    put_op(u, REDO_writeback, i->id, 0, 0);
}

int rounds_read_leaving(struct run *u, const struct meta_inode *i)
{
    return writeback_has_rounds(u, i->attachment) ? writeback_past_prepare(u, i) : 0;
}

/* A job that removes its files before they arrive needs rounds, too, or the store would never get any. */
static bool leaving_needs_round(const struct run *u, const struct meta_inode *i, bool removed)
{
    const bool was_due = i->writeback_due_ns && i->writeback_since_ns + WRITEBACK_DELAY_NS < u->now_ns;
    return i->nlink && (i->ufs_at.n || (removed && (was_due || i->writeback_bytes >= WRITEBACK_LARGE_BYTES)));
}

void rounds_left(struct run *u, const struct meta_inode *i, bool removed)
{
    if (leaving_needs_round(u, i, removed))
        writeback_round_want(u, i->attachment, u->now_ns + WRITEBACK_DELAY_NS);
    if (writeback_has_rounds(u, i->attachment))
        writeback_past_note(u, i, removed);
}

bool rounds_is_at_cutoff(const struct run *u, const struct meta_writeback_counters *counters)
{
    const bool due = counters->round_wanted_ns &&
                     max(counters->round_wanted_ns, counters->round_rest_ns) <= u->now_ns + WRITEBACK_DELAY_NS / 4;
    return counters->round_state == ROUND_CUTOFF || (due && counters->round_state != ROUND_SENDING);
}
