/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Walks all entries below a directory, except directories, in the bytewise order of their paths, as a bucket lists its
 * keys. One order for the namespace and for stores lets a cursor be a name, and lets a copy merge the walks of its two
 * ends. A bucket whose order is not known is listed to its end before the first name is returned. Memory is bounded,
 * unless the store's directories have to be sorted. A walk belongs to one thread.
 */
#pragma once

#include "client/tree/tree_walk.h"
#include "job/job_end.h"

struct job_walk {
    /* The entry that job_walk_next() found, with its name relative to the directory. After an error, `name` is the
     * directory that cannot be listed, and `why` has the reason. */
    char name[JOB_PATH_SIZE];
    struct job_entry entry;
    bool is_read_only; /* the entry lies in a read-only attachment */
    char why[JOB_WHY_SIZE];

    /* The fields below are private. */
    const struct job_end *end;
    const struct rec_job_spec *spec;
    const char *after;
    struct tree_walker tree; /* the state of a walk of the namespace */
    int found;               /* the result of the tree walker's last step, for job_walk_next() */
    /* In a walk of a store: the key prefix that is listed, and the key after which the listing begins. */
    char prefix[JOB_PATH_SIZE], start[JOB_PATH_SIZE];
    struct ufs_cursor cursor;
    struct buf page;
    size_t page_at;
    bool more, sorted;
};

/* Starts a walk of the directory `name` of a copy's source or destination. `inode` is that directory's, if it is in the
 * namespace. Leaves out names up to `after`, and those that the patterns of spec exclude. The arguments are borrowed.
 * Call job_walk_fini() even after an error. Errors: -ENOMEM; -ENAMETOOLONG. */
int job_walk_init(struct job_walk *w, const struct job_end *end, const struct rec_job_spec *spec, const char *name,
                  uint64_t inode, const char *after);
void job_walk_fini(struct job_walk *w);

/* Moves to the next entry. Returns 1, or 0 at the end. Entries that disappear during the walk are left out. After an
 * error a walk of the namespace continues with the next directory. */
int job_walk_next(struct job_walk *w);
