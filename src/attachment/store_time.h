/* SPDX-License-Identifier: Apache-2.0 */
/* The time of a file in a store: signed ns since 1970 in a uint64_t, where 0 means "none". So the epoch itself needs a
 * special value. */
#pragma once

#include <stdint.h>

#define STORE_TIME_1970 (1ull << 63)

static inline uint64_t store_time_of(int64_t ns)
{
    return ns ? (uint64_t)ns : STORE_TIME_1970;
}

static inline int64_t store_time_ns(uint64_t time)
{
    return time == STORE_TIME_1970 ? 0 : (int64_t)time;
}
