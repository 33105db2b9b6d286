/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which extended attributes write-back has to set or remove (base/xattr_changes.h). It must leave all others alone, since other programs
 * may have set them in the store. The row counts only while the inode is marked with WRITEBACK_SET_XATTR; the next change begins it anew.
 */
#pragma once

#include "meta/meta_core.h"

struct writeback_xattr_change {
    struct buf row; /* empty: nothing to put */
    bool removes, had_row;
};
void writeback_xattr_change_fini(struct writeback_xattr_change *c);

/* A user sets or removes this attribute. Errors: those of see_row(); -ENOSPC: too many removals wait for the store. */
int writeback_xattr_change_see(struct run *u, const struct meta_inode *i, struct text name,
                               struct writeback_xattr_change *c);
/* Puts one row at most, and marks the inode, which the caller puts. */
void writeback_xattr_change_put(struct run *u, struct meta_inode *i, const struct writeback_xattr_change *c);

/* *ret is empty if no names are recorded. */
int writeback_xattr_changes_see(struct run *u, const struct meta_inode *i, struct text *ret);
