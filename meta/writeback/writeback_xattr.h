/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which extended attributes write-back has to set or remove (base/xattr_changes.h). It must leave all others alone, since other programs
 * may have set them in the store. A row beside the attributes has the names, until a step has brought them there.
 *
 * The row needs no feature level: older masters hide it, and delete it with its inode. But they change attributes without it. So it has
 * a digest of the attributes. If that differs, or the row is missing, all attributes of the inode count as set.
 */
#pragma once

#include "meta/writeback/writeback_item.h"

bool writeback_xattr_is_unsaved(const struct meta_inode *i);
/* Has the inode an attribute of an overlay that a reader of the store would miss? 1 or 0. */
int writeback_xattr_any_missed(struct run *u, const struct meta_inode *i);

/* A prepared update of the row of changed names. The functions that prepare it return the errors of read_row(). */
struct writeback_xattr_change {
    struct buf row; /* the new row; empty: nothing to put */
    bool had_row, all_saved;
};
void writeback_xattr_change_fini(struct writeback_xattr_change *c);
/* Puts one row at most. The caller puts the inode. */
void writeback_xattr_change_put(struct run *u, struct meta_inode *i, const struct writeback_xattr_change *c);

/* A user changes an attribute from `old` to `value`; NULL: none. -ENOSPC: a task could not carry the change.
 * -EOPNOTSUPP: with --rw, an overlay would show other files without it. */
int writeback_xattr_change_read(struct run *u, const struct meta_inode *i, struct text name, const struct text *old,
                                const struct text *value, struct writeback_xattr_change *c);
/*
 * Prepares the row of a draft that gets copies of the attributes of the file that it replaces. Until the store has
 * those that the draft does not get: -CV_BUSY, -CV_SYNC_PAUSED, or -CV_DIRTY if the file is blocked.
 */
int writeback_xattr_heir_read(struct run *u, const struct meta_inode *replaced, bool gets_all,
                              struct writeback_xattr_change *c);
/* Prepares the row for when the item's step is done. */
int writeback_xattr_saved_read(const struct writeback_item *t, struct writeback_xattr_change *c);

/* Sets task->xattrs, which borrows from `list`. Returns how many changes the task cannot carry. */
int writeback_xattr_task_read(const struct writeback_item *t, struct rec_writeback_task *task, struct buf *list);
