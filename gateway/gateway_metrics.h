/* SPDX-License-Identifier: Apache-2.0 */
/* The metrics of a gateway. The rows are in gateway/gateway_metrics.def. All threads share one block. */
#pragma once

#include "conf/metrics.h"

enum gateway_op {
    GATEWAY_OTHER,
    GATEWAY_GET,
    GATEWAY_HEAD,
    GATEWAY_PUT,
    GATEWAY_COPY,
    GATEWAY_DELETE,
    GATEWAY_LIST,
    GATEWAY_PART,
    GATEWAY_COMPLETE,
    GATEWAY_WEBHDFS,
    GATEWAY_HUB,
    GATEWAY_OPS
};
extern const char *const gateway_op_names[GATEWAY_OPS];

#define GATEWAY_STATUSES 5 /* the classes of responses: "cut" (broken off), then 2xx to 5xx */
extern const char *const gateway_status_names[GATEWAY_STATUSES];

#define METRICS_DEF "gateway/gateway_metrics.def"
struct gateway_metrics {
#include "conf/metric_fields.h"
};
#define METRICS_DEF "gateway/gateway_metrics.def"
struct gateway_gauges {
#include "conf/metric_gauges.h"
};
extern const struct metric_set gateway_metric_set;
