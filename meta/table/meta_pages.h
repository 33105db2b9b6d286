/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Allocates memory that is read at random and freed all at once: the tree's slabs and hash tables. It lies in huge
 * pages where the kernel gives them, since otherwise most lookups in a large tree also miss the TLB. All zero is empty.
 */
#pragma once

#include "base/text.h"

struct pages {
    struct buf chunks; /* a pointer to each chunk */
    size_t left;       /* free bytes in the last chunk */
};

/* Returns n uninitialized bytes, or NULL without memory. n divides 2 MiB, and is the same in each call. */
void *pages_take(struct pages *p, size_t n);
void pages_fini(struct pages *p);
