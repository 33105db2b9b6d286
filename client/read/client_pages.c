/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Limits how many pages of workers' files are resident in this process. A page fault also maps neighbouring pages, but
 * only within one page table, which covers 2 MiB. So we remember the regions of 2 MiB that were touched last, and
 * release the pages of the oldest with MADV_DONTNEED. The mapping stays valid.
 *
 * The table of regions is set-associative. A lookup takes no lock, and no system call runs under a lock.
 */
#include <stdlib.h>
#include <sys/mman.h>

#include "client/read/client_read.h"

#define REGION_BYTES ((uintptr_t)2 << 20)

static void forget_regions(struct client_pages *p, const struct client_map *m)
{
    for (struct client_page_set *s = p->sets; s < p->sets + p->set_count; s++)
        for (struct client_region *r = s->regions; r < s->regions + p->ways; r++) {
            if (r->map != m)
                continue;
            pthread_mutex_lock(&s->lock);
            if (r->map == m)
                r->map = NULL;
            pthread_mutex_unlock(&s->lock);
        }
}

void client_map_unref(struct client_map *m)
{
    if (!m || atomic_fetch_sub(&m->refs, 1) != 1)
        return;
    if (m->pages)
        forget_regions(m->pages, m);
    if (m->start)
        munmap(m->start, m->n);
    client_backing_unref(m->backing);
    free(m);
}

/* Takes a reference to a mapping. NULL: it is being unmapped. */
static struct client_map *try_ref(struct client_map *m)
{
    for (uint32_t refs = m ? m->refs : 0; refs;)
        if (atomic_compare_exchange_weak(&m->refs, &refs, refs + 1))
            return m;
    return NULL;
}

static void release_region(const struct client_map *m, uintptr_t number)
{
    uint8_t *start = m->start;
    uintptr_t first = (uintptr_t)start, from = max(number * REGION_BYTES, first),
              to = min((number + 1) * REGION_BYTES, first + m->n);
    (void)madvise(start + (from - first), to - from, MADV_DONTNEED);
}

static void note_region(struct client_pages *p, struct client_map *m, uintptr_t number)
{
    struct client_page_set *s = &p->sets[hash_u64(number) % p->set_count];
    struct client_region *place = NULL;
    for (struct client_region *r = s->regions; r < s->regions + p->ways; r++) {
        if (r->map == m && r->number == number)
            return;
        place = r->map ? place : r;
    }
    m->pages = p;
    pthread_mutex_lock(&s->lock);
    place = place ?: &s->regions[s->next++ % p->ways];
    struct client_map *old = try_ref(place->map);
    const uintptr_t old_number = atomic_exchange(&place->number, number);
    place->map = m;
    pthread_mutex_unlock(&s->lock);
    if (old)
        release_region(old, old_number);
    client_map_unref(old);
}

void client_pages_init(struct client_pages *p)
{
    for (size_t i = 0; i < array_size(p->sets); i++)
        pthread_mutex_init(&p->sets[i].lock, NULL);
    client_pages_limit(p, UINT64_MAX);
}

void client_pages_limit(struct client_pages *p, uint64_t bytes)
{
    const uint64_t ways = array_size(p->sets->regions),
                   regions = min(max(bytes / REGION_BYTES, UINT64_C(1)), ways * array_size(p->sets));
    p->set_count = (uint32_t)((regions + ways - 1) / ways);
    p->ways = (uint32_t)regions / p->set_count;
}

void client_pages_note(struct client_pages *p, struct client_map *m, const void *from, uint32_t n)
{
    for (uintptr_t number = (uintptr_t)from / REGION_BYTES; number <= ((uintptr_t)from + n - 1) / REGION_BYTES;
         number++)
        note_region(p, m, number);
}
