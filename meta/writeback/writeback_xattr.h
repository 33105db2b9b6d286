/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tracks which extended attributes write-back has to set or remove in the store (base/syntax/xattr_changes.h).
 * Write-back must leave all others alone, since other programs may have set them in the store. A row beside the
 * attributes lists the changed names, until the store has the changes.
 *
 * The row needs no feature level: masters before 0.4 hide it, and delete it with its inode. But they change attributes
 * without updating the row. So the row has a digest of the attributes. If the digest does not match, or the row is
 * missing, all attributes of the inode count as set.
 */
#pragma once

#include "meta/writeback/writeback_item.h"

bool writeback_xattr_is_unsaved(const struct meta_inode *i);
/* Does the inode have an overlayfs attribute that is never uploaded, but that a reader of the store would need? Returns
 * 1 or 0. */
int writeback_xattr_any_missed(struct run *u, const struct meta_inode *i);

/* A prepared update of the row of changed names. The functions that prepare it return the errors of read_row(). */
struct writeback_xattr_change {
    struct buf row; /* the new row; empty: nothing to put */
    bool had_row, all_saved;
};
void writeback_xattr_change_fini(struct writeback_xattr_change *c);
/* Writes or removes the prepared row of changed attribute names. The caller puts the inode. */
void writeback_xattr_change_put(struct run *u, struct meta_inode *i, const struct writeback_xattr_change *c);

/* Prepares the row of changed names for a change of one attribute from `old` to `value`; NULL means absent. Errors:
 * -ENOSPC the change would not fit into a task; -EOPNOTSUPP with --rw, overlayfs needs the attribute, and the store
 * cannot get it. */
int writeback_xattr_change_read(struct run *u, const struct meta_inode *i, struct text name, const struct text *old,
                                const struct text *value, struct writeback_xattr_change *c);
/*
 * Prepares the row of changed names for a new file that copies the attributes of the file that it replaces. Attributes
 * that are not copied must be in the store first. Until they are, this returns -CV_BUSY, -CV_SYNC_PAUSED, or -CV_DIRTY
 * if the replaced file is blocked.
 */
int writeback_xattr_heir_read(struct run *u, const struct meta_inode *replaced, bool gets_all,
                              struct writeback_xattr_change *c);
/* Prepares the row of changed names as it should be once the item's step has succeeded. */
int writeback_xattr_saved_read(const struct writeback_item *t, struct writeback_xattr_change *c);

/* Sets task->xattrs, which borrows from `list`. Returns how many changes the task cannot carry. */
int writeback_xattr_task_read(const struct writeback_item *t, struct rec_writeback_task *task, struct buf *list);
