/* SPDX-License-Identifier: Apache-2.0 */
/* Starting a job, changing it, and showing it until it ends. */
#pragma once

#include "cli/jobs/job_order.h"
#include "client/rpc/cluster_map.h"
#include "job/job_record.h"

/* These two report, and return the status to exit with. Ctrl-C cancels a job that job_start() waits for. */
int job_start(struct job_order *o, struct curvine *cv, const struct cluster_map *map);
int job_watch(struct cli *cli, struct curvine *cv, struct job_record *record);

/* Change the stored job until no other change comes between, and wake a worker if it needs one. *ret is the job afterwards, also
 * after an error of change(). */
int job_change(struct curvine *cv, uint64_t id, int (*change)(struct rec_job *job, uint64_t value), uint64_t value,
               struct job_record *ret);

/* A change. Errors: -EALREADY it has ended otherwise. */
int job_cancel(struct rec_job *job, uint64_t unused);
