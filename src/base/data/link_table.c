/* SPDX-License-Identifier: Apache-2.0 */
/* An intrusive, chained hash table with integer keys (link_table.h). */
#include "base/data/link_table.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "base/hash.h"

int link_table_init(struct link_table *t)
{
    *t = (struct link_table){.buckets = calloc(64, sizeof(*t->buckets)), .mask = 63};
    return t->buckets ? 0 : -ENOMEM;
}

void link_table_fini(struct link_table *t)
{
    free(t->buckets);
    *t = (struct link_table){};
}

static struct link **bucket(const struct link_table *t, uint64_t key)
{
    return &t->buckets[hash_u64(key) & t->mask];
}

struct link *link_table_find(const struct link_table *t, uint64_t key)
{
    struct link *l = *bucket(t, key);
    while (l && l->key != key)
        l = l->next;
    return l;
}

/* Doubles the buckets. If memory runs out, the chains just get longer. */
static void table_grow(struct link_table *t)
{
    struct link_table wide = {
        .buckets = calloc(2 * ((size_t)t->mask + 1), sizeof(*t->buckets)), .mask = 2 * t->mask + 1, .count = t->count};
    if (!wide.buckets)
        return;
    for (uint32_t i = 0; i <= t->mask; i++)
        for (struct link *l = t->buckets[i], *next; l; l = next) {
            struct link **to = bucket(&wide, l->key);
            next = l->next;
            l->next = *to;
            *to = l;
        }
    free(t->buckets);
    *t = wide;
}

void link_table_add(struct link_table *t, struct link *l, uint64_t key)
{
    if (t->count++ > t->mask)
        table_grow(t);
    struct link **to = bucket(t, key);
    l->key = key;
    l->next = *to;
    *to = l;
}

void link_table_remove(struct link_table *t, struct link *l)
{
    struct link **at = bucket(t, l->key);
    while (*at != l) {
        assert(*at);
        at = &(*at)->next;
    }
    *at = l->next;
    t->count--;
}
