/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Declares the counters of RPC connections, servers and clients, from the rows of rpc/rpc_metrics.def (conf/metrics.h).
 * Each loop thread has one struct rpc_metrics, and passes it in rpc_conn_limits.metrics. Without one nothing is
 * counted.
 */
#pragma once

#include "conf/metrics.h"

#define METRICS_DEF "rpc/rpc_metrics.def"
struct rpc_metrics {
#include "conf/metric_fields.h"
};
extern const struct metric_set rpc_metric_set;

#define RPC_COUNT(metrics, field, n)                                                                                   \
    do {                                                                                                               \
        struct rpc_metrics *rpc_count_ = (metrics);                                                                    \
        if (rpc_count_)                                                                                                \
            counter_add(&rpc_count_->field, (n));                                                                      \
    } while (0)
