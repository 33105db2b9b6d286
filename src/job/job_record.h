/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes the records of jobs, which the masters keep (wire/messages_jobs.def). Every call waits for the
 * leader. Any thread. */
#pragma once

#include "client/curvine.h"
#include "wire/job.h"

/* A copy of a job's record that owns the memory of its texts. A zeroed struct is empty. */
struct job_record {
    struct rec_job job;
    struct buf body;
};
void job_record_fini(struct job_record *r);

/* Replaces *r by a copy of job, which may borrow from it. Errors: -ENOMEM. */
int job_record_set(struct job_record *r, const struct rec_job *job);

/* Replaces *ret by the stored job. Errors: -ENOENT. */
int job_record_get(struct curvine *cv, uint64_t id, struct job_record *ret);

/* Stores the next version of the job's record. Unless `content` is empty, also stores it as page `page` of the job's
 * spec or notes. Errors: -CV_CONFLICT somebody else has changed the record. */
int job_record_put(struct curvine *cv, struct rec_job *job, uint32_t page, struct text content);

/* Stores a new job, and sets its id. Errors: -CV_TABLE_FULL; -E2BIG the spec is too large; -EPERM. */
int job_record_create(struct curvine *cv, struct rec_job *job, const struct rec_job_spec *spec);

/* Reads a job's spec. *ret borrows from *body. Errors: -ENOENT the spec is gone, or was never stored whole. */
int job_record_spec(struct curvine *cv, const struct rec_job *job, struct buf *body, struct rec_job_spec *ret);

/* Iterate over all jobs by id, and over the notes of one job from number `first` on. A negative result of each()
 * ends the walk. */
int job_record_each(struct curvine *cv, int (*each)(const struct rec_job *job, void *arg), void *arg);
int job_record_notes(struct curvine *cv, const struct rec_job *job, uint32_t first,
                     int (*each)(const struct rec_job_note *note, void *arg), void *arg);
