/* SPDX-License-Identifier: Apache-2.0 */
/* Times and sizes as users type them. Numbers without a unit count milliseconds or bytes, which few people mean. 0 needs no unit. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

bool unit_is_missing(const char *value);

/* If the unit is missing, say on stderr how the value was read. what: the words before the value, such as "--wait ". */
void unit_warn_of_time(const char *what, const char *value);
void unit_warn_of_size(const char *what, const char *value);

/* Is it a time that ends in "M"? That counts minutes, but other programs take it for months. */
bool unit_resembles_months(const char *value);

/* An age, or a local time as its age. A time without a date is the last one that has passed. Errors: -EINVAL. */
int parse_age_ms(const char *text, uint64_t *ret_ms);
bool unit_is_time_of_day(const char *text);

/* For the refusal of a time that would delete data. */
#define UNIT_EXPECTED                                                                                                  \
    "a time with a clear unit, such as 30m (minutes) or 30d (days), because this one would delete data"
