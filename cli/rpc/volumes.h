/* SPDX-License-Identifier: Apache-2.0 */
/* Queries and prints the volumes (data directories) of the workers. */
#pragma once

#include "cli/rpc/connect.h"
#include "client/rpc/cluster_map.h"

/* Queries one worker for its volumes. The response borrows from *body. Errors: -CV_UNREACHABLE the worker is down;
 * those of client_query_worker(). */
int volumes_query(struct curvine *cv, const struct rec_worker *w, struct buf *body,
                  struct msg_volume_list_response *ret);

/* Prints the output of cv fs df --volumes. Returns the exit status. */
int volumes_show(struct cli *cli, struct curvine *cv, const struct cluster_map *map);

/* Returns the tiers that the workers have in service, as a bit set. Stops querying workers once it has found a tier in
 * `enough`. *ret_all says whether every queried worker that is up has responded. */
unsigned volumes_tiers(struct curvine *cv, const struct cluster_map *map, unsigned enough, bool *ret_all);

/* The columns of the parts of a capacity. In JSON, `free` is a released name for the space that writers may take. */
// clang-format off
#define SPACE_COLUMNS \
    {"cached", OUT_SIZE}, {"pinned", OUT_SIZE}, {"upload", OUT_SIZE}, {"scratch", OUT_SIZE}, {"trash", OUT_SIZE}, \
    {"empty", OUT_SIZE, .heading = "free"}
// clang-format on
/* Adds the cells of SPACE_COLUMNS. Without knows_trash, that cell stays empty. */
void volumes_out_space(struct out *o, const struct rec_space *s, bool knows_trash);

/* Returns the part of a worker's capacity that is empty or can be evicted. It differs from w->free_space, which
 * includes the reserve that written data may take. */
uint64_t volumes_free_space(const struct rec_worker *w);
