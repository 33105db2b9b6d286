/* SPDX-License-Identifier: Apache-2.0 */
/* Lets the lock code wait for a mount's pending closes. A mount learns of a close only after close(2) has returned,
 * so it may still hold a lock that the program has released. lock/locks.h says when the leader asks about that. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct curvine;

/* A mount's callbacks about its pending closes. Both run on the library's thread, and do not wait. */
struct client_closes {
    void (*begin)(struct client_closes *c);
    /* Returns whether the mount has released all files with locks that programs closed before begin(). It is polled
     * until it returns true. */
    bool (*are_served)(struct client_closes *c);
};

/* Sets the callbacks, or removes them if c is NULL. Call before the first lock, and not on the library's thread. */
void client_closes_set(struct curvine *cv, struct client_closes *c);

/* May the leader have a lock of ours on this inode? On the library's thread. */
bool client_may_hold_lock(const struct curvine *cv, uint64_t inode);
