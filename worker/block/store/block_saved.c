/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Gives blocks a new base_version. After an upload, a file's written blocks become cached data. After an object has
 * grown, its cached blocks stay valid.
 */
#include "worker/block/write/block_change.h"
#include "worker/block/state/block_state.h"

#define PAGE 16

/* Give a claimed, packed block its new base version. */
static int rebase_packed(struct block_store *s, struct block *b, uint64_t version)
{
    const struct block after = {.inode = b->inode, .version = version, .base_version = version, .epoch = b->epoch};
    int r = block_edit_row(s, &after, false);
    pthread_mutex_lock(&s->lock);
    if (r == 0)
        b->version = b->base_version = version;
    pthread_mutex_unlock(&s->lock);
    return r;
}

int block_write_rebase(struct block_store *s, const struct block_key *key, uint64_t epoch, uint32_t length,
                       uint64_t base_version)
{
    struct block *b;
    int r = block_write_clean(s, key, epoch);
    if (r == 0)
        r = block_take(s, key->inode, key->index, &b);
    if (r < 0)
        return r;
    pthread_mutex_lock(&s->lock);
    bool same =
        b->exists && b->version == key->version && !block_dirty(b) && !b->filling && b->length == length && length;
    struct block_change x = block_change_none(b);
    pthread_mutex_unlock(&s->lock);
    x.version = x.base_version = base_version;
    x.row = true;
    r = !same ? -CV_STALE_EPOCH : b->packed ? rebase_packed(s, b, base_version) : block_change(s, b, &x);
    block_give_back(s, b);
    return r;
}

int block_store_grow(struct block_store *s, const struct block_key *key, uint32_t length)
{
    struct block *b;
    int r = block_take(s, key->inode, key->index, &b);
    if (r < 0)
        return r;
    pthread_mutex_lock(&s->lock);
    const bool is_older = b->exists && b->present && !b->packed && !b->lost && !b->epoch && b->version < key->version &&
                          b->length <= length;
    struct block_change x = block_change_none(b);
    x.gone = b->length < length ? block_change_short_tail(b, b->length) : 0;
    const bool in_use = b->filling || (x.gone && b->readers);
    pthread_mutex_unlock(&s->lock);
    x.version = x.base_version = key->version;
    x.length = x.base_length = length;
    x.row = true;
    if (is_older)
        r = in_use ? -CV_BUSY : block_change(s, b, &x);
    block_give_back(s, b);
    return r;
}

int block_write_outdate(struct block_store *s, uint64_t inode, uint32_t index, uint64_t base_version)
{
    struct block *b;
    int r = block_hold(s, inode, index, &b);
    if (r < 0)
        return r;
    pthread_mutex_lock(&s->lock);
    const struct block_key key = {.inode = inode, .index = index, .version = b->version};
    uint64_t epoch = b->epoch;
    bool outdated = b->exists && block_dirty(b) && b->version < base_version;
    pthread_mutex_unlock(&s->lock);
    block_unhold(s, b);
    r = outdated ? block_write_clean(s, &key, 0) : 0;
    if (r == -CV_DATA_DAMAGED)
        r = block_store_forget(s, &key, epoch);
    return r == -CV_STALE_EPOCH || r == -ESTALE || r == -ENODATA ? 0 : r;
}

int block_store_outdate(struct block_store *s, uint64_t inode, uint64_t base_version)
{
    struct block_cursor cursor = {.inode = inode, .one_file = true};
    struct block_info page[PAGE];
    int n;
    while ((n = block_store_list(s, &cursor, page, PAGE)) > 0)
        for (int i = 0; i < n; i++) {
            int r = page[i].dirty ? block_write_outdate(s, inode, page[i].index, base_version) : 0;
            if (r < 0)
                return r;
        }
    return n;
}
