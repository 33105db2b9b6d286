/* SPDX-License-Identifier: Apache-2.0 */
/* The options of cv-worker: section "worker" of curvine.yaml. Their rows are in worker/conf/worker_options.def. */
#pragma once

#include "conf/options.h"
#include "rpc/rdma.h"
#include "worker/block/block_store.h"

#define OPTIONS_DEF "worker/conf/worker_options.def"
struct worker_options {
#include "conf/option_fields.h"
};
extern const struct option_section worker_section;
