/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Pages that our requests keep locked. The kernel drops a file's pages in order, and waits at each locked one. So a request that hangs
 * would keep all later pages readable. cvfs_forget.c then drops the pages between the locked ones, and a READ that it has skipped reads again.
 */
#pragma once

#include "base/text.h"

struct cvfs;
struct cvfs_request;

struct cvfs_range {
    uint64_t offset, end; /* both bounds are multiples of the page size */
};

/* Notes that a READ or a WRITE begins to wait. is_read: its response fills these bytes of the page cache with what it
 * finds from now on. */
void cvfs_locked_begin(struct cvfs_request *r, uint64_t offset, uint64_t end, bool is_read);
/* Ends the request's wait. Returns whether an invalidation has skipped the pages of this READ. */
bool cvfs_locked_end(struct cvfs_request *r);

/* Append the file's locked ranges to *ranges, in order. Errors: -EBUSY a READ is among them, and may not be skipped; -ENOMEM. */
int cvfs_locked_skip(struct cvfs *fs, uint64_t inode, bool skips_reads, struct buf *ranges);
