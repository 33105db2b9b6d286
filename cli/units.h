/* SPDX-License-Identifier: Apache-2.0 */
/* Parses and checks the times and sizes that users type. A number without a unit counts milliseconds or bytes, which
 * few people mean, so cv warns of it. 0 needs no unit. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

bool unit_is_missing(const char *value);

/* Warns on stderr how a value without a unit was read. `what` is the text before the value, such as "--wait ". */
void unit_warn_of_time(const char *what, const char *value);
void unit_warn_of_size(const char *what, const char *value);

/* Returns whether a time ends in "M". That means minutes here, but months in other programs. */
bool unit_resembles_months(const char *value);

/* Parses an age, or a local time as its age. A time without a date means its latest past occurrence. Errors:
 * -EINVAL. */
int parse_age_ms(const char *text, uint64_t *ret_ms);
bool unit_is_time_of_day(const char *text);

/* The explanation when a time without a unit is refused because it would delete data. */
#define UNIT_EXPECTED                                                                                                  \
    "a time with a clear unit, such as 30m (minutes) or 30d (days), because this one would delete data"
