/* SPDX-License-Identifier: Apache-2.0 */
/* How much a test does. Sanitizers are slow, so "make san" sets UNIT_BRIEF. "make unit" and "make san-long" run the
 * full amounts. */
#pragma once

#include <stdint.h>
#include <stdlib.h>

/* A number of seeds, rounds or files: a quarter of it in a brief run, rounded up. */
static inline uint64_t amount(uint64_t full)
{
    return getenv("UNIT_BRIEF") ? (full + 3) / 4 : full;
}

/* The same, unless this variable of the environment gives the number. */
static inline uint64_t amount_from(const char *variable, uint64_t full)
{
    const char *given = getenv(variable);
    return given ? strtoull(given, NULL, 10) : amount(full);
}
