/* SPDX-License-Identifier: Apache-2.0 */
/* cv cost --sizes: the hit ratio as a function of the cache size, summed over the curves of all workers. */
#pragma once

#include "cli/rpc/connect.h"

/* Prints the hit ratio for each cache size. Returns the exit status. */
int cost_sizes_show(struct cli *cli, struct curvine *cv);
