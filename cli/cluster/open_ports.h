/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the ports of a cluster that other hosts can reach. In an open cluster, everybody on those hosts may use them.
 */
#pragma once

#include "cli/rpc/cluster_view.h"

#define OPEN_PORTS_TEXT 2560

/* Returns the program and address of each port that is not on a loopback, as a JSON array that the caller frees, or
 * NULL without memory. `shown` gets the same as a line for people. HTTP ports are known only for this host, from its
 * configuration. If `masters` is NULL, only the HTTP ports are listed, since they never require a key. */
json_t *open_ports_find(struct cli *cli, const struct cluster_view *masters, const struct raft_view *journals,
                        char shown[OPEN_PORTS_TEXT]);

/* Returns whether other hosts can reach a master, a journal or a worker. */
bool open_ports_any(const struct cluster_view *masters, const struct raft_view *journals);
