/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The map of workers has 64 parts, each with a digest (MSG workers). A client sends the digests of the map that it has, and gets only
 * the parts that differ. So a failover, or one worker that goes down, does not send a thousand workers to each client again.
 */
#pragma once

#include "base/hash.h"

#define WORKER_MAP_PARTS        64
#define WORKER_MAP_DIGEST_BYTES (WORKER_MAP_PARTS * 8)

static inline unsigned worker_map_part(uint64_t worker)
{
    return (unsigned)(hash_u64(worker) % WORKER_MAP_PARTS);
}
