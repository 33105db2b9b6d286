/* SPDX-License-Identifier: Apache-2.0 */
/* Clears a segment: copies what is still wanted to the survivors, and unlinks it. */
#pragma once

#include "worker/block/state/block_core.h"

struct block_freed {
    uint64_t now, later; /* later: when the descriptors of unlinked files are closed */
};

enum block_segment_why {
    BLOCK_SEGMENT_COMPACT, /* to be rid of dead entries: cold ones are copied too */
    BLOCK_SEGMENT_NOT_OUT, /* the hand passes: cold ones go. Not if descriptors are out */
    BLOCK_SEGMENT_ANY,     /* the same for any, also one that is being appended to */
};

/* Copy what is wanted out of a segment, drop the rest, unlink it; adds to *freed. evict_lock held, BLOCKING.
 * Errors: -CV_BUSY in use, or nothing to gain. */
int block_clear_segment(struct block_store *s, uint64_t id, enum block_segment_why why, struct block_freed *freed);
