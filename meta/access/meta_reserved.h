/* SPDX-License-Identifier: Apache-2.0 */
/* Protects the directories that have a quota or are an access key's subtree from automatic removal. Such a directory is
 * *reserved*: only users remove it. */
#pragma once

#include "meta/meta_core.h"

/* Must automatic removal spare dir, because a quota or an access key's subtree begins at or below it? 1 or 0. If there
 * are too many keys or quotas to check, it spares each directory that has a subdirectory, so trees are removed from the
 * bottom up. Errors: of read_inode(). */
int reserved_check(struct run *u, const struct meta_inode *dir);
