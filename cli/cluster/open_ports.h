/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which ports of a cluster other hosts can reach. In an open cluster everybody on those hosts may use them.
 */
#pragma once

#include "cli/rpc/cluster_view.h"

#define OPEN_PORTS_TEXT 2560

/* The program and address of each port that is not on a loopback: as a JSON array (the caller's; NULL: no memory), and in shown as a
 * line for people. Of metrics and health (HTTP) only this host's are known, from its configuration.
 * masters NULL: only those, which never ask for a key. */
json_t *open_ports_find(struct cli *cli, const struct cluster_view *masters, const struct raft_view *journals,
                        char shown[OPEN_PORTS_TEXT]);
