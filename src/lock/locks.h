/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The leader's file locks, and the requests that wait for them. They are not rows: clients tell them to a new leader, which
 * grants none until each session whose row says that it uses locks has told or ended.
 *
 * The leader never gives a lock to a request that waits. It wakes the request, and the client asks again. So a client
 * always knows what it holds, and a dead one gets nothing. Requests are woken in the order they came, and only those that
 * can succeed together.
 *
 * A mount hears of the last close of a file after close(2) has returned. So before the leader refuses a request that
 * does not wait, it puts a question to the mount in the way. That releases what was closed, and confirms the rest.
 * Questions have rising numbers, and a confirmation also answers all earlier ones.
 *
 * A client has one of these too, with itself as the only session. No I/O, no clock; the owner does the locking.
 */
#pragma once

#include "lock/lock_table.h"

/* A session that uses locks. */
struct locker {
    struct link link; /* key: session */
    struct lock_account account;
    uint64_t round; /* of its last locks_tell; 0: it has not told this leader */
    uint64_t wakes; /* counts its requests that were woken in this round, and questions to it */
    bool confirms;
    uint64_t requested, confirmed; /* questions */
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
    uint64_t woken;                /* locker.wakes when it was woken; 0: it sleeps */
    uint64_t search;               /* the last search for a deadlock that reached it */
    struct lock_waiter *unvisited; /* the next in that search */
};

struct locks {
    struct lock_table table;
    struct link_table lockers, queues, waiters;
    uint32_t unreported; /* lockers with round 0 */
    uint64_t searches, questions;
    void (*wake)(void *arg, uint64_t session, uint64_t waiter_id); /* may be NULL */
    void *wake_arg;
};

int locks_init(struct locks *t); /* -ENOMEM */
void locks_clear(struct locks *t);
void locks_fini(struct locks *t);

struct locker *locker_find(const struct locks *t, uint64_t session);
struct locker *locker_get(struct locks *t, uint64_t session); /* a new one has not told. NULL: no memory */
/* Release all it holds and forget what it waits for: a new round begins. */
void locker_reset(struct locks *t, struct locker *k, uint64_t round);
void locker_end(struct locks *t, uint64_t session);

static inline struct locker *locker_of(const struct lock_holder *h)
{
    return container_of(h->account, struct locker, account);
}

struct lock_queue *lock_queue_find(const struct locks *t, uint64_t inode);

/* Carry out a valid MSG lock of the current round. Errors: -EDEADLK, -ENOLCK, -ENOMEM. */
int locks_request(struct locks *t, struct locker *k, const struct msg_lock *msg, struct msg_lock_response *ret);
