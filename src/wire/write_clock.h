/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Computes the expiry time that a client puts on an overwrite, in the worker's clock. An overwrite expires with its
 * writer's lease. So once the leader sees that a lease has ended, no worker begins another overwrite of that writer,
 * however long the request was delayed. Uploads and readers with CURVINE_ONE_STATE then need not wait for that writer,
 * and the workers need no order to reject its writes.
 *
 * Hosts need not agree on the time. Each worker process counts from a random value, and reports its count when it
 * refuses a write.
 */
#pragma once

#include <stdbool.h>

#include "base/clock.h"

/* A worker's clock showed at least `clock` at our time `at_ns`. Zeros: its clock is unknown, so the worker will refuse
 * the write. */
struct write_clock {
    uint64_t clock, at_ns;
};

/* Returns the least value of the worker's clock at our later time `ns`, assuming that it is at most 1 % slower than
 * ours. Never 0. */
static inline uint64_t write_clock_at(const struct write_clock *c, uint64_t ns)
{
    const uint64_t passed = ns - c->at_ns;
    return (c->clock + passed - passed / 100) ?: UINT64_MAX;
}

/* Returns whether a write with this expiry time has expired by the worker's clock. An expiry more than a day ahead
 * counts as expired too, since it was computed for the clock of another worker process. */
static inline bool write_clock_has_passed(uint64_t clock, uint64_t expires)
{
    return expires && expires - clock > 24 * 3600 * NS_PER_S;
}
