/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the snapshots (frames) that cv top shows of a running cluster, from the leader's figures and the health. The
 * health comes from running `cv health`, so both commands always agree. That command runs when the leader's figures
 * show a change of state, and every half minute. */
#pragma once

#include <poll.h>

#include "cli/top/top_child.h"
#include "cli/top/top_feed.h"

#define TOP_LIVE_FDS 2

struct top_live {
    const struct cluster_options *cluster;
    struct top_feed *feed;
    struct top_news news;
    struct rows frame;
    uint64_t frame_ms;  /* the time of the frame: since 1970, but monotonic */
    uint64_t origin_ms; /* the wall time at which clock_ms() was 0; adding clock_ms() gives frame_ms */

    struct top_child check;
    uint64_t checked_ms, checked_states;
    bool checked;       /* the health has been checked at least once */
    bool recheck;       /* an action may have changed the health */
    const char *health; /* "OK", "DEGRADED", "DOWN"; "": unknown */
    struct rows problems;

    uint64_t leadership, earlier_ms;
    struct rows earlier; /* events of earlier leaders, with their ages at earlier_ms */
    struct rows earlier_trend;
};

/* Starts to poll the cluster. l must be zeroed, and must be stopped even after an error. Errors: those of
 * top_feed_start(). */
int top_live_start(struct top_live *l, const struct cli *cli, const struct cluster_options *cluster,
                   uint32_t interval_ms);
void top_live_stop(struct top_live *l);

void top_live_fds(const struct top_live *l, struct pollfd fds[TOP_LIVE_FDS]);
/* Handles the news of the feed and of the health check, after poll(). Returns true when there is a new frame. */
bool top_live_step(struct top_live *l);

/* Appends the leader's last rows in the form for when it is silent: their ages are increased by silence_ms, and their
 * load figures are left out. */
void top_rows_aged(struct text rows, uint64_t silence_ms, struct rows *w);
