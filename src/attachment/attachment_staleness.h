/* SPDX-License-Identifier: Apache-2.0 */
/* The attachment parameter max_staleness: the greatest age of the names and contents of an attached store that clients
 * may get. */
#pragma once

#include <stdint.h>

#include "base/text.h"

#define ATTACHMENT_STALENESS         "max_staleness"
#define ATTACHMENT_STALENESS_DEFAULT 60000u     /* ms */
#define ATTACHMENT_STALENESS_NEVER   UINT64_MAX /* the store does not change, so it is never revalidated */

/* Parses "never" or a duration into ms: "60s", "5m", "0" (revalidate each time). Errors: -EINVAL. */
int parse_staleness_ms(struct text value, uint64_t *ret);
