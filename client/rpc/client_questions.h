/* SPDX-License-Identifier: Apache-2.0 */
/* Lets cv and jobs query several workers in parallel. Unlike separate calls of client_query_worker(), the queries
 * share one wake-up of the thread, and their packets. */
#pragma once

#include "client/rpc/client_query.h"

struct client_question {
    uint64_t worker;
    const void *record;
    struct buf response; /* the body of the worker's response; the caller frees it */
    int result;
};

/* Waits until each query has its result. Not for block_read. Errors: -ENOMEM none was sent. */
int client_query_workers(struct curvine *cv, uint16_t type, struct client_question *questions, unsigned count,
                         uint32_t timeout_ms);
