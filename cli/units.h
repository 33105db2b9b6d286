/* SPDX-License-Identifier: Apache-2.0 */
/* Parses and checks the times and sizes that users type. */
#pragma once

#include <stdint.h>

#include "base/syntax/unit.h"

/* As parse_duration_ms(), but refuses a time without a clear unit. 0 needs none. Errors: -EINVAL. */
int parse_typed_ms(const char *text, uint64_t *ret_ms);

/* Warns on stderr that a size without a unit counts bytes. `what` is the text before the value, such as "--bytes ". */
void unit_warn_of_size(const char *what, const char *value);

/* Parses an age, or a local time as its age. A time without a date means its latest past occurrence. Errors:
 * -EINVAL. */
int parse_age_ms(const char *text, uint64_t *ret_ms);
bool unit_is_time_of_day(const char *text);
