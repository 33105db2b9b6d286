/* SPDX-License-Identifier: Apache-2.0 */
/* Tracks which inodes were used lately, in two bitmaps, so that the leader forgets only unused files (meta_used.h). */
#include "meta/table/meta_used.h"

#include <errno.h>
#include <stdlib.h>

#include "base/hash.h"

/* This many consecutive ids share one cache line of the bitmap, since a listing gives its names consecutive ids. */
#define RUN_BITS UINT64_C(512)

int used_next_period(struct used *t, uint64_t bits)
{
    while (!t->current && t->bits < bits)
        t->bits = t->bits ? 2 * t->bits : RUN_BITS;
    _Atomic uint64_t *next = calloc(t->bits / 64, sizeof(*next));
    if (!next)
        return -ENOMEM;
    free(t->previous);
    t->previous = t->current;
    t->current = next;
    t->period++;
    return 0;
}

void used_fini(struct used *t)
{
    free(t->current);
    free(t->previous);
    *t = (struct used){.period = t->period};
}

static uint64_t word_of(const struct used *t, uint64_t period, uint64_t inode)
{
    return ((hash_u64(inode / RUN_BITS ^ period << 40) * RUN_BITS + inode % RUN_BITS) & (t->bits - 1)) / 64;
}

static bool has_bit(const _Atomic uint64_t *word, uint64_t inode)
{
    return atomic_load_explicit(word, memory_order_relaxed) >> inode % 64 & 1;
}

/* Most uses find their bit set and only read it, so threads do not contend for the cache lines of busy directories. */
bool used_note(const struct used *t, uint64_t inode)
{
    _Atomic uint64_t *word = t->current ? &t->current[word_of(t, t->period, inode)] : NULL;
    if (!word || has_bit(word, inode))
        return false;
    atomic_fetch_or_explicit(word, UINT64_C(1) << inode % 64, memory_order_relaxed);
    return true;
}

bool used_lately(const struct used *t, uint64_t inode)
{
    return !t->previous || has_bit(&t->current[word_of(t, t->period, inode)], inode) ||
           has_bit(&t->previous[word_of(t, t->period - 1, inode)], inode);
}
