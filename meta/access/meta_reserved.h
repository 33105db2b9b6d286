/* SPDX-License-Identifier: Apache-2.0 */
/* A directory is *reserved* if it has a quota, or is the subtree of a key. A user may remove it, but no automatic tidying does. */
#pragma once

#include "meta/meta_core.h"

/* Is it reserved, or above one that is? 1 or 0. With too many keys or quotas to look at, every directory that has a subdirectory
 * may be: such a tree is tidied from the bottom up. Errors: of read_inode(). */
int reserved_check(struct run *u, const struct meta_inode *dir);
