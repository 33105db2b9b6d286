/* SPDX-License-Identifier: Apache-2.0 */
/* Paces the writeback of large sequential writes to the disk. block_flow.c has the rules. */
#pragma once

#include "worker/block/state/block_file.h"

/* Note that [from, from + n) of f was written. Lock held. */
void block_flow_note(struct block_store *s, struct block_file *f, uint64_t from, uint32_t n);

/* Returns whether the periodic sync skips f, because so much of it is not on disk yet that the thread which flushes
 * large sequential writes gradually should do it. Lock held. */
bool block_flow_defers(struct block_store *s, struct block_file *f);

/* Note that all of f is about to be synced. Lock held. */
void block_flow_syncing(struct block_store *s, struct block_file *f, bool for_writer);
