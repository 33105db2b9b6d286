/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Uploads, copies and deletes objects for write-back, in a worker. For each attachment that writes back, the worker
 * polls the leader for tasks and carries them out. It decides nothing and stores nothing. Owner: the background loop.
 * Each file calls only those on the lines below it:
 *
 *      worker_writeback.c      polls for tasks
 *      writeback_task.c        the requests of one task to the store
 *      writeback_segments.c    uploads and deletes the segments of a file that has outgrown the cache
 *      writeback_sweep.c       aborts the uploads that a task leaves open
 *      writeback_lease.c       a task's lease, its reads, its report
 *      writeback_condition.c   decides whether the store itself must enforce a write's condition
 *      writeback_cow.c         keeps a copy-on-write snapshot of a file that changes during its upload
 *      writeback_pace.c        the bandwidth limit
 *      writeback_reader.c      reads a file of the cluster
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

/* Creates the worker's part of write-back. Errors: -ENOMEM. */
int worker_writeback_new(const struct worker_writeback_options *o, struct worker_writeback **ret);

/*
 * worker_writeback_stop() cancels the tasks, and gives them a moment to report. Call worker_writeback_end() after
 * worker_master_stop(): it waits for the remaining tasks. Call neither on the loop's thread.
 */
void worker_writeback_stop(struct worker_writeback *m);
void worker_writeback_end(struct worker_writeback *m);
struct worker_writeback *worker_writeback_free(struct worker_writeback *m);
