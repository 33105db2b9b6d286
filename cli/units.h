/* SPDX-License-Identifier: Apache-2.0 */
/* Numbers that users type without a unit. They count milliseconds or bytes, which few people mean. 0 needs no unit. */
#pragma once

#include <stdbool.h>

bool unit_is_missing(const char *value);

/* If the unit is missing, say on stderr how the value was read. what: the words before the value, such as "--wait ". */
void unit_warn_of_time(const char *what, const char *value);
void unit_warn_of_size(const char *what, const char *value);

/* Is it a time that ends in "M"? That counts minutes, but other programs take it for months. */
bool unit_resembles_months(const char *value);

/* For the refusal of a time that would delete data. */
#define UNIT_EXPECTED                                                                                                  \
    "a time with a clear unit, such as 30m (minutes) or 30d (days), because this one would delete data"
