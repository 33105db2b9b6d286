/* SPDX-License-Identifier: Apache-2.0 */
/* With --rw, a change of names is made in the store first, and only then in the namespace. Operations call these
 * functions to start such a change, and to learn whether the store has made it. */
#pragma once

#include "meta/step/meta_step.h"
#include "meta/writeback/writeback.h"

/* If writeback_goes_first() holds, an operation calls one of the next three functions after its checks. If that returns
 * 0, the store has the change, the inodes are up to date, and the operation's own put_reserve() will succeed. Errors:
 * -CV_STORE_FIRST and -CV_STORE_WORKS mean retry; the error with which the store refused; -CV_SYNC_PAUSED; the error of
 * a failed condition. */
int writeback_first_make(struct run *u, struct meta_inode *dir, const struct new_node *n,
                         struct meta_inode *ret); /* *ret is set as by put_new_node() */
int writeback_first_remove(struct run *u, struct meta_inode *i, enum key_condition condition);
int writeback_first_rename(struct run *u, struct meta_inode *i, const struct meta_inode *dir, struct text name,
                           struct meta_inode *replaced, bool exclusive);
/* Fails the removal or replacement of a directory that is not empty. If its names came after such a change had begun,
 * this withdraws the change's intent. Otherwise calls in the directory would wait until the intent expires. Returns
 * -ENOTEMPTY, or an error of read_*. */
int writeback_first_not_empty(struct run *u, const struct meta_inode *dir);

/* Describes the publication of a file that has no key yet (op/meta_op_publish.c). */
struct writeback_draft {
    struct meta_inode *inode, *replaced; /* inode->id is 0 for a copy that is not made yet. `replaced` may be NULL. */
    const struct meta_inode *dir;
    struct text name, key;           /* the next component in `dir`, and the whole key below `dir` */
    const struct meta_inode *source; /* the source of a copy inside the store, or NULL */
    enum key_condition condition;
    bool holds;    /* the names in the cache meet the condition */
    bool inherits; /* the new file inherits the headers of the replaced object */
    bool complete; /* the caller has put the inode as it is to be stored */
};
/*
 * Publishes a new file in the store first, and returns as writeback_first_make() does. Returns 1 if the upload can
 * begin: then put the inode in its final form, set d->complete, and call again.
 */
int writeback_first_publish(struct run *u, const struct writeback_draft *d);
/* Reads the inode that an earlier attempt of this copy request has made, if there is one. */
int writeback_first_read_copy(struct run *u, const struct meta_inode *dir, struct text key, struct meta_inode *ret);
/*
 * Call this before creating a name whose creation does not go to the store first. Errors: -CV_STORE_FIRST and
 * -CV_STORE_WORKS mean retry, because the store is moving another inode to that name.
 */
int writeback_first_admit_name(struct run *u, const struct meta_inode *dir, struct text name);
/* Is an inode moving to a key below `dir`? 1 or 0. */
int writeback_first_fills(struct run *u, const struct meta_inode *dir);
