/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Latencies of one operation, as plain numbers that can be added, subtracted and sent. The buckets are those of
 * conf/metrics.h. In a row they are two cells: spent, and times (pairs of varints: bucket, count).
 */
#pragma once

#include "conf/metrics.h"
#include "report/rows.h"

struct times {
    uint64_t count, spent_ns;
    uint64_t buckets[HISTOGRAM_BUCKETS];
};

void times_read(struct times *t, const struct histogram *h);
void times_add(struct times *t, const struct times *more);
void times_subtract(struct times *t, const struct times *earlier);

void times_pack(const struct times *t, struct rows *w);
void times_add_packed(struct times *t, struct row row);

/* Returns the quantile, interpolated within its bucket, or 0 if nothing was counted. */
uint64_t times_quantile(const struct times *t, uint32_t thousandths);

/* Adds the cells mean, p50, p99 and max, unless nothing was counted. */
void times_describe(const struct times *t, struct rows *w);
