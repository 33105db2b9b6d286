/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Stores a written block's lineage: the earlier versions that had the content that it has now (REC lineage of
 * messages_replica.def). Restored masters know only an earlier version. The lineage shows them whether a block was only
 * repaired since, or written.
 *
 * No client writes under the version that a repair gives, so every write ends the lineage. Any thread; BLOCKING.
 */
#pragma once

#include "wire/message.h"
#include "worker/block/block_store.h"

/* Read which earlier versions of the block had the same content. *ret is all zero if nothing is stored for this
 * version. Errors: those of the index. */
int block_lineage_get(struct block_store *s, const struct block_key *key, struct rec_lineage *ret);

/* Store which earlier versions of the block had the same content (its lineage). It reaches the disk with the next sync
 * of the index. Without it, masters that are restored from a backup take the block for changed. */
int block_lineage_put(struct block_store *s, const struct block_key *key, struct rec_lineage lineage);

/* Compute the block's list of earlier versions with the same content (its lineage), as it will be when a repair has
 * given it the version of `next`. */
int block_lineage_extend(struct block_store *s, const struct block_key *next, struct rec_lineage *ret);

/* Copy the list of earlier versions with the same content (the lineage) of a block that moves to another volume. */
int block_lineage_copy(struct block_store *from, struct block_store *to, const struct block_key *key);
