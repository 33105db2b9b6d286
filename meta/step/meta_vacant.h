/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Handles the changes that meet a vacant directory in a writable attachment. That is a directory which its store has
 * lost, and which stays for the mounts that may have it (meta_op_import.c).
 *
 * A vacant directory is hidden, but it has a name and counts in its parent's entries. So changes can meet it:
 *
 *   a change in it, or of its attributes      *revives* it and the vacant directories above it
 *   mkdir of its name                         *reuses* its inode, so that its mounts show the new directory
 *   another inode takes its name              drops it
 *   its parent is removed or replaced         drops it
 *   a directory above it is renamed           takes it along, and sends nothing for it
 *
 * A revived directory of a bucket is implicit. It gets a marker only as any directory does: when a program empties it,
 * sets its attributes, or has it moved by a rename. Dropping sends nothing to the store.
 *
 * An operation calls these functions after its checks, and before it puts a row. If one of them has changed rows, it
 * returns -CV_STORE_WORKS. The client then retries, and the operation meets no vacant directory.
 */
#pragma once

#include "meta/step/meta_step.h"

/* Makes i and the vacant directories above it visible again, if i is vacant. */
int vacant_revive(struct run *u, const struct meta_inode *i);
/* Like vacant_revive(), for an import that has found names in dir. It returns 0, and reads *dir again. */
int vacant_revive_listed(struct run *u, struct meta_inode *dir, uint64_t requested_ns);

/* Prepare for a new name in dir: revive dir, and drop a vacant directory that has the name. */
int vacant_clear_name(struct run *u, const struct meta_inode *dir, struct text name);
/* Like vacant_clear_name(), for a new directory. *ret is the vacant directory to reuse, or has id 0. */
int vacant_read_reusable(struct run *u, const struct meta_inode *dir, struct text name, struct meta_inode *ret);
/* Give *vacant the attributes and the object of `model`, and show it. This puts it and dir. Reserve: 2 rows. */
void vacant_reuse(struct run *u, struct meta_inode *dir, struct text name, struct meta_inode *vacant,
                  const struct meta_inode *model);
/* Reuse a vacant directory as the directory n on the path of a new file, before that file is created. */
int vacant_reuse_first(struct run *u, struct meta_inode *dir, const struct new_node *n, struct meta_inode *vacant);

#define VACANT_PAGE 256u /* the names that one check or drop visits */

/* Does the first page of dir have only vacant names? Errors: -ENOTEMPTY. */
int vacant_check_empty(struct run *u, const struct meta_inode *dir);
/* Is the name of i the only visible one on the first page of dir? */
int vacant_is_last(struct run *u, const struct meta_inode *dir, const struct meta_inode *i, bool *ret);
/* Drop the first page of dir's names, after vacant_check_empty(). */
int vacant_drop_names(struct run *u, const struct meta_inode *dir);
