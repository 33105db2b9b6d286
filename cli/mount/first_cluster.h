/* SPDX-License-Identifier: Apache-2.0 */
/* cv mount on a host without a cluster: it starts a local one, so that a first user needs no other command. */
#pragma once

#include "cli/cli.h"

/* Shall the command bring up the local cluster? Only if no other cluster is named or installed. Unless the user has asked for it, this
 * asks on a terminal, and only if no daemon of it runs. */
bool first_cluster_is_wanted(struct cli *cli, bool requested);

/* Bring it up, and say how to stop it. Returns a status. */
int first_cluster_start(struct cli *cli);

/* Can --capacity hold? Returns a status. */
int first_cluster_check(struct cli *cli);
