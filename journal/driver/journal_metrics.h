/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Declares the metrics that cv-journal exports. Their rows are in journal/driver/journal_metrics.def. The loop and the
 * log writer each have a block of counters.
 */
#pragma once

#include "conf/metrics.h"

#define METRICS_DEF "journal/driver/journal_metrics.def"
struct journal_metrics {
#include "conf/metric_fields.h"
};
#define METRICS_DEF "journal/driver/journal_metrics.def"
struct journal_gauges {
#include "conf/metric_gauges.h"
};
extern const struct metric_set journal_metric_set;
