/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs the drivers of jobs on this worker (job/job_drive.h), each on a thread of its own. A driver hands out a job's
 * tasks. After each heartbeat the worker lists the active jobs, and takes over those that have no driver or a silent
 * one. Owner: the background loop.
 */
#pragma once

#include "worker/job/worker_copies.h"
#include "worker/core/worker_master.h"

struct worker_jobs;

/* name: this worker's address, for people. All arguments are borrowed. Errors: -ENOMEM. */
int worker_jobs_new(struct loop *loop, struct worker_master *master, const struct cluster_options *cluster,
                    const struct worker_options *options, const char *name, struct worker_jobs **ret);

/* Any thread: list the jobs soon. */
void worker_jobs_wake(struct worker_jobs *j);

struct worker_copies *worker_jobs_copies(struct worker_jobs *j);

/* Hand the jobs over to other workers, and wait for the threads. Not on the loop, and while the worker still serves. */
void worker_jobs_stop(struct worker_jobs *j);
struct worker_jobs *worker_jobs_free(struct worker_jobs *j);
