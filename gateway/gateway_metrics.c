/* SPDX-License-Identifier: Apache-2.0 */
/* The tables of the gateway's metrics, and the names of their labels (gateway_metrics.h). */
#include "gateway/gateway_metrics.h"

const char *const gateway_op_names[GATEWAY_OPS] = {
    [GATEWAY_OTHER] = "other",       [GATEWAY_GET] = "get",         [GATEWAY_HEAD] = "head", [GATEWAY_PUT] = "put",
    [GATEWAY_COPY] = "copy",         [GATEWAY_DELETE] = "delete",   [GATEWAY_LIST] = "list", [GATEWAY_PART] = "part",
    [GATEWAY_COMPLETE] = "complete", [GATEWAY_WEBHDFS] = "webhdfs", [GATEWAY_HUB] = "hub",
};

const char *const gateway_status_names[GATEWAY_STATUSES] = {"cut", "2xx", "3xx", "4xx", "5xx"};

#define METRICS_DEF    "gateway/gateway_metrics.def"
#define METRICS_STRUCT struct gateway_metrics
#define GAUGES_STRUCT  struct gateway_gauges
static const struct metric rows[] = {
#include "conf/metric_rows.h"
};

const struct metric_set gateway_metric_set = {
    METRIC_SET("gateway", struct gateway_metrics, struct gateway_gauges, rows),
};
