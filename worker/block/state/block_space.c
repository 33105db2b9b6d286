/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reserves space before it is written: used + reserved <= capacity at every moment. Space for one segment is held back
 * for what an eviction keeps, so that a full store can always make space.
 *
 * Clean data gives way to written data. Fills, which may hang on a slow store, reserve at most half of the capacity.
 * When an eviction was not enough for a writer, because others were faster, nothing clean takes the space that the
 * writer waits for; a fill that is refused is served without being cached.
 *
 * Clean data also gives way to whoever else fills the file system (options.reserve_bytes). Written data does not,
 * except for a reserve in percent: a kubelet evicts pods from a disk that is nearly full.
 */
#include "worker/block/state/block_space.h"

#include <sys/resource.h>
#include <sys/statvfs.h>

#include "base/bound.h"
#include "base/clock.h"
#include "base/log.h"
#include "worker/block/state/block_commit.h"

#define SEGMENTS_MIN 8ull
#define BALLAST_MAX  (32ull << 20) /* the most space that is kept for the index to write out its memtables */
/* How long fills leave space free for a writer that waits for it. The writer's retries extend the time. */
#define WANTED_NS  (200 * NS_PER_MS)
#define LEAVING_NS (2 * NS_PER_S) /* descriptors that are not released within this time may never be */

/* Returns whether the bytes fit beside the stored data and the one segment that is held back for the small files that
 * an eviction keeps. Lock held. */
static bool fits(const struct block_store *s, uint64_t bytes)
{
    return s->used + s->reserved + bytes + s->options.segment_bytes <= s->capacity;
}

static uint64_t wanted(struct block_store *s)
{
    if (s->wanted && clock_ns() >= s->wanted_until_ns)
        s->wanted = 0;
    return s->wanted;
}

uint64_t block_space_missing(struct block_store *s, uint64_t bytes)
{
    pthread_mutex_lock(&s->lock);
    uint64_t want = s->used + s->reserved + bytes + s->options.segment_bytes;
    uint64_t n = want > s->capacity ? want - s->capacity : 0;
    pthread_mutex_unlock(&s->lock);
    return n;
}

uint64_t block_space_in_reserve(struct block_store *s, uint64_t bytes)
{
    pthread_mutex_lock(&s->lock);
    const uint64_t want = s->used + s->reserved + bytes, n = want - min(want, s->limit);
    pthread_mutex_unlock(&s->lock);
    return n;
}

/* Reserve the bytes if they fit. Errors: -EAGAIN they may fit after an eviction; -CV_NO_SPACE do not evict for them.
 * Lock held. */
static int take_space(struct block_store *s, uint64_t bytes, enum block_space_for what)
{
    uint64_t others = what == BLOCK_SPACE_CLEAN ? wanted(s) : 0;
    if (bytes + s->options.segment_bytes > s->capacity)
        return -CV_NO_SPACE;
    if (what == BLOCK_SPACE_CLEAN && s->filling && s->filling + bytes > s->capacity / 2)
        return -CV_NO_SPACE;
    if (!fits(s, bytes + others))
        return others ? -CV_NO_SPACE : -EAGAIN;
    s->reserved += bytes;
    s->filling += what == BLOCK_SPACE_CLEAN ? bytes : 0;
    assert(s->filling <= s->reserved && s->used + s->reserved <= s->capacity);
    return 0;
}

int block_space_try_reserve(struct block_store *s, uint64_t bytes, enum block_space_for what, bool again)
{
    pthread_mutex_lock(&s->lock);
    int r = take_space(s, bytes, what);
    if (r == -EAGAIN && again && what == BLOCK_SPACE_WRITTEN) {
        s->wanted = max(wanted(s), bytes);
        s->wanted_until_ns = clock_ns() + WANTED_NS;
    }
    pthread_mutex_unlock(&s->lock);
    return r;
}

int block_space_reserve_survivor(struct block_store *s, uint64_t bytes)
{
    pthread_mutex_lock(&s->lock);
    bool ok = s->used + s->reserved + bytes <= s->capacity;
    if (ok)
        s->reserved += bytes;
    pthread_mutex_unlock(&s->lock);
    return ok ? 0 : -CV_NO_SPACE;
}

void block_space_unreserve(struct block_store *s, uint64_t bytes, enum block_space_for what)
{
    assert(s->reserved >= bytes);
    s->reserved -= bytes;
    if (what == BLOCK_SPACE_CLEAN) {
        assert(s->filling >= bytes);
        s->filling -= bytes;
    }
    assert(s->filling <= s->reserved);
}

void block_space_take(struct block_store *s, uint64_t bytes, enum block_space_for what)
{
    block_space_unreserve(s, bytes, what);
    s->used += bytes;
}

void block_space_owe(struct block_store *s, uint64_t bytes)
{
    s->used += bytes;
    s->capacity = max(s->capacity, s->used + s->reserved); /* shrink() lowers the capacity again */
}

/* `used` is loaded from the index, where an earlier release may have left a wrong sum. So freeing more than is used
 * only logs a warning, and aborts only in sanitizer builds. */
void block_space_free(struct block_store *s, uint64_t bytes)
{
    assert(!BOUND_SANITIZED || bytes <= s->used);
    if (bytes > s->used)
        log_warn(0, "block store: the count of used bytes is wrong: %llu are freed, %llu were used",
                 (unsigned long long)bytes, (unsigned long long)s->used);
    s->used -= min(bytes, s->used);
}

uint64_t block_space_leaving(const struct block_store *s)
{
    return s->left > 0 && clock_ns() < s->left_ns + LEAVING_NS ? (uint64_t)s->left : 0;
}

void block_space_left(struct block_store *s, int64_t delta)
{
    s->left += delta;
    s->left_ns = clock_ns();
}

uint64_t block_store_free_space(struct block_store *s, uint64_t unevictable)
{
    pthread_mutex_lock(&s->lock);
    uint64_t space = s->capacity - min(s->capacity, min(s->used, unevictable) + s->reserved + s->options.segment_bytes);
    pthread_mutex_unlock(&s->lock);
    return space;
}

bool block_store_full(struct block_store *s)
{
    pthread_mutex_lock(&s->lock);
    bool full = wanted(s) != 0;
    pthread_mutex_unlock(&s->lock);
    return full;
}

/* Lower the capacity to the space that is in use. Lock held. */
static void stop_growing(struct block_store *s)
{
    s->capacity = min(s->capacity, max(s->used + s->reserved, (uint64_t)s->options.segment_bytes));
}

int block_space_write_error(struct block_store *s, int r, const char *what)
{
    if (r != -ENOSPC && r != -EDQUOT) {
        block_store_io_error(s, r, what);
        return disk_error_condemns(r) || disk_error_is_shortage(r) || r == -EFBIG ? r : -CV_NO_SPACE;
    }
    pthread_mutex_lock(&s->lock);
    stop_growing(s);
    pthread_mutex_unlock(&s->lock);
    return -CV_NO_SPACE;
}

/* Lower the capacity towards the requested size, as far as the space in use allows. Lock held. */
static void shrink(struct block_store *s)
{
    s->capacity = min(s->capacity, max(s->size, s->used + s->reserved + s->options.segment_bytes));
}

void block_store_resize(struct block_store *s, uint64_t bytes)
{
    pthread_mutex_lock(&s->lock);
    if (bytes > s->size)
        s->capacity = max(s->capacity, bytes);
    s->size = bytes;
    shrink(s);
    pthread_mutex_unlock(&s->lock);
}

uint64_t block_store_size_min(const struct block_store *s)
{
    return SEGMENTS_MIN * s->options.segment_bytes;
}

uint64_t block_store_file_bytes_max(const struct block_store *s)
{
    return s->file_bytes_max;
}

void block_space_refresh(struct block_store *s)
{
    struct statvfs v;
    struct rlimit limit = {.rlim_cur = RLIM_INFINITY};
    (void)getrlimit(RLIMIT_FSIZE, &limit);
    s->file_bytes_max = min(s->fs_file_bytes_max, (uint64_t)limit.rlim_cur) / BLOCK_CHUNK_BYTES * BLOCK_CHUNK_BYTES;
    if (fstatvfs(s->dir.fd, &v) < 0)
        return;
    uint64_t free_bytes = (uint64_t)v.f_bavail * v.f_frsize;
    const uint64_t total = (uint64_t)v.f_blocks * v.f_frsize, share = total / 100 * s->options.reserve_percent;
    const uint64_t reserve = min(share ?: s->options.reserve_bytes, total / 2);
    const uint64_t writable = free_bytes - min(free_bytes, share / 4 * 3);
    const uint64_t ballast = min(min(reserve, s->options.dirs[0].capacity_bytes / 64), (uint64_t)BALLAST_MAX);
    const int may_grow = block_index_keep_space(s->index, ballast, free_bytes);
    if (may_grow < 0)
        block_store_fail(s, may_grow, "writing the index");
    pthread_mutex_lock(&s->lock);
    s->usable = total ? s->used + free_bytes - min(s->used + free_bytes, reserve) : UINT64_MAX; /* ramfs has no size */
    s->writable = total ? s->used + writable : UINT64_MAX;
    s->limit = reserve ? s->usable : UINT64_MAX;
    s->limit_stuck = false;
    shrink(s);
    if (!may_grow)
        stop_growing(s);
    else if (share)
        s->capacity = max(s->used + s->reserved, min(s->size, max(s->used + writable, block_store_size_min(s))));
    else if (s->capacity < s->size && free_bytes > s->options.segment_bytes)
        s->capacity = min(s->size, s->used + s->reserved + free_bytes - s->options.segment_bytes);
    pthread_mutex_unlock(&s->lock);
}
