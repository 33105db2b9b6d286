/* SPDX-License-Identifier: Apache-2.0 */
/* Expands the metrics table METRICS_DEF into the fields of the struct in which one thread counts (see conf/metrics.h).
 * It has no include guard, because each set of metrics includes it. */
#define COUNTER(name, help)                         struct counter name;
#define COUNTERS(name, label, count, names, help)   struct counter name[count];
#define HISTOGRAM(name, help)                       struct histogram name;
#define HISTOGRAMS(name, label, count, names, help) struct histogram name[count];
#define TOTAL(name, help)
#define GAUGE(name, help)
#define GAUGES(name, label, help)
#include METRICS_DEF
#include "conf/metric_undef.h"
