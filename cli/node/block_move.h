/* SPDX-License-Identifier: Apache-2.0 */
/* Moves one written block from a worker to the one that the master chooses (meta/op/meta_op_drain.c). Any thread; it blocks. */
#pragma once

#include "client/curvine.h"
#include "wire/message.h"

#define BLOCK_MOVE_WHY_SIZE 600

/* Returns 0 when worker `from` does not keep the block any more. After an error the block is where it was, and why says what happened.
 * Errors: -ETXTBSY the file is being written: try later; -ENOSPC no other worker has room; -CV_CANCELLED Ctrl-C; those of the master and
 * the workers. */
int block_move(struct curvine *cv, uint64_t from, const struct rec_drain_block *block, char why[BLOCK_MOVE_WHY_SIZE]);
