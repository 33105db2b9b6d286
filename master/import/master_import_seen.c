/* SPDX-License-Identifier: Apache-2.0 */
/* A hash set of the names that one listing has returned. */
#include "master/import/master_import_seen.h"

#include <errno.h>
#include <stdlib.h>

#include "base/hash.h"

#define CAPACITY_MIN 64u

void import_seen_fini(struct import_seen *s)
{
    free(s->slots);
    *s = (struct import_seen){};
}

static uint64_t hash_of(struct text name)
{
    uint64_t h = hash_bytes(0, name.p, name.n);
    return h ? h : 1;
}

/* Returns the slot that has the hash, or the free one where it belongs. */
static uint64_t *slot_of(uint64_t *slots, uint64_t capacity, uint64_t hash)
{
    uint64_t at = hash_u64(hash) & (capacity - 1);
    while (slots[at] && slots[at] != hash)
        at = (at + 1) & (capacity - 1);
    return &slots[at];
}

static int grow(struct import_seen *s)
{
    uint64_t capacity = s->capacity ? s->capacity * 2 : CAPACITY_MIN;
    uint64_t *slots = calloc(capacity, sizeof(*slots));
    if (!slots)
        return -ENOMEM;
    for (uint64_t i = 0; i < s->capacity; i++)
        if (s->slots[i])
            *slot_of(slots, capacity, s->slots[i]) = s->slots[i];
    free(s->slots);
    s->slots = slots;
    s->capacity = capacity;
    return 0;
}

int import_seen_add(struct import_seen *s, struct text name)
{
    uint64_t hash = hash_of(name);
    int r = s->count * 4 >= s->capacity * 3 ? grow(s) : 0;
    if (r < 0)
        return r;
    uint64_t *slot = slot_of(s->slots, s->capacity, hash);
    s->count += !*slot;
    *slot = hash;
    return 0;
}

bool import_seen_has(const struct import_seen *s, struct text name)
{
    return s->capacity && *slot_of(s->slots, s->capacity, hash_of(name));
}
