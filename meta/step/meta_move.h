/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Moves a block that is being written off a full worker. The repair copies the block, as if that worker were draining.
 * The writer cannot yield its write lease, since its write has not ended. It commits and gives up its grants instead.
 * Only the leader's memory holds a move, so the writer repeats its request.
 */
#pragma once

#include "meta/meta_core.h"

/*
 * Begins or checks the move of a block, for MSG writeback_room. Returns OUTLOOK_MOVE, OUTLOOK_MOVED, or 0 if the block
 * must stay. Errors: of read_*().
 */
int move_request(struct run *u, const struct meta_inode *i, const struct msg_writeback_room *msg);
/* The worker that the block is to leave, or 0. */
uint64_t move_leaves(const struct meta *m, uint64_t inode, uint32_t block);
/* Is the file's only writer idle, because it waits for a move? */
bool move_has_idle_writer(const struct meta *m, const struct meta_inode *i);
