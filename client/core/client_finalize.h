/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides when a file is finalized. To *finalize* a file notifies the master that its content is a finished version,
 * which a store may get. A commit carries that message. These operations finalize what an open file has changed before
 * them:
 *
 *      FLUSH     by the process that opened the file, if it was written (shells close a copy of the descriptor first).
 *                With --rw also by the last writer, and by an SDK, since their close promises that the bucket has it.
 *                With --rw, the opener's last descriptor also finalizes a file that was only created or truncated.
 *      FSYNC     of a mapping that has outlived its descriptor, and with --fsync bucket
 *      RELEASE   also if the file was only created or truncated
 *
 * If a file lost writes when a mount's daemon died, its commit reports the loss instead. Everything runs on the control
 * loop.
 */
#pragma once

#include "client/core/client_internal.h"

struct client_inode;

/* How far one open file is finalized. Its changes are numbered from 1: reported <= finished <= changes. */
struct client_finalization {
    bool wanted; /* the file is open for writing, and may be in an attachment */
    uint64_t changes, last_write;
    uint64_t finished; /* the next commit finalizes the changes up to this number */
    uint64_t reported;
    bool holds; /* the mount's later changes wait until this finalization is sent */
};

/* Delays a client's changes until its earlier finalizations are sent. The kernel does not wait for a mount's
 * RELEASE, so the program's next change could overtake the finalization. */
struct client_finalize_order {
    unsigned holders;
    struct list held; /* the calls (client_call) that wait behind a finalization */
    struct loop_job job;
    bool posted;
};

void client_finalize_change(struct curvine_file *f, bool writes);
/* Would this FLUSH, FSYNC or RELEASE finalize a written file? */
bool client_finalize_is_requested(const struct curvine_request *q);
/* Is this a FLUSH that also finalizes a file which was only created or truncated? */
bool client_finalize_is_last_close(const struct curvine_request *q);
/* Returns the number of the last change that q finalizes, or 0. Pass it to client_finalize_finish() once the workers
 * have the earlier writes. */
uint64_t client_finalize_begin(const struct curvine_request *q);
void client_finalize_finish(struct curvine_file *f, uint64_t change);

bool client_finalize_is_due(const struct curvine_file *f);
/* Returns a file whose finalization is due, or NULL. */
struct curvine_file *client_finalize_next(const struct client_inode *in);
/* Returns the enum commit_finalization that the next commit carries, or 0. f: the result of client_finalize_next(). */
uint8_t client_finalize_of_commit(const struct client_inode *in, const struct curvine_file *f);
void client_finalize_sent(struct curvine_file *f); /* call after the file's finalizing commit was submitted */
void client_finalize_forget(struct curvine_file *f);

/* Returns true if the call has to wait until earlier finalizations are sent. The call is then queued, and sent after
 * them. */
bool client_finalize_holds(struct client_call *call);
