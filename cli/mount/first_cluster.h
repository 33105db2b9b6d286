/* SPDX-License-Identifier: Apache-2.0 */
/* On a host without a cluster, cv mount starts a local one, so that a new user needs no other command. */
#pragma once

#include "cli/cli.h"

/* Returns whether cv mount should start the local cluster. It never should if another cluster is named or installed. If
 * the user has not `requested` the start, this asks for confirmation, but only on a terminal and only if none of the
 * cluster's daemons runs. */
bool first_cluster_is_wanted(struct cli *cli, bool requested);

/* Starts the cluster, and prints how to stop it. Returns a status. */
int first_cluster_start(struct cli *cli);

/* Checks that --capacity can be satisfied. Returns an exit status. */
int first_cluster_check(struct cli *cli);
