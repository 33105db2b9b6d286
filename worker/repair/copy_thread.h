/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Blocking helpers for the worker's repair, audit and scrub threads: call the leader and wait for the response, and
 * keep to a rate limit.
 */
#pragma once

#include "base/thread.h"
#include "worker/core/worker_master.h"

struct copy_thread {
    struct loop *loop; /* the background loop */
    struct worker_master *master;
    struct thread base; /* join this thread after worker_master_stop(), while the background loop still runs */
};

/* `bytes` were moved since began_ns. Sleep until that is at most rate() bytes a second. The rate may change meanwhile;
 * 0: no limit. */
void copy_thread_pace(struct copy_thread *t, uint64_t began_ns, uint64_t bytes, uint64_t (*rate)(void *arg), void *arg);
/* Call the leader and wait. The response's body replaces *response, which may be NULL. Errors: the message's;
 * -CV_DEADLINE; -CV_STOPPING. */
int copy_thread_call(struct copy_thread *t, uint16_t type, const void *message, struct buf *response);
