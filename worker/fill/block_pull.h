/* SPDX-License-Identifier: Apache-2.0 */
/* Reads chunks of a clean block from another worker, several at a time. The loops that download from stores receive
 * and check them. Call the functions on the background loop. */
#pragma once

#include "ufs/ufs_piece.h"
#include "worker/fill/block_sources.h"

#define PULL_CALLS 8 /* the most chunks that are requested or wait for the disk at one time */

struct block_pull {
    struct loop *loop;
    struct fill_peers *peers;
    struct block_source source;
    const struct rec_block *block;
    uint64_t left;        /* chunks that are not requested yet */
    uint32_t bytes;       /* the block's length */
    uint32_t flags;       /* extra flags for block_read */
    uint64_t deadline_ns; /* it is extended when a source that may fetch reports progress */
    uint64_t progress_ns; /* output: when the source's fetch last advanced, or a chunk came; 0: never */
    /* Called for each received chunk, whose offset is piece->at. The callback owns the buffer `piece`. missed: the
     * bytes that the source had to fetch from the under file system for it. */
    void (*arrived)(struct block_pull *p, struct ufs_piece *piece, uint64_t missed);
    void (*ended)(struct block_pull *p, int result); /* result is the first error; the callback may free p */

    /* The following fields are private to the implementation. */
    struct pull_call {
        struct peer_call call;
        struct block_pull *pull; /* NULL: this call slot is free */
        struct msg_block_read message;
        struct ufs_piece *piece;
        struct rpc_pinned_buffers pinned;
        uint64_t missed;
    } calls[PULL_CALLS];
    uint64_t patience_ns;
    unsigned open;
    int result;
    struct ufs_flow flow;
    struct loop_hook step;
};

/* After block_pull_start() or block_pull_cancel(), ended() runs later. */
void block_pull_start(struct block_pull *p);
void block_pull_cancel(struct block_pull *p); /* arrived() does not run after this */
