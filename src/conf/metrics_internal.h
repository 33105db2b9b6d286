/* SPDX-License-Identifier: Apache-2.0 */
/* The interface between metrics.c (counting, summing) and metrics_write.c (output formats). */
#pragma once

#include "conf/metrics.h"

/* An output format. set() writes the beginning or end of a set, and metric() writes one row with its summed values
 * (`at`). */
struct metrics_writer {
    int (*set)(struct buf *out, const struct metric_set *set, bool first, bool end);
    int (*metric)(struct buf *out, const struct metric_set *set, const struct metric *row, const void *at, bool first);
};

/* Sums all sets and writes them. Errors: -ENOMEM. */
int metrics_write_all(struct metrics *m, const struct metrics_writer *w, struct buf *out);
