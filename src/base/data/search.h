/* SPDX-License-Identifier: Apache-2.0 */
/* Binary search, for any kind of sorted sequence. */
#pragma once

#include <stddef.h>

/* The first i below count for which `condition` holds, or count if it holds for none. Where it holds for one i, it must
 * hold for all greater ones. The result has the type of count:
 *
 *      uint32_t at = search_first(i, table->count, table->rows[i].id >= id);
 */
#define search_first(i, count, condition)                                                                              \
    ({                                                                                                                 \
        typeof((count) + 0) low_ = 0, high_ = (count);                                                                 \
        while (low_ < high_) {                                                                                         \
            const typeof(low_) i = low_ + (high_ - low_) / 2;                                                          \
            if (condition)                                                                                             \
                high_ = i;                                                                                             \
            else                                                                                                       \
                low_ = i + 1;                                                                                          \
        }                                                                                                              \
        low_;                                                                                                          \
    })
