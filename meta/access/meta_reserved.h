/* SPDX-License-Identifier: Apache-2.0 */
/* Protects the directories that have a quota or are an access key's subtree from automatic removal. Such a directory is
 * *reserved*: only users remove it. */
#pragma once

#include "meta/meta_core.h"

/* Is dir reserved, or above a reserved directory? 1 or 0. With too many keys or quotas to check, each directory with a
 * subdirectory counts as reserved, so a tree is tidied from the bottom up. Errors: of read_inode(). */
int reserved_check(struct run *u, const struct meta_inode *dir);
