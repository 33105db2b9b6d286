/* SPDX-License-Identifier: Apache-2.0 */
#include "fuse/table/cvfs_eof.h"

#include <assert.h>

#include "base/cleanup.h"
#include "base/clock.h"

#define LOWERING_NS (10 * NS_PER_S) /* after that, a READ beyond size_max means that our bound is wrong */
#define RETRY_NS    (50 * NS_PER_MS)

static uint64_t padding_at(uint64_t size)
{
    return size % (uint32_t)getpagesize() ? size : CVFS_EOF_NONE;
}

void cvfs_eof_init(struct cvfs_eof *e, uint64_t size, bool keeps_pages)
{
    *e = (struct cvfs_eof){.size_max = size,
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

bool cvfs_eof_holds_back(struct cvfs_eof *e, uint64_t now_ns)
{
    return now_ns < e->retry_until_ns || cvfs_sleeper_lags(&e->sleeper, now_ns);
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
    e->size_max = max(e->size_max, size);
    updated(e, size);
    return true;
}

void cvfs_eof_wrote(struct cvfs_eof *e, uint64_t end)
{
    e->size_max = max(e->size_max, end);
    if (end > min(e->padded, e->padded_before_drop)) {
        e->padded = padding_at(end);
        e->padded_before_drop = CVFS_EOF_NONE;
    }
    cvfs_eof_invalidated(e);
}

void cvfs_eof_wrote_pages(struct cvfs_eof *e, uint64_t end, uint32_t tid)
{
    const uint64_t filled = end % (uint32_t)getpagesize();
    if (!filled || e->dropping || e->sleeper.until_ns) /* those may update the attributes after that READ */
        return;
    e->refused[e->next_refused++ % CVFS_EOF_RANGES] = (struct cvfs_refused_read){end - filled, end, 0, tid};
    e->has_refused = true; /* that READ is synchronous */
}

void cvfs_eof_truncated(struct cvfs_eof *e, uint64_t size, uint64_t now_ns)
{
    e->lowering_until_ns = now_ns + LOWERING_NS;
    e->size_max = size;
    e->size_min = e->size_due = 0;
    e->padded = e->padded_before_drop = CVFS_EOF_NONE;
    cvfs_eof_invalidated(e);
}

uint64_t cvfs_eof_drop_begin(struct cvfs_eof *e, uint64_t offset)
{
    assert(!e->dropping);
    cvfs_eof_invalidated(e);
    e->dropping = true;
    e->retry_until_ns = 0;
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
    e->size_max = max(e->size_max, e->raising);
    e->has_refused = true; /* the raise leaves an empty page, whose READ is synchronous */
    return e->raising;
}

void cvfs_eof_raise_end(struct cvfs_eof *e)
{
    updated(e, e->raising);
    e->raising = 0;
}

static bool is_safe_retry(const struct cvfs_eof *e, uint64_t offset, uint64_t end, uint32_t tid)
{
    for (size_t i = 0; i < array_size(e->refused); i++)
        if (offset >= e->refused[i].offset && offset < e->refused[i].end && end >= e->refused[i].safe_from &&
            (!e->refused[i].tid || e->refused[i].tid == tid))
            return true;
    return false;
}

static bool may_lower_size(struct cvfs_eof *e, uint64_t offset, uint32_t asked, uint64_t end, uint32_t tid,
                           uint64_t now_ns)
{
    if (e->dropping || end < e->raising || e->truncating || e->partial_drops || cvfs_sleeper_lags(&e->sleeper, now_ns))
        return false;
    if (end >= e->safe_from || is_safe_retry(e, offset, end, tid))
        return true;
    e->refused[e->next_refused++ % CVFS_EOF_RANGES] = (struct cvfs_refused_read){offset, offset + asked, 0};
    return false;
}

bool cvfs_eof_short_read(struct cvfs_eof *e, uint64_t offset, uint32_t asked, uint32_t got, uint32_t tid,
                         uint64_t now_ns)
{
    uint64_t end = offset + got, page = (uint32_t)getpagesize();
    assert(got < asked);
    bool has_old_size = offset + asked >= e->size_max + page &&
                        (now_ns < e->lowering_until_ns || cvfs_sleeper_lags(&e->sleeper, now_ns));
    if (!has_old_size && asked > page) /* read-ahead stays below the kernel's size */
        e->size_max = max(e->size_max, offset + asked - page + 1);
    if (has_old_size || (end < e->size_max && !may_lower_size(e, offset, asked, end, tid, now_ns))) {
        e->has_refused = true;
        if (!has_old_size && !e->truncating && !e->retry_until_ns)
            e->retry_until_ns = now_ns + RETRY_NS;
        return false;
    }
    if (end < e->size_max) {
        if (e->has_refused && asked <= page)
            cvfs_sleeper_begin(&e->sleeper, tid, now_ns);
        e->size_min = min(e->size_min, end);
        e->size_max = end;
        e->retry_until_ns = 0;
        updated(e, end);
    }
    e->padded = min(e->padded, end);
    return true;
}
