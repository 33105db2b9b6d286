/* SPDX-License-Identifier: Apache-2.0 */
/* Declares the metrics that a master exports, and the operations that label them. master/core/master_metrics.def has
 * the rows, and conf/metrics.h the mechanism. */
#pragma once

#include "conf/metrics.h"
#include "meta/meta.h"
#include "meta/meta_branches.h"

/* LOCAL(name): a request that the daemon handles itself, outside the core. */
// clang-format off
#define MASTER_LOCAL_OPS_(LOCAL)                                                                                           \
    LOCAL(leader) LOCAL(session_renew) LOCAL(cluster_status) LOCAL(workers)                                                    \
    LOCAL(repair_take) LOCAL(repair_status)                                                                                \
    LOCAL(usage_report) LOCAL(costs)                                                                                       \
    LOCAL(worker_register) LOCAL(worker_heartbeat) LOCAL(worker_attachments)                                                 \
    LOCAL(sessions_check) LOCAL(origin_changed) LOCAL(raft_admin)
// clang-format on

/* The operations that metrics count: the core's, then the daemon's. */
enum master_op {
#define OP(name, class, once) MASTER_OP_##name,
    META_OPS_(OP)
#undef OP
#define LOCAL(name) MASTER_OP_##name,
        MASTER_LOCAL_OPS_(LOCAL)
#undef LOCAL
            MASTER_OP_other,
    MASTER_OP_COUNT
};
/* Each operation's label, which is its message's name. Set before main(). */
extern const char *master_op_names[MASTER_OP_COUNT];

extern const char *const master_branch_names[BRANCH_COUNT];

/* Returns the operation under which metrics count a message type. */
enum master_op master_op_of(uint16_t type);

#define METRICS_DEF "master/core/master_metrics.def"
struct master_metrics {
#include "conf/metric_fields.h"
};
#define METRICS_DEF "master/core/master_metrics.def"
struct master_gauges {
#include "conf/metric_gauges.h"
};
extern const struct metric_set master_metric_set;
