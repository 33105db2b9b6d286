/* SPDX-License-Identifier: Apache-2.0 */
/* Lets cv and jobs fetch the map of workers, and find out which workers have the blocks of a file. */
#pragma once

#include "client/curvine.h"
#include "place/place.h"
#include "wire/message.h"

struct cluster_map {
    struct buf body;
    struct msg_workers_response response; /* borrows from body */
    struct place_member *members;         /* the workers' placement data, in the response's order */
    struct rec_worker *workers;           /* texts borrow from body */
    unsigned count;
};

int cluster_map_get(struct curvine *cv, struct cluster_map *ret);
void cluster_map_fini(struct cluster_map *m);

/* Returns how many workers have not yet registered with a new leader. Until they have, it does not know their space. */
unsigned cluster_awaited(const struct cluster_map *m);

/* Fetches the map again until the leader awaits no worker, but not for longer than it takes to find a dead one. Errors:
 * as client_query(). */
int cluster_map_settle(struct curvine *cv, struct cluster_map *m);

/* Is any worker up, other than this one (0: none is left out)? */
bool cluster_any_up(const struct cluster_map *m, uint64_t except);

/* Calls each() for all blocks of a file that have content, in order. For a written block, `worker` is a replica,
 * preferably one that is up. For a block of the store, it is the worker that would cache it, or 0 if none can.
 * written: the block has a row; otherwise block.epoch is 0. A file with inline content has no blocks. A negative
 * result of each() ends the call. Errors: of each(), of client_query(). */
struct block_place {
    struct rec_block block;
    uint64_t worker;
    struct text replicas; /* for a written block: all workers that hold it, as packed u64; borrowed for the call */
    bool written;
    uint64_t copy_version; /* for a written block: the version of its host copies; 0: it may have none */
};
bool cluster_has_replica(const struct block_place *b, uint64_t worker);
int cluster_each_block(struct curvine *cv, const struct cluster_map *m, uint64_t inode,
                       int (*each)(const struct block_place *b, void *arg), void *arg);
/* Calls each() for the blocks that one layout covers. It sends no request. */
int cluster_layout_blocks(const struct cluster_map *m, const struct rec_attr *attr, const struct rec_layout *layout,
                          int (*each)(const struct block_place *b, void *arg), void *arg);

/* Adds up what all workers that are up hold of these inodes: sums[i] is of inodes[i]. Up to PRESENCE_MAX at once. The
 * workers are queried in parallel. Errors: of the first worker that does not respond; -ENOMEM. */
#define PRESENCE_MAX 1000
struct held {
    uint64_t cached, dirty;
    uint64_t most; /* the most that one worker has cached */
    uint32_t blocks;
};
int cluster_held(struct curvine *cv, const struct cluster_map *m, const uint64_t *inodes, unsigned n,
                 struct held *sums);
/* As cluster_held(), but only workers[i] is queried for inodes[i]. workers NULL: all are. */
int cluster_held_at(struct curvine *cv, const struct cluster_map *m, const uint64_t *inodes, const uint64_t *workers,
                    unsigned n, struct held *sums);
