/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs the repairs and drains that the leader gives this worker, a batch at a time, within worker.repair_rate:
 *
 *      repair_take --> copy_begin --> copy_block.h for each, several at once --> copy_end --> rest
 *
 * It has a thread of its own, and a session for reaching other workers while there is work.
 */
#pragma once

#include "worker/repair/copy_thread.h"

struct worker_repair;

/* All arguments are borrowed. Errors: -ENOMEM. */
int worker_repair_new(struct loop *background, struct worker_master *master, struct worker_core *core,
                      const struct cluster_options *cluster, struct worker_repair **ret);
int worker_repair_start(struct worker_repair *r);
/* Returns the thread, which the caller wakes, stops and joins. */
struct copy_thread *worker_repair_thread(struct worker_repair *r);
struct worker_repair *worker_repair_free(struct worker_repair *r);
