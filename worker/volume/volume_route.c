/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the table of routes, which say which of the worker's volumes has a block. All threads that work on a block
 * share its route, so they agree on the volume, even before the block exists. A route that nobody uses stays cached,
 * and is valid as long as its store still has the block in memory.
 */
#include <errno.h>
#include <unistd.h>

#include "base/bound.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/os/host.h"
#include "base/thread.h"
#include "worker/volume/volume.h"

#define ACCESS_WAIT_MS 100 /* after this wait the request pauses, and leaves its thread to others */
#define PATIENCE_MS    5000
#define IDLE_MIN       65536u

/* One call of worker_route_take_in(). */
struct requester {
    struct worker_volumes *v;
    const struct rec_block *block;
    enum route_use use;
    struct volume_wish wish;
    bool has_policy; /* wish.policy was looked up */
    bool known;      /* the attachment's policy was found */
};

/* ---- the table; the shard's lock is held ---- */

static uint64_t hash_of(uint64_t inode, uint32_t index)
{
    return hash_u64(inode * 0x9e3779b97f4a7c15ull + index);
}

static struct route_shard *shard_of(struct worker_volumes *v, uint64_t inode, uint32_t index)
{
    return &v->shards[hash_of(inode, index) % VOLUME_ROUTE_SHARDS];
}

static struct route *route_find(const struct route_shard *s, uint64_t inode, uint32_t index)
{
    for (struct link *l = link_table_find(&s->routes, hash_of(inode, index)); l; l = link_table_next(l)) {
        struct route *r = container_of(l, struct route, link);
        if (r->inode == inode && r->index == index)
            return r;
    }
    return NULL;
}

/* Remove r from the table. It is freed with its last user. */
static void unlist(struct route_shard *s, struct route *r)
{
    if (r->listed)
        link_table_remove(&s->routes, &r->link);
    r->listed = false;
    s->idle_count -= !list_empty(&r->idle);
    list_remove(&r->idle);
    if (!r->users)
        free(r);
}

static struct route *route_new(struct route_shard *s, const struct requester *a)
{
    struct route *r = malloc(sizeof(*r));
    if (!r)
        return NULL;
    *r = (struct route){.all = a->v,
                        .inode = a->block->inode,
                        .index = a->block->index,
                        .listed = true,
                        .handles = {{r, false}, {r, true}}};
    list_init(&r->idle);
    link_table_add(&s->routes, &r->link, hash_of(r->inode, r->index));
    return r;
}

/* Add a user to the route. For the first user, the caller must have a reference to the volume, which the route takes
 * over. */
static struct worker_route *join(struct route_shard *s, struct route *r, const struct requester *a)
{
    bool writes = a->use == ROUTE_WRITE || a->use == ROUTE_COPY;
    s->idle_count -= !list_empty(&r->idle);
    list_remove(&r->idle);
    if (!r->users++)
        r->volume->routes++;
    r->writers += writes;
    return &r->handles[writes];
}

static void leave(struct route_shard *s, struct route *r, bool writes)
{
    assert(r->users && r->writers >= writes);
    r->writers -= writes;
    if (r->access_mode != ROUTE_ACCESS_OPEN)
        pthread_cond_broadcast(&s->changed);
    if (--r->users)
        return;
    assert(!r->moving && !r->finding);
    r->volume->routes--;
    volume_unhold(r->volume);
    if (!r->listed || r->access_mode == ROUTE_ACCESS_DRAINING || r->all->plain)
        return unlist(s, r);
    list_push_back(&s->idle, &r->idle);
    if (++s->idle_count > min((uint64_t)s->idle_max, bound(worker_routes) / VOLUME_ROUTE_SHARDS))
        unlist(s, list_entry(s->idle.next, struct route, idle));
}

/* Wait for a change of the shard. Returns false when the time is over. */
static bool wait_until(struct route_shard *s, uint64_t until_ns)
{
    return thread_cond_wait(&s->changed, &s->lock, until_ns);
}

static uint64_t in_ms(uint32_t ms)
{
    return clock_ns() + ms * NS_PER_MS;
}

/* ---- taking a route ---- */

static const struct volume_wish *wish_of(struct requester *a)
{
    if (!a->has_policy)
        a->known = volume_policy_of(a->v, a->block->attachment, &a->wish.policy);
    a->has_policy = true;
    return &a->wish;
}

/* Returns whether the route's volume suits the request. Written data stays where it is. Clean data may lie in a volume
 * that takes no writes. */
static bool suits(struct requester *a, struct route *r)
{
    struct block_presence p;
    if (!a->wish.written || r->written || a->v->plain)
        return true;
    r->written = block_presence(r->volume->store, r->inode, r->index, &p) == 0 && p.dirty;
    return r->written || volume_takes_written(r->volume, &wish_of(a)->policy);
}

/* Returns whether the volume of a cached, unused route still has the block. If so, the caller gets a reference to the
 * volume. */
static bool revive(const struct requester *a, struct route *r)
{
    struct block_presence p;
    if (r->generation != a->v->generation || !volume_hold(r->volume))
        return false;
    bool there = block_presence(r->volume->store, r->inode, r->index, &p) == 0 &&
                 (p.dirty || (!a->wish.written && (p.checksummed || p.filling)));
    if (there)
        r->written = p.dirty;
    else
        volume_unhold(r->volume);
    return there;
}

/* Before a block is placed on this volume, drop an old copy there that has moved away, so that it cannot become valid
 * again. */
static int clear_leftover(struct volume *vol, const struct requester *a)
{
    struct block_found found;
    int r = block_move_find(vol->store, a->block->inode, a->block->index, &found);
    if (r == 0 && found.role == BLOCK_LEFT)
        r = block_move_drop(vol->store, a->block->inode, a->block->index, true);
    return r < 0 && volume_is_out(vol) ? -CV_BUSY : r;
}

/* Get a reference to the volume that has the block, if that suits the request, or else to a newly chosen volume.
 * BLOCKING. */
static int find_or_place(struct requester *a, struct volume **ret, bool *ret_written)
{
    struct volume *has cleanup(volume_unholdp) = NULL;
    struct block_found found;
    int r = volume_find(a->v, a->block->inode, a->block->index, true, &has, &found);
    if (r < 0)
        return r;
    const struct volume_wish *w = wish_of(a);
    bool stays = has && (found.written || found.chunks || (has->tier != TIER_MEM && has->state == VOLUME_SERVING));
    if (stays && !found.written && w->written)
        stays = volume_takes_written(has, &w->policy) && clock_ns() >= has->full_until_ns;
    *ret_written = stays && found.written;
    if (stays) {
        *ret = take(has);
        return 0;
    }
    bool has_choice = a->use != ROUTE_LOOKUP && a->v->tiers & (a->v->tiers - 1);
    if (has_choice && !a->known && volume_policy_awaited(a->v, a->block->attachment))
        return -CV_BUSY;
    struct volume *vol cleanup(volume_unholdp) = volume_place(a->v, w);
    r = vol ? clear_leftover(vol, a) : a->use == ROUTE_WRITE || a->use == ROUTE_COPY ? -CV_NO_SPACE : -CV_STOPPING;
    if (r == 0)
        *ret = take(vol);
    return r;
}

/* Find the volume of a block that is not in the table, and add its route. The shard's lock is released during the
 * search. */
static int find_route(struct route_shard *s, struct requester *a, struct worker_route **ret)
{
    struct route *r = route_new(s, a);
    if (!r)
        return -ENOMEM;
    struct volume *vol = NULL;
    bool written = false;
    r->generation = a->v->generation;
    r->finding = true;
    pthread_mutex_unlock(&s->lock);
    int e = find_or_place(a, &vol, &written);
    pthread_mutex_lock(&s->lock);
    r->finding = false;
    pthread_cond_broadcast(&s->changed);
    if (e < 0) {
        unlist(s, r);
        return e;
    }
    r->volume = vol;
    r->written = written;
    *ret = join(s, r, a);
    return 0;
}

/* Check that a route in use still leads to the block's best copy, after the set of volumes has changed: a volume that
 * returned may have a better one. If another volume has better written data, or the route's volume is abandoned and no
 * longer counts for the block, new users wait until the present ones have gone. The shard's lock is released during the
 * search. */
static int recheck_route(struct route_shard *s, struct route *r, const struct requester *a)
{
    struct volume *has cleanup(volume_unholdp) = NULL;
    struct block_found found;
    uint32_t generation = a->v->generation;
    r->users++;
    r->finding = true;
    pthread_mutex_unlock(&s->lock);
    int e = volume_find(a->v, r->inode, r->index, false, &has, &found);
    pthread_mutex_lock(&s->lock);
    r->finding = false;
    pthread_cond_broadcast(&s->changed);
    if (e == 0 && ((has && has != r->volume && found.written) || (r->volume->abandoned && has != r->volume)))
        r->access_mode = ROUTE_ACCESS_DRAINING;
    if (e == 0)
        r->generation = generation;
    leave(s, r, false);
    return e;
}

/* Take a route to the only volume. With one volume and no unfinished move there is nothing to search for. */
static bool take_lone(struct route_shard *s, const struct requester *a, struct worker_route **ret)
{
    /* Read the generation first, so that the route is reviewed if another volume joins. */
    uint32_t generation = a->v->generation;
    struct volume *vol = a->v->lone;
    if (!vol || !a->v->plain || !volume_hold(vol))
        return false;
    struct route *r = route_new(s, a);
    if (!r) {
        volume_unhold(vol);
        return false;
    }
    r->volume = vol;
    r->generation = generation;
    *ret = join(s, r, a);
    return true;
}

/* Try once to take the block's route. Returns 0; -EAGAIN retry; -EINPROGRESS wait for a change of the shard; or an
 * error. */
static int try_take(struct route_shard *s, struct requester *a, bool may_block, struct worker_route **ret)
{
    struct route *r = route_find(s, a->block->inode, a->block->index);
    if (!r)
        return take_lone(s, a, ret) ? 0 : may_block ? find_route(s, a, ret) : -CV_NOT_PREPARED;
    if (r->finding)
        return -EINPROGRESS;
    if (r->users ? volume_is_out(r->volume) : !revive(a, r)) {
        if (r->moving) /* the move may be stuck, and a request that joined its route would be stuck too */
            return may_block ? -CV_BUSY : -CV_NOT_PREPARED;
        unlist(s, r);
        return -EAGAIN;
    }
    if (r->users) {
        bool writes = a->use == ROUTE_WRITE || a->use == ROUTE_COPY;
        if (r->access_mode != ROUTE_ACCESS_OPEN && (writes || r->access_mode != ROUTE_ACCESS_NO_WRITERS))
            return -EINPROGRESS;
        if (r->generation != a->v->generation && !r->moving)
            return may_block ? recheck_route(s, r, a) ?: -EAGAIN : -CV_NOT_PREPARED;
        if (!suits(a, r)) {
            r->access_mode = r->moving ? r->access_mode : ROUTE_ACCESS_DRAINING;
            return -EINPROGRESS;
        }
    }
    *ret = join(s, r, a);
    return 0;
}

/* Returns -CV_DATA_DAMAGED if the block is not here and a failed volume may have had its written data. That is better
 * than serving the bucket's older bytes, or zeros. */
static int check_not_lost(const struct requester *a, const struct worker_route *route, bool may_block)
{
    const struct rec_block *b = a->block;
    struct block_store *store = route->route->volume->store;
    struct block_presence p;
    struct block_found found;
    if (!a->wish.written || a->use == ROUTE_COPY || !volume_may_have_lost(a->v, b))
        return 0;
    if (block_presence(store, b->inode, b->index, &p) == 0 && p.dirty)
        return 0;
    int r = may_block ? block_move_find(store, b->inode, b->index, &found) : -CV_NOT_PREPARED;
    return r < 0 || found.written || found.version >= b->version ? r : -CV_DATA_DAMAGED;
}

int worker_route_take_in(struct worker_volumes *v, const struct rec_block *b, enum route_use use, unsigned tiers,
                         bool may_block, struct worker_route **ret)
{
    struct requester a = {v,
                          b,
                          use,
                          {.inode = b->inode,
                           .index = b->index,
                           .tiers = (uint8_t)tiers,
                           .written = use == ROUTE_READ ? b->epoch != 0 : use != ROUTE_LOOKUP}};
    struct route_shard *s = shard_of(v, b->inode, b->index);
    struct worker_route *route = NULL;
    const uint32_t generation = v->generation;
    uint64_t until_ns = 0;
    int r;
    pthread_mutex_lock(&s->lock);
    do {
        r = try_take(s, &a, may_block, &route);
        if (r == -EINPROGRESS && may_block) {
            until_ns = until_ns ?: in_ms(ACCESS_WAIT_MS);
            r = wait_until(s, until_ns) ? -EAGAIN : -CV_BUSY;
        }
    } while (r == -EAGAIN);
    pthread_mutex_unlock(&s->lock);
    if (r < 0)
        return r == -EINPROGRESS ? -CV_NOT_PREPARED : r;
    r = check_not_lost(&a, route, may_block);
    /* Retry if the set of volumes changed during the search: a volume that has returned may have the written block. */
    if (a.wish.written && generation != v->generation)
        r = may_block ? -CV_BUSY : -CV_NOT_PREPARED;
    if (r < 0)
        worker_route_release(route);
    else
        *ret = route;
    return r;
}

int worker_route_take(struct worker_volumes *v, const struct rec_block *b, enum route_use use, bool may_block,
                      struct worker_route **ret)
{
    return worker_route_take_in(v, b, use, 0, may_block, ret);
}

int worker_route_wait(struct worker_volumes *v, const struct rec_block *b, enum route_use use, unsigned tiers,
                      struct worker_route **ret)
{
    uint64_t until_ns = clock_ns() + PATIENCE_MS * NS_PER_MS;
    int r;
    while ((r = worker_route_take_in(v, b, use, tiers, true, ret)) == -CV_BUSY && clock_ns() < until_ns)
        usleep(5000);
    return r;
}

struct worker_route *worker_route_release(struct worker_route *route)
{
    if (!route)
        return NULL;
    struct route *r = route->route;
    struct route_shard *s = shard_of(r->all, r->inode, r->index);
    pthread_mutex_lock(&s->lock);
    leave(s, r, route->writes);
    pthread_mutex_unlock(&s->lock);
    return NULL;
}

/* ---- getters for users of a route ---- */

struct block_store *worker_route_store(const struct worker_route *r)
{
    return r->route->volume->store;
}

uint64_t worker_route_free_space(const struct worker_route *r)
{
    return volume_free_space(r->route->volume);
}

bool worker_route_misplaces(const struct worker_route *r, uint32_t attachment)
{
    return volume_misplaces(r->route->volume, attachment);
}

enum tier worker_route_tier(const struct worker_route *r)
{
    return r->route->volume->tier;
}

bool worker_route_failed(const struct worker_route *r)
{
    return volume_is_out(r->route->volume);
}

bool worker_route_may_move(const struct worker_route *r)
{
    return !r->route->all->lone;
}

uint64_t worker_route_wrote(struct worker_route *r, uint64_t bytes)
{
    struct volume *vol = r->route->volume;
    /* Read the boot id before checking the volume: a later failure then changes the id, which the writer notices. */
    uint64_t boot = worker_volumes_boot(vol->all, r->route->inode);
    vol->taken_bytes += bytes;
    return volume_is_out(vol) ? vol->all->boot ^ 2 : boot;
}

/* ---- moves ---- */

int route_begin_move(struct route *r)
{
    struct route_shard *s = shard_of(r->all, r->inode, r->index);
    pthread_mutex_lock(&s->lock);
    bool free_to_move = !r->moving && !r->finding && r->access_mode == ROUTE_ACCESS_OPEN && r->listed;
    r->moving |= free_to_move;
    pthread_mutex_unlock(&s->lock);
    return free_to_move ? 0 : -CV_BUSY;
}

int route_shut(struct route *r, enum route_access access_mode, uint32_t wait_ms)
{
    struct route_shard *s = shard_of(r->all, r->inode, r->index);
    uint64_t until_ns = in_ms(wait_ms);
    bool used;
    pthread_mutex_lock(&s->lock);
    assert(r->moving && access_mode >= r->access_mode);
    r->access_mode = access_mode;
    while ((used = access_mode == ROUTE_ACCESS_CLOSED ? r->users > 1 : r->writers > 0) && wait_until(s, until_ns))
        ;
    pthread_mutex_unlock(&s->lock);
    return used ? -CV_BUSY : 0;
}

void route_end_move(struct route *r, struct volume *to)
{
    struct route_shard *s = shard_of(r->all, r->inode, r->index);
    pthread_mutex_lock(&s->lock);
    assert(r->moving && (!to || (r->access_mode == ROUTE_ACCESS_CLOSED && r->users == 1 && to->users)));
    if (to) {
        to->users++;
        to->routes++;
        r->volume->routes--;
        volume_unhold(r->volume);
        r->volume = to;
    }
    r->moving = false;
    r->access_mode = ROUTE_ACCESS_OPEN;
    pthread_cond_broadcast(&s->changed);
    pthread_mutex_unlock(&s->lock);
}

/* ---- lifetime ---- */

/* A cached route is useful only while its block is in memory. So the routes get about a quarter as much memory as the
 * blocks. */
int volume_routes_init(struct worker_volumes *v)
{
    const uint64_t state_bytes = max(v->o.options->state_bytes, host_defaults()->worker_state_bytes);
    const uint64_t idle_max = max(state_bytes / 4 / sizeof(struct route), (uint64_t)IDLE_MIN);
    int r = 0;
    for (struct route_shard *s = v->shards; s < v->shards + VOLUME_ROUTE_SHARDS; s++) {
        pthread_mutex_init(&s->lock, NULL);
        pthread_cond_init(&s->changed, NULL);
        list_init(&s->idle);
        s->idle_max = (uint32_t)(idle_max / VOLUME_ROUTE_SHARDS);
        r = r ?: link_table_init(&s->routes);
    }
    return r;
}

void volume_routes_fini(struct worker_volumes *v)
{
    for (struct route_shard *s = v->shards; s < v->shards + VOLUME_ROUTE_SHARDS; s++) {
        list_for_each_safe (e, &s->idle)
            unlist(s, list_entry(e, struct route, idle));
        link_table_fini(&s->routes);
        pthread_cond_destroy(&s->changed);
        pthread_mutex_destroy(&s->lock);
    }
}
