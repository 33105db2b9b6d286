/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A worker has no room for the rest of a block, and another one has. Then the repair moves the block, as if its worker drained.
 * The writer cannot yield its turn, since its write has not ended. It commits and gives up its grants instead.
 * Only the leader's memory has this: the writer keeps asking.
 */
#pragma once

#include "meta/meta_core.h"

/* For MSG writeback_room. Returns OUTLOOK_MOVE, OUTLOOK_MOVED, or 0 if the block has to stay. Errors: those of read_*. */
int move_request(struct run *u, const struct meta_inode *i, const struct msg_writeback_room *msg);
/* The worker that the block is to leave, or 0. */
uint64_t move_leaves(const struct meta *m, uint64_t inode, uint32_t block);
/* Does the only writer of the file hold still for a move? */
bool move_has_idle_writer(const struct meta *m, const struct meta_inode *i);
