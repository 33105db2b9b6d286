/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The leader watches what can end or fill up, and keeps the schedule of backups. One thread does that, so a status or a scrape only
 * copies its last findings. What must outlast a leader is in records (wire/operate.h). The functions are for any thread.
 */
#pragma once

#include "master/apply/master_applier.h"
#include "master/core/master_metrics.h"

struct master_watch;

/* All borrowed. */
struct master_watch_options {
    struct master_core *core;
    const struct master_options *options;
    struct master_workers *workers;
    struct master_process_list *process_list;
    const char *socket; /* of this master */
};

/* Before the apply thread starts. loop: as for master_records_init(). Errors: -ENOMEM; of thread_start(). */
int master_watch_start(const struct master_watch_options *o, struct master_applier *applier, struct loop *loop,
                       struct master_watch **ret);
/* Before the apply thread stops. NULL is fine, and so is a second call. */
void master_watch_stop(struct master_watch *w);
struct master_watch *master_watch_free(struct master_watch *w);

/* Append nodes (MSG cluster_status) of the roles "problem" and "gateway", and of these three. Returns how many.
 *      "maintenance"   `node` is in maintenance until started_ns
 *      "backup"        there is a schedule; the last good backup began at started_ns, or 0
 *      "drill"         the same for the last drill that succeeded */
uint32_t master_watch_nodes(struct master_watch *w, struct buf *list);
void master_watch_gauges(struct master_watch *w, struct master_gauges *g);
uint64_t master_watch_down_blocks(struct master_watch *w);

/* Count a client's report (report/reporter.h) for the subtree of its key. It takes no lock of the namespace. */
void master_watch_traffic(struct master_watch *w, uint64_t subtree, struct text report);
