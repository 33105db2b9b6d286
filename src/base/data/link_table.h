/* SPDX-License-Identifier: Apache-2.0 */
/* An intrusive hash table with integer keys. Several elements may have the same key. It grows by doubling, so it suits
 * thousands of elements, not millions. The owner does the locking. */
#pragma once

#include <stdint.h>

struct link {
    struct link *next;
    uint64_t key;
};

struct link_table {
    struct link **buckets;
    uint32_t mask, count;
};

int link_table_init(struct link_table *t);  /* Errors: -ENOMEM */
void link_table_fini(struct link_table *t); /* does not free the elements */

void link_table_add(struct link_table *t, struct link *l, uint64_t key);
void link_table_remove(struct link_table *t, struct link *l);

/* link_table_find() returns the first element with this key, and link_table_next() the next one with the key of l. Both
 * return NULL if there is none. */
struct link *link_table_find(const struct link_table *t, uint64_t key);
static inline struct link *link_table_next(const struct link *l)
{
    struct link *next = l->next;
    while (next && next->key != l->key)
        next = next->next;
    return next;
}
