/* SPDX-License-Identifier: Apache-2.0 */
/* Caches in memory the content that was read ahead from other hosts. The least recently used chunks are dropped
 * first. */
#include <stdlib.h>

#include "base/bound.h"
#include "client/layout/client_layout.h"

static uint64_t key_of(uint32_t block, uint32_t offset)
{
    return (uint64_t)block << 32 | offset / CLIENT_IO_MAX;
}

struct client_chunk *client_chunk_find(const struct client_inode *in, uint32_t block, uint32_t offset)
{
    if (list_empty(&in->chunks))
        return NULL;
    for (struct link *l = link_table_find(&in->chunk_table, key_of(block, offset)); l; l = link_table_next(l)) {
        struct client_chunk *c = container_of(l, struct client_chunk, by_place);
        if (offset - c->offset < c->n && !c->stale)
            return c;
    }
    return NULL;
}

/* Returns whether the chunk at this offset may be a large one. A large chunk must not overlap an existing chunk. */
static bool may_be_large(const struct client_inode *in, uint32_t block, uint32_t offset)
{
    const uint64_t end = ((uint64_t)block << in->layout.shift) + offset + CLIENT_IO_MAX;
    return offset % CLIENT_IO_MAX == 0 && end - CLIENT_CHUNK_BYTES < in->layout.size &&
           bound(client_chunk_bytes) > CLIENT_IO_MAX && !link_table_find(&in->chunk_table, key_of(block, offset));
}

/* Returns the size of a new chunk. A small object gets a chunk of its own size; if the file grows, its block gets
 * another version. */
static uint32_t chunk_bytes(const struct client_inode *in, uint32_t block, uint32_t offset, bool large)
{
    const uint64_t base_bytes = in->layout.base_bytes;
    if (!block && !offset && base_bytes && base_bytes < CLIENT_CHUNK_BYTES && !client_extent_find(in, 0))
        return (uint32_t)base_bytes;
    return large && may_be_large(in, block, offset) ? CLIENT_IO_MAX : CLIENT_CHUNK_BYTES;
}

struct client_chunk *client_chunk_new(struct client_inode *in, uint32_t block, uint32_t offset, bool large)
{
    if (!in->chunk_table.buckets && link_table_init(&in->chunk_table) < 0)
        return NULL;
    offset -= offset % CLIENT_CHUNK_BYTES;
    const uint32_t n = min(chunk_bytes(in, block, offset, large), client_block_bytes(in) - offset);
    struct client_chunk *c = client_chunks_make_space(in->cv, n) ? malloc(sizeof(*c)) : NULL;
    struct client_bytes *bytes = c ? client_bytes_take(in->cv, n) : NULL;
    if (!bytes) {
        free(c);
        return NULL;
    }
    const struct client_extent *e = client_extent_find(in, block);
    *c = (struct client_chunk){
        .inode = in,
        .block = block,
        .offset = offset,
        .n = n,
        .version = e ? e->version : in->layout.base_version,
        .epoch = e ? e->epoch : 0,
        .bytes = bytes,
    };
    list_init(&c->waiting);
    pthread_rwlock_wrlock(&in->lock);
    list_push_front(&in->chunks, &c->of_inode);
    link_table_add(&in->chunk_table, &c->by_place, key_of(block, offset));
    pthread_rwlock_unlock(&in->lock);
    list_push_back(&in->cv->content->chunks, &c->lru);
    in->cv->content->chunk_bytes += n;
    return c;
}

void client_chunk_free(struct client_chunk *c)
{
    struct client_inode *in = c->inode;
    assert(!c->fetch && list_empty(&c->waiting) && in->cv->content->chunk_bytes >= c->n);
    pthread_rwlock_wrlock(&in->lock);
    list_remove(&c->of_inode);
    link_table_remove(&in->chunk_table, &c->by_place);
    pthread_rwlock_unlock(&in->lock);
    list_remove(&c->lru);
    in->cv->content->chunk_bytes -= c->n;
    client_bytes_give_back(in->cv, c->bytes);
    free(c);
}

bool client_chunks_make_space(struct curvine *cv, uint32_t n)
{
    struct client_content *k = cv->content;
    const uint64_t taken = min(k->gather_bytes + k->tasks.rdma.used, cv->options.memory_bytes);
    uint64_t limit = min(cv->options.memory_bytes - taken, bound(client_chunk_bytes));
    list_for_each_safe (e, &k->chunks) {
        if (k->chunk_bytes + n <= limit)
            return true;
        struct client_chunk *c = list_entry(e, struct client_chunk, lru);
        if (!c->fetch)
            client_chunk_free(c);
    }
    return k->chunk_bytes + n <= limit;
}

static void chunk_drop(struct client_chunk *c)
{
    if (!c->fetch) {
        client_chunk_free(c);
        return;
    }
    pthread_rwlock_wrlock(&c->inode->lock);
    c->stale = true; /* on_fetched() frees the chunk when its fetch ends */
    pthread_rwlock_unlock(&c->inode->lock);
}

/* Drops the cached chunks of a range. n UINT32_MAX: those of all written blocks. */
void client_chunks_drop(struct client_inode *in, uint32_t block, uint32_t offset, uint32_t n)
{
    list_for_each_safe (e, &in->chunks) {
        struct client_chunk *c = list_entry(e, struct client_chunk, of_inode);
        if (n == UINT32_MAX ? c->epoch > 0 : c->block == block && c->offset < offset + n && offset < c->offset + c->n)
            chunk_drop(c);
    }
}

void client_chunks_drop_stale(struct client_inode *in)
{
    list_for_each_safe (e, &in->chunks) {
        struct client_chunk *c = list_entry(e, struct client_chunk, of_inode);
        const struct client_extent *x = client_extent_find(in, c->block);
        if (c->version != (x ? x->version : in->layout.base_version) || c->epoch != (x ? x->epoch : 0))
            chunk_drop(c);
    }
}

void client_chunks_free(struct client_inode *in)
{
    while (!list_empty(&in->chunks))
        client_chunk_free(list_entry(in->chunks.next, struct client_chunk, of_inode));
    link_table_fini(&in->chunk_table);
}
