/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An overwrite expires with its writer's lease. So when the leader sees that a lease has ended, no worker begins another overwrite of
 * that writer, however long it was on its way. Uploads and readers of one state then need not wait for it, and no fence must arrive.
 *
 * Hosts need not agree on the time. Each worker process counts from a random value, and reports its count when it
 * refuses a write.
 */
#pragma once

#include <stdbool.h>

#include "base/clock.h"

/* A worker's clock showed at least `clock` at our time `at_ns`. Zeros: we do not know it, and the worker will refuse. */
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

/* Returns whether the write has expired. A value that is far ahead was meant for another process's clock. */
static inline bool write_clock_has_passed(uint64_t clock, uint64_t expires)
{
    return expires && expires - clock > 24 * 3600 * NS_PER_S;
}
