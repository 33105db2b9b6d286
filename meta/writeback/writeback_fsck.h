/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cv fsck compares the write-back rows with the inodes that they belong to (meta/step/meta_fsck.h). Each check returns
 * 1 for damage, 0, or an error of read_row(). Rows of a detached attachment are no damage: they are purged with its
 * orphans.
 */
#pragma once

#include "meta/meta_core.h"

/* Does a queued inode lack one of its rows? The repair writes them again. */
int writeback_fsck_is_forgotten(struct run *u, const struct meta_inode *i);
int writeback_fsck_requeue(struct run *u, struct meta_inode *i);

/* Is this write-back row a leftover that belongs to no inode? */
int writeback_fsck_is_leftover(struct run *u, struct text key, struct text value, uint64_t *ret_inode);

/* Does this counter row differ from its attachment's queue? Only a queue that one request can read is counted. */
int writeback_fsck_is_miscounted(struct run *u, struct text key, struct text value, uint64_t *ret_inode);
int writeback_fsck_recount(struct run *u, struct text key);
