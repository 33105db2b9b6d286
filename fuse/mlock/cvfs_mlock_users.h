/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds out which passthrough files programs can still read. An open file has a row in the mount's state file. But a
 * mapping refers only to the worker's file, so the kernel sends RELEASE while it lasts, and nothing when it ends.
 * Loaders of models close their descriptors at once. So we search /proc/PID/maps, which names the mount's inode.
 */
#pragma once

#include "fuse/cvfs_state.h"

struct cvfs_mlocked {
    uint64_t inode, device; /* the file on the mount */
    dev_t backing_device;   /* the worker's file */
    ino_t backing_inode;
    void *p;
    size_t bytes;
    uint64_t until_ns; /* the file counts as used until this time */
    pid_t user;        /* a process that mapped the file at the last search; 0: none */
    bool is_used;
};

/* Returns whether a search would find the mappings of this thread's process. */
bool cvfs_mlock_can_search(pid_t thread);

/* Sets is_used of each file, and sorts the files. state NULL: the mount has ended. */
void cvfs_mlock_find_users(struct cvfs_mlocked *files, size_t count, const struct cvfs_state *state);
