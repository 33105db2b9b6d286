/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Names the host copies of written blocks. Such a block changes in place, and no writer knows of the copies. So a copy
 * is never updated or recalled. Instead its version names one state of the block, and readers ask only for the state
 * that their layout shows:
 *
 * - A copy is made only from a layout with LAYOUT_FINISHED, when no session may write.
 * - A later writer needs a grant, and announces its first overwrite (meta/lease/meta_overwrite.h). That raises the
 *   block's epoch or the file's count of overwrites before any byte changes. Their sum is the copy's version.
 * - An append changes the block's length, and a worker replaces a copy that is too short.
 *
 * A worker stores the copies as cached data of another inode, so they never meet a replica.
 */
#pragma once

#include "wire/message.h"
#include "wire/meta_flags.h"

#define WRITTEN_COPY_INODE     (1ull << 63) /* the bit that turns a file's inode into that of its copies */
#define WRITTEN_COPY_BYTES_MIN (1u << 20)   /* a smaller file costs less to read from its replicas */

/* Returns the version of the block's host copies; 0: it may have none. */
static inline uint64_t written_copy_version(const struct rec_layout *l, const struct rec_extent *e)
{
    return l->flags & LAYOUT_FINISHED && !e->unsettled ? e->epoch + l->overwrites : 0;
}

/* Returns the cached block under which a worker stores its copy of the written block. */
static inline struct rec_block written_copy_block(const struct rec_block *b)
{
    return (struct rec_block){.inode = b->inode | WRITTEN_COPY_INODE,
                              .index = b->index,
                              .version = b->copy_version,
                              .base_version = b->copy_version,
                              .base_length = b->valid_length,
                              .block_bytes = b->block_bytes,
                              .file_bytes = b->file_bytes,
                              .attachment = b->attachment};
}
