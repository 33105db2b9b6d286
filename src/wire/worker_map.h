/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lets clients update their map of workers incrementally. The map has 64 parts, each with a digest (MSG workers). A
 * client sends the digests of the map that it has, and gets only the parts that differ. So a failover, or one worker
 * that goes down, does not send a thousand workers to each client again.
 */
#pragma once

#include "base/hash.h"

#define WORKER_MAP_PARTS        64
#define WORKER_MAP_DIGEST_BYTES (WORKER_MAP_PARTS * 8)

/* The values of worker.avoid. Readers try such a worker after the others. */
enum worker_avoid {
    WORKER_AVOID_LEAVING = 1, /* the worker is in maintenance, or drains */
    WORKER_AVOID_SICK = 2,    /* the worker is slow or fails: other workers do not copy from its cache either */
};

static inline unsigned worker_map_part(uint64_t worker)
{
    return (unsigned)(hash_u64(worker) % WORKER_MAP_PARTS);
}
