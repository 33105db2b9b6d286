/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which sessions hold descriptors of which files. A descriptor that was handed out cannot be recalled. So the file is
 * charged, and never punched, until all its sessions have said that they closed it, or have ended; a lost connection
 * means nothing. Every change is appended to DIR/exports for a restarted worker (not synced: after a reboot nobody
 * holds anything).
 *
 * Messages overtake one another: they come on several connections and are worked on by several threads. What counts is
 * the order in which the client sent its calls of block_open, which it numbers (client/core/client_holds.h is its side).
 * The table notes for each file the newest call that gave it, and a release as of an older call does not end that.
 * Clients of version 0.1 number nothing: for them the order of arrival counts (worker_exports_number()).
 *
 * Any thread; functions marked BLOCKING write that file or ask the store.
 */
#pragma once

#include "base/list.h"
#include "base/text.h"
#include "worker/volume/worker_volumes.h"

struct worker_exports;

/* dir: the home. Reads what was held before, in any volume; what nobody holds any more is released. BLOCKING. */
int worker_exports_open(const char *dir, struct worker_volumes *volumes, struct worker_exports **ret);
struct worker_exports *worker_exports_free(struct worker_exports *x);

/* Volumes have come or gone: keep the list in dir, the home, from now on, and release what was closed while its volume was away. BLOCKING. */
int worker_exports_review(struct worker_exports *x, const char *dir);

/* Free the unlinked files that no session holds. A store misses the release of a file that is not in its memory. BLOCKING. */
int worker_exports_sweep(struct worker_exports *x);

/* The order of a message that says none. */
uint64_t worker_exports_number(struct worker_exports *x);

/* Around block_export(): while anyone is between begin and end no file is released. */
struct worker_exporter {
    const struct worker_route *route;

    /* Private. */
    struct list link;
    uint64_t file; /* 0: not known yet */
};
void worker_exports_begin(struct worker_exports *x, struct worker_exporter *who);
/* file_id 0: nothing was exported. given: the session gets the descriptor by its call `order`; otherwise it goes nowhere. BLOCKING.
 * Errors, and then the descriptor must not be given out: -CV_CANCELLED the session said that this call has ended; -CV_NO_SPACE
 * too many files are held; -CV_BUSY the list has moved meanwhile: once more. */
int worker_exports_end(struct worker_exports *x, struct worker_exporter *who, uint64_t session, uint64_t order,
                       uint64_t file_id, bool given);

/* Does this session hold this file? */
bool worker_exports_has(struct worker_exports *x, uint64_t session, uint64_t file_id);
bool worker_exports_anyone_has(struct worker_exports *x, uint64_t file_id);

/* The kernel is to read a file that the session holds. False: all such files together would have more than bytes_max. */
bool worker_exports_count_whole(struct worker_exports *x, uint64_t session, uint64_t file_id, uint64_t bytes,
                                uint64_t bytes_max);

/* What a session says in a block_release. */
struct worker_release {
    uint64_t order;    /* calls up to this one have ended */
    struct text files; /* closed: packed u64 */
    bool others;       /* and so are all but these: */
    struct text held;  /* packed u64 */
};
int worker_exports_release(struct worker_exports *x, uint64_t session,
                           const struct worker_release *what); /* BLOCKING */

/* The session ended: it holds nothing. BLOCKING. */
int worker_exports_session_ended(struct worker_exports *x, uint64_t session);

/* Sessions that may hold something, up to max of those above after, ascending. Returns how many. */
uint32_t worker_exports_sessions(struct worker_exports *x, uint64_t after, uint64_t *out, uint32_t max);

uint32_t worker_exports_count(struct worker_exports *x);
