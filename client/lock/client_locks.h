/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Declares the client's side of file locks. The leader decides, and we keep a copy of the locks that we hold. Whenever
 * the two may differ (a new leader, a lost response, a cancelled request), we report our whole copy to the leader. Each
 * such report begins a numbered *round*. The copy never has more than the leader has: we note a lock after it was
 * granted, and forget it before we release it.
 *
 *      client_lock.c          one request, from the file's queue to its end
 *      client_lock_report.c   rounds; locks that are lost; which waiting requests should try again
 *      client_lock_confirm.c  confirms to the leader that our locks are still held
 *      client_lock_copy.c     changes of the copy, and their journal for a successor
 *
 * Owner: the loop.
 */
#pragma once

#include "client/content/client_content.h"
#include "client/session/client_closes.h"
#include "lock/locks.h"

struct client_locks {
    struct curvine *cv;
    struct locks copy;
    /* Our session's entry in `copy`. There, lock_holder.user is the file through which an owner last took a lock. */
    struct locker *self;
    uint64_t round;
    bool reported; /* the leader has the current report of our locks, so requests may be sent */
    bool listed;   /* the master may have recorded that our session uses locks */
    uint64_t generation, used_ns;
    struct loop_timer tick;

    struct client_locks_call {
        struct client_master_call call;
        uint64_t round;
        bool busy;
    } report, wait;
    bool reporting_idle;
    /* How many wake-ups of this session's lock waiters the leader has reported. The next MSG locks_wait asks for later
     * ones. */
    uint64_t seen;

    struct client_closes *closes; /* a mount's pending closes; NULL: we learn of each close in time */
    struct {
        /* The leader's last query whether our locks are still held; the last that we began to answer. */
        struct msg_locks_confirm received, begun;
        bool busy;
        uint32_t checks;
        struct loop_timer timer;
        struct client_master_call call;
    } confirm;

    struct list requests;
    struct link_table by_waiter_id, queue_heads; /* all requests by waiter id; the first of each inode's queue */
    uint64_t last_waiter_id;
    uint32_t queued;                                          /* requests that wait at the leader */
    void (*wake)(struct client_locks *k, uint64_t waiter_id); /* wakes a waiting request; waiter_id 0: all */
};

/* ---- client_lock.c ---- */

int client_locks_init(struct curvine *cv); /* Errors: -ENOMEM */
void client_locks_stop(struct curvine *cv);
void client_locks_fini(struct curvine *cv);

/* Submits a CURVINE_LOCK, or a FLUSH or RELEASE of a file that had locks. False: the request is none of these. Any
 * thread. */
bool client_lock_submit(struct curvine *cv, struct curvine_request *q);
bool client_lock_cancel(struct curvine *cv, struct curvine_request *q);

/* ---- client_lock_report.c ---- */

void client_locks_start(struct client_locks *k);
/* Reports all our locks, unless the leader has the current report. wake() is called when it has. */
void client_locks_report(struct client_locks *k);
/* Begins a new report of all our locks, because the leader's locks may differ from our copy. */
void client_locks_doubt(struct client_locks *k);
/* Drops all our locks, and marks their files as having lost them. Call it when the session has ended. */
void client_locks_lost(struct client_locks *k);
/* Polls the leader for waiting requests that should retry, and for its queries whether our locks are still held. */
void client_locks_listen(struct client_locks *k);

struct rec_op_head client_locks_head(void);

/* ---- client_lock_confirm.c ---- */

void client_locks_confirm_init(struct client_locks *k);
/* Confirms our locks to the leader with m, once the mount has processed all closes up to now. */
void client_locks_confirm(struct client_locks *k, const struct msg_locks_confirm *m);

/* ---- client_lock_copy.c ---- */

/* Change our copy of the locks, as lock_table_set() and lock_table_drop() do, and journal the change. file: the file
 * through which the lock is taken; NULL: part of a lock is released. */
int client_locks_set(struct client_locks *k, const struct rec_lock *l, struct curvine_file *file);
void client_locks_drop(struct client_locks *k, struct lock_holder *h);
int client_locks_restore(struct client_locks *k, struct curvine_file *(*file_of)(void *arg, uint64_t number),
                         void *arg);
