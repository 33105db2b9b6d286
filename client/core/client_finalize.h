/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A *seal* tells the master that a file's content is a finished version, which a store may get. It travels with a commit. These
 * seal what an open file has changed before them:
 *
 *      FLUSH     by the process that opened it, if it was written. Shells close a copy of the descriptor before they write.
 *                With --rw also by the last writer, and by an SDK, since that promises the bucket.
 *                With --rw, the opener's last descriptor also seals a file that was only created or truncated.
 *      FSYNC     of a mapping that has outlived its descriptor, and with --fsync bucket
 *      RELEASE   also if it was only created or truncated
 *
 * A file that has lost writes with a mount's daemon reports that instead. On the loop.
 */
#pragma once

#include "client/core/client_internal.h"

struct client_inode;

/* Of an open file. Its changes are numbered from 1: told <= finished <= changes. */
struct client_finalization {
    bool wanted; /* it is open for writing, and may be in an attachment */
    uint64_t changes, last_write;
    uint64_t finished; /* the next commit seals these */
    uint64_t reported;
    bool holds; /* later changes of the mount wait until its seal is sent */
};

/* Of a client. Nobody waits for a mount's RELEASE, so the program's next change could overtake its seal. */
struct client_finalize_order {
    unsigned holders;
    struct list held; /* client_call */
    struct loop_job job;
    bool posted;
};

void client_finalize_change(struct curvine_file *f, bool writes);
/* Would this FLUSH, FSYNC or RELEASE seal a written file? */
bool client_finalize_is_requested(const struct curvine_request *q);
/* Is this a FLUSH that also seals a file which was only created or truncated? */
bool client_finalize_is_last_close(const struct curvine_request *q);
/* The last change that it seals; 0: none. Give that to client_finalize_finish() when the workers have all earlier writes. */
uint64_t client_finalize_begin(const struct curvine_request *q);
void client_finalize_finish(struct curvine_file *f, uint64_t change);

bool client_finalize_is_due(const struct curvine_file *f);
struct curvine_file *client_finalize_next(const struct client_inode *in); /* NULL: none is due */
/* enum commit_finalization for the next commit, or 0. f: client_finalize_next(). */
uint8_t client_finalize_of_commit(const struct client_inode *in, const struct curvine_file *f);
void client_finalize_sent(struct curvine_file *f); /* after its commit was submitted */
void client_finalize_forget(struct curvine_file *f);

/* True: the change waits for earlier seals, and then goes. */
bool client_finalize_holds(struct client_call *call);
