/* SPDX-License-Identifier: Apache-2.0 */
/* A pool of equal objects in slabs. Allocation and release take a few instructions, and memory is freed only with the
 * pool. One thread owns it. A pool that has reached its limit returns NULL, and the caller applies backpressure. Under
 * the address and thread sanitizers (base/bound.h) each object is a separate allocation, so a use after release is
 * detected. */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct pool {
    size_t object_size;    /* rounded up to pointer alignment */
    uint32_t slab_objects; /* objects per slab */
    uint64_t limit, used;  /* counts of objects; limit 0: unlimited */
    void *free_list;       /* the list of free objects, linked through their first words */
    /* The list of slabs, linked through their first words. In sanitizer builds, it lists the objects in use. */
    void *slabs;
    char *fresh; /* the next object of the newest slab that was never used */
    uint32_t fresh_left;
    uint64_t slab_count;
};

/* slab_bytes is the size of each allocation from malloc. A slab holds at least one object. */
void pool_init(struct pool *p, size_t object_size, size_t slab_bytes, uint64_t limit);

/* Frees the slabs. Objects that are still in use become invalid. */
void pool_fini(struct pool *p);

/* Returns an object with undefined content, or NULL if memory runs out or the limit is reached. */
void *pool_alloc(struct pool *p);

/* Returns an object to the pool. `object` may be NULL. */
void pool_release(struct pool *p, void *object);

/* Returns the bytes that the pool has allocated from malloc. */
uint64_t pool_bytes(const struct pool *p);
