/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs the tasks of copy jobs on this worker. A task lives as long as the job's driver (the process that hands out its
 * tasks) polls it, so it outlasts a change of the driver. Each job has a thread that opens its source and destination
 * and watches its tasks. Any thread.
 */
#pragma once

#include "wire/message.h"

struct worker_copies;
struct worker_options;

/* Both arguments are borrowed. Returns NULL if there is no memory. */
struct worker_copies *worker_copies_new(const char *masters, const struct worker_options *options);

/* Refuse new tasks, cancel the others, and wait for them. */
void worker_copies_stop(struct worker_copies *c);
struct worker_copies *worker_copies_free(struct worker_copies *c);

/* respond() runs once, on any thread, maybe inside the call, and must not wait. Errors: -CV_BUSY; -CV_STOPPING;
 * -EINVAL. */
struct copy_requester {
    void (*respond)(void *arg, int error, const struct msg_copy_task_response *a);
    void *arg;
};
void worker_copies_submit(struct worker_copies *c, const struct msg_copy_task *m, struct copy_requester requester);

/* Returns how many of the job's tasks still run. */
uint32_t worker_copies_cancel(struct worker_copies *c, const struct msg_copy_stop *m);
