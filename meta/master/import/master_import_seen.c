/* SPDX-License-Identifier: Apache-2.0 */
#include "meta/master/import/master_import_seen.h"

#include <errno.h>
#include <stdlib.h>

#include "base/hash.h"

#define ROOM_MIN 64u

void import_seen_fini(struct import_seen *s)
{
    free(s->slots);
    *s = (struct import_seen){0};
}

static uint64_t hash_of(struct text name)
{
    uint64_t h = hash_bytes(0, name.p, name.n);
    return h ? h : 1;
}

/* The slot that has the hash, or the free one where it belongs. */
static uint64_t *slot_of(uint64_t *slots, uint64_t room, uint64_t hash)
{
    uint64_t at = hash_u64(hash) & (room - 1);
    while (slots[at] && slots[at] != hash)
        at = (at + 1) & (room - 1);
    return &slots[at];
}

static int grow(struct import_seen *s)
{
    uint64_t room = s->room ? s->room * 2 : ROOM_MIN;
    uint64_t *slots = calloc(room, sizeof(*slots));
    if (!slots)
        return -ENOMEM;
    for (uint64_t i = 0; i < s->room; i++)
        if (s->slots[i])
            *slot_of(slots, room, s->slots[i]) = s->slots[i];
    free(s->slots);
    s->slots = slots;
    s->room = room;
    return 0;
}

int import_seen_add(struct import_seen *s, struct text name)
{
    uint64_t hash = hash_of(name);
    int r = s->count * 4 >= s->room * 3 ? grow(s) : 0;
    if (r < 0)
        return r;
    uint64_t *slot = slot_of(s->slots, s->room, hash);
    s->count += !*slot;
    *slot = hash;
    return 0;
}

bool import_seen_has(const struct import_seen *s, struct text name)
{
    return s->room && *slot_of(s->slots, s->room, hash_of(name));
}
