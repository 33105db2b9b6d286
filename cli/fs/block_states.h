/* SPDX-License-Identifier: Apache-2.0 */
/* Fetches the states of one file's blocks from the workers. Each worker's list is read a page at a time, while a
 * command goes through the blocks in order. */
#pragma once

#include "client/rpc/cluster_map.h"

struct block_states {
    struct curvine *cv;
    const struct cluster_map *map;
    uint64_t inode;
    /* Each worker's current page, in the order of the workers in the map. */
    struct buf *bodies;
    struct msg_block_list_response *responses;
    int *errors;
};

/* Prepares the queries for one inode. map is borrowed. Call block_states_fini() even after a failure. Errors:
 * -ENOMEM. */
int block_states_init(struct block_states *s, struct curvine *cv, const struct cluster_map *map, uint64_t inode);
void block_states_fini(struct block_states *s);

/* Gets a block's state at worker w of the map. index must never decrease. Errors: -ENOENT if the worker has nothing of
 * the block; -CV_UNREACHABLE if it is down; those of the query. */
int block_states_find(struct block_states *s, unsigned w, uint32_t index, struct rec_block_state *ret);
