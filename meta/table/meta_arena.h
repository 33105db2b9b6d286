/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An allocator for small objects of up to ARENA_OBJECT_MAX bytes, named by 32-bit handles instead of pointers. Memory
 * comes in slabs of 64 KiB, each holding objects of one size; an emptied slab may take another size. So a million
 * objects cost their own bytes rounded up to 8 (beyond 256 bytes: to an eighth) and nothing else, and memory freed by
 * one size can serve another. Handles stay valid until the object is freed; up to 32 GiB.
 *
 * Each object begins with struct arena_object. Walking a slab shows all live objects in it, as clock eviction needs.
 * Owner: one thread at a time; readers may use arena_at() as long as nobody allocates.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "meta/table/meta_pages.h"

#define ARENA_SLAB_BYTES (64u << 10)
#define ARENA_UNIT       8u
#define ARENA_SLAB_UNITS (ARENA_SLAB_BYTES / ARENA_UNIT) /* a handle has 13 bits for the unit, and 19 for the slab */
#define ARENA_SLABS_MAX  (1u << 19)
#define ARENA_OBJECT_MAX (9u << 10)
#define ARENA_CLASSES    80

/* What every object begins with. */
struct arena_object {
    uint32_t next; /* the owner may use this field; in a free object, the slab's next free one */
    uint8_t kind;  /* 0: free; the owner chooses other values */
    uint8_t used;  /* the owner's reference bit for clock eviction. Any thread may set it atomically */
    union {        /* the allocator leaves these fields to the owner */
        uint16_t size;
        struct {
            uint8_t length, type;
        };
    };
};

struct arena_slab {
    uint8_t *memory;
    uint32_t free; /* handle of a free object, 0: none */
    /* The neighbours (slab + 1) in a list: that of the size class's slabs with free objects, or that of the empty
     * slabs. */
    uint32_t next, previous;
    uint16_t object_units; /* the size of the slab's objects; 0: the slab is empty */
    uint16_t live;         /* the number of allocated objects */
    uint16_t fresh;        /* the units from this one on have never been used */
};

struct arena {
    struct pages pages;
    struct arena_slab *slabs;
    uint32_t slab_count, slab_capacity;
    uint32_t with_free[ARENA_CLASSES]; /* for each size class: a slab + 1 that has a free object; 0: none */
    uint32_t empty;                    /* the first empty slab + 1; 0: none */
    uint64_t live_bytes;
};

void arena_fini(struct arena *a);

static inline void *arena_at(const struct arena *a, uint32_t handle)
{
    return a->slabs[handle / ARENA_SLAB_UNITS].memory + handle % ARENA_SLAB_UNITS * ARENA_UNIT;
}

/* Returns the bytes that an object of n bytes really takes. The object may grow to that size in place. */
uint32_t arena_capacity(uint32_t n);

/* Allocate at least n bytes, with at most slab_limit slabs. The caller must set `kind` at once. Returns the handle, or
 * 0 if the limit or memory is exhausted. */
uint32_t arena_alloc(struct arena *a, uint32_t n, uint32_t slab_limit);

void arena_free(struct arena *a, uint32_t handle);

/* Call each() for the live objects of a slab, until it returns false. It may free that object, and no other. */
void arena_walk(struct arena *a, uint32_t slab, bool (*each)(void *arg, uint32_t handle, struct arena_object *o),
                void *arg);

/* Returns the bytes that the arena holds. */
uint64_t arena_bytes(const struct arena *a);
