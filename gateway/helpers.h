/* SPDX-License-Identifier: Apache-2.0 */
/* The helper threads run work that waits for the cluster. They never wait for a client. A thread is started when none
 * is idle, so a slow bucket delays only the requests for that bucket. Idle threads exit. Helpers call the cluster as
 * root, and the key of the handle determines which rights that gives. Any thread may call these functions. */
#pragma once

#include "base/thread_pool.h"

struct helpers;

struct helper_job {
    struct thread_task task;
    struct helpers *helpers;
    void (*run)(struct helper_job *job); /* runs on a helper thread, and may free the job */
};

struct helpers *helpers_new(void);
/* Waits for all jobs, and frees the pool. */
void helpers_free(struct helpers *h);

/* Queues a job for a helper thread. Jobs start in the order in which they are posted. */
void helpers_post(struct helpers *h, struct helper_job *job, void (*run)(struct helper_job *job));
/* Cancels the current and all future libcurvine calls of the helpers. */
void helpers_give_up(struct helpers *h);
