/* SPDX-License-Identifier: Apache-2.0 */
/* Puts changed inodes into the ledger's inbox, and converts the flags of inodes that were queued below feature level
 * 13. */
#include "meta/writeback/writeback_inbox.h"

/* The ledger orders changes by time, and one request may make several. So each call advances the request's clock. */
void writeback_inbox_add(struct run *u, struct meta_inode *i, bool reorders)
{
    assert(i->ledger_flags & LEDGER_KNOWN);
    const uint64_t now = ++u->now_ns;
    i->unrecorded_ns = i->unrecorded_ns ?: now;
    i->changed_ns = reorders || !i->changed_ns ? now : i->changed_ns;
    i->writeback_flags &= ~(uint32_t)MARK_SAVED;
}

void writeback_finalize_now(struct run *u, struct meta_inode *i)
{
    assert(S_ISREG(i->mode) && i->ledger_flags & LEDGER_KNOWN);
    i->finalized_ns = ++u->now_ns;
    i->finalized_size = i->size;
    i->finalized_overwrites = i->overwrites;
    i->ledger_flags &= ~(uint32_t)(LEDGER_UNFINALIZED | LEDGER_NEW | LEDGER_AWAITS_FINALIZATION);
}

/*
 * Converts the flags of a file that was queued below feature level 13. A program may have closed a file that still has
 * a handle, and nothing has recorded that close. So the last release finalizes such a file.
 */
static void convert_file(struct run *u, struct meta_inode *i)
{
    const uint32_t marks = i->writeback_flags;
    const bool incomplete = marks & (MARK_FAILED | OLD_MARK_UNFINALIZED);
    /* A new leader does not know the open files yet, so it assumes that the file is open. ledger_may_finalize() decides
     * later. */
    const bool may_be_open = notice_inheriting(u);
    bool was_closed = marks & (OLD_MARK_REOPENED | MARK_FAILED) || may_be_open;
    handle_for_each (h, &u->m->sessions, i->id)
        was_closed |= h->reopened_ns > i->writeback_since_ns;
    i->ledger_flags |= LEDGER_REPLACED; /* nothing has recorded whether the file only grew */
    if (!incomplete && (marks & MARK_SAVED || !(may_be_open || writeback_has_writers(u, i))))
        return writeback_finalize_now(u, i);
    i->ledger_flags |= LEDGER_UNFINALIZED | (incomplete ? 0 : LEDGER_OLD_WRITER) |
                       (was_closed ? LEDGER_AWAITS_FINALIZATION : 0) |
                       (!i->ufs_at.n || marks & MARK_SPILLS ? LEDGER_NEW : 0);
}

void writeback_inbox_adopt(struct run *u, struct meta_inode *i)
{
    if (i->ledger_flags & LEDGER_KNOWN)
        return;
    i->ledger_flags = LEDGER_KNOWN;
    if (!i->writeback_due_ns)
        return;
    if (S_ISREG(i->mode) && (i->flags & INODE_DIRTY || !i->ufs_at.n || i->writeback_flags & MARK_SPILLS))
        convert_file(u, i);
    i->ledger_flags |= LEDGER_MOVED | (i->ufs_at.n > 1 && i->ufs_at.p[0] == '/' ? LEDGER_CLAIMS : 0);
    i->writeback_flags &= ~(uint32_t)OLD_MARKS;
    writeback_inbox_add(u, i, true);
    i->changed_ns = min(i->changed_ns, writeback_changed_ns(i));
}
