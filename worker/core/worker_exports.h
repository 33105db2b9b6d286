/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tracks which sessions hold descriptors of which files. A descriptor that was handed out cannot be recalled. So the
 * file counts as used space, and is never punched, until all its sessions have released it, or have ended; a lost
 * connection means nothing. Every change is appended to DIR/exports for a restarted worker (not synced: after a reboot
 * nobody holds anything).
 *
 * Messages overtake one another: they come on several connections and are worked on by several threads. What counts is
 * the order in which the client sent its calls of block_open, which it numbers (client/core/client_holds.h is its
 * side). The table notes for each file the newest call that gave it, and a release as of an older call does not end
 * that. Clients of version 0.1 number nothing: for them the order of arrival counts (worker_exports_number()).
 *
 * Any thread; functions marked BLOCKING write that file or call the store.
 */
#pragma once

#include "base/list.h"
#include "base/text.h"
#include "worker/volume/worker_volumes.h"

struct worker_exports;

/* Open the table of exports. dir: where the worker keeps its own files. This reads the earlier process's lists from all
 * volumes, and releases the files that nobody holds. BLOCKING. */
int worker_exports_open(const char *dir, struct worker_volumes *volumes, struct worker_exports **ret);
struct worker_exports *worker_exports_free(struct worker_exports *x);

/* Call it when volumes have come or gone. It moves the list of exports to `dir`, where the worker now keeps its own
 * files. It also releases the files that were closed while their volume was away. BLOCKING. */
int worker_exports_review(struct worker_exports *x, const char *dir);

/* Free the space of unlinked files that no session holds. This is needed because a block store misses the release of a
 * file that is not in its memory. BLOCKING. */
int worker_exports_sweep(struct worker_exports *x);

/* Returns the next number in order of arrival. It orders the block_open and block_release messages of a client that
 * does not number them itself. */
uint64_t worker_exports_number(struct worker_exports *x);

/* One export in progress. Call worker_exports_begin() before block_export(), and worker_exports_end() after it. No file
 * is released while a thread is between the two. */
struct worker_exporter {
    const struct worker_route *route;

    /* The following fields are private to the implementation. */
    struct list link;
    uint64_t file; /* 0: not known yet */
};
void worker_exports_begin(struct worker_exports *x, struct worker_exporter *who);
/* Finish an export. file_id 0: nothing was exported. given: the session gets the descriptor, in its call with the
 * number `order`; otherwise nobody gets it. BLOCKING. After an error, the descriptor must not be given out. Errors:
 * -CV_CANCELLED the session said that this call has ended; -CV_NO_SPACE too many files are held; -CV_BUSY the list has
 * moved to another volume meanwhile: retry. */
int worker_exports_end(struct worker_exports *x, struct worker_exporter *who, uint64_t session, uint64_t order,
                       uint64_t file_id, bool given);

/* Does this session hold this file? */
bool worker_exports_has(struct worker_exports *x, uint64_t session, uint64_t file_id);
bool worker_exports_anyone_has(struct worker_exports *x, uint64_t file_id);

/* Count an exported file that the kernel will read by passthrough. Returns false if the session does not hold the file,
 * or if all such files together would exceed bytes_max. */
bool worker_exports_count_whole(struct worker_exports *x, uint64_t session, uint64_t file_id, uint64_t bytes,
                                uint64_t bytes_max);

/* The content of a session's block_release. */
struct worker_release {
    uint64_t order;    /* the session's block_open calls up to this number have ended */
    struct text files; /* ids of the closed files, as packed u64 */
    bool others;       /* all the session's other files are closed too, except `held` */
    struct text held;  /* ids of the files that are still open, as packed u64 */
};
int worker_exports_release(struct worker_exports *x, uint64_t session,
                           const struct worker_release *what); /* BLOCKING */

/* Release all files of a session that has ended. BLOCKING. */
int worker_exports_session_ended(struct worker_exports *x, uint64_t session);

/* List up to max sessions that may hold files, with ids above `after`, ascending. Returns how many. */
uint32_t worker_exports_sessions(struct worker_exports *x, uint64_t after, uint64_t *out, uint32_t max);

uint32_t worker_exports_count(struct worker_exports *x);
