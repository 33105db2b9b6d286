/* SPDX-License-Identifier: Apache-2.0 */
/* Allows one process at a time in a data directory. The lock is an flock on DIR/lock, which the kernel releases however
 * the process ends. The file holds the holder's pid for information, and stays when the lock is released. */
#pragma once

#include <sys/types.h>

/* Locks `dir`, which must exist. The lock is held until the descriptor is closed. If another process holds it,
 * *ret_holder (may be NULL) gets that pid, or 0 if the file has none. Errors: -CV_LOCKED another process holds the
 * lock; -ENOENT, -EACCES and other errno of open. */
int dir_lock(const char *dir, int *ret_fd, pid_t *ret_holder);

/* Writes our pid into the lock file, for a caller that took the flock of DIR/lock itself. Errors: errno. */
int dir_lock_sign(int fd);

/* Finds the holder of the lock. This neither takes the lock nor writes, so it does not disturb a daemon that is
 * starting. Returns 1 and the holder's pid (0 if the file has none), or 0 if nobody holds the lock. Errors: -EACCES
 * and other errno of open. */
int dir_lock_holder(const char *dir, pid_t *ret_holder);
