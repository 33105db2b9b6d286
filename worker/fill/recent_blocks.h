/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A table of blocks in the order of their last use. An entry is the first member of a larger struct. The owner does the
 * locking.
 */
#pragma once

#include "base/link_table.h"
#include "base/list.h"
#include "worker/core/worker_core.h"

struct recent_block {
    struct link link;
    struct list order;
    struct block_key key;
};

struct recent_blocks {
    struct link_table table;
    struct list order; /* the oldest entry comes first */
};

int recent_blocks_init(struct recent_blocks *t);  /* Errors: -ENOMEM */
void recent_blocks_fini(struct recent_blocks *t); /* frees the entries */

/* These return the entry, or NULL. It becomes the newest. */
void *recent_blocks_find(struct recent_blocks *t, const struct block_key *key);
void *recent_blocks_add(struct recent_blocks *t, const struct block_key *key, size_t size); /* the entry is zeroed */

void *recent_blocks_oldest(const struct recent_blocks *t);
void recent_blocks_delete(struct recent_blocks *t, struct recent_block *b);

/* Find the entry, or add it. With `most` entries, it replaces the oldest, so entries must own no other memory. */
void *recent_blocks_get(struct recent_blocks *t, const struct block_key *key, size_t size, uint64_t most);
