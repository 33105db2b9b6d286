/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Handles the request block_open_whole, which exports a fully cached file for the kernel to read by FUSE passthrough
 * (docs/internals/client.md). The kernel takes the backing file's length for the file's, and its holes for zeros. The
 * file is exported first, so the chunks that are found present stay present.
 *
 * - All pages must be verified and in the page cache, where the mount locks them (fuse/mlock/cvfs_mlock.h). If only a
 *   few are not, the request reads them. Otherwise one reclaimed page would slow down the whole file.
 * - Until the host reboots, the worker may unlink that file but never punch it, because mappings outlive RELEASE.
 * - The mount waits half a second for it. The first open decides for the inode until the last RELEASE, also across a
 *   restart, or the kernel gives EIO.
 * - A writable open gets no backing file, since it would write ours. Nor does O_DIRECT, whose unaligned reads would
 *   give EINVAL.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/error.h"
#include "base/os/host.h"
#include "base/disk/page_cache.h"
#include "worker/core/worker_exports.h"
#include "worker/request/worker_request.h"

/* A request reads at most this many chunks, and an eighth of the file. */
#define REREAD_CHUNKS_MAX 64u

/* Returns the block's chunks that must be verified. Errors: -ENODATA the exported file lacks some of the block. */
static int find_unverified(struct worker_request *q, uint32_t index, uint32_t length, uint64_t *ret)
{
    struct block_presence p;
    int r = block_presence(q->store, q->block.inode, index, &p);
    if (r == -CV_NOT_PREPARED && block_prepare(q->store, q->block.inode, index) == 0)
        r = block_presence(q->store, q->block.inode, index, &p);
    const uint64_t all = worker_chunks(0, length);
    if (r < 0 || p.version != q->block.version || p.file_id != q->export.file_id || p.dirty || p.packed || p.open ||
        p.length != length || (p.readable & all) != all)
        return -ENODATA;
    *ret = p.checksummed & ~p.checked & all;
    return 0;
}

static uint32_t length_of(const struct rec_block *b, uint32_t index)
{
    return (uint32_t)min(b->file_bytes - (uint64_t)index * b->block_bytes, (uint64_t)b->block_bytes);
}

/* Counts the file's chunks that are not verified or not in the page cache, until there are more than `most`. */
static uint64_t count_cold(struct worker_request *q, uint32_t blocks, uint64_t most)
{
    uint64_t count = 0, cold;
    for (uint32_t index = 0; index < blocks && count <= most; index++) {
        const uint64_t start = (uint64_t)index * q->block.block_bytes;
        const uint32_t length = length_of(&q->block, index);
        if (worker_request_dead(q) || find_unverified(q, index, length, &cold) < 0)
            return UINT64_MAX;
        const bool has_pages = page_cache_has(q->export.fd, start, length, NULL);
        for (uint32_t at = 0; !has_pages && at < length; at += BLOCK_CHUNK_BYTES)
            if (!page_cache_has(q->export.fd, start + at, min(length - at, BLOCK_CHUNK_BYTES), NULL))
                cold |= UINT64_C(1) << at / BLOCK_CHUNK_BYTES;
        count += (unsigned)__builtin_popcountll(cold);
    }
    return count;
}

static bool is_whole(struct worker_request *q)
{
    const struct rec_block *b = &q->block;
    struct stat st;
    if (q->export.segment || fstat(q->export.fd, &st) < 0 || (uint64_t)st.st_size != b->file_bytes)
        return false;
    const uint32_t blocks = (uint32_t)((b->file_bytes + b->block_bytes - 1) / b->block_bytes);
    const uint64_t most = min(b->file_bytes / BLOCK_CHUNK_BYTES / 8, (uint64_t)REREAD_CHUNKS_MAX);
    const uint64_t cold = count_cold(q, blocks, most);
    if (!cold || cold > most)
        return !cold;
    for (struct block_key key = worker_block_key(b); key.index < blocks; key.index++)
        if (block_read_prepare(q->store, &key, 0, length_of(b, key.index), BLOCK_READ_RECHECK) < 0)
            return false;
    return !count_cold(q, blocks, 0);
}

/* Count the file against the limit for passthrough, and return whether it fits. The space of a file that the kernel has
 * open cannot be freed, so without the limit writers would run out of space. */
static bool has_space(struct worker_request *q)
{
    return worker_exports_count_whole(q->net->core->exports, q->session, q->export.file_id, q->block.file_bytes,
                                      block_export_whole_max(q->store));
}

/* Open a second descriptor with O_DIRECT. The client may not open the worker's files, and O_DIRECT on its first
 * descriptor would also hold for the library's own reads. */
static void open_direct(struct worker_request *q)
{
    char path[48];
    uint64_t unverified;
    snprintf(path, sizeof(path), "/proc/self/fd/%d", q->export.fd);
    if (find_unverified(q, q->block.index, q->content, &unverified) < 0 || unverified || !has_space(q) ||
        block_export_until_boot(q->store, q->export.file_id) < 0 ||
        (q->direct_fd = open(path, O_RDONLY | O_CLOEXEC)) < 0)
        return;
    (void)fcntl(q->direct_fd, F_SETFL, O_DIRECT);
    q->flags = BLOCK_WHOLE;
    block_store_opened(q->store, q->block.inode, q->block.index, false);
}

static int whole_work(struct worker_request *q)
{
    int r = worker_open_export(q);
    if (r == 0 && q->export.segment && (q->confined || q->direct)) /* a segment also holds the data of other files */
        r = -EOPNOTSUPP;
    if (r == 0 && q->direct)
        open_direct(q);
    if (r < 0 || q->direct)
        return r;
    bool whole = is_whole(q) && has_space(q) && block_export_until_boot(q->store, q->export.file_id) == 0;
    if (!whole)
        worker_volumes_gather(q->net->core->volumes, &q->block);
    q->flags = whole ? BLOCK_WHOLE : 0;
    for (uint32_t index = 0; whole && (uint64_t)index * q->block.block_bytes < q->block.file_bytes; index++)
        block_store_opened(q->store, q->block.inode, index, false);
    return 0;
}

static void sent(struct rpc_release *release)
{
    close_fd(container_of(release, struct worker_request, release)->direct_fd);
    worker_open_sent(release);
}

static void respond(struct worker_request *q, int r)
{
    if (r < 0) {
        q->export.fd = close_fd(q->export.fd);
        return worker_request_end(q, r, NULL, NULL);
    }
    const struct msg_block_open_whole_response a = {q->export.file_id, q->flags == BLOCK_WHOLE,
                                                    host_defaults()->host.memory_bytes};
    const int fds[] = {q->export.fd, q->direct_fd};
    q->release.run = sent;
    rpc_respond_fds(q->rpc, 0, msg_block_open_whole_response_desc(), &a, fds, q->direct_fd < 0 ? 1 : 2, &q->release);
}

void worker_whole_begin(struct worker_request *q)
{
    struct msg_block_open_whole m;
    int r = msg_block_open_whole_decode(q->rpc->body, q->rpc->header.body_len, &m);
    if (r == 0) {
        q->block = m.block;
        q->order = m.order;
        q->direct = m.direct;
        q->direct_fd = -1;
        r = (m.block.index && !m.direct) || m.block.epoch || !m.order ? -EINVAL : worker_block_check(q);
    }
    if (r == 0)
        r = worker_open_allowed(q);
    if (r < 0)
        return worker_request_end(q, r, NULL, NULL);
    worker_request_work(q, whole_work, respond);
}
