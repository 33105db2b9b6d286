/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Collects the differences between a store's listing and the namespace, for the response of MSG compare. All
 * differences are counted, and the first COMPARE_NAMED are named. The struct is filled while a listing is imported or
 * only compared.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/text.h"
#include "wire/meta_flags.h"

struct meta_changes {
    struct buf list; /* rec_store_change */
    uint32_t named;
    uint64_t counts[STORE_CHANGES];
    uint64_t newest_ns; /* the newest time, as MSG compare_response defines it */
    int error;          /* -ENOMEM: the list is incomplete */
};

void meta_changes_fini(struct meta_changes *c); /* leaves *c empty and reusable */
void meta_changes_add(struct meta_changes *c, enum store_change what, bool directory, struct text name);
void meta_changes_append(struct meta_changes *to, const struct meta_changes *from);
