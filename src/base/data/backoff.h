/* SPDX-License-Identifier: Apache-2.0 */
/* Exponential backoff: a pause that doubles with each failure, up to a limit. The caller adds jitter if it needs
 * any. */
#pragma once

#include <stdint.h>

/* Returns `first` after so many doublings, but at most `longest`. Both have the unit of the result, and first > 0. No
 * number of doublings overflows. */
static inline uint64_t backoff_pause(uint64_t first, uint32_t doublings, uint64_t longest)
{
    if (doublings >= 64 || first > longest >> doublings)
        return longest;
    return first << doublings;
}
