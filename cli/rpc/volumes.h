/* SPDX-License-Identifier: Apache-2.0 */
/* The volumes of the workers, as each of them describes its own. */
#pragma once

#include "cli/rpc/connect.h"
#include "client/rpc/cluster_map.h"

/* The response borrows from *body. Errors: -CV_UNREACHABLE the worker is down; of client_query_worker(). */
int volumes_query(struct curvine *cv, const struct rec_worker *w, struct buf *body,
                  struct msg_volume_list_response *ret);

/* cv fs df --volumes. Returns the exit status. */
int volumes_show(struct cli *cli, struct curvine *cv, const struct cluster_map *map);

/* The set of tiers that the workers have in service; it stops asking at the first that is one of `enough`.
 * *ret_all: every worker that is up has answered. */
unsigned volumes_tiers(struct curvine *cv, const struct cluster_map *map, unsigned enough, bool *ret_all);

/* The part of a worker's capacity that is empty or can be evicted. w->free_space also counts the reserve that written data may take. */
uint64_t volumes_free_space(const struct rec_worker *w);
