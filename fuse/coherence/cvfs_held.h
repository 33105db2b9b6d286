/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reports to the leader which inodes our kernel still has in memory, so that the leader does not forget them
 * (meta/table/meta_mounted.h). The mount keeps no list of them. It queries the kernel, so the response is also right
 * after a restart of the daemon.
 */
#pragma once

#include "base/thread.h"

struct cvfs;

struct cvfs_held {
    struct thread thread;
    _Atomic uint64_t responded; /* the number of the leader's last query that we have answered */
    bool cannot_prune;          /* the kernel is too old to drop an inode on request; only the thread uses this */
};

int cvfs_held_start(struct cvfs *fs);
void cvfs_held_stop(struct cvfs *fs);

/* Wakes the thread that tells the leader which inodes the kernel still holds. It responds to the leader's queries
 * up to the number `stamp`. Any thread. */
void cvfs_held_wake(struct cvfs *fs, uint64_t stamp);
