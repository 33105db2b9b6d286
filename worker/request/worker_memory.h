/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Memory shared with a client of this host (MSG block_memory). The client puts the data of its writes there, which
 * saves two copies through the socket. The memory is the worker's and sealed in its size, so no client can take a page
 * away from a thread that reads it. Reference-counted; any thread.
 */
#pragma once

#include <stdint.h>

#include "base/cleanup.h"

#define WORKER_MEMORY_MIN (1u << 20)  /* the least shared memory of one connection, in bytes */
#define WORKER_MEMORY_MAX (64u << 20) /* the most shared memory of one connection */

struct worker_memory {
    _Atomic uint32_t refs;
    uint32_t bytes;
    const uint8_t *p;
};

/* The caller owns *ret_fd, and sends it to the client. Errors: -EINVAL a bad size; -CV_BUSY all connections together
 * have reached their limit. */
int worker_memory_new(uint32_t bytes, struct worker_memory **ret, int *ret_fd);
struct worker_memory *worker_memory_ref(struct worker_memory *m);
struct worker_memory *worker_memory_unref(struct worker_memory *m); /* NULL is fine, and returned */
