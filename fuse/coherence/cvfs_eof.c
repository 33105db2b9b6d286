/* SPDX-License-Identifier: Apache-2.0 */
/* Tracks what the kernel takes for a file's size, and where its pages may hold zeros from a short READ. cvfs_eof.h
 * explains why. */
#include "fuse/coherence/cvfs_eof.h"

#include <assert.h>
#include <errno.h>

#include "base/cleanup.h"

/* size_max is our upper bound of the file size that the kernel has. For this long after the size was lowered, a
 * read-ahead beyond size_max counts as sent before that. A later one shows that size_max is wrong. */
#define OLD_READS_NS (10 * NS_PER_S)
#define REPEAT_NS    (250 * NS_PER_MS) /* the time that the kernel gets to repeat a refused READ */

static uint64_t padding_at(uint64_t size)
{
    return size % (uint32_t)getpagesize() ? size : CVFS_EOF_NONE;
}

void cvfs_eof_init(struct cvfs_eof *e, uint64_t size, bool keeps_pages)
{
    *e = (struct cvfs_eof){.size_max = size,
                           .size_sent = size == CVFS_EOF_UNKNOWN ? 0 : size,
                           .padded = keeps_pages ? padding_at(size) : CVFS_EOF_NONE,
                           .padded_before_drop = CVFS_EOF_NONE};
}

void cvfs_eof_may_reach(struct cvfs_eof *e, uint64_t size)
{
    e->size_max = max(e->size_max, size);
    e->size_sent = max(e->size_sent, size);
    e->probe_max = max(e->probe_max, size);
    e->found_max = max(e->found_max, size);
}

bool cvfs_eof_report_size(struct cvfs_eof *e, uint64_t size)
{
    if (size > min(e->padded, e->padded_before_drop) || size < e->raising)
        return false;
    if (size < e->size_max) /* the kernel clears the rest of the last page */
        e->padded = min(e->padded, padding_at(size));
    e->size_min = min(e->size_min, size);
    e->probe_goal = e->size_sent = size;
    cvfs_eof_may_reach(e, size);
    return true;
}

bool cvfs_eof_extend(struct cvfs_eof *e, uint64_t end)
{
    cvfs_eof_may_reach(e, end);
    e->written_max = max(e->written_max, end);
    return end > min(e->padded, e->padded_before_drop);
}

void cvfs_eof_wrote(struct cvfs_eof *e, uint64_t end)
{
    e->probe_goal = max(e->probe_goal, end);
    if (cvfs_eof_extend(e, end)) {
        e->padded = padding_at(end);
        e->padded_before_drop = CVFS_EOF_NONE;
    }
}

void cvfs_eof_truncated(struct cvfs_eof *e, uint64_t size, uint64_t now_ns)
{
    e->old_reads_until_ns = now_ns + OLD_READS_NS;
    e->size_max = e->size_sent = e->probe_max = size;
    e->probing = false;
    e->size_min = e->size_due = e->written_max = 0;
    e->padded = padding_at(size); /* the kernel keeps its pages if it had this size */
    e->padded_before_drop = CVFS_EOF_NONE;
}

uint64_t cvfs_eof_drop_begin(struct cvfs_eof *e, uint64_t offset, uint64_t now_ns)
{
    e->dropping = true;
    e->drop_queued = false;
    offset = min(offset, e->padded);
    cvfs_eof_invalidated(e, now_ns);
    e->full_drop_until_ns = offset == 0 ? e->invalidated_until_ns : 0;
    e->padded_before_drop = e->padded;
    e->padded = CVFS_EOF_NONE;
    e->refused_end = min(e->refused_end, offset);
    return offset;
}

void cvfs_eof_drop_end(struct cvfs_eof *e)
{
    e->dropping = false;
    e->padded_before_drop = CVFS_EOF_NONE;
    if (e->invalidated_until_ns == e->full_drop_until_ns)
        e->invalidated_until_ns = 0;
}

uint64_t cvfs_eof_raise_begin(struct cvfs_eof *e, uint64_t now_ns)
{
    assert(!e->raising);
    e->size_is_late &= e->size_due != 0;
    if (!e->size_due || e->truncating || e->size_due > e->padded)
        return 0;
    e->size_min = e->raising = e->size_due;
    e->size_due = 0;
    cvfs_eof_may_reach(e, e->raising);
    cvfs_eof_invalidated(e, now_ns);
    return e->raising;
}

void cvfs_eof_raise_end(struct cvfs_eof *e)
{
    e->raising = 0;
}

void cvfs_eof_probe_begin(struct cvfs_eof *e)
{
    e->probing = true;
    e->probe_goal = CVFS_EOF_NONE;
    e->probe_max = e->raising;
}

/* Replaces the upper bound of the kernel's size with one that a probe has shown. */
static void set_size_max(struct cvfs_eof *e, uint64_t size, uint64_t now_ns)
{
    if (size < e->size_max)
        e->old_reads_until_ns = now_ns + OLD_READS_NS;
    e->size_max = size;
    e->written_max = min(e->written_max, size);
}

bool cvfs_eof_probe_end(struct cvfs_eof *e, uint64_t size, uint64_t now_ns)
{
    if (!e->probing)
        return true;
    e->probing = false;
    size = max(size, e->probe_max);
    set_size_max(e, size, now_ns);
    return size <= e->probe_goal && e->probe_goal != CVFS_EOF_NONE;
}

void cvfs_eof_find_begin(struct cvfs_eof *e, uint64_t now_ns)
{
    e->finds_all = now_ns >= e->callers_until_ns;
    e->found_max = e->raising;
}

void cvfs_eof_responded(struct cvfs_eof *e, uint64_t now_ns)
{
    e->callers_until_ns = now_ns + CVFS_STALL_NS;
    e->finds_all = false;
}

void cvfs_eof_found(struct cvfs_eof *e, uint64_t size, uint64_t now_ns)
{
    if (e->finds_all && !e->truncating)
        return set_size_max(e, max(size, e->found_max), now_ns);
    if (e->size_max == CVFS_EOF_UNKNOWN)
        e->size_max = max(e->probe_max, e->written_max);
    e->size_max = max(e->size_max, size);
}

int cvfs_eof_short_read(struct cvfs_eof *e, uint64_t offset, uint32_t requested, uint32_t got, uint64_t now_ns)
{
    const uint64_t end = offset + got, page = (uint32_t)getpagesize();
    assert(got < requested);
    /* A read-ahead stays below the kernel's size, so it shows how large that is. A READ of a single page does not:
     * before Linux 5.16, a read at the end requests the next page. */
    if (requested > page && now_ns < e->old_reads_until_ns && offset + requested >= e->size_max + page)
        return -EINTR;
    if (requested > page)
        e->size_max = max(e->size_max, offset + requested - page + 1);
    if (end < e->size_max)
        return -EINTR;
    e->padded = min(e->padded, end);
    return 0;
}

/* ---- mounts that no probe (cvfs_probe.h) can reach ---- */

void cvfs_eof_updated(struct cvfs_eof *e, struct cvfs_call call, uint64_t now_ns)
{
    if (call.tid != e->updater.tid && now_ns < e->updated_until_ns)
        call.tid = 0;
    e->updater = call;
    e->updated_until_ns = now_ns + CVFS_STALL_NS;
}

void cvfs_eof_invalidated(struct cvfs_eof *e, uint64_t now_ns)
{
    e->invalidated_until_ns = now_ns + CVFS_STALL_NS;
}

void cvfs_eof_refused(struct cvfs_eof *e, uint64_t offset, uint32_t requested)
{
    const uint64_t end = offset + requested;
    const bool touches = offset <= e->refused_end && e->refused_offset <= end && e->refused_offset < e->refused_end;
    if (e->dropping) /* the pages may go */
        return;
    e->refused_offset = touches ? min(e->refused_offset, offset) : offset;
    e->refused_end = touches ? max(e->refused_end, end) : end;
}

bool cvfs_eof_is_repeated(const struct cvfs_eof *e, uint64_t offset, uint32_t requested)
{
    return requested <= (uint32_t)getpagesize() && e->refused_offset <= offset && offset < e->refused_end;
}

bool cvfs_eof_is_paused(const struct cvfs_eof *e, uint64_t now_ns)
{
    return now_ns < e->paused_until_ns;
}

bool cvfs_eof_is_lowering(const struct cvfs_eof *e, uint64_t now_ns)
{
    return e->is_lowering && cvfs_eof_is_paused(e, now_ns);
}

uint64_t cvfs_eof_pause(struct cvfs_eof *e, struct cvfs_call read, uint64_t now_ns)
{
    const bool follows_updates = read.tid && read.tid == e->updater.tid && read.unique > e->updater.unique;
    const uint64_t quiet_ns = max(follows_updates ? 0 : e->updated_until_ns, e->invalidated_until_ns);
    assert(!cvfs_eof_is_lowering(e, now_ns));
    e->is_lowering = false;
    e->paused_until_ns = max(quiet_ns, now_ns) + REPEAT_NS;
    return quiet_ns;
}

void cvfs_eof_lower(struct cvfs_eof *e, uint64_t end, uint32_t tid, uint32_t handle, uint64_t now_ns)
{
    e->size_max = end;
    e->size_sent = min(e->size_sent, end);
    e->size_min = min(e->size_min, end);
    e->padded = min(e->padded, end);
    e->old_reads_until_ns = now_ns + OLD_READS_NS;
    e->is_lowering = handle;
    e->reader_tid = tid;
    e->reader_handle = handle;
    e->paused_until_ns = handle ? now_ns + CVFS_STALL_NS : 0;
}

void cvfs_eof_returned(struct cvfs_eof *e, uint32_t caller)
{
    if (!e->is_lowering || !caller || (caller != e->reader_tid && caller != e->reader_handle))
        return;
    e->is_lowering = false;
    e->paused_until_ns = 0;
}
