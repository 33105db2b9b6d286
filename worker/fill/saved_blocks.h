/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Remembers which workers (*holders*) have the bytes of recently uploaded blocks, so that readers need not download
 * them again. The leader notifies the worker that uploads, and that one notifies the holders and each block's owner. A
 * holder keeps its replica as cache. The owner queries the holders before the under file system. The table is only in
 * memory. A missing entry costs one fetch from the store. Any thread, unless noted.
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

/* Keep this worker's replica of an uploaded block as cached data of the new object (block_write_rebase()). BLOCKING. */
void saved_blocks_rebase(struct saved_blocks *s, struct block_store *store, const struct rec_saved_block *b);

/* Call it before fetching the clean block `key`. If this worker still has the bytes as a written replica, it calls
 * saved_blocks_rebase() now, which saves the fetch. BLOCKING. */
void saved_blocks_adopt(struct saved_blocks *s, struct block_store *store, const struct block_key *key);

/* Send blocks_saved to the blocks' holders and owners. On the background loop. */
void saved_blocks_announce(struct saved_blocks *s, struct fill_peers *peers, const struct wire_list *blocks);
