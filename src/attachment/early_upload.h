/* SPDX-License-Identifier: Apache-2.0 */
/* How far one attempt uploads a file that is still open. The leader and the worker use the same rule. */
#pragma once

#include "base/bound.h"

#define EARLY_FIRST_GROWTHS 4u /* the first attempt is short: it may show that the store's ETags prove nothing */
#define EARLY_LATER_GROWTHS 16u

/* done_bytes: what earlier attempts have sent. */
static inline uint64_t early_upload_end(uint64_t done_bytes)
{
    return done_bytes + (done_bytes ? EARLY_LATER_GROWTHS : EARLY_FIRST_GROWTHS) * bound(writeback_early_bytes);
}
