/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Closes descriptors in a forked child, for a library in a program that calls fork(2) without exec. The child has
 * copies of all descriptors and none of the threads. A socket that stays open there hides the parent's end from its
 * peer. So the child closes the descriptors that are marked here, before fork() returns. Any thread.
 */
#pragma once

#include <stdint.h>

/* Takes the lock of the marked descriptors. fork() waits for this lock, so a child never finds it taken. Hold it
 * from making a descriptor until it is marked. */
void fork_lock(void);
void fork_unlock(void);

/* Marks a descriptor to be closed in a forked child. The caller holds fork_lock(). Errors: -ENOMEM. */
int fork_mark(int fd);
void fork_unmark(int fd); /* close fd before the lock is released */

/* Returns a number that grows by one in each child. An object that noted another number belongs to an ancestor.
 * Counts from the first fork_lock() on. */
uint32_t fork_generation(void);
