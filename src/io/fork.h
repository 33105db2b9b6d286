/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Closes a library's descriptors in the child when the application calls fork(2) without exec. The child has copies of
 * all descriptors and none of the threads. A socket that stays open there would keep its peer from noticing that the
 * parent has exited. So the child closes the descriptors that are marked here, before fork() returns. Any thread.
 */
#pragma once

#include <stdint.h>

/* Locks the set of descriptors that are marked to be closed in a forked child. fork() waits for this lock, so a child
 * never finds it taken. Hold it from making a descriptor until it is marked. */
void fork_lock(void);
void fork_unlock(void);

/* Marks a descriptor to be closed in a forked child. The caller holds fork_lock(). Errors: -ENOMEM. */
int fork_mark(int fd);
void fork_unmark(int fd); /* the caller holds fork_lock(), and closes fd before it unlocks */

/* Returns a number that grows by one in each forked child. An object that was created under another number belongs to a
 * parent process. Counts from the first fork_lock() on. */
uint32_t fork_generation(void);
