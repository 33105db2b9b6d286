/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A table of file locks, with the rules of fcntl(2): an owner's new lock replaces its earlier locks on these bytes, and
 * neighbours of one type merge. The leader has one table for all sessions, and each client has one for its locks.
 *
 *      table --inode--> holder (one owner on one file) --> sorted ranges
 *      account (one session) --> its holders
 *
 * The user of the table serializes the calls.
 */
#pragma once

#include "base/data/link_table.h"
#include "base/list.h"
#include "wire/message.h"

#define LOCK_END ((uint64_t)INT64_MAX) /* as a lock's last byte: up to the end, however the file grows */

#define LOCK_NEW_QUESTION UINT64_MAX

/* lock.type, with the numbers of F_RDLCK, F_WRLCK and F_UNLCK. */
enum lock_type { LOCK_SHARED, LOCK_EXCLUSIVE, LOCK_NONE };

/* The values of the field `action` in MSG lock. */
enum lock_action {
    LOCK_TRY,
    LOCK_QUEUE, /* take the lock, or wait in the queue if it is refused */
    LOCK_TEST,  /* only check for a conflict */
    LOCK_LEAVE, /* the request stops waiting */
};

/* The values of the field `outcome` in the response to MSG lock. */
enum lock_outcome {
    LOCK_DONE,
    LOCK_REFUSED,    /* another lock conflicts */
    LOCK_UNREPORTED, /* the leader lacks the session's current locks, so the client must report them (locks_tell) */
    /* Retry: other sessions have yet to report to a new leader, or the lock's holder has yet to confirm it. */
    LOCK_LATER,
};

struct lock_range {
    uint64_t first, last;
    uint8_t type;
};

struct lock_account {
    struct list holders;
    uint32_t ranges;
};

struct lock_holder {
    struct link link; /* key: inode */
    struct list of_account;
    struct lock_account *account;
    uint64_t owner;
    uint32_t pid;
    bool flock;
    void *user;
    struct lock_range *ranges;
    uint32_t count, capacity; /* count is never 0 */
};

struct lock_table {
    struct link_table holders;
    uint64_t ranges;
};

bool lock_is_valid(const struct rec_lock *l);
/* Returns whether two locks on one file would conflict if their owners differed. */
bool lock_excludes(const struct rec_lock *a, const struct rec_lock *b);

/* Iterate over the holders of a file, in no order. Return NULL at the end. */
struct lock_holder *lock_table_first(const struct lock_table *t, uint64_t inode);
struct lock_holder *lock_table_next(const struct lock_holder *h);

/* Returns the holder for the owner and file of l, or NULL. */
struct lock_holder *lock_table_find(const struct lock_table *t, const struct lock_account *a, const struct rec_lock *l);
/* Returns a holder that conflicts with l, and its lock in *ret. Returns NULL if there is none. */
struct lock_holder *lock_table_blocker(const struct lock_table *t, const struct lock_account *a,
                                       const struct rec_lock *l, struct rec_lock *ret);

/* Takes or releases l without checking for conflicts. Errors, which change nothing: -ENOLCK beyond bound(lock_ranges);
 * -ENOMEM. */
int lock_table_set(struct lock_table *t, struct lock_account *a, const struct rec_lock *l);
void lock_table_drop(struct lock_table *t, struct lock_holder *h);

struct rec_lock lock_holder_get(const struct lock_holder *h, uint32_t index);
bool lock_holder_blocks(const struct lock_holder *h, const struct lock_account *a, const struct rec_lock *l,
                        struct rec_lock *ret);
/* Returns whether l is an unlock, or h already holds its whole range at least as strongly. Then nothing can conflict
 * with l. h may be NULL. */
bool lock_holder_covers(const struct lock_holder *h, const struct rec_lock *l);
