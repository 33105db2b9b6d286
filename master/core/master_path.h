/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the path of an inode. Unlike meta_path(), this reads the disk, so it is for threads that may block. Both
 * functions reuse *q. */
#pragma once

#include "master/core/master_core.h"

#define MASTER_PATH_SIZE 1000 /* a longer path is truncated at its beginning */

/* Reads an inode. An inode that does not exist has the mode 0. Errors: of master_core_read(). */
int master_path_inode(struct master_core *c, struct meta_request *q, uint64_t inode, struct rec_fsck_inode *ret);

/* Builds the inode's path. The root's path is "". The search ends when *stopping is set. Errors: -ENOENT if the inode
 * was removed, or if its link in the recorded parent was; -CV_STOPPING; those of master_core_read(). */
int master_path_find(struct master_core *c, struct meta_request *q, uint64_t inode, const _Atomic bool *stopping,
                     char out[MASTER_PATH_SIZE]);
