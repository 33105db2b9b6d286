/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Links a cancellation to its request. A cancellation travels to the control loop, and its request may end meanwhile.
 * The program may then free or reuse the request. So a running request points at its cancellation, and detaches it
 * before done() runs.
 */
#pragma once

#include "client/core/client_internal.h"

struct client_cancellation {
    struct curvine *cv;
    struct curvine_request *request; /* NULL: the request has ended. Guarded by client_content.endings */
    struct loop_job job;
};

/* The state of a request. Any other value is the address of a cancellation. The library's own requests stay idle. */
enum { REQUEST_IDLE, REQUEST_RUNNING };

static inline _Atomic uintptr_t *client_request_state(struct curvine_request *q)
{
    return (_Atomic uintptr_t *)(void *)&q->reserved[CLIENT_RESERVED / sizeof(uint64_t)];
}

/* Points at a flag that is true while the request's done() is the library's wait for the bucket (client_save.c), and
 * not the program's callback. */
static inline bool *client_request_goes_on(struct curvine_request *q)
{
    return (bool *)&q->reserved[CLIENT_RESERVED / sizeof(uint64_t) + 1];
}

/* Marks a request as running. A second call changes nothing. */
static inline void client_request_begin(struct curvine_request *q)
{
    if (*client_request_state(q) == REQUEST_IDLE)
        atomic_store_explicit(client_request_state(q), REQUEST_RUNNING, memory_order_release);
}

/* Ends a request and runs its done(), so q may be gone afterwards. */
static inline void client_request_end(struct curvine_request *q)
{
    if (!*client_request_goes_on(q)) {
        const uintptr_t state = atomic_exchange(client_request_state(q), REQUEST_IDLE);
        if (state > REQUEST_RUNNING)
            ((struct client_cancellation *)state)->request = NULL;
    }
    q->done(q);
}
