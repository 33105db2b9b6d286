/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the workers that a clean block may come from. Chunks that none of them has come from the under file system.
 *
 *      for a host copy     the parent that the block's owner names (reader_trees.h), then the owner. Both fetch what
 *                          they lack. For a written block, the holder that the reader names is the owner, and no
 *                          other source follows
 *      otherwise           those that have some of it already: the first in its order, and the holders after an upload.
 *                          They neither fetch nor wait for a fetch, so workers whose maps differ cannot wait for each
 *                          other
 *      after those         the first in the order of each twin (meta/attachment/meta_twins.h), which may be this worker
 *      if the store fails  those that were skipped as slow (fill_peers.h)
 *      as a last resort    every worker, if the store has lost a frozen block. Its pin stays behind when the cluster
 *                          grows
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
    struct rec_twin twin; /* the identical file (meta_twins.h) that the source has; inode 0: it has the block itself */
};

static inline bool block_source_equal(struct block_source a, struct block_source b)
{
    return a.worker == b.worker && a.twin.inode == b.twin.inode;
}

/* Returns the block to request from the source: b, or the same block of an identical file (a twin, meta_twins.h). */
struct rec_block block_source_block(const struct block_source *source, const struct rec_block *b);

/* The search for the workers that can supply one block. Before its first use, set the first fields and zero the
 * rest. */
struct block_sources {
    const struct worker_core *core;
    const struct rec_block *block;
    bool host_copy;
    void (*found)(struct block_sources *s); /* called when the search has ended; may free s */
    struct rec_block written;               /* the written block of which `block` is a host copy, or zeros */

    enum { SOURCES_UNKNOWN, SOURCES_FINDING, SOURCES_FOUND } state;

    /* The last resort, a search of all workers. The caller requests it by setting SEARCH_WANTED. */
    enum { SEARCH_NONE, SEARCH_WANTED, SEARCH_RUNS, SEARCH_DONE } search;
    bool is_unsure;    /* the search of all workers has missed one that is down or did not respond */
    bool has_skipped;  /* slow workers were not queried */
    bool store_failed; /* the caller sets it when the store has failed, so that the slow workers are queried too */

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

/* Start to find the sources. The state must be SOURCES_UNKNOWN. If it is not SOURCES_FOUND on return, found() runs
 * later. */
void block_sources_find(struct block_sources *s);
/* Also look for workers that have cached one of these identical files (meta_twins.h). Does nothing the second time, for
 * a written block, or if block_sources_may_wait(). The state must be SOURCES_FOUND. Completes like
 * block_sources_find(). */
void block_sources_find_twins(struct block_sources *s, const struct rec_twin *twins, uint32_t count);

/* Query more workers: all if the caller has set SEARCH_WANTED, or the skipped slow ones if it has set store_failed. The
 * state must be SOURCES_FOUND. Completes like block_sources_find(). */
void block_sources_search(struct block_sources *s);

struct block_source block_sources_of(const struct block_sources *s, uint32_t chunk);
uint64_t block_sources_chunks(const struct block_sources *s); /* returns the chunks that some worker can send */

/* Returns whether the block comes from its owner or from a parent in its distribution tree. Such a source may itself
 * wait for another worker. */
bool block_sources_may_wait(const struct block_sources *s);

/* Stop using a source that has failed. If it was the block's owner, the state becomes SOURCES_UNKNOWN, so the caller
 * must find the sources again. */
void block_sources_drop(struct block_sources *s, const struct block_source *source);
