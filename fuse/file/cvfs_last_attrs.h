/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Remembers the last attributes that the kernel got for inodes other than regular files. The master has no handle of
 * these, so it forgets a removed one at once. But a program may still have it open, or work in it, and is then served
 * from here (request/cvfs_retry.h).
 *
 * The table has a fixed size. A walk of a large tree pushes the upper directories out, and returns to them later. So
 * one more bit for each inode says whether it is a directory. Any thread.
 */
#pragma once

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>

#include "client/curvine.h"

#define CVFS_LAST_ATTRS_ROWS  8191u
#define CVFS_LAST_ATTRS_LOCKS 16u
#define CVFS_LAST_ATTRS_WORDS (1u << 17)

struct cvfs_last_attrs {
    pthread_mutex_t locks[CVFS_LAST_ATTRS_LOCKS]; /* row i has lock i % CVFS_LAST_ATTRS_LOCKS */
    struct curvine_attr rows[CVFS_LAST_ATTRS_ROWS];
    /* A bit for each inode: it is a directory. If two inodes share a bit, the later one decides. */
    _Atomic uint64_t directories[CVFS_LAST_ATTRS_WORDS];
};

void cvfs_last_attrs_init(struct cvfs_last_attrs *t); /* t must be all zero */
void cvfs_last_attrs_fini(struct cvfs_last_attrs *t);

void cvfs_last_attrs_put(struct cvfs_last_attrs *t, const struct curvine_attr *attr);
/* Gets an inode's last known attributes. A directory whose attributes the table no longer has gets the mode 0555.
 * False: the inode is a regular file, or unknown. */
bool cvfs_last_attrs_get(struct cvfs_last_attrs *t, uint64_t inode, struct curvine_attr *ret);
