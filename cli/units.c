/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/units.h"

#include <stdio.h>
#include <string.h>

#include "base/printable.h"

bool unit_is_missing(const char *value)
{
    return !value[strspn(value, "0123456789 ")] && value[strspn(value, "0 ")];
}

void unit_warn_of_time(const char *what, const char *value)
{
    if (unit_is_missing(value))
        print_text(stderr, "cv: %s%s has no unit, so it counts milliseconds; for seconds, write %ss\n", what, value,
                   value);
}

void unit_warn_of_size(const char *what, const char *value)
{
    if (unit_is_missing(value))
        print_text(stderr, "cv: %s%s has no unit, so it counts bytes; for gibibytes, write %sGiB\n", what, value,
                   value);
}

bool unit_resembles_months(const char *value)
{
    return strcmp(value + strspn(value, "0123456789. "), "M") == 0 && value[strspn(value, "0. ")] != 'M';
}
