/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Own directories, as the leader sees them (docs/reference/semantics.md). A mount claims an empty directory. Until it gives that back, only
 * its log (meta_op_changes.c) changes anything below it. Other requests call the mount and wait.
 *
 * Each inode below names the session and the claimed directory, so one row decides for the whole tree. The state of the log is in an
 * extra slot of the session. It is committed and undone with the changes, and a new leader finds everything in rows.
 */
#pragma once

#include "meta/meta_core.h"

/* The state of the session's log, as executed. */
struct meta_slot_row delegation_log_state(struct run *u, const struct session *s);

/* The request is about this inode. Errors: -CV_OWNED; -EPERM a logged change leaves its own directories; those of read_inode(). */
int delegation_check(struct run *u, const struct meta_inode *i);
/* Only ask for the rows that delegation_check() needs. */
int delegation_prepare(struct run *u, const struct meta_inode *i);
/* The same, for a request that may look into it. */
int delegation_enter(struct run *u, const struct meta_inode *i);
/* Its session still has some own directory, so a grant may be untold. */
bool delegation_may_exist(struct run *u, const struct meta_inode *i);
/* A listing shows its attributes without waiting. */
void delegation_listed(struct run *u, const struct meta_inode *i);

/* Some requests are about the whole namespace. True: mounts have own directories, and are called. */
bool delegation_must_wait_for_all(struct run *u);

/* The request meets back-pressure. False: it was answered already, so its mount is called instead. */
bool delegation_may_refuse(struct run *u, const struct meta_inode *i);

/* Of a logged change: its new inode. */
void delegation_inherit(const struct run *u, const struct meta_inode *parent, struct meta_inode *i);

/* The ids of inodes that may have blocks before they have rows, also by provisional changes. Errors: -ENOMEM. */
int delegation_unreported_ids(struct run *u, struct buf *ranges);
bool delegation_is_unreported(const struct buf *ranges, uint64_t inode);
