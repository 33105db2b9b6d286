/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs the leader's periodic health checks for things that can expire or fill up, and its scheduled backups. One thread
 * runs them, so a status or a scrape only copies the last findings. State that must outlast a leader is in records
 * (wire/operate.h). Any thread may call the functions.
 */
#pragma once

#include "master/apply/master_applier.h"
#include "master/core/master_metrics.h"

struct master_watch;

/* All pointers in this struct are borrowed. */
struct master_watch_options {
    struct master_core *core;
    const struct master_options *options;
    struct master_workers *workers;
    struct master_process_list *process_list;
    const char *socket; /* the path of this master's unix socket */
};

/* Starts the thread of the periodic checks. Call it before the applier starts. loop is as for master_records_init().
 * Errors: -ENOMEM; those of thread_start(). */
int master_watch_start(const struct master_watch_options *o, struct master_applier *applier, struct loop *loop,
                       struct master_watch **ret);
/* Stops the thread of the periodic checks. Call it before the applier stops. It accepts NULL, and may be repeated. */
void master_watch_stop(struct master_watch *w);
struct master_watch *master_watch_free(struct master_watch *w);

/* Appends the findings as nodes of MSG cluster_status, and returns how many. Their role is "problem", "gateway", or:
 *      "maintenance"   `node` is in maintenance until started_ns
 *      "backup"        there is a schedule; the last good backup began at started_ns, or 0
 *      "drill"         the same for the last successful test restore (cv restore --drill) */
uint32_t master_watch_nodes(struct master_watch *w, struct buf *list);
void master_watch_gauges(struct master_watch *w, struct master_gauges *g);
uint64_t master_watch_down_blocks(struct master_watch *w);

/* Counts a client's report (report/reporter.h) for the subtree of its key. It takes no lock of the namespace. */
void master_watch_traffic(struct master_watch *w, uint64_t subtree, struct text report);
