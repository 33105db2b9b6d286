/* SPDX-License-Identifier: Apache-2.0 */
/* Stores one page of a directory's listing, copied from the library's response: names in the master's order
 * (bytewise), each with its inode. */
#pragma once

#include <stdint.h>

#include "base/text.h"
#include "client/curvine.h"

struct cvfs_page {
    struct cvfs_page_entry {
        uint64_t inode;
        uint32_t type, name_at, name_bytes;
        struct curvine_attr attr; /* attr.inode is 0 if the entry has no attributes */
    } * entries;
    struct buf names;
    uint32_t count, capacity;
    uint64_t requested_ns; /* the clock_ns() before the page was requested */
    uint32_t lease_ms;
};

/* Replaces the page by q's entries. Errors: -ENOMEM. */
int cvfs_page_take(struct cvfs_page *p, const struct curvine_request *q, uint64_t requested_ns);
int cvfs_page_copy(struct cvfs_page *p, const struct cvfs_page *from); /* Errors: -ENOMEM */
/* Remove the entries whose names the other page has. */
void cvfs_page_subtract(struct cvfs_page *p, const struct cvfs_page *other);
void cvfs_page_fini(struct cvfs_page *p);

struct text cvfs_page_name(const struct cvfs_page *p, uint32_t i);

/* The entry of this name; NULL: not here. */
const struct cvfs_page_entry *cvfs_page_find(const struct cvfs_page *p, struct text name);
