/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Manages the leader's file locks (fcntl and flock), and the requests that wait for them. Locks are only in memory, so
 * clients report them to a new leader. That leader grants no lock until each session whose row says that it uses locks
 * has reported or ended.
 *
 * The leader never grants a lock to a waiting request. It wakes the request, and the client retries. So a client always
 * knows which locks it holds, and a dead client gets none. Requests are woken in their order of arrival, and only those
 * that can succeed together.
 *
 * The kernel notifies a mount of the last close of a file only after close(2) has returned. So before the leader
 * refuses a non-blocking request, it sends a *question* to the mount that holds the conflicting lock. That mount
 * releases the locks of closed files, and confirms the rest. Questions have rising numbers, and a confirmation also
 * covers all earlier ones.
 *
 * A client has a struct locks too, with itself as the only session. There is no I/O and no clock. The user serializes
 * the calls.
 */
#pragma once

#include "lock/lock_table.h"

/* A session that uses locks. */
struct locker {
    struct link link; /* key: session */
    struct lock_account account;
    uint64_t round; /* the number of the session's last report of its locks (locks_tell); 0: none to this leader */
    /* Counts the wake-ups for the session since it last reported its locks. A wake-up tells it to retry a waiting
     * request, or to confirm that it still holds its locks. */
    uint64_t wakes;
    bool confirms;
    /* The numbers of the last request to the session to confirm its locks, and of the last that it has confirmed. */
    uint64_t requested, confirmed;
    struct list waiters;
    uint32_t waiter_count;
};

/* The requests that wait for one file, oldest first. */
struct lock_queue {
    struct link link; /* key: inode */
    struct list waiters;
};

struct lock_waiter {
    struct link by_owner; /* key: owner */
    struct list of_queue, of_locker;
    struct locker *locker;
    struct rec_lock lock;
    uint64_t waiter_id;
    uint64_t woken;                /* the sequence number (locker.wakes) of this waiter's wake-up; 0: it still sleeps */
    uint64_t search;               /* the last deadlock search that reached this waiter */
    struct lock_waiter *unvisited; /* the next waiter that the deadlock search must visit */
};

struct locks {
    struct lock_table table;
    struct link_table lockers, queues, waiters;
    uint32_t unreported; /* sessions that have not yet reported their locks to this leader */
    uint64_t searches, questions;
    void (*wake)(void *arg, uint64_t session, uint64_t waiter_id); /* may be NULL */
    void *wake_arg;
};

int locks_init(struct locks *t); /* Errors: -ENOMEM */
void locks_clear(struct locks *t);
void locks_fini(struct locks *t);

struct locker *locker_find(const struct locks *t, uint64_t session);
struct locker *locker_get(struct locks *t, uint64_t session); /* a new locker has not reported yet. NULL: no memory */
/* Releases all locks of the session, and drops its waiting requests, before it reports its locks anew. `round` is the
 * number of that report. */
void locker_reset(struct locks *t, struct locker *k, uint64_t round);
void locker_end(struct locks *t, uint64_t session);

static inline struct locker *locker_of(const struct lock_holder *h)
{
    return container_of(h->account, struct locker, account);
}

struct lock_queue *lock_queue_find(const struct locks *t, uint64_t inode);

/* Executes a valid MSG lock that belongs to the session's current report (locker.round). Errors: -EDEADLK, -ENOLCK,
 * -ENOMEM. */
int locks_request(struct locks *t, struct locker *k, const struct msg_lock *msg, struct msg_lock_response *ret);
