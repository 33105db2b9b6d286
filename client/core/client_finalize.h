/* SPDX-License-Identifier: Apache-2.0 */
/*
 * To *finalize* a file notifies the master that its content is a finished version, which a store may get. That travels
 * with a commit. These operations finalize what an open file has changed before them:
 *
 *      FLUSH     by the process that opened it, if it was written. Shells close a copy of the descriptor before they
 *      write.
 *                With --rw also by the last writer, and by an SDK, since that promises the bucket.
 *                With --rw, the opener's last descriptor also finalizes a file that was only created or truncated.
 *      FSYNC     of a mapping that has outlived its descriptor, and with --fsync bucket
 *      RELEASE   also if it was only created or truncated
 *
 * A file that has lost writes with a mount's daemon reports that instead. On the loop.
 */
#pragma once

#include "client/core/client_internal.h"

struct client_inode;

/* The state of one open file. Its changes are numbered from 1: reported <= finished <= changes. */
struct client_finalization {
    bool wanted; /* the file is open for writing, and may be in an attachment */
    uint64_t changes, last_write;
    uint64_t finished; /* the next commit finalizes the changes up to this number */
    uint64_t reported;
    bool holds; /* the mount's later changes wait until this finalization is sent */
};

/* Keeps a client's changes behind its finalizations. Nobody waits for a mount's RELEASE, so the program's next change
 * could overtake it. */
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
/* Returns the last change that q finalizes, or 0, for client_finalize_finish() once workers have earlier writes. */
uint64_t client_finalize_begin(const struct curvine_request *q);
void client_finalize_finish(struct curvine_file *f, uint64_t change);

bool client_finalize_is_due(const struct curvine_file *f);
/* Returns a file whose finalization is due, or NULL. */
struct curvine_file *client_finalize_next(const struct client_inode *in);
/* enum commit_finalization for the next commit, or 0. f: client_finalize_next(). */
uint8_t client_finalize_of_commit(const struct client_inode *in, const struct curvine_file *f);
void client_finalize_sent(struct curvine_file *f); /* call after the file's finalizing commit was submitted */
void client_finalize_forget(struct curvine_file *f);

/* True: the call is held until earlier finalizations are sent, and is then sent itself. */
bool client_finalize_holds(struct client_call *call);
