/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The flags that let readdir return only the names that begin with a prefix, as a glob needs them. The leader can then
 * ask the store for that prefix, instead of listing the whole directory.
 *
 * The request's `after` is the last possible name before the prefix: the prefix with its last byte lowered by one, and
 * then bytes 0xff. So a master that ignores the flag returns the same names, and others after them.
 */
#pragma once

#include <string.h>

#include "base/text.h"

/* readdir.flags, with READDIR_ATTR, for the first page of a prefix. The page's `end` means that no more names have the
 * prefix. Later pages are ordinary ones. */
#define READDIR_PREFIX 4u
/* The leader adds this flag when it has queried the store for the prefix, and runs the request again. */
#define READDIR_PREFIX_QUERIED 0x1000u

/* Returns the prefix that follows `after`, in a buffer with space for after.n bytes. */
static inline struct text prefix_page_prefix(struct text after, char *buffer)
{
    while (after.n && after.p[after.n - 1] == '\xff')
        after.n--;
    if (after.n) {
        memcpy(buffer, after.p, after.n);
        buffer[after.n - 1] = (char)(buffer[after.n - 1] + 1);
    }
    return (struct text){buffer, after.n};
}
