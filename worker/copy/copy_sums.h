/* SPDX-License-Identifier: Apache-2.0 */
/* The request block_sums: what a copy needs to know of a replica (copy_block.h). */
#pragma once

struct worker_request;

void worker_sums_begin(struct worker_request *q);
