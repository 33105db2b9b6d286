/* SPDX-License-Identifier: Apache-2.0 */
/* Parses and checks the times and sizes that users type. */
#pragma once

#include <stdint.h>

#include "base/unit.h"

/* As parse_duration_ms(), but refuses a time without a clear unit. 0 needs none. Errors: -EINVAL. */
int parse_typed_ms(const char *text, uint64_t *ret_ms);

/* Warns on stderr how a value without a unit was read. `what` is the text before the value, such as "--bytes ". */
void unit_warn_of_time(const char *what, const char *value);
void unit_warn_of_size(const char *what, const char *value);

/* Parses an age, or a local time as its age. A time without a date means its latest past occurrence. Errors:
 * -EINVAL. */
int parse_age_ms(const char *text, uint64_t *ret_ms);
bool unit_is_time_of_day(const char *text);

/* The explanation when a time without a unit is refused because it would delete data. */
#define UNIT_EXPECTED                                                                                                  \
    "a time with a clear unit, such as 30m (minutes) or 30d (days), because this one would delete data"
