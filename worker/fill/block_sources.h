/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the workers that a clean block may come from. Chunks that none of them has come from the under file system.
 *
 *      for a host copy    the parent that the block's owner names (reader_trees.h), then the owner. Both fetch what they lack
 *      otherwise          those that have some of it already: the first in its order, and the holders after an upload. They neither
 *                         fetch nor wait for a fetch, so workers whose maps differ cannot wait for each other
 *      after those        the first in the order of each twin (meta/attachment/meta_twins.h), which may be this worker
 *      if the store fails those that were skipped as slow (fill_peers.h)
 *      as a last resort   every worker, if the store has lost a frozen block. Its pin stays behind when the cluster grows
 *
 * Owner: the background loop.
 */
#pragma once

#include "worker/fill/saved_blocks.h"

#define TWIN_HOLDERS 2u
#define SOURCES_MAX  (BLOCK_PEERS_QUERIED + REPLICAS_MAX + TWINS_MAX * TWIN_HOLDERS)
#define OWNERS_TRIED 2u

enum source_kind { SOURCE_STORE, SOURCE_HOLDER, SOURCE_PARENT, SOURCE_OWNER };

struct block_source {
    enum source_kind kind;
    uint64_t worker, chunks;
    struct rec_twin twin; /* inode 0: the source has the block itself, not a twin */
};

static inline bool block_source_equal(struct block_source a, struct block_source b)
{
    return a.worker == b.worker && a.twin.inode == b.twin.inode;
}

/* Returns the block to request from the source: b, or b's twin. */
struct rec_block block_source_block(const struct block_source *source, const struct rec_block *b);

/* The search for the workers that can supply one block. Before its first use, set the first fields and zero the
 * rest. */
struct block_sources {
    const struct worker_core *core;
    const struct rec_block *block;
    bool host_copy;
    void (*found)(struct block_sources *s); /* may free s */

    enum { SOURCES_UNKNOWN, SOURCES_FINDING, SOURCES_FOUND } state;

    /* State of the search of all workers; the caller sets SEARCH_WANTED. */
    enum { SEARCH_NONE, SEARCH_WANTED, SEARCH_RUNS, SEARCH_DONE } search;
    bool is_unsure;    /* a worker did not respond to the search */
    bool has_skipped;  /* slow workers were not queried */
    bool store_failed; /* set by the caller: the skipped workers must be queried */

    /* The following fields are private to the implementation. */
    struct block_source list[SOURCES_MAX]; /* the best source comes first */
    struct source_question {
        struct peer_call call;
        struct block_sources *all;
    } * questions; /* one query for each entry of `list`, while the queries run */
    unsigned count, open, failed_count, searched;
    bool queried_twins;
    uint64_t failed_owners[OWNERS_TRIED];
    struct peers_wait map_wait;
};

/* Find the sources, in state SOURCES_UNKNOWN. If the state is not SOURCES_FOUND on return, found() runs later. */
void block_sources_find(struct block_sources *s);
/* In state SOURCES_FOUND, extend block_sources_find() to the holders of these twins (meta_twins.h), unless they were
 * queried before. */
void block_sources_find_twins(struct block_sources *s, const struct rec_twin *twins, uint32_t count);

/* In state SOURCES_FOUND, query more workers as block_sources_find() does, if a search is wanted or skipped workers are
 * needed. */
void block_sources_search(struct block_sources *s);

struct block_source block_sources_of(const struct block_sources *s, uint32_t chunk);
uint64_t block_sources_chunks(const struct block_sources *s); /* returns the chunks that some worker can send */

/* Does the block come through a parent or an owner, which may wait for yet another worker? */
bool block_sources_may_wait(const struct block_sources *s);

/* Drop a source that has failed. If it was the block's owner, the state is SOURCES_UNKNOWN again. */
void block_sources_drop(struct block_sources *s, const struct block_source *source);
