/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tracks which pages of the page cache our waiting requests keep locked. The kernel drops a file's pages in order, and
 * waits at each locked one. So a request that hangs would keep all later pages readable. cvfs_forget.c then drops the
 * pages between the locked ones. A READ whose pages it has skipped fetches its data again.
 */
#pragma once

#include "base/text.h"

struct cvfs;
struct cvfs_request;

struct cvfs_range {
    uint64_t offset, end; /* both bounds are multiples of the page size */
};

/* Notes that a READ or a WRITE begins to wait while it keeps this range's pages locked. is_read: its response fills
 * the range with data that it reads from now on. */
void cvfs_locked_begin(struct cvfs_request *r, uint64_t offset, uint64_t end, bool is_read);
/* Ends the request's wait. Returns whether an invalidation has skipped the pages of this READ. */
bool cvfs_locked_end(struct cvfs_request *r);

/* Appends the file's locked ranges to *ranges, in order, and marks their READs as skipped. Errors: -EBUSY a READ is
 * among them, and skips_reads is false; -ENOMEM. */
int cvfs_locked_skip(struct cvfs *fs, uint64_t inode, bool skips_reads, struct buf *ranges);
