/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The *inbox* lists the changed inodes for which the ledger (ledger/ledger.h) has no entries yet. A finalization, a new
 * name or new attributes put an inode there. So operations only change the inode. They read no row of the ledger, and
 * delegated directories and provisional changes work as without a ledger. The leader turns the inbox into entries when
 * a worker polls for tasks.
 *
 * These functions write no row: writeback_account() updates KEYSPACE_INBOX.
 */
#pragma once

#include "meta/writeback/writeback_item.h"

/* The bits of writeback_flags that mode fs used below feature level 13. The flags of --rw use the same bits. */
enum writeback_old_mark {
    OLD_MARK_UNFINALIZED = MARK_DOUBTED,
    OLD_MARK_REOPENED =
        MARK_UNFINALIZED, /* the file was closed and opened again, and the store lacks the closed state */
    OLD_MARKS =
        OLD_MARK_UNFINALIZED | OLD_MARK_REOPENED | MARK_IN_THE_WAY | MARK_TWIN | MARK_CONFLICT_REPORTED | 3 << 28,
};

/*
 * Initializes the ledger's fields of an inode. Call this before any other change of the ledger's fields. An inode that
 * was queued below level 13 is finalized, and enters the inbox.
 */
void writeback_inbox_adopt(struct run *u, struct meta_inode *i);
/* Puts the inode into the inbox. With `reorders`, its key or version is new, so it ranks after all earlier changes. */
void writeback_inbox_add(struct run *u, struct meta_inode *i, bool reorders);
void writeback_finalize_now(struct run *u, struct meta_inode *i);
/* Is the file a log, by its name or because a writer has it open with O_APPEND? Any prefix of a log is a good
 * version. */
bool writeback_is_log(const struct run *u, const struct meta_inode *i);

/* Can the last finalized version be read from the file? If the file was never finalized, its version is its object. */
static inline bool writeback_version_is_intact(const struct meta_inode *i)
{
    return !(i->ledger_flags & LEDGER_UNFINALIZED) || (i->finalized_ns && i->finalized_overwrites == i->overwrites);
}
/* Has a writer replaced bytes of the last finalized version? */
static inline bool writeback_version_is_broken(const struct meta_inode *i)
{
    return i->finalized_ns ? !writeback_version_is_intact(i)
                           : (i->ledger_flags & (LEDGER_NEW | LEDGER_REPLACED)) == LEDGER_REPLACED;
}
static inline uint64_t writeback_finalized_size(const struct meta_inode *i)
{
    return i->ledger_flags & LEDGER_UNFINALIZED ? i->finalized_size : i->size;
}
