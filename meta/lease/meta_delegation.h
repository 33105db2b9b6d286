/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Enforces directory delegations in the leader ("own directories" in docs/reference/semantics.md). A mount requests
 * (claims) the delegation of an empty directory. Until it returns the delegation, only its log of changes
 * (meta_op_changes.c) changes anything below it. Other requests recall the delegation and wait.
 *
 * Each inode below names the session and the delegated directory, so one row decides for the whole tree. The state of
 * the log is in an extra slot of the session. It is committed and undone with the changes, and a new leader finds
 * everything in rows.
 */
#pragma once

#include "meta/meta_core.h"

/* Returns the state of the session's log of delegated changes, including uncommitted ones. */
struct meta_slot_row delegation_log_state(struct run *u, const struct session *s);

/* Recall the inode's delegation if the request conflicts with it. Errors: -CV_OWNED; -EPERM a change from a
 * delegation's log reaches outside its session's delegations; those of read_inode(). */
int delegation_check(struct run *u, const struct meta_inode *i);
/* Only read the rows that delegation_check() needs. */
int delegation_prepare(struct run *u, const struct meta_inode *i);
/* As delegation_check(), and also refuses a lease on a delegated inode. */
int delegation_enter(struct run *u, const struct meta_inode *i);
/* Does the session that the inode's row names still hold any delegation? Then the inode may have write grants that the
 * leader does not know yet. */
bool delegation_may_exist(struct run *u, const struct meta_inode *i);
/* Call this for each entry of a readdir. A delegated directory is listed without a recall, and the response then gets
 * no lease. */
void delegation_listed(struct run *u, const struct meta_inode *i);

/* For requests that concern the whole namespace: recall all delegations. Returns true while any exist. */
bool delegation_must_wait_for_all(struct run *u);

/* May back pressure refuse the request? Not if the program already has its result. For a change from a delegation's
 * log, this recalls the delegation instead. */
bool delegation_may_refuse(struct run *u, const struct meta_inode *i);

/* Gives an inode that a delegation's log creates the delegation of its parent. */
void delegation_inherit(const struct run *u, const struct meta_inode *parent, struct meta_inode *i);

/* Lists the ranges of inode ids that clients may use before the leader has a row for them, under delegations or
 * provisional changes. Workers may already have blocks of such inodes. Errors: -ENOMEM. */
int delegation_unreported_ids(struct run *u, struct buf *ranges);
bool delegation_is_unreported(const struct buf *ranges, uint64_t inode);
