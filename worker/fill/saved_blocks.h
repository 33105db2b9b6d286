/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Written blocks that were uploaded lately, and their *holders*: the workers that have the uploaded bytes. The leader
 * notifies the worker that uploads, and that one notifies the holders and each block's owner. A holder keeps its
 * replica as cache. The owner queries the holders before the under file system. It is only in memory, and whatever is
 * missed costs one fetch. Any thread, unless noted.
 */
#pragma once

#include "wire/replica.h"
#include "worker/fill/fill_peers.h"

struct saved_blocks;

int saved_blocks_new(const struct worker_core *core, struct saved_blocks **ret); /* Errors: -ENOMEM */
struct saved_blocks *saved_blocks_free(struct saved_blocks *s);

/* Remember the holders of an uploaded block. Returns whether this worker is one of the holders. */
bool saved_blocks_note(struct saved_blocks *s, const struct rec_saved_block *b);

/* Get the workers that hold the uploaded block with this clean key. Returns their number. */
unsigned saved_blocks_holders(struct saved_blocks *s, const struct block_key *key, uint64_t ret[REPLICAS_MAX]);

/* Call block_write_rebase(), so that a reader needs no saved_blocks_adopt() for the block. BLOCKING. */
void saved_blocks_rebase(struct saved_blocks *s, struct block_store *store, const struct rec_saved_block *b);

/* A reader may come before saved_blocks_rebase(). If this worker holds the clean block `key` under its written version,
 * rebase it now. BLOCKING. */
void saved_blocks_adopt(struct saved_blocks *s, struct block_store *store, const struct block_key *key);

/* Send blocks_saved to the blocks' holders and owners. On the background loop. */
void saved_blocks_announce(struct saved_blocks *s, struct fill_peers *peers, const struct wire_list *blocks);
