/* SPDX-License-Identifier: Apache-2.0 */
/* The ring buffer of the deletions and truncations that the leader sends to workers with heartbeat responses. */
#include "master/workers/master_drops.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "base/bound.h"
#include "base/cleanup.h"

int master_drops_init(struct master_drops *d)
{
    *d = (struct master_drops){.capacity = bound(master_drops)};
    d->ring = calloc(d->capacity, sizeof(*d->ring));
    return d->ring ? 0 : -ENOMEM;
}

void master_drops_fini(struct master_drops *d)
{
    free(d->ring);
}

void master_drops_push(struct master_drops *d, struct rec_worker_drop drop)
{
    drop.sequence = ++d->last;
    d->ring[drop.sequence % d->capacity] = drop;
    if (drop.fenced_to)
        d->last_fence = drop.sequence;
}

uint64_t master_drops_skip_lost(const struct master_drops *d, struct master_drops_place *p)
{
    const uint64_t waiting = d->last - p->done, lost = waiting - min(waiting, d->capacity);
    p->done += lost;
    p->forgot |= lost > 0;
    return lost;
}

void master_drops_acknowledge(const struct master_drops *d, struct master_drops_place *p, uint64_t dropped)
{
    if (dropped > p->done && dropped <= d->last)
        p->done = dropped;
}

int master_drops_next(const struct master_drops *d, const struct master_drops_place *p, uint32_t workers,
                      struct buf *texts, struct wire_list *ret)
{
    assert(d->last - p->done <= d->capacity);
    const uint64_t end = min(d->last, max(p->done + MASTER_DROPS_PER_ROUND / workers, d->last_fence));
    const uint32_t n = (uint32_t)min(end - p->done, (uint64_t)MASTER_DROPS_PER_RESPONSE);
    for (uint32_t i = 1; i <= n; i++) {
        int r = rec_worker_drop_append(texts, &d->ring[(p->done + i) % d->capacity]);
        if (r < 0)
            return r;
    }
    *ret = wire_list_of(texts, n);
    return 0;
}
