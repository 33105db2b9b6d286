/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Delegations, as the leader sees them ("own directories" in docs/reference/semantics.md). A mount claims an empty
 * directory. Until it gives that back, only its log (meta_op_changes.c) changes anything below it. Other requests
 * recall the delegation and wait.
 *
 * Each inode below names the session and the claimed directory, so one row decides for the whole tree. The state of the
 * log is in an extra slot of the session. It is committed and undone with the changes, and a new leader finds
 * everything in rows.
 */
#pragma once

#include "meta/meta_core.h"

/* The state of the session's log, as executed. */
struct meta_slot_row delegation_log_state(struct run *u, const struct session *s);

/* Recall the inode's delegation if the request conflicts with it. Errors: -CV_OWNED; -EPERM a logged change reaches
 * outside its session's delegations; those of read_inode(). */
int delegation_check(struct run *u, const struct meta_inode *i);
/* Only read the rows that delegation_check() needs. */
int delegation_prepare(struct run *u, const struct meta_inode *i);
/* As delegation_check(), and also refuses a lease on a delegated inode. */
int delegation_enter(struct run *u, const struct meta_inode *i);
/* Has the inode's session still any delegation? Then the inode may have unreported grants. */
bool delegation_may_exist(struct run *u, const struct meta_inode *i);
/* A listing shows a delegated directory without a recall. This refuses the listing's lease instead. */
void delegation_listed(struct run *u, const struct meta_inode *i);

/* For requests that concern the whole namespace: recall all delegations. Returns true while any exist. */
bool delegation_must_wait_for_all(struct run *u);

/* May back-pressure refuse the request? Not if it was acknowledged. A logged change causes a recall instead. */
bool delegation_may_refuse(struct run *u, const struct meta_inode *i);

/* Give the new inode of a logged change the delegation of its parent. */
void delegation_inherit(const struct run *u, const struct meta_inode *parent, struct meta_inode *i);

/* The ids of inodes that may have blocks before they have rows, also by provisional changes. Errors: -ENOMEM. */
int delegation_unreported_ids(struct run *u, struct buf *ranges);
bool delegation_is_unreported(const struct buf *ranges, uint64_t inode);
