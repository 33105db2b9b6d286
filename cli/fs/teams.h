/* SPDX-License-Identifier: Apache-2.0 */
/* cv fs du --teams shows the space and the traffic of each team. A team is a directory to which an access key is
 * restricted. */
#pragma once

#include "cli/rpc/connect.h"

struct team_space {
    uint64_t files, bytes, cached;
};

/* Prints the usage of each team. The callback add_up() sums the tree at "/path". Returns an exit status. */
int teams_show(struct cli *cli, struct curvine *cv, int (*add_up)(void *arg, const char *path, struct team_space *ret),
               void *arg);
