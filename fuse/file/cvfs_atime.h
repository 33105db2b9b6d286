/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Maintains access times. Reads are noted in memory, and a thread reports them to the master every few seconds, many
 * inodes in a message. So reading waits for nothing. Until the master knows, the mount corrects the attributes that it
 * gives the kernel.
 *
 * The mount's options say which reads count, as on other file systems: relatime (the default), strictatime, noatime,
 * nodiratime. Read-only mounts change no times. Of a file that the kernel reads from its page cache, only the opening
 * for reading counts: the kernel sends us no more.
 */
#pragma once

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "client/curvine.h"
#include "conf/options.h"

#define CVFS_ATIMES 4096u /* slots of the table: always more than bound(cvfs_atimes) */

struct cvfs_atimes {
    struct curvine *client;
    /* Whether reads update the atime of files, and of directories; strict: strictatime rather than relatime. */
    bool files, directories, strict;
    pthread_t thread;
    pthread_mutex_t lock; /* guards the fields below */
    pthread_cond_t changed;
    struct cvfs_atime {
        uint64_t inode; /* the inode that was read; 0: the slot is free */
        uint64_t atime_ns;
    } * table;              /* a hash table with open addressing */
    _Atomic uint32_t count; /* the used slots; written under the lock */
    bool started, stopping;
};

/* Allocates the table and starts the reporting thread. mount_options: fuse.mount_options. Errors: -ENOMEM. */
int cvfs_atimes_start(struct cvfs_atimes *a, struct curvine *client, const struct option_list *mount_options,
                      bool read_only);
/* Both send the last times to the master. stop also frees the table. If not started, they do nothing. */
void cvfs_atimes_flush(struct cvfs_atimes *a);
void cvfs_atimes_stop(struct cvfs_atimes *a);

/* Would reading the inode now move its atime? Any thread, like all below. */
bool cvfs_atime_moves(const struct cvfs_atimes *a, const struct curvine_attr *attr, uint64_t now_ns);
/* Notes that the inode is being read. */
void cvfs_atime_note(struct cvfs_atimes *a, uint64_t inode);
/* Call when somebody has set the inode's atime: earlier reads no longer count. */
void cvfs_atime_forget(struct cvfs_atimes *a, uint64_t inode);
/* Returns the current atime: the master's, or a later read here. */
uint64_t cvfs_atime_of(struct cvfs_atimes *a, const struct curvine_attr *attr);
