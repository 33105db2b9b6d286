/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Throttles writers of scratch space with --evict, so that it stays within this volume's part of the limit. The leader
 * counts only the committed bytes of files that have names. A volume also holds what is being written, and deleted
 * files until a heartbeat reports them. Both grow with the rate of writing. So beyond its part, the scratch space may
 * take only free space, and then writes wait. Writes that are already running do not count, so each disk thread may
 * exceed the part by one write.
 *
 * It can happen that nothing is about to be deleted: the files are open, or the other workers hold less than their
 * parts. Writers must not fail for that. So the part grows by a quarter each time that they have waited in vain, and
 * shrinks with the data.
 */
#include "base/clock.h"
#include "base/error.h"
#include "worker/volume/volume.h"

#define PATIENCE_NS  (5 * NS_PER_S)
#define GROWTH_PARTS 4

/* An attachment that has written here while little space was free. */
struct excess {
    uint32_t attachment;
    uint64_t allowed;               /* bytes that the attachment may hold, raised after writers waited in vain */
    uint64_t had;                   /* the bytes that the attachment held at the last check */
    uint64_t refused_ns, waited_ns; /* when a write was last refused, and first refused since a deletion */
};

void worker_volumes_set_fraction(struct worker_volumes *v, double fraction)
{
    assert(fraction >= 0 && fraction <= 1);
    pthread_mutex_lock(&v->lock);
    v->fraction = fraction;
    pthread_mutex_unlock(&v->lock);
}

/* Returns this volume's part of the attachment's limit. The volumes of a tier share the blocks by their sizes. Lock
 * held. */
static uint64_t part_of(const struct volume *vol, const struct volume_policy *p)
{
    uint64_t sizes = 0;
    volume_for_each (other, vol->all)
        sizes += other == vol || (other->tier == vol->tier && other->state == VOLUME_SERVING) ? other->size : 0;
    const double of_worker = vol->all->fraction > 0 ? min(vol->all->fraction * (p->replicas ?: 1), 1.0) : 1;
    const double part = (double)p->cache.evict_bytes * of_worker * (double)vol->size / (double)(sizes ?: 1);
    return (uint64_t)min(part, (double)INT64_MAX);
}

/* Find or add the attachment's entry. NULL: no memory. Lock held. */
static struct excess *excess_of(struct volume *vol, uint32_t attachment)
{
    const size_t count = vol->excesses.n / sizeof(struct excess);
    struct excess *all = (void *)vol->excesses.p;
    for (size_t i = 0; i < count; i++)
        if (all[i].attachment == attachment)
            return &all[i];
    if (buf_append(&vol->excesses, &(struct excess){attachment}, sizeof(*all)) < 0)
        return NULL;
    return (struct excess *)(void *)vol->excesses.p + count;
}

static bool must_wait(struct excess *e, uint64_t has, uint64_t part)
{
    const uint64_t now_ns = clock_ns(), grown = has + has / GROWTH_PARTS;
    if (has < e->had || now_ns > e->refused_ns + PATIENCE_NS)
        e->waited_ns = 0;
    e->had = has;
    e->allowed = min(e->allowed, grown);
    if (has <= max(part, e->allowed))
        return false;
    e->refused_ns = now_ns;
    e->waited_ns = e->waited_ns ?: now_ns;
    if (now_ns < e->waited_ns + PATIENCE_NS)
        return true;
    e->allowed = grown;
    e->waited_ns = 0;
    return false;
}

int worker_route_admit_write(struct worker_route *r, uint32_t attachment, uint64_t bytes)
{
    struct volume *vol = r->route->volume;
    struct volume_policy p;
    uint64_t has;
    if (!attachment || !bytes)
        return 0;
    if (!volume_policy_of(vol->all, attachment, &p))
        (void)volume_policy_awaited(vol->all, attachment); /* request the policy now, not after the next heartbeat */
    if (!p.cache.evict_bytes || volume_below(vol, VOLUME_FILL_LEVEL) > (int64_t)bytes)
        return 0;
    const int error = block_store_attachment_bytes(vol->store, attachment, &has);
    if (error < 0)
        return error;
    pthread_mutex_lock(&vol->all->lock);
    struct excess *e = excess_of(vol, attachment);
    const bool waits = e && must_wait(e, has, part_of(vol, &p));
    pthread_mutex_unlock(&vol->all->lock);
    return waits ? -CV_BUSY : 0;
}
