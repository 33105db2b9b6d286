/* SPDX-License-Identifier: Apache-2.0 */
/* The path of an inode. Unlike meta_path() this reads the disk, so it is for threads that may block. Both functions reuse *q. */
#pragma once

#include "master/core/master_core.h"

#define MASTER_PATH_SIZE 1000 /* of a longer path the end is kept */

/* An inode that does not exist has the mode 0. Errors: of master_core_read(). */
int master_path_inode(struct master_core *c, struct meta_request *q, uint64_t inode, struct rec_fsck_inode *ret);

/* The root's is "". It gives up when *stopping is set. Errors: -ENOENT it was removed, or its directory had one of several links and has
 * none now; -CV_STOPPING; of master_core_read(). */
int master_path_find(struct master_core *c, struct meta_request *q, uint64_t inode, const _Atomic bool *stopping,
                     char out[MASTER_PATH_SIZE]);
