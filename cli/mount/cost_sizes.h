/* SPDX-License-Identifier: Apache-2.0 */
/* cv cost --sizes: the hit ratio against the size of the cache. Each worker has its curve, and this adds them up. */
#pragma once

#include "cli/rpc/connect.h"

/* Returns the exit status. */
int cost_sizes_show(struct cli *cli, struct curvine *cv);
