/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Frees the master's memory and disk by *forgetting* imported files: the leader deletes a file's rows, and changes
 * nothing in the store. The directory is then no longer completely listed, so the next request for that name queries
 * the store. The file then gets a new inode.
 *
 * cv free --names forgets whole directories (a sweep of meta_op_import.c). Above the bound on names, a worker has the
 * leader forget the files that nobody uses or caches (op/meta_op_forget.c). Both call forget_without_drop() and
 * forget_listing().
 */
#pragma once

#include "meta/meta_core.h"

/* Mark this inode and the directories above it as used. Any thread. */
void forget_note_use(const struct run *u, const struct meta_inode *i);

/* Records that a response shows this inode to a mount. Its kernel may then reference the inode, whatever the mount has
 * reported before (meta_mounted.h). Any thread may call this. */
void forget_note_shown(const struct run *u, const struct meta_inode *i);

/* Has the inode an owner, a mode or extended attributes that a new import may not bring back? */
bool forget_would_lose(const struct meta_inode *dir, const struct meta_inode *i);

/*
 * Call this before the file loses its name, so that workers get no order to drop its blocks. Their blocks_check finds
 * any that they still have.
 */
void forget_without_drop(const struct run *u, struct meta_inode *file);

/* Mark the listing as partial: the directory has lost files that its store still has. The caller puts its row. */
void forget_listing(struct run *u, struct meta_inode *dir);

/* May a mount have this directory as its top, as a working directory or in a bind mount? */
bool forget_mount_may_have(const struct meta *m, uint64_t directory);
