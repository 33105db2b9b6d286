/* SPDX-License-Identifier: Apache-2.0 */
/* Expands METRICS_DEF into the fields of a set's gauges (see conf/metrics.h). It has no include guard, because each set
 * includes it. */
#define COUNTER(name, help)
#define COUNTERS(name, label, count, names, help)
#define HISTOGRAM(name, help)
#define HISTOGRAMS(name, label, count, names, help)
#define TOTAL(name, help)         int64_t name;
#define GAUGE(name, help)         int64_t name;
#define GAUGES(name, label, help) struct gauge_family name;
#include METRICS_DEF
#include "conf/metric_undef.h"
