/* SPDX-License-Identifier: Apache-2.0 */
/* Several calls of client_query_worker() at once. They share the thread's wake-up, and their packets. */
#pragma once

#include "client/rpc/client_query.h"

struct client_question {
    uint64_t worker;
    const void *record;
    struct buf response; /* the caller frees it */
    int result;
};

/* Waits until each query has its result. Not for block_read. Errors: -ENOMEM none was sent. */
int client_query_workers(struct curvine *cv, uint16_t type, struct client_question *questions, unsigned count,
                         uint32_t timeout_ms);
