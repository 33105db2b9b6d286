/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The set of names that a store's listing has returned, as 64-bit hashes. A large set takes 11 to 21 bytes a name.
 * After the last page, names of the directory that are not in the set have been deleted in the store. A zeroed struct
 * is an empty set.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/text.h"

struct import_seen {
    uint64_t *slots;   /* 0: the slot is free */
    uint64_t capacity; /* a power of two, or 0 */
    uint64_t count;    /* the number of different names */
};

void import_seen_fini(struct import_seen *s);
int import_seen_add(struct import_seen *s, struct text name); /* Errors: -ENOMEM */
bool import_seen_has(const struct import_seen *s, struct text name);
