/* SPDX-License-Identifier: Apache-2.0 */
#include "fuse/table/cvfs_eof.h"

#include <assert.h>
#include <errno.h>

#include "base/cleanup.h"
#include "base/clock.h"

#define LOWERING_NS (10 * NS_PER_S) /* after that, a READ beyond size_max means that our bound is wrong */

static uint64_t padding_at(uint64_t size)
{
    return size % (uint32_t)getpagesize() ? size : CVFS_EOF_NONE;
}

void cvfs_eof_init(struct cvfs_eof *e, uint64_t size, bool keeps_pages)
{
    *e = (struct cvfs_eof){.size_max = size,
                           .told = size == CVFS_EOF_UNKNOWN ? 0 : size,
                           .padded = keeps_pages ? padding_at(size) : CVFS_EOF_NONE,
                           .padded_before_drop = CVFS_EOF_NONE};
}

/* The kernel will ignore the end of each READ that it has made so far. That is harmless if the READ reaches this size. */
static void updated(struct cvfs_eof *e, uint64_t size)
{
    e->safe_from = max(e->safe_from, size);
    for (size_t i = 0; i < array_size(e->refused); i++)
        e->refused[i].safe_from = max(e->refused[i].safe_from, size);
}

void cvfs_eof_may_reach(struct cvfs_eof *e, uint64_t size)
{
    e->size_max = max(e->size_max, size);
    e->told = max(e->told, size);
    e->probe_max = max(e->probe_max, size);
}

void cvfs_eof_invalidated(struct cvfs_eof *e)
{
    updated(e, UINT64_MAX);
}

bool cvfs_eof_tell(struct cvfs_eof *e, uint64_t size)
{
    if (size > min(e->padded, e->padded_before_drop) || size < e->raising)
        return false;
    if (size < e->size_max) /* the kernel clears the rest of the last page */
        e->padded = min(e->padded, padding_at(size));
    e->size_min = min(e->size_min, size);
    e->probe_goal = e->told = size;
    cvfs_eof_may_reach(e, size);
    updated(e, size);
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
    cvfs_eof_invalidated(e);
}

void cvfs_eof_truncated(struct cvfs_eof *e, uint64_t size, uint64_t now_ns)
{
    e->lowering_until_ns = now_ns + LOWERING_NS;
    if (size < e->size_max)
        e->kernel = CVFS_EOF_LAGS;
    e->size_max = e->told = size;
    e->probing = false;
    e->size_min = e->size_due = e->written_max = 0;
    e->padded = padding_at(size); /* the kernel keeps its pages if it had this size */
    e->padded_before_drop = CVFS_EOF_NONE;
    cvfs_eof_invalidated(e);
}

uint64_t cvfs_eof_drop_begin(struct cvfs_eof *e, uint64_t offset)
{
    assert(!e->dropping);
    cvfs_eof_invalidated(e);
    e->dropping = true;
    e->drop_queued = false;
    offset = min(offset, e->padded);
    if (offset == 0) { /* these count from the end of the drop on */
        e->safe_from = 0;
        e->has_refused = false;
    }
    e->padded_before_drop = e->padded;
    e->padded = CVFS_EOF_NONE;
    return offset;
}

void cvfs_eof_drop_end(struct cvfs_eof *e)
{
    e->dropping = false;
    e->padded_before_drop = CVFS_EOF_NONE;
}

void cvfs_eof_partial_drop_begin(struct cvfs_eof *e)
{
    e->partial_drops++;
    e->size_is_late = e->size_due || e->raising;
}

void cvfs_eof_partial_drop_end(struct cvfs_eof *e)
{
    e->partial_drops -= e->partial_drops > 0; /* the file may have been closed and opened since */
    cvfs_eof_invalidated(e);
}

void cvfs_eof_see_supervisor(struct cvfs_eof *e, uint32_t begun, uint32_t ended)
{
    if (begun != ended || e->supervisor_drops != ended)
        cvfs_eof_invalidated(e);
    e->supervisor_drops = ended;
}

uint64_t cvfs_eof_raise_begin(struct cvfs_eof *e)
{
    assert(!e->raising && !e->dropping);
    e->size_is_late &= e->size_due != 0;
    if (!e->size_due || e->truncating || e->size_due > e->padded)
        return 0;
    e->size_min = e->raising = e->size_due;
    e->size_due = 0;
    cvfs_eof_may_reach(e, e->raising);
    e->has_refused = true; /* the raise leaves an empty page, whose READ is synchronous */
    return e->raising;
}

void cvfs_eof_raise_end(struct cvfs_eof *e)
{
    updated(e, e->raising);
    e->raising = 0;
}

void cvfs_eof_probe_begin(struct cvfs_eof *e)
{
    e->probing = true;
    e->probe_goal = CVFS_EOF_NONE;
    e->probe_max = e->raising;
}

bool cvfs_eof_probe_end(struct cvfs_eof *e, uint64_t size, uint64_t now_ns)
{
    if (!e->probing)
        return true;
    e->probing = false;
    size = max(size, e->probe_max);
    if (size < e->size_max)
        e->lowering_until_ns = now_ns + LOWERING_NS;
    e->size_max = size;
    e->written_max = min(e->written_max, size);
    e->kernel = CVFS_EOF_FOLLOWED;
    return size <= e->probe_goal && e->probe_goal != CVFS_EOF_NONE;
}

void cvfs_eof_found(struct cvfs_eof *e, uint64_t size)
{
    if (e->kernel == CVFS_EOF_LAGS && size > e->size_max)
        return;
    e->kernel = CVFS_EOF_FOLLOWED;
    if (e->size_max == CVFS_EOF_UNKNOWN)
        e->size_max = max(e->probe_max, e->written_max);
    e->size_max = max(e->size_max, size);
}

bool cvfs_eof_needs_probe(struct cvfs_eof *e, uint32_t tid)
{
    if (tid && tid == e->truncator && !e->truncating) /* its call has returned */
        e->kernel = CVFS_EOF_FOLLOWED;
    return e->kernel == CVFS_EOF_LAGS || (e->size_max == CVFS_EOF_UNKNOWN && !e->probe_failed);
}

static bool is_safe_retry(const struct cvfs_eof *e, uint64_t offset, uint64_t end)
{
    for (size_t i = 0; i < array_size(e->refused); i++)
        if (offset >= e->refused[i].offset && offset < e->refused[i].end && end >= e->refused[i].safe_from)
            return true;
    return false;
}

static bool may_lower_size(struct cvfs_eof *e, uint64_t offset, uint32_t asked, uint64_t end, uint64_t now_ns)
{
    if (e->dropping || e->raising || e->truncating || (e->probing && !e->probe_failed) || e->partial_drops ||
        cvfs_sleeper_lags(&e->sleeper, now_ns))
        return false;
    if (end < e->written_max && !e->probe_failed)
        return false;
    if (end >= e->safe_from || is_safe_retry(e, offset, end))
        return true;
    e->refused[e->next_refused++ % CVFS_EOF_RANGES] = (struct cvfs_refused_read){offset, offset + asked, 0};
    return false;
}

int cvfs_eof_short_read(struct cvfs_eof *e, uint64_t offset, uint32_t asked, uint32_t got, uint32_t tid, bool lowers,
                        uint64_t now_ns)
{
    uint64_t end = offset + got, page = (uint32_t)getpagesize();
    assert(got < asked);
    /* Before Linux 5.16, a read at the end asks for the page behind it. */
    const bool is_lowering = now_ns < e->lowering_until_ns && (asked > page || e->kernel != CVFS_EOF_FOLLOWED);
    bool has_old_size = offset + asked >= e->size_max + page && (is_lowering || cvfs_sleeper_lags(&e->sleeper, now_ns));
    has_old_size |= e->kernel == CVFS_EOF_LAGS;
    if (!has_old_size && asked > page) /* read-ahead stays below the kernel's size */
        e->size_max = max(e->size_max, offset + asked - page + 1);
    if (has_old_size || (end < e->size_max && !may_lower_size(e, offset, asked, end, now_ns))) {
        e->has_refused = true;
        return -EINTR;
    }
    /* A READ of one page may be synchronous. Its caller then lowers the size when it wakes up, and any change can come before. */
    if (end < e->size_max && (!lowers || (asked <= page && end < e->told)))
        return e->probe_failed ? -ESTALE : -EINTR;
    if (end < e->size_max) {
        if (e->has_refused && asked <= page)
            cvfs_sleeper_begin(&e->sleeper, tid, now_ns);
        e->size_min = min(e->size_min, end);
        e->size_max = e->told = end;
        updated(e, end);
    }
    e->padded = min(e->padded, end);
    return 0;
}
