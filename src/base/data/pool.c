/* SPDX-License-Identifier: Apache-2.0 */
/* The slab pool of equal objects (pool.h). */
#include "base/data/pool.h"

#include <assert.h>
#include <stdlib.h>

#include "base/bound.h"
#include "base/list.h"

/* The bytes at the start of a slab that link it to the next one, padded so that the objects are aligned. */
#define SLAB_HEAD (sizeof(max_align_t))

/* ---- sanitizer builds: an allocation for each object, on a list while it is in use ---- */

struct single {
    struct single *next, **at;
    max_align_t object[];
};

static void *single_alloc(struct pool *p)
{
    struct single *s = malloc(sizeof(*s) + p->object_size);
    if (!s)
        return NULL;
    s->next = p->slabs;
    s->at = (struct single **)&p->slabs;
    if (s->next)
        s->next->at = &s->next;
    p->slabs = s;
    p->slab_count++;
    return s->object;
}

static void single_free(struct pool *p, void *object)
{
    struct single *s = container_of(object, struct single, object);
    *s->at = s->next;
    if (s->next)
        s->next->at = s->at;
    p->slab_count--;
    free(s);
}

/* ---- the pool ---- */

void pool_init(struct pool *p, size_t object_size, size_t slab_bytes, uint64_t limit)
{
    size_t align = sizeof(void *);
    object_size = max(object_size, align);
    object_size = (object_size + align - 1) / align * align;
    *p = (struct pool){
        .object_size = object_size,
        .slab_objects = BOUND_SANITIZED ? 1 : (uint32_t)max(slab_bytes / object_size, (size_t)1),
        .limit = limit,
    };
}

void pool_fini(struct pool *p)
{
    for (void *slab = p->slabs, *next; slab; slab = next) {
        next = *(void **)slab;
        free(slab);
    }
    *p = (struct pool){};
}

static void *slab_alloc(struct pool *p)
{
    void *object = p->free_list;
    if (object) {
        p->free_list = *(void **)object;
        return object;
    }
    if (p->fresh_left == 0) {
        char *slab = malloc(SLAB_HEAD + p->object_size * p->slab_objects);
        if (!slab)
            return NULL;
        *(void **)(void *)slab = p->slabs;
        p->slabs = slab;
        p->slab_count++;
        p->fresh = slab + SLAB_HEAD;
        p->fresh_left = p->slab_objects;
    }
    object = p->fresh;
    p->fresh += p->object_size;
    p->fresh_left--;
    return object;
}

void *pool_alloc(struct pool *p)
{
    if (p->limit && p->used >= p->limit)
        return NULL;
    void *object = BOUND_SANITIZED ? single_alloc(p) : slab_alloc(p);
    p->used += object != NULL;
    return object;
}

void pool_release(struct pool *p, void *object)
{
    if (!object)
        return;
    assert(p->used > 0);
    p->used--;
    if (BOUND_SANITIZED) {
        single_free(p, object);
        return;
    }
    *(void **)object = p->free_list;
    p->free_list = object;
}

uint64_t pool_bytes(const struct pool *p)
{
    return p->slab_count * (SLAB_HEAD + p->object_size * p->slab_objects);
}
