/* SPDX-License-Identifier: Apache-2.0 */
/* The attachment parameter max_staleness: how old the names and contents of an attached store may be that people see. */
#pragma once

#include <stdint.h>

#include "base/text.h"

#define ATTACHMENT_STALENESS         "max_staleness"
#define ATTACHMENT_STALENESS_DEFAULT 60000u     /* ms */
#define ATTACHMENT_STALENESS_NEVER   UINT64_MAX /* the store does not change: it is never asked again */

/* "never", or a duration: "60s", "5m", "0" (ask each time). Result in ms. Errors: -EINVAL. */
int parse_staleness_ms(struct text value, uint64_t *ret);
