/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Opens the client session through which a worker runs jobs in its own cluster. A worker holds a session only while it
 * has work.
 */
#pragma once

#include "base/text.h"
#include "conf/common_options.h"

#include "client/curvine.h"

/* Open a session, and make the calling thread an administrator: it reads and stores the jobs of all users. */
int job_session_open(const char *masters, struct curvine **ret);

/* Give the session the deadline of jobs. If a key has made the job, replace *cv by a session with that key's rights.
 * After an error *cv stays.
 * Errors: -CV_KEY_REVOKED; -CV_KEY_EXPIRED; those of curvine_open(). */
struct rec_job;
struct worker_options;
int job_session_take_job(const char *masters, const struct worker_options *options, const struct rec_job *job,
                         struct curvine **cv);

/* Append the argument `masters` of these functions to *ret, with its final zero. Errors: -ENOMEM. */
int job_session_masters(const struct cluster_options *cluster, struct buf *ret);
