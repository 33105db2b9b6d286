/* SPDX-License-Identifier: Apache-2.0 */
/* The worker's metrics. Their rows are in worker/conf/worker_metrics.def. Each loop has its own block of counters. */
#pragma once

#include "conf/metrics.h"
#include "ufs/ufs.h"

/* The requests that a worker serves: OP(name), with names of messages_data.def. */
#define WORKER_OPS(OP)                                                                                                 \
    OP(block_read)                                                                                                     \
    OP(block_open)                                                                                                     \
    OP(block_open_whole)                                                                                               \
    OP(block_release)                                                                                                  \
    OP(block_fill)                                                                                                     \
    OP(block_write)                                                                                                    \
    OP(block_sync)                                                                                                     \
    OP(block_memory)                                                                                                   \
    OP(block_space)                                                                                                    \
    OP(block_holes)                                                                                                    \
    OP(block_lineage)                                                                                                  \
    OP(block_sums)                                                                                                     \
    OP(block_keep)                                                                                                     \
    OP(block_feed)                                                                                                     \
    OP(blocks_saved)                                                                                                   \
    OP(block_inspect)                                                                                                  \
    OP(store_check)                                                                                                    \
    OP(block_history)                                                                                                  \
    OP(held_inodes)                                                                                                    \
    OP(block_verify)                                                                                                   \
    OP(cache_look)                                                                                                     \
    OP(unpin)                                                                                                          \
    OP(job_wake)                                                                                                       \
    OP(copy_task)                                                                                                      \
    OP(copy_stop)                                                                                                      \
    OP(volume_list)                                                                                                    \
    OP(presence)                                                                                                       \
    OP(block_list)                                                                                                     \
    OP(free)

enum worker_op {
#define OP(name) WORKER_OP_##name,
    WORKER_OPS(OP)
#undef OP
        WORKER_OP_COUNT
};
extern const char *const worker_op_names[WORKER_OP_COUNT], *const worker_verb_names[UFS_VERBS];

/* Returns WORKER_OP_COUNT for any other message type. */
enum worker_op worker_op_of(uint16_t type);

#define METRICS_DEF "worker/conf/worker_metrics.def"
struct worker_metrics {
#include "conf/metric_fields.h"
};
#define METRICS_DEF "worker/conf/worker_metrics.def"
struct worker_gauges {
#include "conf/metric_gauges.h"
};
extern const struct metric_set worker_metric_set;
