/* SPDX-License-Identifier: Apache-2.0 */
/* Undefines the row macros after an expansion of a metrics table (METRICS_DEF), so that the next expansion can define
 * them differently. */
#undef COUNTER
#undef COUNTERS
#undef HISTOGRAM
#undef HISTOGRAMS
#undef TOTAL
#undef GAUGE
#undef GAUGES
#undef METRICS_DEF
