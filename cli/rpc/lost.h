/* SPDX-License-Identifier: Apache-2.0 */
/* Changes the cluster's list of files that have lost data (master/records/master_lost.h), for the commands that detect
 * a loss. A cluster that does not support records yet, or whose list is full, ignores an addition without an error.
 * Other errors: those of cli/rpc/records.h. */
#pragma once

#include "cli/rpc/records.h"

/* Returns whether the file's bucket has all its written data, so that losing the blocks loses nothing. False if the
 * leader does not respond. */
bool cli_is_saved(struct curvine *cv, uint64_t inode);

/* Adds a file to the list, with its first lost block. Nothing changes if the file is already on the list. */
int cli_lost_add(struct curvine *cv, uint64_t inode, uint32_t block);

/* Removes a file from the list. Nothing changes if the file's record has another revision by now. */
int cli_lost_remove(struct curvine *cv, uint64_t inode, uint64_t revision);
