/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The worker's part of write-back. For each attachment that writes back it polls the leader for steps and carries them out. It decides
 * nothing and stores nothing. Owner: the background loop. Each line calls those below it:
 *
 *      worker_writeback.c   polls for tasks
 *      writeback_task.c     the requests of one task to the store
 *      writeback_sweep.c    aborts the uploads that it leaves open
 *      writeback_lease.c    its lease, its reads, its report
 *      writeback_pace.c     the bandwidth limit
 *      writeback_reader.c   reads a file of the cluster
 */
#pragma once

#include "worker/core/worker_attachments.h"

struct worker_writeback;

struct worker_writeback_options {
    struct loop *loop;
    struct worker_core *core;
    struct worker_master *master;
    struct worker_attachments *attachments;
    const struct cluster_options *cluster;
};

/* Errors: -ENOMEM. */
int worker_writeback_new(const struct worker_writeback_options *o, struct worker_writeback **ret);

/*
 * Do not call these on the loop. The first cancels the tasks and gives them a moment to report. After
 * worker_master_stop(), the second waits for the rest.
 */
void worker_writeback_stop(struct worker_writeback *m);
void worker_writeback_end(struct worker_writeback *m);
struct worker_writeback *worker_writeback_free(struct worker_writeback *m);
