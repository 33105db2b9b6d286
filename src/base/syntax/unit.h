/* SPDX-License-Identifier: Apache-2.0 */
/* Recognizes the times and sizes whose unit a person may not have meant. Stored values may still be like this. */
#pragma once

#include <stdbool.h>
#include <string.h>

/* Returns whether the value is a bare number other than 0. */
static inline bool unit_is_missing(const char *value)
{
    return !value[strspn(value, "0123456789 ")] && value[strspn(value, "0 ")];
}

/* Returns whether a time ends in "M", which means minutes in some programs and months in others. */
static inline bool unit_resembles_months(const char *value)
{
    return strcmp(value + strspn(value, "0123456789. "), "M") == 0 && value[strspn(value, "0. ")] != 'M';
}

/* Explains the refusal of such a time. */
#define UNIT_NOT_MONTHS "'M' may mean minutes or months: write 30m for minutes, or 30d for days"
