/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The names of the extended attributes that users have set or removed, and that a store has yet to get. Each ends with a NUL.
 * An empty name says that any attribute that the inode has may have been set.
 */
#pragma once

#include "base/text.h"

/* The list is stored and sent like an attribute of this name, which users can neither see nor set. */
#define XATTR_CHANGES "curvine.changes"

static inline bool xattr_changes_have(struct text list, struct text name)
{
    for (uint32_t from = 0, at = 0; at < list.n; at++) {
        if (list.p[at])
            continue;
        if (text_equal((struct text){list.p + from, at - from}, name))
            return true;
        from = at + 1;
    }
    return false;
}
