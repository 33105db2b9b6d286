/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the busiest inodes for cv top, in fixed memory. It uses Space-Saving (Metwally, Agrawal, El Abbadi 2005) within
 * sets of HEAT_WAYS slots, so that counting takes constant time. A new inode replaces the lightest inode of its set and
 * inherits that rank, but not the amounts. So amounts are never too high, and an inode with more than a quarter of its
 * set's load stays. */
#pragma once

#include "report/rows.h"

#define HEAT_WAYS 4

struct heat {
    uint64_t inode;              /* 0: a free slot */
    uint64_t read, write, fetch; /* the bytes that were read, written, and fetched from a store */
    uint64_t meta;               /* requests to the master */
    uint64_t rank;
};

/* Returns an inode's load as one number, a weighted sum of its bytes and requests. */
uint64_t heat_weight(const struct heat *h);
void heat_sum(struct heat *h, const struct heat *more);

/* Adds the amounts of `more` to its inode's slot. `slots` has n elements, at least HEAT_WAYS, and is zeroed at
 * first. */
void heat_count(struct heat *slots, uint32_t n, const struct heat *more);

/* Moves the inodes to the front, heaviest first, and returns their number. Zero the slots before counting in them
 * again. */
uint32_t heat_sort(struct heat *slots, uint32_t n);

/* Convert to and from a ROW_HOT of a report. */
void heat_pack(const struct heat *h, struct rows *w);
struct heat heat_unpack(struct row row);
