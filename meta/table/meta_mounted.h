/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tracks the leader's queries to mounts about whether their kernels still reference an inode. A kernel may keep an
 * inode as a bind mount, a working directory or a descriptor, and does not say so. So before the leader forgets an
 * inode, it queries all mounts whether their kernels have it (MSG held_directories).
 *
 * Each query gets the next sequence number, its *stamp*, and a mount responds to all queries up to a stamp at once. A
 * query is cancelled if a mount has the inode, or gets it from the leader. The inode may go when all mounts
 * have responded to a query that still stands.
 *
 * The table is only in the leader's memory. Owner: the apply thread. Readers cancel and list queries under the shared
 * lock.
 */
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/text.h"

#define MOUNTED_QUERIES 65536u

struct mounted {
    struct mounted_slot {
        _Atomic uint64_t inode; /* 0: the slot is free */
        uint64_t stamp;
    } * queries;        /* MOUNTED_QUERIES slots, indexed by a hash of the inode; NULL: not allocated yet */
    uint64_t stamp;     /* the number of the last query. Those of a later leader are higher */
    uint64_t responded; /* all mounts have answered the queries up to this number */
    uint32_t mounts;    /* the number of connected mounts */
};

void mounted_fini(struct mounted *t);

/* Returns true if all mounts have confirmed that they do not reference the inode. Otherwise it starts a query,
 * unless too many are open. */
bool mounted_query(struct mounted *t, uint64_t inode);
/* Cancel the query about the inode. Returns whether there was one. */
bool mounted_cancel(const struct mounted *t, uint64_t inode);
/* Appends the inodes of the queries whose number is above `after`, as le64. Errors: -ENOMEM. */
int mounted_list(const struct mounted *t, uint64_t after, struct buf *to);
