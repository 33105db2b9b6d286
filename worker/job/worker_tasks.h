/* SPDX-License-Identifier: Apache-2.0 */
/* Handles the requests of wire/messages_jobs.def on a worker's network loops. */
#pragma once

#include "worker/request/worker_request.h"

void worker_job_wake_begin(struct worker_request *q);
void worker_cache_look_begin(struct worker_request *q);
void worker_verify_begin(struct worker_request *q);
void worker_copy_task_begin(struct worker_request *q);
void worker_copy_stop_begin(struct worker_request *q);
