/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tracks which chunks of a local worker's files the client may read by descriptor. We read the files of a worker on
 * this host without checksums, so we read only what that worker has verified. That trust ends in two ways:
 *
 *   - The worker finds damage, or sees pages leave the page cache. It changes the block's word in a table that we have
 *     mapped.
 *   - A page leaves the page cache, and would come from the disk again. We query the kernel before each read, and
 *     notify the worker.
 *
 * Either way the block is opened again, and the worker verifies what it has to (worker/block/state/block_trust.c).
 */
#include <errno.h>
#include <sys/mman.h>

#include "base/data/bits.h"
#include "base/clock.h"
#include "base/disk/page_cache.h"
#include "client/read/client_read.h"

#define SMALL_BYTES (64u << 10) /* for a smaller read, querying the kernel takes a notable share of the time */
#define SEEN_MS     10u

/* ---- reading: any thread ---- */

/* Returns whether the block's range [from, to) is in the page cache. Bytes beyond the file's end are ignored. */
static bool is_in_page_cache(const struct client_block *b, uint32_t from, uint32_t to)
{
    uint64_t at = b->fd_offset + from, end = min(b->fd_offset + min(to, b->trust.end), (uint64_t)b->file_end);
    return at >= end || page_cache_has(b->map->backing->fd, at, end - at, b->map->p ? b->map->p + from : NULL);
}

/* Returns whether a small read's pages stayed in the page cache. Frequent small reads share one check of their whole
 * chunk, for SEEN_MS. `seen` has the time of the last check, and in its lowest bit whether that check covered the whole
 * chunk. */
static bool small_read_stayed(struct client_block *b, uint32_t offset, uint32_t n, uint64_t now_ns)
{
    uint32_t chunk = offset / CLIENT_FILL_BYTES, now = (uint32_t)(now_ns / NS_PER_MS) << 1;
    uint32_t seen = atomic_load_explicit(&b->trust.seen[chunk], memory_order_relaxed);
    bool recent = now - (seen & ~1u) < SEEN_MS << 1;
    if (recent && seen & 1)
        return true;
    bool stayed = recent ? is_in_page_cache(b, chunk * CLIENT_FILL_BYTES, (chunk + 1) * CLIENT_FILL_BYTES)
                         : is_in_page_cache(b, offset, offset + n);
    if (stayed)
        atomic_store_explicit(&b->trust.seen[chunk], now | recent, memory_order_relaxed);
    return stayed;
}

bool client_trust_stayed(const struct client_seg *s, uint64_t now_ns)
{
    struct client_block *b = s->local;
    uint64_t chunks = bits_touched(s->offset, s->n, CLIENT_FILL_BYTES), watched = chunks & b->trust.watch;
    if (watched == chunks && s->n < SMALL_BYTES && !(chunks & (chunks - 1)))
        return small_read_stayed(b, s->offset, s->n, now_ns);
    for (; watched; watched &= watched - 1) {
        uint32_t start = (uint32_t)__builtin_ctzll(watched) * CLIENT_FILL_BYTES;
        if (!is_in_page_cache(b, max(start, s->offset), min(start + CLIENT_FILL_BYTES, s->offset + s->n)))
            return false;
    }
    return true;
}

bool client_trust_needs_copy(const struct client_seg *s)
{
    const struct client_map *m = s->map;
    if (!m->backing->on_tmpfs)
        return false;
    return !s->local->trust.shows_pages ||
           !page_cache_has(m->backing->fd, s->at, s->n, m->p ? m->p + (s->at - m->fd_offset) : NULL);
}

/* ---- on the loop ---- */

void client_trust_doubt(const struct client_seg *s)
{
    struct client_block *b = s->local;
    pthread_rwlock_wrlock(&b->inode->lock);
    b->readable &= ~bits_touched(s->offset, s->n, CLIENT_FILL_BYTES);
    pthread_rwlock_unlock(&b->inode->lock);
}

void client_trust_lose(const struct client_seg *s)
{
    struct client_block *b = s->local;
    uint64_t chunks = bits_touched(s->offset, s->n, CLIENT_FILL_BYTES) & b->trust.watch;
    pthread_rwlock_wrlock(&b->inode->lock);
    b->readable &= ~chunks;
    b->trust.gone |= chunks;
    pthread_rwlock_unlock(&b->inode->lock);
}

/* Sets the flags of a block_open, and adds the chunks that have left the page cache, so that the worker verifies them
 * again. If the call is lost, the next read notices the missing pages again. */
void client_trust_request(struct client_block *b, const struct client_worker *w, struct msg_block_open *m)
{
    m->flags |= (w->shows_pages ? BLOCK_WATCHES : 0) | (w->has_generations ? 0 : BLOCK_GENERATIONS_WANTED);
    m->flags |= BLOCK_FOLLOWS_MOVES | (b->open ? BLOCK_OPEN_AGAIN : 0);
    m->gone = b->trust.gone;
    b->trust.gone = 0;
}

int client_trust_meet(struct client_worker *w, int fd, const struct client_map *map, const struct stat *file)
{
    unsigned char there;
    if (fd < 0 || w->has_generations)
        return 0;
    w->shows_pages = page_cache_may_query(file->st_uid) && map->start && mincore(map->start, 1, &there) == 0;
    return client_generations_map(w, fd);
}

void client_trust_take(struct client_block *b, const struct client_worker *w, const struct msg_block_open_response *a)
{
    bool known = w->has_generations && a->generation && a->slot < BLOCK_GENERATIONS;
    b->trust.word = known ? &w->generations[a->slot] : NULL;
    b->trust.generation = a->generation;
    b->trust.end = a->length;
    b->trust.shows_pages = w->shows_pages;
    b->trust.watch = w->shows_pages ? a->watch : 0;
    b->readable &= ~b->trust.gone; /* these chunks left the page cache during the call */
}
