/* SPDX-License-Identifier: Apache-2.0 */
/* Changes of names that go to the store first. */
#pragma once

#include "meta/step/meta_step.h"
#include "meta/writeback/writeback.h"

/* Where writeback_goes_first(), an operation calls one of the next three after its checks.
 * With 0, the store has the change, the inodes are up to date, and the operation's own put_reserve() will succeed.
 * Errors: -CV_STORE_FIRST and -CV_STORE_WORKS mean retry; the store's refusal; -CV_SYNC_PAUSED; that of a condition. */
int writeback_first_make(struct run *u, struct meta_inode *dir, const struct new_node *n,
                         struct meta_inode *ret); /* *ret is set as by put_new_node() */
int writeback_first_remove(struct run *u, struct meta_inode *i, enum key_condition condition);
int writeback_first_rename(struct run *u, struct meta_inode *i, const struct meta_inode *dir, struct text name,
                           struct meta_inode *replaced, bool exclusive);
/* dir cannot be removed or replaced, because it has names. If those came after such a change had begun, its intent is withdrawn. Otherwise
 * calls in dir would wait until the intent expires. Returns -ENOTEMPTY, or an error of read_*. */
int writeback_first_not_empty(struct run *u, const struct meta_inode *dir);

/* A file without a key that is to get one: op/meta_op_publish.c. */
struct writeback_draft {
    struct meta_inode *inode, *replaced; /* inode->id is 0 for a copy that is not made yet. `replaced` may be NULL. */
    const struct meta_inode *dir;
    struct text name, key;           /* the next component in `dir`, and the whole key below `dir` */
    const struct meta_inode *source; /* the source of a copy inside the store, or NULL */
    enum key_condition condition;
    bool holds;    /* the names in the cache meet the condition */
    bool inherits; /* the draft inherits the headers of the replaced object */
    bool complete; /* the caller has put the inode as it is to be stored */
};
/*
 * Publishes a draft in the store first, and returns as writeback_first_make() does. Returns 1 if the upload can begin:
 * then complete the draft, and call again.
 */
int writeback_first_publish(struct run *u, const struct writeback_draft *d);
/* Reads the copy that this request has made before, if there is one. */
int writeback_first_read_copy(struct run *u, const struct meta_inode *dir, struct text key, struct meta_inode *ret);
/*
 * Call this before making a name that does not go to the store first. Errors: -CV_STORE_FIRST and -CV_STORE_WORKS
 * another inode is on its way there.
 */
int writeback_first_admit_name(struct run *u, const struct meta_inode *dir, struct text name);
/* Is an inode moving to a key below `dir`? 1 or 0. */
int writeback_first_fills(struct run *u, const struct meta_inode *dir);
