/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The apply thread: the thread that changes the namespace. It takes prepared requests from the network loops, executes them in
 * small groups under the write lock, packs what changed into batches, proposes those on the link, and gives requests
 * back when what they depend on is as safe as the ack mode asks for. It also applies what other leaders committed,
 * decides when the delta is written, and runs what the master asks of itself (id grants, purges, ended sessions).
 *
 *      network loops --push--> waiting --execute--> batch being filled --close--> in flight --committed--> back home
 *                                                        |    (link: propose, committed)        |
 *                                                        '--- undone: outcome unknown ----------'
 *
 * A batch is closed when it is full, when its window is over, or at once if nothing is in flight: a lone request never
 * waits for others. What cannot be proposed (journal's credit, batches in flight) stays in the batch being filled; when
 * that is full requests wait; when too many wait, pushing answers -CV_BUSY. Nothing grows without bound.
 *
 *      DETACHED --attached--> FOLLOWING --leader, all up to start_index applied--> LEADING
 *          ^---- link lost ------'  ^------------- role lost ---------------------'  (--> STOPPING from any)
 *
 * The thread is a loop (named "scribe"): jobs, the link's socket and timers wake it, one system call a turn.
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

struct master_applier;  /* opaque */
struct master_sessions; /* master/core/master_sessions.h */
struct master_workers;  /* master/workers/master_workers.h */
struct master_ufs;      /* master/attachments/master_ufs.h */

struct master_applier_options {
    const struct master_options *options; /* batches, queues, ack mode, flush, sessions; borrowed */
    const char *journal_socket;           /* borrowed */
    struct uuid cluster;
    const char *dir, *state; /* the data directory and what in it is used; NULL: no snapshots; borrowed */
    struct metrics *metrics; /* may be NULL */
    uint32_t queue_max;      /* requests waiting; 0: 8192 */
    uint32_t io_backend;     /* enum loop_backend */
    struct master_sessions *sessions;
    struct master_workers *workers; /* may be NULL */
    struct master_ufs *ufs;         /* may be NULL */
    /* On the apply thread: committed, the inode was cut to this size. May be NULL. */
    void (*on_truncate)(void *on_truncate_arg, uint64_t inode, uint64_t size);
    void *on_truncate_arg;
    /* On the apply thread: the node cannot continue (logged already): a log entry it cannot read, another cluster's
     * journal. */
    void (*failed)(void *arg, int error);
    /* On the apply thread: the directory was switched to another state. Stop this master and open it again. */
    void (*install)(void *arg);
    /* On the apply thread: the database took no more, its disk is full (said already). Stop this master, and open it again when
     * there is room. NULL: failed(). */
    void (*no_space)(void *arg);
    void *arg;
};

/* Errors: -ENOMEM and what loops, threads and the link's path give. */
int master_applier_new(struct master_core *core, const struct master_applier_options *options,
                       struct master_applier **ret);

/* After master_applier_stop(), or when it never ran. NULL is fine. */
struct master_applier *master_applier_free(struct master_applier *s);
DEFINE_CLEANUP(struct master_applier *, master_applier_free)

#define MASTER_HOMES_MAX 256

/* Make a loop known, before start. Errors: -ENOSPC. */
int master_applier_add_home(struct master_applier *s, struct master_home *home);

/* Start the thread: connects to the journal. */
int master_applier_start(struct master_applier *s);

/* Any thread: give a chain of requests away, each prepared with 0 under the read lock. They come back through their
 * home, all of them, in any order. Errors: -CV_BUSY too many wait; -CV_STOPPING. Then they stay the caller's. */
int master_applier_push(struct master_applier *s, struct master_chain *chain);

/* Any thread while requests may be pushed: there is something the master has to ask of itself (a worker's row). */
void master_applier_poke(struct master_applier *s);
/* Any thread: the renewal of a silent session waits. */
void master_applier_end_silence(struct master_applier *s);
/* Any thread: a read waits for this batch, which may be open and have provisional changes only. */
void master_applier_hurry(struct master_applier *s, uint64_t batch);

/* Any thread: a response waits for core.confirmed_ns to pass now, and for its home to be woken then, or when we lead no
 * longer. */
void master_applier_confirm(struct master_applier *s);

/* Any thread: the cluster continues as core.later: the journal is told, and stops serving us. */
void master_applier_leave(struct master_applier *s);

/* Not on the apply thread: refuse what comes, let what is in flight commit (up to grace_ms), hand leadership over, write
 * and flush the delta, end the thread. All requests have been given back when it returns. */
void master_applier_stop(struct master_applier *s, uint32_t grace_ms);

/* Any thread. */
struct master_applier_status {
    const char *state; /* "leading", "following", "detached", "stopping". Static storage */
    uint64_t term, applied, flushed, committed;
    uint32_t queued, batches_in_flight;
    uint64_t attached;     /* links made since start */
    uint64_t disk_wait_ms; /* see db/master_probe.h */
    bool disk_is_slow;
};
void master_applier_get_status(const struct master_applier *s, struct master_applier_status *ret);
