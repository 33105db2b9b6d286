/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The cluster's list of files that have lost data (master/records/master_lost.h), for the commands that find out. A cluster without
 * records, or with a full list, takes nothing: that is no error. Other errors: those of cli/rpc/records.h.
 */
#pragma once

#include "cli/rpc/records.h"

/* Does its bucket have all that its written blocks have? Then their loss is none. False if the leader does not say. */
bool cli_is_saved(struct curvine *cv, uint64_t inode);

/* block: the first that is lost. Nothing changes if the file is on the list. */
int cli_lost_add(struct curvine *cv, uint64_t inode, uint32_t block);

/* Nothing changes if its record has another revision by now. */
int cli_lost_remove(struct curvine *cv, uint64_t inode, uint64_t revision);
