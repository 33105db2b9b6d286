/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Bounds of caches, tables, queues and free lists, which tests can make tiny. A bug that needs a bound to be reached
 * (an object freed while it is in use, a full queue) then appears at once instead of after thousands of files.
 *
 * Each bound is a row of base/bound.def, and the code uses bound(name) instead of a constant. Tests lower bounds:
 *
 *      CV_TEST_BOUNDS=least cv-fuse ...                                every bound at its least value
 *      CV_TEST_BOUNDS=least,client_blocks=7 ...                        the same, but one
 *      bounds_lower("client_backings=2");                              in a unit test, before threads are started
 *
 * A bound can only be lowered, because arrays may have a capacity of just the normal value. Sizes that users set are
 * options, not bounds. Under the address and thread sanitizers, free lists keep nothing and each object of a pool is a
 * separate allocation, so that a use after free is detected.
 */
#pragma once

#include <stdint.h>

#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
#define BOUND_SANITIZED 1
#elif defined(__has_feature)
#if __has_feature(address_sanitizer) || __has_feature(thread_sanitizer)
#define BOUND_SANITIZED 1
#endif
#endif
#ifndef BOUND_SANITIZED
#define BOUND_SANITIZED 0
#endif

enum bound {
#define BOUND(name, normal, least, what) BOUND_##name,
#define SPARE(name, normal, what)        BOUND_##name,
#include "base/bound.def"
#undef BOUND
#undef SPARE
    BOUND_COUNT
};

extern uint64_t bound_values[BOUND_COUNT]; /* changed only before other threads run */

#define bound(name) (bound_values[BOUND_##name])

/* Lowers limits and thresholds (bounds), for tests. `text` is a comma-separated list of "NAME=VALUE", or of "least",
 * which sets every bound to its minimum. The program's CV_TEST_BOUNDS is applied before main().
 * Errors: -ENOENT there is no such bound; -ERANGE the value is above the bound or below its least; -EINVAL not a
 * number. After an error, the earlier items of the text are already applied. */
int bounds_lower(const char *text);
