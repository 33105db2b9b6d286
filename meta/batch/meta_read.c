/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads single rows for the namespace's operations. It searches the cache of inodes and names, which also caches
 * absence. Then it searches the uncommitted rows (the overlay), the committed rows in memory (the deltas), and the rows
 * that the request has fetched from the database. A row that is in none of them becomes a *need* of the request, which
 * meta_fetch() satisfies.
 */
#include "meta/meta_core.h"

#define TEXTS_CAPACITY (64u << 10)

/* --- needs ------------------------------------------------------------------------------------------------------- */

void need_check(const struct meta *m, struct meta_request *q)
{
    if (q->generation == m->generation)
        return;
    q->generation = m->generation;
    q->need_count = 0;
    q->store.n = 0;
}

static uint16_t need_hash(enum meta_table table, struct text key)
{
    return (uint16_t)hash_bytes(table, key.p, key.n);
}

/* Returns the index + 1 of the newest missing row (need) in a hash's bucket, or 0. Buckets are never cleared, so the
 * entry is validated. */
static uint16_t need_bucket(const struct meta_request *q, uint16_t hash)
{
    const uint32_t mask = q->need_capacity - 1;
    const uint16_t at = q->need_count ? q->needs[hash & mask].bucket : 0;
    return at && at <= q->need_count && !((q->needs[at - 1].hash ^ hash) & mask) ? at : 0;
}

struct meta_need *need_find(struct meta_request *q, bool scan, enum meta_table table, struct text key,
                            uint32_t prefix_n)
{
    const uint16_t hash = need_hash(table, key);
    for (uint16_t at = need_bucket(q, hash); at; at = q->needs[at - 1].next) {
        struct meta_need *n = &q->needs[at - 1];
        if (n->hash == hash && n->table == table && n->scan == scan && n->prefix_n == prefix_n && n->key_n == key.n &&
            memcmp(q->store.p + n->key_at, key.p, key.n) == 0)
            return n;
    }
    return NULL;
}

/* Appends the next element of q->needs: counts it, and links it into its hash bucket. */
static void need_link(struct meta_request *q)
{
    struct meta_need *n = &q->needs[q->need_count];
    n->next = need_bucket(q, n->hash);
    q->needs[n->hash & (q->need_capacity - 1)].bucket = (uint16_t)++q->need_count;
}

static int needs_grow(struct meta_request *q)
{
    const uint32_t count = q->need_count, capacity = count ? count * 2 : 16;
    struct meta_need *needs = realloc(q->needs, capacity * sizeof(*needs));
    if (!needs)
        return -ENOMEM;
    q->needs = needs;
    q->need_capacity = capacity;
    for (uint32_t i = 0; i < capacity; i++)
        needs[i].bucket = 0;
    for (q->need_count = 0; q->need_count < count;)
        need_link(q);
    return 0;
}

static int need_add(struct run *u, const struct meta_need *need, struct text key)
{
    struct meta_request *q = u->q;
    if (q->need_count >= META_NEEDS_MAX)
        return -E2BIG;
    if (q->need_count == q->need_capacity && needs_grow(q) < 0)
        return -ENOMEM;
    struct meta_need *n = &q->needs[q->need_count];
    const uint16_t bucket = n->bucket;
    *n = *need;
    n->bucket = bucket;
    n->hash = need_hash(need->table, key);
    n->key_at = (uint32_t)q->store.n;
    n->key_n = (uint16_t)key.n;
    int r = buf_append(&q->store, key.p, key.n);
    if (r < 0)
        return r;
    need_link(q);
    return -CV_NOT_PREPARED;
}

int need_row(struct run *u, enum meta_table table, struct text key)
{
    const struct meta_need n = {.table = (uint8_t)table};
    return need_find(u->q, false, table, key, 0) ? -CV_NOT_PREPARED : need_add(u, &n, key);
}

int need_scan(struct run *u, enum meta_table table, struct text from, uint32_t prefix_n, uint32_t limit, bool keys_only)
{
    const struct meta_need n = {
        .table = (uint8_t)table, .scan = true, .keys_only = keys_only, .prefix_n = (uint16_t)prefix_n, .limit = limit};
    return need_find(u->q, true, table, from, prefix_n) ? -CV_NOT_PREPARED : need_add(u, &n, from);
}

/* --- layers ------------------------------------------------------------------------------------------------------ */

void depend_on_batch(struct run *u, uint32_t batch)
{
    const struct meta *m = u->m;
    int32_t ahead = (int32_t)(batch - (uint32_t)m->batch_committed);
    if (ahead <= 0 || m->batch_committed + (uint32_t)ahead > m->open.number)
        return; /* the batch is committed, or so old that its number has wrapped */
    uint64_t full = m->batch_committed + (uint32_t)ahead;
    if (full > u->q->depends)
        u->q->depends = full;
}

const struct row *layers_find(const struct meta *m, enum meta_table table, struct text key, uint32_t hash)
{
    const struct row *r = NULL;
    if (m->overlay.count)
        r = row_table_find(&m->overlay, table, key, hash);
    if (!r && m->delta->table.count)
        r = row_table_find(&m->delta->table, table, key, hash);
    if (!r && m->immutable)
        r = row_table_find(&m->immutable->table, table, key, hash);
    return r;
}

/* Read a row from the layers or the fetched rows, bypassing the tree. *batch gets the row's batch. */
static int read_below(struct run *u, enum meta_table table, struct text key, uint32_t hash, struct text *ret,
                      uint32_t *batch)
{
    const struct row *r = layers_find(u->m, table, key, hash);
    if (r) {
        *batch = r->batch;
        depend_on_batch(u, r->batch);
        *ret = row_value(r);
        return r->deleted ? -ENOENT : 0;
    }
    *batch = 0;
    const struct meta_need *n = need_find(u->q, false, table, key, 0);
    if (!n)
        return need_row(u, table, key);
    if (!n->done)
        return -CV_NOT_PREPARED;
    *ret = (struct text){(const char *)u->q->store.p + n->value_at, n->value_n};
    return n->absent ? -ENOENT : 0;
}

int read_row(struct run *u, enum meta_table table, struct text key, struct text *ret)
{
    uint32_t batch;
    u->q->rows_read++;
    return read_below(u, table, key, row_hash(table, key), ret, &batch);
}

/* --- inodes ------------------------------------------------------------------------------------------------------ */

static int keep_text(struct meta_request *q, struct text *t)
{
    if (!t->n)
        return 0;
    if (!q->texts && !(q->texts = malloc(TEXTS_CAPACITY)))
        return -ENOMEM;
    assert(q->texts_used + t->n <= TEXTS_CAPACITY);
    char *to = (char *)q->texts + q->texts_used;
    memcpy(to, t->p, t->n);
    q->texts_used += t->n;
    t->p = to;
    return 0;
}

/* Decodes an inode, and copies its strings into the request. So they stay valid if the row is evicted, or the request's
 * buffer of fetched rows grows. */
static int inode_from(struct run *u, uint64_t id, struct text row, struct meta_inode *ret)
{
    int r = meta_inode_decode(id, row, ret);
    if (r == 0 && ret->quota)
        ret->charged = usage_charge(ret);
    if (r == 0)
        r = keep_text(u->q, &ret->target);
    if (r == 0)
        r = keep_text(u->q, &ret->ufs_etag);
    if (r == 0)
        r = keep_text(u->q, &ret->ufs_version);
    if (r == 0)
        r = keep_text(u->q, &ret->acl);
    if (r == 0)
        r = keep_text(u->q, &ret->default_acl);
    if (r == 0)
        r = keep_text(u->q, &ret->writeback_name);
    return r < 0 ? r : keep_text(u->q, &ret->ufs_at);
}

int read_inode(struct run *u, uint64_t id, struct meta_inode *ret)
{
    if (id >= META_ID_LIMIT)
        return -ENOENT;
    u->q->rows_read++;
    const struct node *n = tree_node(&u->m->tree, id);
    if (n) {
        depend_on_batch(u, n->batch);
        return n->flags & NODE_ABSENT ? -ENOENT : inode_from(u, id, node_row(n), ret);
    }
    uint8_t key[META_KEY_MAX];
    struct text row;
    uint32_t batch;
    int r = read_below(u, META_TABLE_inode, key_of(key, meta_key_inode(id, key)), (uint32_t)hash_u64(id), &row, &batch);
    if (r == 0)
        r = inode_from(u, id, row, ret);
    if (r == 0 && !u->dry)
        tree_put_node(&u->m->tree, id, (ret->mode & S_IFMT) == S_IFDIR, row, batch);
    return r;
}

/* --- names ------------------------------------------------------------------------------------------------------- */

int read_name(struct run *u, uint64_t parent, struct text name, struct meta_dentry *ret)
{
    const struct meta *m = u->m;
    uint32_t hash = (uint32_t)hash_bytes(parent, name.p, name.n), batch;
    const struct name *n = tree_name(&m->tree, parent, name, hash);
    u->q->rows_read++;
    if (n) {
        *ret = (struct meta_dentry){.child = name_child(n), .type = n->object.type};
        return ret->child ? 0 : -ENOENT;
    }
    const struct node *d = tree_node(&m->tree, parent);
    if (d && d->flags & NODE_COMPLETE)
        return -ENOENT;
    uint8_t key[META_KEY_MAX];
    struct text value;
    int r = read_below(u, META_TABLE_dentry, key_of(key, meta_key_dentry(parent, name, key)), hash, &value, &batch);
    if (r == 0)
        r = meta_dentry_decode(value, ret);
    if ((r == 0 || r == -ENOENT) && !u->dry)
        tree_put_name(&u->m->tree, parent, name, hash, r ? 0 : ret->child, r ? 0 : ret->type);
    return r;
}
