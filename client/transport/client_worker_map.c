/* SPDX-License-Identifier: Apache-2.0 */
/* Publishes the map of workers to all threads, and ranks the workers for a block. Nothing else decides which worker a
 * reader uses. */
#include <errno.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/data/search.h"
#include "client/transport/client_transport.h"

enum rank { RANK_SOUND, RANK_LEAVING, RANK_SICK, RANK_DOWN };

static int by_id(const void *a, const void *b)
{
    const uint64_t x = ((const struct client_map_entry *)a)->worker->id;
    const uint64_t y = ((const struct client_map_entry *)b)->worker->id;
    return (x > y) - (x < y);
}

int client_worker_map_publish(struct client_content *c)
{
    struct client_worker_map *m = malloc(sizeof(*m) + c->worker_count * (sizeof(*m->members) + sizeof(*m->entries)));
    if (!m)
        return -ENOMEM;
    *m = (struct client_worker_map){.refs = 1, .entries = (void *)(m->members + c->worker_count)};
    for (unsigned i = 0; i < c->worker_count; i++)
        if (c->workers[i]->listed)
            m->entries[m->count++] =
                (struct client_map_entry){c->workers[i], c->workers[i]->local, c->workers[i]->avoid};
    qsort(m->entries, m->count, sizeof(*m->entries), by_id);
    for (unsigned i = 0; i < m->count; i++) {
        const struct client_worker *w = m->entries[i].worker;
        m->members[i] = (struct place_member){.worker = w->id, .weight = w->weight, .in = w->in, .up = w->up};
    }
    pthread_mutex_lock(&c->map_lock);
    struct client_worker_map *old = c->worker_map;
    c->worker_map = m;
    pthread_mutex_unlock(&c->map_lock);
    client_worker_map_unref(old);
    return 0;
}

struct client_worker_map *client_worker_map_get(struct client_content *c)
{
    pthread_mutex_lock(&c->map_lock);
    struct client_worker_map *m = c->worker_map;
    if (m)
        m->refs++;
    pthread_mutex_unlock(&c->map_lock);
    return m;
}

void client_worker_map_unref(struct client_worker_map *m)
{
    if (m && --m->refs == 0)
        free(m);
}

static const struct client_map_entry *entry_of(const struct client_worker_map *m, uint64_t id)
{
    const unsigned at = m ? search_first(i, m->count, m->members[i].worker >= id) : 0;
    return m && at < m->count && m->members[at].worker == id ? &m->entries[at] : NULL;
}

unsigned client_worker_map_place(const struct client_worker_map *m, uint64_t id)
{
    const struct client_map_entry *e = entry_of(m, id);
    assert(e);
    return (unsigned)(e - m->entries);
}

struct client_worker *client_worker_map_find(const struct client_worker_map *m, uint64_t id)
{
    const struct client_map_entry *e = entry_of(m, id);
    return e ? e->worker : NULL;
}

static unsigned rank_of(const void *map, unsigned at)
{
    const struct client_worker_map *m = map;
    const struct client_map_entry *e = &m->entries[at];
    if (!m->members[at].up)
        return RANK_DOWN;
    if (e->avoid & WORKER_AVOID_SICK || e->worker->pace.avoided)
        return RANK_SICK;
    return e->avoid ? RANK_LEAVING : RANK_SOUND;
}

/* Returns a replica's rank; lower is better. One recent failure is enough to demote it, since reading another
 * replica costs no fetch from a store. */
static unsigned rank_of_replica(const struct client_worker_map *m, uint64_t id)
{
    const struct client_map_entry *e = entry_of(m, id);
    if (!e)
        return 2 * RANK_DOWN + 1;
    const uint64_t failed_ns = max((uint64_t)e->worker->silent_ns, (uint64_t)e->worker->lost_since_ns);
    const bool suspect = failed_ns && clock_ns() < failed_ns + CLIENT_SUSPECT_MS * NS_PER_MS;
    return 2 * max(rank_of(m, (unsigned)(e - m->entries)), suspect ? (unsigned)RANK_SICK : 0u) + !e->local;
}

unsigned client_worker_map_choose(const struct client_worker_map *m, uint64_t inode, uint32_t block,
                                  const uint64_t *replicas, unsigned replica_count, uint64_t ret[CLIENT_OWNERS_MAX])
{
    unsigned ranks[CLIENT_OWNERS_MAX];
    assert(replica_count <= CLIENT_OWNERS_MAX);
    if (!replica_count)
        return m ? place_order_ranked(m->members, m->count, inode, block, rank_of, m, CLIENT_OWNERS_MAX, ret) : 0;
    for (unsigned n = 0; n < replica_count; n++) {
        const unsigned rank = replica_count > 1 ? rank_of_replica(m, replicas[n]) : 0;
        unsigned at = n;
        for (; at > 0 && ranks[at - 1] > rank; at--) {
            ranks[at] = ranks[at - 1];
            ret[at] = ret[at - 1];
        }
        ranks[at] = rank;
        ret[at] = replicas[n];
    }
    return replica_count;
}
