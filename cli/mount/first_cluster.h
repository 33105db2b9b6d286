/* SPDX-License-Identifier: Apache-2.0 */
/* On a host without a cluster, cv mount starts a local one, so that a new user needs no other command. */
#pragma once

#include "cli/cli.h"

/* Returns whether the command should start the local cluster. It never does if another cluster is named or installed.
 * Unless the user has requested the start, this prompts on a terminal, and only if none of the cluster's daemons
 * runs. */
bool first_cluster_is_wanted(struct cli *cli, bool requested);

/* Starts the cluster, and prints how to stop it. Returns a status. */
int first_cluster_start(struct cli *cli);

/* Checks that --capacity can be satisfied. Returns a status. */
int first_cluster_check(struct cli *cli);
