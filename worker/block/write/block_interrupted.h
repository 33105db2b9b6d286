/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lists the blocks that were being written when the host lost power. Bytes that were overwritten in them may be the old
 * ones again, and nothing shows it. So the index keeps them marked as being written, over further restarts too, until
 * the worker has reported them to the leader. Any thread.
 */
#pragma once

#include "worker/block/block_store.h"

/* Returns whether a block of the inode was being written at a power cut. Fast, and it takes no lock. */
bool block_interrupted_has(struct block_store *s, uint64_t inode);
/* List up to max blocks that were being written at a power cut; only inode and index are set. Returns how many. */
uint32_t block_interrupted_list(struct block_store *s, struct block_key *out, uint32_t max);
/* Forget these blocks after the leader has committed their report. Other keys are skipped. One thread. BLOCKING. */
int block_interrupted_end(struct block_store *s, const struct block_key *keys, uint32_t count);

/* Add a block to the list while the store opens. Call it in the order of the index's keys. Errors: -ENOMEM. */
int block_interrupted_add(struct block_store *s, uint64_t inode, uint32_t index);
