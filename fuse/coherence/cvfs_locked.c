/* SPDX-License-Identifier: Apache-2.0 */
/* Tracks the pages that waiting requests keep locked: see cvfs_locked.h. */
#include "fuse/coherence/cvfs_locked.h"

#include <errno.h>

#include "fuse/cvfs_internal.h"

enum { UNLOCKED, LOCKED, READING, SKIPPED };

void cvfs_locked_begin(struct cvfs_request *r, uint64_t offset, uint64_t end, bool is_read)
{
    atomic_store_explicit(&r->locked.offset, offset, memory_order_relaxed);
    atomic_store_explicit(&r->locked.end, end, memory_order_relaxed);
    atomic_store_explicit(&r->locked.inode, r->handle->inode, memory_order_relaxed);
    atomic_store_explicit(&r->locked.state, is_read ? READING : LOCKED, memory_order_release);
}

bool cvfs_locked_end(struct cvfs_request *r)
{
    return atomic_exchange(&r->locked.state, UNLOCKED) == SKIPPED;
}

static int skip_locked_range(struct cvfs_request *r, uint64_t inode, bool skips_reads, struct buf *ranges)
{
    const uint64_t page = (uint32_t)getpagesize();
    uint8_t state = r->locked.state;
    if (state == UNLOCKED || r->locked.inode != inode)
        return 0;
    if (state == READING && !skips_reads)
        return -EBUSY;
    if (state == READING && !atomic_compare_exchange_strong(&r->locked.state, &state, SKIPPED) && state == UNLOCKED)
        return 0;
    const struct cvfs_range range = {r->locked.offset / page * page, (r->locked.end + page - 1) / page * page};
    return buf_append(ranges, &range, sizeof(range));
}

static int by_offset(const void *a, const void *b)
{
    const struct cvfs_range *x = a, *y = b;
    return (x->offset > y->offset) - (x->offset < y->offset);
}

int cvfs_locked_skip(struct cvfs *fs, uint64_t inode, bool skips_reads, struct buf *ranges)
{
    int error = 0;
    for (uint32_t i = 0; error == 0 && i < fs->channel.request_count; i++) {
        struct cvfs_request *r = &fs->channel.requests[i];
        const uint64_t unique = r->unique;
        if (r->locked.state == UNLOCKED || !unique || !cvfs_request_ref_unique(r, unique))
            continue;
        error = skip_locked_range(r, inode, skips_reads, ranges);
        cvfs_request_unref(r);
    }
    if (ranges->n)
        qsort(ranges->p, ranges->n / sizeof(struct cvfs_range), sizeof(struct cvfs_range), by_offset);
    return error;
}
