/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lists the names of a file's extended attributes that users have set or removed since its last upload. Each name ends
 * with a NUL. An empty name says that any attribute that the inode has may have been set.
 *
 * In an upload task, a listed name without a value is removed from the object. An empty list there replaces all
 * attributes of the previous object.
 */
#pragma once

#include "base/text.h"

/* The list of a file's changed extended attributes is stored and sent like an attribute of this name, which users can
 * neither read nor set. */
#define XATTR_CHANGES "curvine.changes"

/* Takes the first name off the list. */
static inline bool xattr_changes_next(struct text *list, struct text *ret)
{
    const char *end = list->n ? memchr(list->p, 0, list->n) : NULL;
    if (!end)
        return false;
    *ret = (struct text){list->p, (uint32_t)(end - list->p)};
    *list = (struct text){end + 1, list->n - ret->n - 1};
    return true;
}

static inline bool xattr_changes_have(struct text list, struct text name)
{
    for (struct text next; xattr_changes_next(&list, &next);)
        if (text_equal(next, name))
            return true;
    return false;
}
