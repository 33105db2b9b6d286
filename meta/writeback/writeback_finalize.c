/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides when a file's content is finished, so that write-back may upload it. A client finalizes a file when its
 * program closes it (client/core/client_finalize.h). Until then the file is *unfinalized*. An unfinalized file without
 * a writer is *abandoned*: its mount has crashed, or its session has ended. The store then keeps its object until the
 * file is finalized again.
 *
 * A ledger also records the finalized version (writeback_inbox.h). With --rw, an append through O_APPEND does not make
 * a file unfinalized, since any prefix of a log is valid.
 *
 * - S1. A file is finalized when the program that opened it closes it. A change without a handle finalizes it too. The
 *   leader finalizes an open file for --fsync bucket, cv sync flush --open and max_dirty_age. A client that does not
 *   report the opener's close finalizes a file with its last release.
 * - S2. A crash or the end of a session does not finalize a file, and makes no entry. The file is reported, and nothing
 *   waits for its unfinalized bytes. An earlier entry stays (S4 of ledger/ledger_version.c). max_dirty_age finalizes
 *   the file, unless it has replaced finalized bytes or a write() has failed. Writes that are lost with a mount's
 *   daemon count as failed, unless their handle has O_APPEND or the file has the name of a log.
 * - S3. A failed write() prevents finalization until the program repeats it or truncates the file. If the file has no
 *   intact version, its close makes a failed entry, because a marker may name the file. With O_APPEND or the name of a
 *   log, the close makes no entry.
 *
 * To create a memmap, NumPy sets the file's size, maps it, and closes one descriptor while the array is still empty.
 * That close does not finalize the file, unless the mount does not know who closes it. But open_memmap first writes a
 * header and closes the file. That is an ordinary close, so with --rw the object holds only the header until the array
 * is finished.
 */
#include <fcntl.h>

#include "attachment/special_name.h"
#include "meta/writeback/writeback_inbox.h"
#include "wire/meta_flags.h"

/* Returns the bit of writeback_flags that says that a program has not finished writing the file. In mode fs, only an
 * inode that was queued below feature level 13 has this bit, until writeback_inbox_adopt() converts it to
 * LEDGER_UNFINALIZED. */
static uint32_t unfinalized_mark(const struct run *u, const struct meta_inode *i)
{
    return is_cached(u, i->attachment) ? MARK_UNFINALIZED : OLD_MARK_UNFINALIZED;
}

static bool is_unfinalized(const struct run *u, const struct meta_inode *i)
{
    return S_ISREG(i->mode) && i->writeback_due_ns && writeback_is_on(u, i->attachment) &&
           (i->writeback_flags & unfinalized_mark(u, i) || i->ledger_flags & LEDGER_UNFINALIZED);
}

static bool has_writer_at_work(const struct run *u, const struct meta_inode *i)
{
    handle_for_each (h, &u->m->sessions, i->id)
        if (h->wrote || ((h->inherited || (i->ledger_flags & LEDGER_NEW && !i->size)) && handle_writes(h)))
            return true;
    return false;
}

bool writeback_is_abandoned(const struct run *u, const struct meta_inode *i)
{
    if (i->ledger_flags & LEDGER_OLD_WRITER || (i->ledger_flags && may_be_open_unreported(u->m, i->id)))
        return false;
    return is_unfinalized(u, i) && !has_writer_at_work(u, i);
}

bool writeback_is_incomplete(const struct run *u, const struct meta_inode *i)
{
    return i->writeback_flags & MARK_FAILED || writeback_is_abandoned(u, i);
}

static bool has_append_flag(const struct run *u, uint64_t handle)
{
    const struct handle *h = handle_find(&u->m->sessions, handle);
    return h && h->flags & O_APPEND;
}

void writeback_unfinalize(struct run *u, struct meta_inode *i, uint64_t handle, bool replaces)
{
    if (!i->writeback_due_ns || !(i->nlink || i->ledger_flags) || !writeback_has_place(u, i))
        return;
    /* Mark all the client's writing handles, since it may commit through any of them. */
    handle_for_each (h, &u->m->sessions, i->id)
        h->wrote |= handle_writes(h) && h->session->link.key == u->q->caller.session;
    if (i->ledger_flags)
        i->ledger_flags =
            (i->ledger_flags & ~(uint32_t)LEDGER_OLD_WRITER) | LEDGER_UNFINALIZED | (replaces ? LEDGER_REPLACED : 0);
    else if (replaces || !has_append_flag(u, handle))
        i->writeback_flags |= MARK_UNFINALIZED;
}

/*
 * Does the handle write a log? A checkpoint's shard also only grows. So without O_APPEND, only the file's name
 * distinguishes a log from data that a marker describes.
 */
static bool writes_log(const struct run *u, const struct meta_inode *i, uint64_t handle)
{
    return has_append_flag(u, handle) || special_name_is(SPECIAL_LOG, i->writeback_name);
}

bool writeback_is_log(const struct run *u, const struct meta_inode *i)
{
    handle_for_each (h, &u->m->sessions, i->id)
        if (handle_writes(h) && h->flags & O_APPEND)
            return true;
    return writes_log(u, i, 0);
}

/*
 * Must markers wait for this file, in which a write() has failed (rule S3)? They must, since they may refer to it,
 * unless it is a log or its last finalized version is intact.
 */
static bool failure_holds_back(const struct run *u, const struct meta_inode *i, uint64_t handle)
{
    return !writes_log(u, i, handle) && (i->ledger_flags & LEDGER_NEW || writeback_version_is_broken(i));
}

/*
 * In mode fs, records the file's content as a finished version that may be uploaded. Returns whether *i has changed.
 * FINALIZER_HURRY does nothing, since the ledger finalizes the file when its upload begins. With FINALIZER_USER, the
 * caller writes the rows.
 */
static bool finalize_in_ledger(struct run *u, struct meta_inode *i, enum finalizer by, uint64_t handle)
{
    if (by == FINALIZER_HURRY)
        return false;
    if (!(i->writeback_flags & MARK_FAILED))
        writeback_finalize_now(u, i);
    else if (failure_holds_back(u, i, handle))
        i->ledger_flags |= LEDGER_AWAITS_FINALIZATION;
    else
        return false;
    by == FINALIZER_USER ? writeback_inbox_add(u, i, true) : writeback_notify_ledger(u, i, true);
    return true;
}

bool writeback_finalize(struct run *u, struct meta_inode *i, enum finalizer by, uint64_t handle)
{
    struct handle *h = by == FINALIZER_HANDLE ? handle_find(&u->m->sessions, handle) : NULL;
    if (h)
        h->rewrites = false;
    if (by == FINALIZER_USER)
        i->writeback_flags &= ~(uint32_t)MARK_FAILED;
    if (!is_unfinalized(u, i))
        return by == FINALIZER_USER;
    if ((by == FINALIZER_HANDLE || by == FINALIZER_PATH) && !writeback_may_finalize(u, i, handle))
        return false;
    if (i->ledger_flags)
        return finalize_in_ledger(u, i, by, handle);
    i->writeback_flags &= ~unfinalized_mark(u, i);
    return true;
}

/*
 * Marks the file as failed, unless it is a log. By rule S2, a log that has lost its last lines is still valid, so the
 * handle only stops counting as its writer.
 */
bool writeback_lost(struct run *u, struct meta_inode *i, uint64_t handle)
{
    const uint32_t before = i->writeback_flags;
    struct handle *h = handle_find(&u->m->sessions, handle);
    if (h && i->ledger_flags && writes_log(u, i, handle))
        h->wrote = h->inherited = h->rewrites = false;
    else if (is_unfinalized(u, i))
        writeback_failed(u, i, true);
    return i->writeback_flags != before;
}
