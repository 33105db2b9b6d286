/* SPDX-License-Identifier: Apache-2.0 */
/* A rate limit, as a leaky bucket. The owner adds the bytes that it moves, and gets the time to wait before it moves
 * more. The limit is an argument, so an option may change it at any time. Idle time earns no credit. A zeroed struct is
 * an empty bucket. */
#pragma once

#include "base/cleanup.h"
#include "base/clock.h"

struct rate {
    double bytes; /* the bytes in the leaky bucket at the time at_ns */
    uint64_t at_ns;
};

/* Returns how long the caller must wait to stay within bytes_per_s (0: no limit), or 0 if it may continue now. The
 * caller may be ahead of that rate by burst_ns. */
static inline uint64_t rate_delay_ns(struct rate *r, uint64_t now_ns, uint64_t bytes_per_s, uint64_t burst_ns)
{
    double leaked = (double)bytes_per_s * (double)(now_ns - min(r->at_ns, now_ns)) / NS_PER_S;
    r->bytes = bytes_per_s ? max(r->bytes - leaked, 0.0) : 0;
    r->at_ns = max(r->at_ns, now_ns);
    uint64_t empty_in_ns = bytes_per_s ? (uint64_t)min(r->bytes * NS_PER_S / (double)bytes_per_s, 1e18) : 0;
    return empty_in_ns - min(burst_ns, empty_in_ns);
}

static inline void rate_add(struct rate *r, uint64_t bytes)
{
    r->bytes += (double)bytes;
}

/* Takes back bytes that were added but then not moved. */
static inline void rate_refund(struct rate *r, uint64_t bytes)
{
    r->bytes = max(r->bytes - (double)bytes, 0.0);
}
