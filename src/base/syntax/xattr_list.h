/* SPDX-License-Identifier: Apache-2.0 */
/* Extended attributes in one piece of memory. Each entry is a u8 and a le16 with the lengths of name and value, then
 * both. */
#pragma once

#include <errno.h>

#include "base/bytes.h"
#include "base/text.h"

#define XATTR_LIST_COUNT 60u /* the most attributes in a list */
#define XATTR_LIST_HEAD  3u

/* Takes the first attribute off the list. */
static inline bool xattr_list_next(struct text *list, struct text *ret_name, struct text *ret_value)
{
    if (!list->n)
        return false;
    *ret_name = (struct text){list->p + XATTR_LIST_HEAD, (uint8_t)list->p[0]};
    *ret_value = (struct text){ret_name->p + ret_name->n, get_le16(list->p + 1)};
    *list = (struct text){ret_value->p + ret_value->n, list->n - XATTR_LIST_HEAD - ret_name->n - ret_value->n};
    return true;
}

/* Appends an attribute to the list. Errors: -EEXIST; -E2BIG; -ENOMEM. */
static inline int xattr_list_add(struct buf *list, struct text name, struct text value)
{
    uint8_t head[XATTR_LIST_HEAD] = {(uint8_t)name.n};
    uint32_t count = 0;
    for (struct text rest = {(const char *)list->p, (uint32_t)list->n}, n, v; xattr_list_next(&rest, &n, &v); count++)
        if (text_equal(n, name))
            return -EEXIST;
    if (count == XATTR_LIST_COUNT || name.n > UINT8_MAX || value.n > UINT16_MAX)
        return -E2BIG;
    int r = buf_reserve(list, sizeof(head) + name.n + value.n);
    if (r < 0)
        return r;
    put_le16(head + 1, (uint16_t)value.n);
    buf_append(list, head, sizeof(head));
    buf_append(list, name.p, name.n);
    return buf_append(list, value.p, value.n);
}
