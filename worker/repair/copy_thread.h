/* SPDX-License-Identifier: Apache-2.0 */
/* A thread of the worker that works in plain sequence: it asks the leader and waits for the response, rests, and keeps to a rate. */
#pragma once

#include "base/thread.h"
#include "worker/core/worker_master.h"

struct copy_thread {
    struct loop *loop; /* the background loop */
    struct worker_master *master;
    struct thread base; /* join it after worker_master_stop(), while the background loop still runs */
};

/* So many bytes were moved since began_ns. Rest until that is no more than *rate a second, which may change meanwhile; 0: no limit. */
void copy_thread_pace(struct copy_thread *t, uint64_t began_ns, uint64_t bytes, uint64_t (*rate)(void *arg), void *arg);
/* The response's body replaces *answer, which may be NULL. Errors: the message's; -CV_DEADLINE; -CV_STOPPING. */
int copy_thread_call(struct copy_thread *t, uint16_t type, const void *message, struct buf *response);
