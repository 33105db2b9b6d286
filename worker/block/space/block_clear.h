/* SPDX-License-Identifier: Apache-2.0 */
/* Evicts or compacts a segment of small files: copies the entries that stay to another segment, and unlinks it. */
#pragma once

#include "worker/block/state/block_core.h"

struct block_freed {
    uint64_t now, later; /* bytes freed now, and bytes freed when clients close the unlinked files */
};

enum block_segment_why {
    BLOCK_SEGMENT_COMPACT, /* compaction removes dead entries, and copies all live ones */
    BLOCK_SEGMENT_NOT_OUT, /* evict the plan's victims, unless clients have the segment open */
    BLOCK_SEGMENT_ANY,     /* evict even a segment that clients have open, or that is being appended to */
};

/* Copy the entries that stay out of a segment, drop the rest, and unlink it. Adds to *freed. evict_lock held, BLOCKING.
 * Errors: -CV_BUSY it is in use, or there is nothing to gain. */
int block_clear_segment(struct block_store *s, uint64_t id, enum block_segment_why why, struct block_freed *freed);
