/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A store's part in moving a block to or from another volume (worker/volume/volume_move.c has the steps). While two
 * stores have a written block, a *role* in the index says which copy counts after a crash. Any thread; BLOCKING unless
 * it says otherwise.
 */
#pragma once

#include "worker/block/block_store.h"

enum block_role {
    BLOCK_HOME = 0,     /* the normal state, which has no row */
    BLOCK_ARRIVING = 1, /* the copy is valid only if the source's role is BLOCK_LEFT */
    BLOCK_LEFT = 2,     /* the copy is invalid, but stays while clients may read it by descriptor */
};

struct block_found {
    uint64_t version, epoch;
    uint32_t chunks; /* the number of chunks that the store has */
    uint32_t length;
    enum block_role role;
    bool bundled;
    bool known;   /* the store has a row of the block, is filling it, or has lost it */
    bool written; /* the block is dirty or lost */
};
int block_move_find(struct block_store *s, uint64_t inode, uint32_t index, struct block_found *ret);

/* Record whether this copy of the block is the valid one, is arriving, or has left for another volume (its role),
 * without a sync. BLOCK_LEFT makes local clients query the worker about the block again. */
int block_move_set_role(struct block_store *s, uint64_t inode, uint32_t index, enum block_role role);

/* A block in the middle of a move. block_move_list() lists all blocks whose role is not BLOCK_HOME, in pages like
 * block_store_list(). */
struct block_moving {
    uint64_t inode;
    uint32_t index, since_s;
    enum block_role role;
};
int block_move_list(struct block_store *s, struct block_cursor *cursor, struct block_moving *out, int max);

/* Drop the copy, written or pinned too, and its role. Errors: -CV_BUSY it is in use, or its file is exported and not
 * even_exported. */
int block_move_drop(struct block_store *s, uint64_t inode, uint32_t index, bool even_exported);

/* Visit the written blocks that are in memory. Returns whether these include all that are not synced or not
 * checksummed. Fast; visit runs under the store's lock. */
typedef void block_written_visit(void *arg, uint64_t inode, uint32_t index, uint64_t epoch, uint32_t length);
bool block_move_each_written(struct block_store *s, block_written_visit *visit, void *arg);
