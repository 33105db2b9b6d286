/* SPDX-License-Identifier: Apache-2.0 */
/* What the workers say of the blocks of one file. Each is asked for a part of its list at a time, while a command goes through the
 * blocks in order. */
#pragma once

#include "client/rpc/cluster_map.h"

struct block_states {
    struct curvine *cv;
    const struct cluster_map *map;
    uint64_t inode;
    /* The responses, in the map's order. */
    struct buf *bodies;
    struct msg_block_list_response *responses;
    int *errors;
};

/* map is borrowed. End it with block_states_fini() in every case. Errors: -ENOMEM. */
int block_states_init(struct block_states *s, struct curvine *cv, const struct cluster_map *map, uint64_t inode);
void block_states_fini(struct block_states *s);

/* What worker w of the map says of a block; index never goes down. Errors: -ENOENT the worker has nothing of it; -CV_UNREACHABLE the
 * worker is down; of asking. */
int block_states_find(struct block_states *s, unsigned w, uint32_t index, struct rec_block_state *ret);
