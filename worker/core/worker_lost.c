/* SPDX-License-Identifier: Apache-2.0 */
/* Collects the written blocks that this worker could not read, for heartbeats and for the repair. */
#include "worker/core/worker_lost.h"

#include <string.h>

#include "base/bound.h"
#include "base/cleanup.h"

#define HEARTBEATS 10

struct entry {
    struct rec_lost_block block;
    uint32_t reported;
};

void worker_lost_init(struct worker_lost *l)
{
    *l = (struct worker_lost){.lock = PTHREAD_MUTEX_INITIALIZER};
}

void worker_lost_fini(struct worker_lost *l)
{
    buf_fini(&l->entries);
    buf_fini(&l->suspects);
}

void worker_lost_suspect(struct worker_lost *l, struct rec_lost_block block)
{
    pthread_mutex_lock(&l->lock);
    struct rec_lost_block *all = (void *)l->suspects.p;
    size_t count = l->suspects.n / sizeof(block), i = 0;
    while (i < count && (all[i].inode != block.inode || all[i].index != block.index))
        i++;
    if (i < count)
        all[i].version = max(all[i].version, block.version);
    else if (count < bound(worker_lost))
        (void)buf_append(&l->suspects, &block, sizeof(block));
    pthread_mutex_unlock(&l->lock);
}

uint32_t worker_lost_take_suspects(struct worker_lost *l, struct rec_lost_block *out, uint32_t max)
{
    pthread_mutex_lock(&l->lock);
    size_t n = min(l->suspects.n / sizeof(*out), (size_t)max);
    l->suspects.n -= n * sizeof(*out);
    if (n)
        memcpy(out, l->suspects.p + l->suspects.n, n * sizeof(*out));
    pthread_mutex_unlock(&l->lock);
    return (uint32_t)n;
}

void worker_lost_note(struct worker_lost *l, struct rec_lost_block block)
{
    worker_lost_report(l, block);
    worker_lost_suspect(l, block);
}

void worker_lost_report(struct worker_lost *l, struct rec_lost_block block)
{
    const struct entry new = {block};
    pthread_mutex_lock(&l->lock);
    struct entry *all = (void *)l->entries.p;
    size_t count = l->entries.n / sizeof(new), i = 0;
    while (i < count && all[i].block.inode != block.inode)
        i++;
    if (i == count && count < bound(worker_lost))
        (void)buf_append(&l->entries, &new, sizeof(new));
    else if (i < count && (block.index < all[i].block.index || block.version > all[i].block.version))
        all[i] = new;
    pthread_mutex_unlock(&l->lock);
}

struct wire_list worker_lost_next(struct worker_lost *l, struct buf *texts)
{
    uint32_t listed = 0;
    size_t left = 0;
    pthread_mutex_lock(&l->lock);
    struct entry *all = (void *)l->entries.p;
    for (size_t i = 0; i < l->entries.n / sizeof(*all); i++) {
        listed += rec_lost_block_append(texts, &all[i].block) == 0;
        if (++all[i].reported < HEARTBEATS)
            all[left++] = all[i];
    }
    l->entries.n = left * sizeof(*all);
    pthread_mutex_unlock(&l->lock);
    return wire_list_of(texts, listed);
}
