/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The leader finds the written blocks that need repair and hands them to workers (docs/operating/disks.md). It keeps no
 * index by worker, and stores nothing: a new leader scans again.
 *
 *      a changed row that needs repair ------------------------+--> repair_queue.h --> repair_take
 *      a scan of all extent rows, when workers or options change +
 *
 * One thread scans, a page at a time. The functions are for any thread.
 */
#pragma once

#include "master/core/master_core.h"
#include "master/core/master_metrics.h"

struct master_repair;
struct master_workers;
struct master_lost;

/* Starts the repair thread, and configures the namespace with the number and placement of replicas. All arguments are
 * borrowed. Errors: -ENOMEM; those of thread_start(). */
int master_repair_start(struct master_core *core, const struct master_options *options, struct master_workers *workers,
                        struct master_lost *lost, struct master_repair **ret);
/* Stops the repair thread. Call it before the applier stops. It accepts NULL, and may be repeated. */
void master_repair_stop(struct master_repair *r);
struct master_repair *master_repair_free(struct master_repair *r);

/* Returns the number of replicas of a new block, unless its attachment overrides that. */
uint32_t master_repair_copies(struct master_repair *r);

/* Fills in the repair's fields in the response to a heartbeat. */
void master_repair_heartbeat(struct master_repair *r, uint64_t worker, struct msg_worker_heartbeat_response *a);
/* Serve MSG repair_take and MSG repair_status. The responses borrow from texts. Errors: -ENOMEM. */
int master_repair_take(struct master_repair *r, const struct msg_repair_take *m, struct msg_repair_take_response *ret,
                       struct buf *texts);
int master_repair_status(struct master_repair *r, struct text inodes, struct msg_repair_status_response *ret,
                         struct buf *texts);

/* Appends the repair's problems as nodes of the role "problem" (MSG cluster_status). Returns how many. */
uint32_t master_repair_problems(struct master_repair *r, struct buf *list);
void master_repair_gauges(struct master_repair *r, struct master_gauges *g);
