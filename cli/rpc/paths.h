/* SPDX-License-Identifier: Apache-2.0 */
/* Tests whether one path of the namespace lies within another. */
#pragma once

#include "base/text.h"

/* Returns whether path is `top` or below it. `top` has no trailing slash. */
static inline bool path_is_within(struct text path, struct text top)
{
    return path.n >= top.n && memcmp(path.p, top.p, top.n) == 0 && (path.n == top.n || path.p[top.n] == '/');
}
