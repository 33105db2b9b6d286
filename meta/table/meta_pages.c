/* SPDX-License-Identifier: Apache-2.0 */
/* Maps chunks of 2 MiB for huge pages, and hands out pieces of them (meta_pages.h). */
#include "meta/table/meta_pages.h"

#include <assert.h>
#include <stdbool.h>
#include <sys/mman.h>

#define CHUNK_BYTES (2ul << 20)

static uint8_t **chunks_of(const struct pages *p, size_t *ret_count)
{
    *ret_count = p->chunks.n / sizeof(uint8_t *);
    return (uint8_t **)(void *)p->chunks.p;
}

/* Map an aligned chunk. The heap would leave a gap beside each, and other allocations would touch all gaps in time. */
static uint8_t *chunk_map(void)
{
    uint8_t *wide = mmap(NULL, 2 * CHUNK_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (wide == MAP_FAILED)
        return NULL;
    /* Keep the upper end, so that chunks lie side by side and share one mapping. */
    const size_t after = (uintptr_t)wide % CHUNK_BYTES, before = CHUNK_BYTES - after;
    uint8_t *chunk = wide + before;
    if (after)
        munmap(chunk + CHUNK_BYTES, after);
    munmap(chunk - before, before);
    /* cppcheck-suppress deallocret ; only the edges are unmapped */
    return chunk;
}

void *pages_take(struct pages *p, size_t n)
{
    size_t count;
    assert(CHUNK_BYTES % n == 0 && p->left % n == 0);
    if (!p->left) {
        /* The first chunk gets no huge page, since a small tree touches little of it. */
        const bool is_first = !p->chunks.n;
        uint8_t *chunk = chunk_map();
        if (!chunk)
            return NULL;
        if (buf_append(&p->chunks, (const void *)&chunk, sizeof(chunk)) < 0) {
            munmap(chunk, CHUNK_BYTES);
            return NULL;
        }
        (void)madvise(chunk, CHUNK_BYTES, is_first ? MADV_NOHUGEPAGE : MADV_HUGEPAGE);
        p->left = CHUNK_BYTES;
    }
    uint8_t **chunks = chunks_of(p, &count);
    p->left -= n;
    return chunks[count - 1] + p->left;
}

void pages_fini(struct pages *p)
{
    size_t count;
    uint8_t **chunks = chunks_of(p, &count);
    for (size_t i = 0; i < count; i++)
        munmap(chunks[i], CHUNK_BYTES);
    buf_fini(&p->chunks);
    p->left = 0;
}
