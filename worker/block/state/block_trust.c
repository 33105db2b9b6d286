/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides when a chunk must be verified against its CRCs again. A verified chunk is trusted (`checked`) while all of it
 * stays in the page cache, and nobody finds it damaged.
 *
 * The kernel does not report an evicted page, so readers query the page cache before they read. A read from the disk
 * makes the kernel read ahead, and those pages would look as if they had stayed. So the chunks that follow are checked
 * first.
 *
 * A cold read of a file below 64 KiB in a segment may also bring its neighbours: block_around.h.
 *
 * Clients of this host read by descriptor. They map a table of generations: a block's word changes whenever their
 * information about it becomes stale. Blocks share words, which costs only an extra request.
 *
 * The query misses three cases:
 * - A page changes in memory, or another program, such as a backup, has brought it back from the disk.
 * - A page leaves the cache between the query and the read. Consecutive reads below 64 KiB in one chunk share a query
 *   for 10 ms.
 * - A page leaves while the block is open in a client that cannot ask. That is a client of another user than the
 *   worker's without CAP_FOWNER, or a program on libcurvine under a seccomp filter. The worker checks for such clients
 *   when they open the block.
 * On tmpfs, and where mincore shows nothing, worker.verify=disk acts as once. Readers on tmpfs still notice a hole in
 * cached data, unless they read by curvine_extents. A chunk is also verified before a part of it
 * changes. If written data is damaged, a write then fails, and a truncation marks the rest of the chunk as lost.
 */
#include "worker/block/state/block_trust.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <sys/vfs.h>

#include "base/hash.h"
#include "base/os/host.h"
#include "base/log.h"
#include "base/disk/page_cache.h"
#include "worker/block/state/block_generations.h"
#include "worker/block/state/block_state.h"

#define AHEAD_CHUNKS 16 /* more than kernels read ahead */

/* ---- the table ---- */

static bool can_query_page_cache(const struct block_store *s)
{
    char byte;
    if (s->is_tmpfs) /* tmpfs has no disk, and its holes have no pages */
        return false;
    int fd cleanup(closep) = openat(s->dir.fd, "identity", O_RDONLY | O_CLOEXEC);
    if (fd >= 0 && pread(fd, &byte, 1, 0) == 1 && page_cache_has(fd, 0, 1, NULL))
        return true;
    log_warn(0,
             "mincore(2) does not show the page cache of '%s', so data is verified only once. "
             "To verify every read, set worker.verify=always",
             s->options.dirs[0].path);
    return false;
}

int block_trust_init(struct block_store *s)
{
    struct statfs fs;
    s->is_tmpfs = fstatfs(s->dir.fd, &fs) == 0 && fs.f_type == TMPFS_MAGIC;
    int r = s->options.generations ? 0 : block_generations_new(&s->own_generations);
    s->generations = s->options.generations ?: s->own_generations;
    s->can_query_page_cache = r == 0 && can_query_page_cache(s);
    return r;
}

void block_trust_fini(struct block_store *s)
{
    block_generations_free(s->own_generations);
}

bool block_store_is_tmpfs(const struct block_store *s)
{
    return s->is_tmpfs;
}

int block_store_generations(const struct block_store *s)
{
    return s->generations->fd;
}

void block_store_set_verify(struct block_store *s, enum block_verify verify)
{
    if (atomic_exchange(&s->verify, verify) != verify)
        block_generations_change_all(s->generations);
}

uint32_t block_trust_generation(const struct block_store *s, const struct block *b)
{
    return s->generations->words[block_trust_slot(b)];
}

static uint32_t slot_of(uint64_t inode, uint32_t index)
{
    return (uint32_t)((hash_u64(inode) + index) % BLOCK_GENERATIONS);
}

uint32_t block_trust_slot(const struct block *b)
{
    return slot_of(b->inode, b->index);
}

void block_trust_announce(struct block_store *s, const struct block *b)
{
    s->generations->words[block_trust_slot(b)] += 2;
}

/* ---- withdrawing ---- */

bool block_trust_watches(const struct block_store *s)
{
    return s->can_query_page_cache && s->verify != VERIFY_ONCE;
}

void block_trust_withdraw(struct block_store *s, struct block *b, uint64_t chunks)
{
    if (b->checked & chunks)
        block_trust_announce(s, b);
    b->checked &= ~chunks;
}

/* Stop trusting the verified blocks of a file. Each cold read of a small file calls this, so in a segment it visits
 * only the entries that were verified since the last call. */
void block_trust_withdraw_file(struct block_store *s, struct block_file *f)
{
    for (struct list *e; (e = list_pop_front(&f->trusted));)
        block_trust_withdraw(s, list_entry(e, struct block, of_trusted), ~0ull);
    if (f->type != BLOCK_FILE_BACKING)
        return;
    list_for_each (e, &f->blocks)
        block_trust_withdraw(s, list_entry(e, struct block, of_file), ~0ull);
}

void block_trust_doubt_file(struct block_store *s, struct block_file *f)
{
    block_trust_withdraw_file(s, f);
    f->doubts++;
}

/* Returns whether the range is in the page cache. Lock held, but released during the system call. */
static bool is_in_memory(struct block_store *s, int fd, uint64_t at, uint32_t n)
{
    pthread_mutex_unlock(&s->lock);
    bool has = page_cache_has(fd, at, n, NULL);
    pthread_mutex_lock(&s->lock);
    return has;
}

static void check_range(struct block_store *s, struct block *b, uint32_t offset, uint32_t n)
{
    const struct block_file *f = b->file;
    for (uint32_t at = offset, to; block_trust_watches(s) && b->file == f && at < min(offset + n, b->length); at = to) {
        uint32_t c = at / BLOCK_CHUNK_BYTES;
        to = min(min((c + 1) * BLOCK_CHUNK_BYTES, offset + n), b->length);
        if (b->checked >> c & 1 && !is_in_memory(s, f->fd, block_place_of(b, at), to - at))
            block_trust_withdraw(s, b, 1ull << c);
    }
}

void block_trust_check_chunks(struct block_store *s, struct block *b, uint64_t chunks)
{
    for (const struct block_file *f = b->file; chunks && b->file == f; chunks &= chunks - 1)
        check_range(s, b, (uint32_t)__builtin_ctzll(chunks) * BLOCK_CHUNK_BYTES, BLOCK_CHUNK_BYTES);
}

/* Check the chunks that the kernel may read ahead in a backing file, from this chunk of block `index` on. */
static void check_ahead(struct block_store *s, const struct block_file *f, uint32_t index, uint32_t chunk)
{
    const uint32_t per_block = (1u << f->shift) / BLOCK_CHUNK_BYTES;
    for (uint32_t i = chunk; i < chunk + AHEAD_CHUNKS; i++) {
        struct block *b = block_find(s, f->key, index + i / per_block);
        if (!b || b->loading || b->file != f)
            continue;
        b->refs++;
        block_trust_check_chunks(s, b, 1ull << i % per_block);
        block_unhold_locked(s, b);
    }
}

void block_trust_before_read(struct block_store *s, struct block *b, uint32_t offset, uint32_t n)
{
    struct block_file *f = b->file;
    if (!block_trust_watches(s) || (f->type != BLOCK_FILE_BACKING && list_empty(&f->trusted)))
        return;
    bool in_memory = is_in_memory(s, f->fd, block_place_of(b, offset), n);
    if (f->type != BLOCK_FILE_BACKING) {
        /* This miss may make the kernel read neighbouring files of the segment from the disk. They are too many to
         * check one by one, and quick to verify again, so all count as unverified. */
        if (!in_memory)
            block_trust_withdraw_file(s, f);
        return;
    }
    if (!in_memory && b->file == f)
        check_range(s, b, offset, n);
    /* Unverified pages in memory may have been read ahead. Reading them makes the kernel read further ahead. */
    if (!in_memory || bits_touched(offset, n, BLOCK_CHUNK_BYTES) & ~b->checked & ~b->open)
        check_ahead(s, f, b->index, (offset + n - 1) / BLOCK_CHUNK_BYTES + 1);
}

void block_read_doubt(struct block_store *s, const struct block_read *r, uint64_t gone, uint64_t perhaps)
{
    pthread_mutex_lock(&s->lock);
    block_trust_withdraw(s, r->block, gone);
    if (r->block->file == r->file)
        block_trust_check_chunks(s, r->block, perhaps);
    pthread_mutex_unlock(&s->lock);
}

void block_read_from_disk(struct block_store *s, const struct block_read *r, uint32_t offset)
{
    static _Atomic uint64_t cold_reads; /* all stores share the page cache */
    const bool is_cold = r->file->type == BLOCK_FILE_SEGMENT && s->can_query_page_cache &&
                         !page_cache_surely_has(r->fd, r->fd_offset, r->length);
    pthread_mutex_lock(&s->lock);
    if (is_cold && block_trust_watches(s))
        block_trust_withdraw_file(s, r->file);
    else if (r->block->file == r->file)
        block_trust_before_read(s, r->block, offset, r->length);
    block_around_use(&r->file->around, r->length, s->options.segment_bytes);
    const bool reads_around = is_cold && block_around_miss(&r->file->around, ++cold_reads, s->options.segment_bytes,
                                                           host_defaults()->host.memory_bytes);
    pthread_mutex_unlock(&s->lock);
    for (uint64_t at = r->fd_offset - r->fd_offset % BLOCK_AROUND_BYTES; reads_around && at < r->fd_offset + r->length;
         at += BLOCK_AROUND_BYTES)
        (void)posix_fadvise(r->fd, (off_t)at, BLOCK_AROUND_BYTES, POSIX_FADV_WILLNEED);
}

/* Only a packed block counts as verified after this, because other blocks may have changed in place since the read. */
void block_read_matched(struct block_store *s, const struct block_read *r)
{
    struct block *b = r->block;
    pthread_mutex_lock(&s->lock);
    s->stats.verified_bytes += r->length;
    block_around_use(&r->file->around, r->length, s->options.segment_bytes);
    if (b->packed && !b->busy && b->file == r->file && block_place_of(b, 0) == r->fd_offset && b->length == r->length) {
        b->checked |= b->present & ~b->damaged;
        block_note_checked(b, b->file);
    }
    pthread_mutex_unlock(&s->lock);
}
