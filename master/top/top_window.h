/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Aggregates for cv top the latencies by operation and the busiest inodes of the whole cluster, over the last
 * TOP_WINDOW ticks. New reports are added to an extra slot, which joins the window at the next tick.
 */
#pragma once

#include "report/heat.h"

#define TOP_WINDOW     5
#define TOP_SLOTS      (TOP_WINDOW + 1)
#define TOP_OP_BUCKETS 128

struct top_window {
    uint32_t filling; /* the slot that reports are added to */
    uint64_t began_ns[TOP_SLOTS];
    struct top_op *ops[TOP_OP_BUCKETS];
    uint32_t op_count;
    struct heat *heat; /* the busiest inodes: bound(top_hot) for each slot, and as many for their sum; NULL: none yet */
};

void top_window_init(struct top_window *win, uint64_t now_ns);
void top_window_fini(struct top_window *win);

/* Add one row of a report to the window: an operation's latencies, or an inode's load. */
void top_window_op(struct top_window *win, struct row row);
void top_window_heat(struct top_window *win, struct row row);

void top_window_tick(struct top_window *win, uint64_t now_ns);

uint64_t top_window_span_ns(const struct top_window *win);
uint64_t top_window_age_ms(const struct top_window *win, uint64_t now_ns);
void top_window_write_ops(const struct top_window *win, uint64_t now_ns, struct rows *w);

/* Lists the hot inodes, the busiest first, and returns their number. The list is valid until the next call. */
uint32_t top_window_hot(struct top_window *win, const struct heat **ret);
