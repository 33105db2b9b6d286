/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lets the supervisor drop the kernel's cached pages when the daemon is silent or absent. That daemon's lease ends, and
 * other hosts then change files without waiting for it. So the supervisor drops the pages of all open files that can
 * change. Their readers then wait for a daemon.
 */
#pragma once

#include <stdint.h>

/* Returns the clock_ms() shortly before the lease ends, or UINT64_MAX if the state does not say. */
uint64_t cvfs_expire_due_ms(int state_fd);

/* Invalidates the kernel's pages of the open files, without waiting. Threads do the work, since a locked page blocks
 * them until a daemon responds. Errors: errno. */
int cvfs_expire_pages(int state_fd, int device_fd);
