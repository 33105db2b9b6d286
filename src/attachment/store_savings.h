/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Estimates what the reads of an attachment would have cost without the cache. We count opens, jumps (seeks) and bytes,
 * but do not know which program would have read them, or how. So there are three figures:
 *
 *      low      a GET for each open, and the bytes that were read, less a kernel's read-ahead at each jump
 *      direct   a GET for each open and each jump, a LIST for each 1,000 opens, and the bytes that were read
 *      high     twice those GETs and one for each MiB, a HEAD for each open, the cache's LISTs, and all bytes of the opened files
 *
 * Uploads cost the same either way, so they count on neither side.
 */
#pragma once

#include "attachment/store_usage.h"
#include "wire/message.h"

void store_served_add(struct rec_served *to, const struct rec_served *more);

/* Returns the savings for the reads in `part`, a subset of `all`. Those reads are charged for their own cache misses.
 * They share the rest of the store's usage in proportion to the bytes read. */
struct rec_savings store_savings(const struct store_prices *prices, const union store_usage *usage,
                                 const struct rec_served *all, const struct rec_served *part);
