/* SPDX-License-Identifier: Apache-2.0 */
/* A hash table of blocks in least-recently-used order. */
#include "worker/fill/recent_blocks.h"

#include "base/hash.h"

static uint64_t hash_of(const struct block_key *key)
{
    return hash_u64(hash_u64(hash_u64(key->inode) + key->index) + key->version);
}

int recent_blocks_init(struct recent_blocks *t)
{
    list_init(&t->order);
    return link_table_init(&t->table);
}

void recent_blocks_fini(struct recent_blocks *t)
{
    for (struct list *e; t->order.next && (e = list_pop_front(&t->order));)
        free(list_entry(e, struct recent_block, order));
    link_table_fini(&t->table);
}

void *recent_blocks_find(struct recent_blocks *t, const struct block_key *key)
{
    for (struct link *l = link_table_find(&t->table, hash_of(key)); l; l = link_table_next(l)) {
        struct recent_block *b = container_of(l, struct recent_block, link);
        if (b->key.inode != key->inode || b->key.index != key->index || b->key.version != key->version)
            continue;
        list_remove(&b->order);
        list_push_back(&t->order, &b->order);
        return b;
    }
    return NULL;
}

void *recent_blocks_add(struct recent_blocks *t, const struct block_key *key, size_t size)
{
    assert(size >= sizeof(struct recent_block));
    struct recent_block *b = calloc(1, size);
    if (!b)
        return NULL;
    b->key = *key;
    link_table_add(&t->table, &b->link, hash_of(key));
    list_push_back(&t->order, &b->order);
    return b;
}

void *recent_blocks_oldest(const struct recent_blocks *t)
{
    return list_empty(&t->order) ? NULL : list_entry(t->order.next, struct recent_block, order);
}

void recent_blocks_delete(struct recent_blocks *t, struct recent_block *b)
{
    link_table_remove(&t->table, &b->link);
    list_remove(&b->order);
    free(b);
}

void *recent_blocks_get(struct recent_blocks *t, const struct block_key *key, size_t size, uint64_t most)
{
    void *found = recent_blocks_find(t, key);
    if (!found && t->table.count >= most)
        recent_blocks_delete(t, recent_blocks_oldest(t));
    return found ?: recent_blocks_add(t, key, size);
}
