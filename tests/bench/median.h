/* SPDX-License-Identifier: Apache-2.0 */
/* The median of a benchmark's rounds. */
#pragma once

#include <stdlib.h>

static inline int median_compare(const void *a, const void *b)
{
    double x = *(const double *)a, y = *(const double *)b;
    return (x > y) - (x < y);
}

/* It sorts the values. Of an even count, it returns the upper of the two in the middle. */
static inline double median(double *values, size_t count)
{
    qsort(values, count, sizeof(*values), median_compare);
    return values[count / 2];
}
