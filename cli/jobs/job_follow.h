/* SPDX-License-Identifier: Apache-2.0 */
/* Starts a job, changes it, and shows its progress until it ends. */
#pragma once

#include "cli/jobs/job_order.h"
#include "client/rpc/cluster_map.h"
#include "job/job_record.h"

/* The two functions below report failures, and return an exit status. Ctrl-C cancels a job that job_start() waits
 * for. */
int job_start(struct job_order *o, struct curvine *cv, const struct cluster_map *map);
int job_watch(struct cli *cli, struct curvine *cv, struct job_record *record);

/* Applies change() to the stored job, retrying after concurrent changes, and wakes a worker if the job needs one. *ret
 * is the job afterwards, even after an error of change(). */
int job_change(struct curvine *cv, uint64_t id, int (*change)(struct rec_job *job, uint64_t value), uint64_t value,
               struct job_record *ret);

/* Cancels a job, as a callback for job_change(). Errors: -EALREADY if the job has ended in another way. */
int job_cancel(struct rec_job *job, uint64_t unused);
