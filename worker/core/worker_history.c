/* SPDX-License-Identifier: Apache-2.0 */
/* A fixed-size table in memory that records why each block was last fetched, for cv why. */
#include "worker/core/worker_history.h"

#include <errno.h>
#include <pthread.h>
#include <stdio.h>

#include "base/bound.h"
#include "base/clock.h"
#include "base/hash.h"

struct worker_history {
    pthread_mutex_t lock;
    size_t count;
    struct history_entry entries[];
};

int worker_history_new(struct worker_history **ret)
{
    size_t count = bound(worker_history);
    struct worker_history *h = calloc(1, sizeof(*h) + count * sizeof(h->entries[0]));
    if (!h)
        return -ENOMEM;
    pthread_mutex_init(&h->lock, NULL);
    h->count = count;
    *ret = h;
    return 0;
}

struct worker_history *worker_history_free(struct worker_history *h)
{
    if (h)
        pthread_mutex_destroy(&h->lock);
    free(h);
    return NULL;
}

/* Returns the block's slot in the table. The blocks of one file do not displace each other. */
static struct history_entry *place_of(struct worker_history *h, const struct block_key *key)
{
    return &h->entries[(hash_u64(key->inode) + key->index) % h->count];
}

void worker_history_note(struct worker_history *h, const struct block_key *key, enum fetch_cause cause,
                         const char *client, uint64_t peer)
{
    struct history_entry e = {.key = *key, .at_ns = clock_ns(), .peer = peer, .cause = (uint8_t)cause};
    snprintf(e.client, sizeof(e.client), "%s", client);
    pthread_mutex_lock(&h->lock);
    *place_of(h, key) = e;
    pthread_mutex_unlock(&h->lock);
}

struct history_entry worker_history_find(struct worker_history *h, const struct block_key *key)
{
    pthread_mutex_lock(&h->lock);
    struct history_entry e = *place_of(h, key);
    pthread_mutex_unlock(&h->lock);
    bool same = e.key.inode == key->inode && e.key.index == key->index && e.key.version == key->version;
    return same ? e : (struct history_entry){};
}
