/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A compact multiset of inode ids. Ids are kept in chunks of 65,536, as a sorted list while a chunk has few and as a
 * bitmap after that (Chambi, Lemire, Kaser, Godin: Better bitmap performance with Roaring bitmaps, 2016). So an id
 * takes a bit where ids lie close together, and two to four bytes where they do not. Each repetition takes 8 bytes. A
 * zeroed struct is empty.
 */
#pragma once

#include "base/text.h"

struct id_counts {
    struct buf chunks;   /* an array of struct id_chunk, sorted */
    struct buf repeated; /* an array of uint64_t: one entry for each repetition of an id */
};

int id_counts_add(struct id_counts *c, uint64_t id); /* Errors: -ENOMEM */
void id_counts_close(struct id_counts *c);           /* call it between the last add and the first get */
size_t id_counts_get(const struct id_counts *c, uint64_t id);
void id_counts_fini(struct id_counts *c);

/* Sorts a list of uint64_t. */
void ids_sort(struct buf *ids);
