/* SPDX-License-Identifier: Apache-2.0 */
/* Reads chunks of a clean block from another worker, several at a time, and checks their checksums. Owner: the back loop. */
#pragma once

#include "worker/fill/block_sources.h"

#define PULL_CALLS 8

struct block_pull {
    struct fill_peers *peers;
    struct block_source source;
    const struct rec_block *block;
    uint64_t left;  /* chunks that are still to be asked for */
    uint32_t bytes; /* of the block */
    uint32_t flags; /* more of them for block_read */
    uint64_t deadline_ns;
    /* missed: bytes that an under file system gave for it. Returns 0, or an error that ends the pull. */
    int (*arrived)(struct block_pull *p, uint32_t chunk, const void *data, uint32_t n, uint64_t missed);
    void (*ended)(struct block_pull *p, int result); /* the first error; may free it */

    /* Private. */
    struct pull_call {
        struct peer_call call;
        struct block_pull *pull;
        uint32_t chunk;
        bool asked_again;
    } calls[PULL_CALLS];
    unsigned open;
    int result;
};

/* Errors: -CV_NO_WORKER; then ended() does not run. */
int block_pull_start(struct block_pull *p);
