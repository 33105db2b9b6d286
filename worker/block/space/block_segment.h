/* SPDX-License-Identifier: Apache-2.0 */
/* Appends small cached files to segments, the files of the block store that many of them share. */
#pragma once

#include "worker/block/state/block_file.h"

struct block_entry {
    struct block_entry_head head;
    const void *data;
    uint32_t offset; /* where the entry was appended in the segment */
};

/* Append up to BLOCK_PACK_MAX small files to the segment of w, without a sync. Returns how many fit into one
 * segment, at least one. Lock not held, BLOCKING. *ret_file is held and safe from eviction. Call
 * block_segment_appended() once the blocks point to their data, or no longer need it. */
int block_segment_append(struct block_store *s, struct block_seg_writer *w, struct block_entry *entries, unsigned count,
                         struct block_file **ret_file);
void block_segment_appended(struct block_store *s, struct block_file *f); /* lock held */

/* Close a segment that is being appended to. BLOCKING. Errors: -CV_BUSY it is being closed. */
int block_segment_close(struct block_store *s, uint64_t id, uint64_t *ret_length);

/* At start: close the segments that were being appended to. BLOCKING. */
int block_segment_recover(struct block_store *s);
