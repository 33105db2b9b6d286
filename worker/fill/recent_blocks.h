/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A hash table of blocks in least-recently-used order, for the worker's bounded histories of blocks. An entry is the
 * first member of a larger struct. The caller does the locking.
 */
#pragma once

#include "base/data/link_table.h"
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

/* The next two find and add the key's entry, and make it the most recently used. NULL: it is not found, or memory is
 * short. */
void *recent_blocks_find(struct recent_blocks *t, const struct block_key *key);
void *recent_blocks_add(struct recent_blocks *t, const struct block_key *key, size_t size); /* the entry is zeroed */

void *recent_blocks_oldest(const struct recent_blocks *t);
void recent_blocks_delete(struct recent_blocks *t, struct recent_block *b);

/* Find the key's entry, or add it. If the table has `most` entries, the oldest is freed first, so entries must own no
 * other memory. */
void *recent_blocks_get(struct recent_blocks *t, const struct block_key *key, size_t size, uint64_t most);
