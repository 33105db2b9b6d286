/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Makes the replicas of one written block equal, and gives a target a new one. This serves to repair a block, to
 * reconcile its replicas, and to move it (meta/op/meta_op_copy.c has the leader's part).
 *
 *      1. Each replica in sync takes the plan's version, so that no earlier writer can change it. It syncs, and sums
 *         its chunks.
 *      2. A chunk that differs or is damaged is overwritten in place, from the first replica that has it intact. So is
 *         a stale replica that the target has. A target without one gets all of the block; holes stay holes.
 *      3. All that were written sync. The target gets the lineage of the sources (worker/block/store/block_lineage.h).
 *
 * It uses the requests of clients, with their checksums. Any thread; it blocks in copy_peers.call().
 */
#pragma once

#include "wire/message.h"

#define COPY_WORKERS_MAX 9 /* the replicas of a row, and a target */

struct copy_peers {
    /* Sends a request to a worker and waits, as client_query_worker() does. */
    int (*call)(void *arg, uint64_t worker, uint16_t type, const void *message, const void *data, uint32_t n,
                struct buf *response);
    void *arg;
};

struct copy_outcome {
    uint8_t equal[8 * COPY_WORKERS_MAX]; /* packed ids of the workers whose replicas are equal, for copy_end */
    uint32_t equal_bytes;                /* 0: the copy has failed */
    uint64_t copied_bytes;
    int error;       /* the first error; other replicas may still be equal */
    uint64_t worker; /* the worker that gave the error */
    bool lost;       /* no replica has all of the block */
};

/* Compare the block's replicas by their checksums, overwrite the chunks that differ or are damaged, and copy the block
 * to the target. The arguments are borrowed until copy_block_sync(). NULL: it has failed, as *ret says. */
struct copy *copy_block_write(const struct copy_peers *peers, const struct rec_copy_plan *plan,
                              struct copy_outcome *ret);
/* Sync the replicas that copy_block_write() has written. This is separate so that many blocks share their syncs. It
 * completes the outcome, and frees c. NULL is fine. */
void copy_block_sync(struct copy *c);
