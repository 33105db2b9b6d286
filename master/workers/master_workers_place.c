/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the workers for a new block and for its replicas. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/hash.h"
#include "master/workers/master_workers_internal.h"

/* Returns whether less than a tenth of the worker's disks is free, or 4 GiB if that is less. New blocks avoid such a
 * worker, so that its existing blocks can still grow, and keep their replicas. */
static bool is_nearly_full(const struct worker *k)
{
    return worker_disk_free_space(k) < min((k->disk_capacity ?: k->capacity) / 10, (uint64_t)4 << 30);
}

/* Returns the worker's state for the namespace. A worker without a working disk counts as out at once. */
static unsigned state_of(const struct worker *k)
{
    bool up = k->in && k->up;
    if (k->failed)
        return (up ? META_WORKER_FAILED : 0) | (k->draining ? META_WORKER_DRAINS : 0);
    return (k->in ? META_WORKER_IN : 0) | (up ? META_WORKER_UP : 0) | (k->draining ? META_WORKER_DRAINS : 0) |
           (up && k->registered && k->repairs ? META_WORKER_REPAIRS : 0);
}

static int compare_hashes(const void *a, const void *b)
{
    return (*(const uint64_t *)a > *(const uint64_t *)b) - (*(const uint64_t *)a < *(const uint64_t *)b);
}

static uint32_t count_hosts(struct master_workers *w, bool serving)
{
    uint32_t n = 0, hosts = 0;
    for (uint32_t i = 0; i < w->count; i++)
        if (!serving || (w->list[i]->in && !w->list[i]->draining))
            w->host_hashes[n++] = w->members[i].host;
    qsort(w->host_hashes, n, sizeof(*w->host_hashes), compare_hashes);
    for (uint32_t i = 0; i < n; i++)
        hosts += !i || w->host_hashes[i] != w->host_hashes[i - 1];
    return hosts;
}

void workers_update_members(struct master_workers *w)
{
    if (!w->members_old && w->members_version == w->version)
        return;
    bool other_map = w->members_version != w->version;
    bool any_disk = false; /* some worker's disk has free space; if none has, the memory tier may take writes */
    for (uint32_t i = 0; i < w->count; i++)
        any_disk |= worker_disk_free_space(w->list[i]) > 0;
    w->hosts.signature = 1;
    w->hosts.drained = 0;
    for (uint32_t i = 0; i < w->count; i++) {
        const struct worker *k = w->list[i];
        uint64_t host = other_map ? hash_bytes(0, k->host, strlen(k->host)) : w->members[i].host;
        bool has_space = (any_disk ? worker_disk_free_space(k) : worker_free_space(k)) > 0;
        w->spares[i] = w->members[i] = (struct place_member){k->id, k->weight, has_space, true, host, k->rack};
        w->spares[i].in |= worker_is_awaited(k) && !k->draining;
        w->roomy[i] = w->members[i];
        w->roomy[i].in &= !is_nearly_full(k) && !k->absent && !k->sick;
        w->hosts.signature = hash_u64(w->hosts.signature ^ k->id ^ host) + state_of(k);
        if (k->draining && k->up && !k->failed)
            w->hosts.drained = k->id;
    }
    if (other_map) {
        w->hosts.known = count_hosts(w, false);
        w->hosts.serving = count_hosts(w, true);
        w->hosts.workers = w->count;
    }
    w->members_old = false;
    w->members_version = w->version;
}

static bool takes_data(const struct master_workers *w, const struct place_member *members, uint64_t id)
{
    uint32_t at = workers_position(w, id);
    return at < w->count && w->list[at]->id == id && members[at].in;
}

static bool more_may_come(const struct master_workers *w)
{
    for (uint32_t i = 0; i < w->count; i++)
        if (worker_is_awaited(w->list[i]) && !w->list[i]->draining)
            return true;
    return false;
}

static uint32_t append_new(uint64_t *workers, uint32_t count, uint64_t worker)
{
    for (uint32_t i = 0; i < count; i++)
        if (workers[i] == worker)
            return count;
    workers[count] = worker;
    return count + 1;
}

uint32_t master_workers_place(struct master_workers *w, uint64_t inode, uint32_t block, uint64_t near, uint32_t max,
                              uint64_t now_ns, uint64_t *ret)
{
    const struct place_member *choices[] = {w->roomy, w->members};
    uint64_t order[16];
    uint32_t n = 0;
    pthread_mutex_lock(&w->lock);
    workers_refresh(w, now_ns);
    workers_update_members(w);
    for (size_t c = 0; c < array_size(choices) && n < max; c++) {
        uint32_t found = place_order(choices[c], w->count, inode, block, min(max, 16u), order);
        if (near && takes_data(w, choices[c], near))
            n = append_new(ret, n, near);
        for (uint32_t i = 0; i < found && n < max; i++)
            n = append_new(ret, n, order[i]);
    }
    /* Place nothing until the missing workers register, or the block would lack a replica permanently. */
    if (n < max && more_may_come(w))
        n = 0;
    pthread_mutex_unlock(&w->lock);
    return n;
}

/* ---- replicas --------------------------------------------------------------------------------------------------- */

static struct place_member *spare_of(const struct master_workers *w, struct place_member *spares, uint64_t id)
{
    uint32_t at = workers_position(w, id);
    return at < w->count && w->list[at]->id == id ? &spares[at] : NULL;
}

static const struct place_member *next_spare(const struct master_workers *w, struct place_member *spares,
                                             const struct meta_spread *s)
{
    struct place_member have[META_REPLICAS_MAX], preferred[META_REPLICAS_MAX];
    const struct place_member *m;
    unsigned n = 0, count = 0;
    for (uint32_t k = 0; k < s->count; k++)
        if ((m = spare_of(w, spares, s->workers[k])))
            have[n++] = *m;
    for (uint32_t k = 0; k < s->preferred_count && count < array_size(preferred); k++)
        if ((m = spare_of(w, spares, s->preferred[k])))
            preferred[count++] = *m;
    m = place_another(preferred, count, s->inode, s->block, have, n);
    return m ? spare_of(w, spares, m->worker) : place_another(spares, w->count, s->inode, s->block, have, n);
}

static void spread_over(struct master_workers *w, struct place_member *spares, struct meta_spread *s)
{
    struct place_member *hidden[META_REPLICAS_MAX];
    uint32_t n = 0;
    assert(s->avoid_count <= META_REPLICAS_MAX && s->wanted <= META_REPLICAS_MAX);
    for (uint32_t k = 0; k < s->avoid_count; k++)
        if ((hidden[n] = spare_of(w, spares, s->avoid[k])) && hidden[n]->in)
            hidden[n++]->in = false;
    for (const struct place_member *m; s->count < s->wanted && (m = next_spare(w, spares, s));)
        s->workers[s->count++] = m->worker;
    while (n)
        hidden[--n]->in = true;
}

void master_workers_spread(struct master_workers *w, struct meta_spread *s)
{
    pthread_mutex_lock(&w->lock);
    workers_update_members(w);
    if (!s->needs_no_space && !more_may_come(w))
        spread_over(w, w->roomy, s);
    spread_over(w, w->spares, s);
    pthread_mutex_unlock(&w->lock);
}

unsigned master_workers_state(struct master_workers *w, uint64_t worker)
{
    pthread_mutex_lock(&w->lock);
    const struct worker *k = workers_find(w, worker);
    unsigned state = k ? state_of(k) : 0;
    pthread_mutex_unlock(&w->lock);
    return state;
}

struct master_hosts master_workers_hosts(struct master_workers *w)
{
    pthread_mutex_lock(&w->lock);
    workers_update_members(w);
    const struct master_hosts hosts = w->hosts;
    pthread_mutex_unlock(&w->lock);
    return hosts;
}

void master_workers_set_covered(struct master_workers *w, uint64_t signature)
{
    pthread_mutex_lock(&w->lock);
    w->covered = signature;
    pthread_mutex_unlock(&w->lock);
}
