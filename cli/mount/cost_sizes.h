/* SPDX-License-Identifier: Apache-2.0 */
/* cv cost --sizes estimates the hit ratio for other cache sizes, from the sum of all workers' miss ratio curves. */
#pragma once

#include "cli/rpc/connect.h"

/* Prints the hit ratio for each cache size. Returns the exit status. */
int cost_sizes_show(struct cli *cli, struct curvine *cv);
