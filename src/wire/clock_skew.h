/* SPDX-License-Identifier: Apache-2.0 */
/* The advice that users get when the clocks of hosts differ. The leader and cv both print it with the health code
 * CLOCK_SKEW. */
#pragma once

#include <stdio.h>
#include <stdlib.h>

#include "wire/check.h"

#define CLOCK_ADVICE_SIZE 160

static inline const char *clock_skew_advice(int64_t ahead_ms, char out[CLOCK_ADVICE_SIZE])
{
    snprintf(out, CLOCK_ADVICE_SIZE,
             "it is %.0f s %s the cluster's time; there, or on the leader's host if this one is right: timedatectl "
             "set-ntp true",
             (double)llabs(ahead_ms) / 1000, ahead_ms > 0 ? "ahead of" : "behind");
    return out;
}
