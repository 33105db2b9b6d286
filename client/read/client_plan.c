/* SPDX-License-Identifier: Apache-2.0 */
/* Locates the next range of a file's content: zeros, memory, a local worker's file, or not here yet. */
#include <sys/stat.h>

#include "client/read/client_read.h"

static struct client_seg plan_file(const struct client_inode *in, struct client_block *b, uint32_t offset, uint32_t n)
{
    struct client_seg miss = {.kind = SEG_MISS, .n = n, .block = b->index, .offset = offset};
    uint32_t chunk = offset / CLIENT_FILL_BYTES, end = chunk;
    const struct client_extent *written = client_extent_find(in, b->index);
    /* Of a block that another client writes, read only the length that was valid at our block_open. A power cut may
     * have destroyed later bytes, and only the worker can tell that from a hole. */
    uint32_t length = written && !written->ours ? min(b->length, b->valid) : b->length;
    if (chunk >= 64 || offset >= length || !client_trust_holds(b))
        return miss;
    while (end < 64 && b->readable & 1ull << end)
        end++;
    if (end == chunk || !(b->readable & 1ull << chunk))
        return miss;
    n = min(n, min(end * CLIENT_FILL_BYTES, length) - offset);
    uint64_t at = b->fd_offset + offset, file_end = atomic_load(&b->file_end);
    if (at + n > file_end) { /* the worker's backing file may have grown since we last checked its size */
        struct stat st;
        if (fstat(b->map->backing->fd, &st) == 0)
            file_end = (uint64_t)st.st_size;
        atomic_store(&b->file_end, file_end);
    }
    if (at >= file_end)
        return (struct client_seg){.kind = SEG_TRUNCATED, .n = n, .block = b->index, .offset = offset};
    return (struct client_seg){.kind = SEG_FILE,
                               .n = (uint32_t)min((uint64_t)n, file_end - at),
                               .block = b->index,
                               .offset = offset,
                               .map = b->map,
                               .local = b,
                               .at = at};
}

static bool is_current(const struct client_block *b, const struct client_extent *e)
{
    if (!b->open || !e)
        return b->open && b->version == b->inode->layout.base_version && !b->epoch;
    if (b->epoch == CLIENT_COPY_EPOCH)
        return b->version == e->copy_version;
    return b->version == e->version && b->epoch == e->epoch && client_extent_reads_from(e, b->worker);
}

bool client_plan_is_current(const struct client_block *b)
{
    return is_current(b, client_extent_find(b->inode, b->index));
}

struct client_seg client_plan(const struct client_inode *in, uint64_t offset, uint64_t length)
{
    uint32_t n = (uint32_t)min(length, (uint64_t)1 << 30);
    struct client_bytes *data = in->layout.inline_data;
    if (data) {
        if (offset >= data->n)
            return (struct client_seg){.kind = SEG_ZEROS, .n = min(n, CLIENT_IO_MAX)};
        return (struct client_seg){
            .kind = SEG_BYTES, .n = (uint32_t)min((uint64_t)n, data->n - offset), .bytes = data, .at = offset};
    }
    uint32_t block = (uint32_t)(offset >> in->layout.shift), at = (uint32_t)(offset & (client_block_bytes(in) - 1));
    const struct client_extent *e = client_extent_find(in, block);
    uint32_t content = e ? e->valid : client_base_length(in, block);
    n = min(n, client_block_bytes(in) - at);
    if (at >= content)
        return (struct client_seg){.kind = SEG_ZEROS, .n = min(n, CLIENT_IO_MAX)};
    n = min(n, content - at);
    struct client_block *b = client_block_find(in, block);
    struct client_seg miss = {.kind = SEG_MISS, .n = n, .block = block, .offset = at};
    if (b && is_current(b, e)) {
        struct client_seg s = plan_file(in, b, at, n);
        if (s.kind != SEG_MISS)
            return s;
        miss = s; /* the memory cache may still have the range, from a read by message */
    }
    struct client_chunk *c = client_chunk_find(in, block, at);
    if (c && c->ready) {
        uint32_t skip = at - c->offset;
        return (struct client_seg){.kind = SEG_BYTES, .n = min(n, c->n - skip), .bytes = c->bytes, .at = skip};
    }
    return miss;
}
