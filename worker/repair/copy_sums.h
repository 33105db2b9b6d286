/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Handles the requests block_sums and block_lineage. With them a block repair (copy_block.h) reads a replica's
 * checksums, and records which earlier versions had the same content.
 */
#pragma once

#include "worker/volume/worker_volumes.h"

struct worker_request;

void worker_sums_begin(struct worker_request *q);
void worker_lineage_begin(struct worker_request *q);

/* Returns whether this worker, as the target of a repair, has no replica of the block that block_sums would report.
 * BLOCKING. */
bool copy_target_is_empty(struct worker_volumes *v, const struct rec_block *b);
