/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The applier is the one thread that changes the namespace. It takes prepared requests from the network loops, and
 * executes them in small groups under the write lock. It packs the changes into batches, and proposes those to the
 * journal. It returns each request once the batches that it depends on are as safe as the ack mode requires. The
 * applier also applies the entries of other leaders, decides when the delta is written, and runs the master's internal
 * requests (id grants, purges, session expiry).
 *
 *      network loops --push--> waiting --execute--> open batch --close--> in flight --committed--> home loop
 *                                                       |   (link: propose, committed)                 |
 *                                                       '--- undone: outcome unknown ------------------'
 *
 * A batch is closed when it is full or its window is over. If no batch is in flight, it is closed at once, so a lone
 * request never waits for others. While the journal's credit or the limit of batches in flight prevents a proposal,
 * changes collect in the open batch. When that is full, requests wait. When too many wait, a push fails with -CV_BUSY.
 * So every queue is bounded.
 *
 *      DETACHED --attached--> FOLLOWING --leader, all up to start_index applied--> LEADING
 *          ^---- link lost ------'  ^------------- role lost ---------------------'  (--> STOPPING from any)
 *
 * The thread runs the event loop "scribe". Jobs, the link's socket and timers wake it. Each iteration makes one system
 * call.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/cleanup.h"
#include "base/uuid.h"
#include "conf/metrics.h"
#include "master/core/master_core.h"
#include "master/core/master_options.h"
#include "master/core/master_request.h"

struct master_applier;
struct master_sessions; /* master/core/master_sessions.h */
struct master_workers;  /* master/workers/master_workers.h */
struct master_ufs;      /* master/attachments/master_ufs.h */

struct master_applier_options {
    const struct master_options *options; /* the applier borrows the master's options */
    const char *journal_socket;           /* path of the journal's unix socket; borrowed */
    struct uuid cluster;
    const char *dir, *state; /* the data directory and its current state folder; NULL: no snapshots; borrowed */
    struct metrics *metrics; /* may be NULL */
    uint32_t queue_max;      /* the most requests that may wait; 0: 8192 */
    uint32_t io_backend;     /* enum loop_backend */
    struct master_sessions *sessions;
    struct master_workers *workers; /* may be NULL */
    struct master_ufs *ufs;         /* may be NULL */
    /* Called on the applier when a truncation of the inode to this size has committed. May be NULL. */
    void (*on_truncate)(void *on_truncate_arg, uint64_t inode, uint64_t size);
    void *on_truncate_arg;
    /* Called on the applier when the master cannot continue, for example at an unreadable log entry or with another
     * cluster's journal. The error is already logged. */
    void (*failed)(void *arg, int error);
    /* Called on the applier when the data directory has switched to a snapshot. The caller must stop and reopen this
     * master. */
    void (*install)(void *arg);
    /* Called on the applier when a database write has failed on a full disk, which is already logged. The caller must
     * stop this master, and reopen it once there is free space. If NULL, failed() is called. */
    void (*no_space)(void *arg);
    void *arg;
};

/* Creates the applier without starting it. Errors: -ENOMEM, and those of creating the loop, the threads and
 * the link. */
int master_applier_new(struct master_core *core, const struct master_applier_options *options,
                       struct master_applier **ret);

/* Frees the applier. Call it after master_applier_stop(), or if the applier never started. Accepts NULL. */
struct master_applier *master_applier_free(struct master_applier *s);
DEFINE_CLEANUP(struct master_applier *, master_applier_free)

#define MASTER_HOMES_MAX 256

/* Registers a network loop. Call before the start. Errors: -ENOSPC. */
int master_applier_add_home(struct master_applier *s, struct master_home *home);

/* Starts the thread, which connects to the journal. */
int master_applier_start(struct master_applier *s);

/* Any thread. Passes a chain of requests to the applier. Each must have been prepared successfully under the read lock.
 * All of them return to their home loop, in any order. Errors: -CV_BUSY if too many wait; -CV_STOPPING. After an error
 * the caller keeps the requests. */
int master_applier_push(struct master_applier *s, struct master_chain *chain);

/* Any thread, while requests may be pushed. Signals that an internal request is due, such as storing a worker's row. */
void master_applier_poke(struct master_applier *s);
/* Any thread. Wakes the applier because a session that had stopped renewing its leases has resumed. The renewal waits
 * until the applier has recorded that. */
void master_applier_end_silence(struct master_applier *s);
/* Any thread. Signals that a read waits for this batch, so that the applier closes it soon. A batch with only
 * provisional changes would otherwise stay open longer. */
void master_applier_hurry(struct master_applier *s, uint64_t batch);

/* Any thread. Requests a confirmation of the leadership. The network loops are woken when core.confirmed_ns passes the
 * current time, or when this master stops leading. */
void master_applier_confirm(struct master_applier *s);

/* Any thread. Notifies the journal that a recovery has replaced this master: the cluster continues as the later
 * incarnation core.later. The journal then stops serving this master. */
void master_applier_leave(struct master_applier *s);

/* Refuses new requests, lets the batches in flight commit for up to grace_ms, hands the leadership over, flushes the
 * committed rows to the database, and ends the thread. All requests have been returned afterwards. Do not call it on
 * the applier. */
void master_applier_stop(struct master_applier *s, uint32_t grace_ms);

/* A snapshot of the applier's state, which any thread may request. */
struct master_applier_status {
    const char *state; /* "leading", "following", "detached", "stopping". Static storage */
    uint64_t term, applied, flushed, committed;
    uint32_t queued, batches_in_flight;
    uint64_t attached;     /* connections made to the journal since the start */
    uint64_t disk_wait_ms; /* the recent latency of the database's disk (db/master_probe.h) */
    bool disk_is_slow;
};
void master_applier_get_status(const struct master_applier *s, struct master_applier_status *ret);
