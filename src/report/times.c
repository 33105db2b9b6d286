/* SPDX-License-Identifier: Apache-2.0 */
/* Latency histograms for reports: their encoding and their quantiles (times.h). */
#include "report/times.h"

void times_read(struct times *t, const struct histogram *h)
{
    t->count = 0;
    t->spent_ns = counter_get(&h->sum);
    for (uint32_t i = 0; i < HISTOGRAM_BUCKETS; i++) {
        t->buckets[i] = counter_get(&h->buckets[i]);
        t->count += t->buckets[i];
    }
}

void times_add(struct times *t, const struct times *more)
{
    t->count += more->count;
    t->spent_ns += more->spent_ns;
    for (uint32_t i = 0; more->count && i < HISTOGRAM_BUCKETS; i++)
        t->buckets[i] += more->buckets[i];
}

void times_subtract(struct times *t, const struct times *earlier)
{
    t->count -= earlier->count;
    t->spent_ns -= earlier->spent_ns;
    for (uint32_t i = 0; i < HISTOGRAM_BUCKETS; i++)
        t->buckets[i] -= earlier->buckets[i];
}

void times_pack(const struct times *t, struct rows *w)
{
    uint8_t packed[HISTOGRAM_BUCKETS * 2 * VARINT_BYTES_MAX], *p = packed;
    for (uint32_t i = 0; i < HISTOGRAM_BUCKETS; i++)
        if (t->buckets[i])
            p = varint_put(varint_put(p, i), t->buckets[i]);
    rows_number(w, F_spent, t->spent_ns);
    rows_text(w, F_times, (struct text){(const char *)packed, (uint32_t)(p - packed)});
}

void times_add_packed(struct times *t, struct row row)
{
    struct text packed = row_text(row, F_times);
    uint64_t bucket, count, all = 0;
    t->spent_ns += row_number(row, F_spent);
    while (varint_take(&packed, &bucket) && varint_take(&packed, &count) && bucket < HISTOGRAM_BUCKETS) {
        t->buckets[bucket] += count;
        all += count;
    }
    t->count += all;
}

uint64_t times_quantile(const struct times *t, uint32_t thousandths)
{
    double wanted = (double)t->count * thousandths / THOUSANDTHS, seen = 0;
    for (uint32_t i = 0; i < HISTOGRAM_BUCKETS; i++) {
        double here = (double)t->buckets[i];
        if (t->buckets[i] && seen + here >= wanted) {
            uint64_t low = i ? histogram_bound(i - 1) : 0;
            return low + (uint64_t)((double)(histogram_bound(i) - low) * (wanted - seen) / here);
        }
        seen += here;
    }
    return 0;
}

void times_describe(const struct times *t, struct rows *w)
{
    if (!t->count)
        return;
    rows_number(w, F_mean, t->spent_ns / t->count);
    rows_number(w, F_p50, times_quantile(t, 500));
    rows_number(w, F_p99, times_quantile(t, 990));
    rows_number(w, F_max, times_quantile(t, THOUSANDTHS));
}
