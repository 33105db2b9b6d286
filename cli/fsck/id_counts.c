/* SPDX-License-Identifier: Apache-2.0 */
/* A compact multiset of inode ids, in the manner of Roaring bitmaps (id_counts.h). */
#include "cli/fsck/id_counts.h"

#include <errno.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "base/data/search.h"

#define CHUNK_BITS   16
#define BITMAP_WORDS ((1u << CHUNK_BITS) / 16) /* a bitmap takes as much space as a list of so many ids */

struct id_chunk {
    uint64_t high;
    uint32_t count;
    uint16_t *words; /* the low bits of the chunk's ids; a bitmap once there are more than BITMAP_WORDS */
};

static bool is_bitmap(const struct id_chunk *k)
{
    return k->count > BITMAP_WORDS;
}

static uint32_t list_place(const struct id_chunk *k, uint16_t low)
{
    return search_first(i, k->count, k->words[i] >= low);
}

static bool chunk_has(const struct id_chunk *k, uint16_t low)
{
    if (is_bitmap(k))
        return k->words[low / 16] >> low % 16 & 1;
    const uint32_t at = list_place(k, low);
    return at < k->count && k->words[at] == low;
}

static void set_bit(uint16_t *bitmap, uint16_t low)
{
    bitmap[low / 16] |= (uint16_t)(1u << low % 16);
}

static int list_to_bitmap(struct id_chunk *k)
{
    uint16_t *bitmap = calloc(BITMAP_WORDS, sizeof(*bitmap));
    if (!bitmap)
        return -ENOMEM;
    for (uint32_t i = 0; i < k->count; i++)
        set_bit(bitmap, k->words[i]);
    free(k->words);
    k->words = bitmap;
    return 0;
}

/* Inserts an id into a chunk's list. The capacity of a list is the next power of two. */
static int list_insert(struct id_chunk *k, uint16_t low)
{
    if (!(k->count & (k->count - 1))) {
        uint16_t *words = reallocarray(k->words, k->count ? 2 * k->count : 1, sizeof(*words));
        if (!words)
            return -ENOMEM;
        k->words = words;
    }
    const uint32_t at = list_place(k, low);
    memmove(k->words + at + 1, k->words + at, (k->count - at) * sizeof(*k->words));
    k->words[at] = low;
    return 0;
}

static int chunk_add(struct id_chunk *k, uint16_t low)
{
    int r = k->count < BITMAP_WORDS ? list_insert(k, low) : k->count == BITMAP_WORDS ? list_to_bitmap(k) : 0;
    if (r < 0)
        return r;
    k->count++;
    if (is_bitmap(k))
        set_bit(k->words, low);
    return 0;
}

static size_t chunk_count(const struct id_counts *c)
{
    return c->chunks.n / sizeof(struct id_chunk);
}

static struct id_chunk *chunk_at(const struct id_counts *c, size_t at)
{
    return (struct id_chunk *)(void *)c->chunks.p + at;
}

/* Finds the chunk for these high bits. *ret_at is the chunk's index, or the index where it belongs. */
static bool chunk_find(const struct id_counts *c, uint64_t high, size_t *ret_at)
{
    *ret_at = search_first(i, chunk_count(c), chunk_at(c, i)->high >= high);
    return *ret_at < chunk_count(c) && chunk_at(c, *ret_at)->high == high;
}

int id_counts_add(struct id_counts *c, uint64_t id)
{
    const struct id_chunk fresh = {.high = id >> CHUNK_BITS};
    size_t at;
    if (!chunk_find(c, fresh.high, &at)) {
        int r = buf_append(&c->chunks, &fresh, sizeof(fresh));
        if (r < 0)
            return r;
        memmove(chunk_at(c, at + 1), chunk_at(c, at), (chunk_count(c) - 1 - at) * sizeof(fresh));
        *chunk_at(c, at) = fresh;
    }
    struct id_chunk *k = chunk_at(c, at);
    return chunk_has(k, (uint16_t)id) ? buf_append(&c->repeated, &id, sizeof(id)) : chunk_add(k, (uint16_t)id);
}

static int compare_ids(const void *first, const void *second)
{
    const uint64_t a = *(const uint64_t *)first, b = *(const uint64_t *)second;
    return (a > b) - (a < b);
}

void ids_sort(struct buf *ids)
{
    if (ids->n)
        qsort(ids->p, ids->n / sizeof(uint64_t), sizeof(uint64_t), compare_ids);
}

void id_counts_close(struct id_counts *c)
{
    ids_sort(&c->repeated);
}

size_t id_counts_get(const struct id_counts *c, uint64_t id)
{
    const uint64_t *repeated = (const uint64_t *)(const void *)c->repeated.p;
    const size_t n = c->repeated.n / sizeof(id);
    size_t at;
    if (!chunk_find(c, id >> CHUNK_BITS, &at) || !chunk_has(chunk_at(c, at), (uint16_t)id))
        return 0;
    return 1 + search_first(i, n, repeated[i] > id) - search_first(i, n, repeated[i] >= id);
}

void id_counts_fini(struct id_counts *c)
{
    for (size_t i = 0; i < chunk_count(c); i++)
        free(chunk_at(c, i)->words);
    buf_fini(&c->chunks);
    buf_fini(&c->repeated);
}
