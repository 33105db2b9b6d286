/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A cache of the inodes that have no extended attributes, or no ACLs, as the master said a moment ago. `ls -l` requests
 * some of those for each name, and so does the kernel before the first write to a file. This cache serves those
 * requests. It has a fixed size; for an evicted inode the master is queried again.
 */
#pragma once

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

#define CVFS_PLAIN_LOCKS 16u

struct cvfs_plain {
    pthread_mutex_t locks[CVFS_PLAIN_LOCKS]; /* row i has lock i % CVFS_PLAIN_LOCKS */
    struct cvfs_plain_row {
        uint64_t inode, until_ns;
        uint32_t flags; /* the flags of the inode's attributes */
    } * rows;
    uint32_t count;
};

int cvfs_plain_init(struct cvfs_plain *p);
void cvfs_plain_fini(struct cvfs_plain *p);

/* Notes that the inode has no extended attributes until until_ns (clock_ns()); 0 withdraws that. Any thread, like the
 * next function. */
void cvfs_plain_set(struct cvfs_plain *p, uint64_t inode, uint64_t until_ns);
bool cvfs_plain_is(struct cvfs_plain *p, uint64_t inode, uint64_t now_ns);

/* As cvfs_plain_set(), but `flags`, from the inode's attributes, says whether it lacks extended attributes or only
 * ACLs. */
void cvfs_plain_note(struct cvfs_plain *p, uint64_t inode, uint32_t flags, uint64_t until_ns);
bool cvfs_plain_lacks_acl(struct cvfs_plain *p, uint64_t inode, uint64_t now_ns);
