/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps a table of connections to workers (*routes*), through which any thread can send the read of a light file. The
 * control loop publishes the table for ROUTES_MS, and only when a read needs it. So it does nothing while nobody reads,
 * and little when many do.
 *
 * A sender holds the lock until it has posted its job. Whoever closes a link first withdraws the routes, so the job
 * comes before the close.
 */
#include <errno.h>
#include <stdlib.h>

#include "base/bound.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "client/read/client_read.h"

#define ROUTES_MS 100

/* ---- any thread ---- */

static struct client_link *link_to(const struct client_routes *s, const struct client_worker *w, uint64_t inode)
{
    const unsigned at = client_worker_map_place(s->map, w->id);
    struct client_link *l = s->links[at * s->width + hash_u64(inode) % s->width];
    return l && client_link_silent_ms(l) < CLIENT_READ_SILENT_MS ? l : NULL;
}

static int choose(const struct client_routes *s, uint64_t inode, bool tries_home, struct client_route *route)
{
    uint64_t owners[CLIENT_OWNERS_MAX];
    if (clock_ns() >= s->until_ns)
        return -EAGAIN;
    if (!client_worker_map_choose(s->map, inode, 0, NULL, 0, owners))
        return -CV_NO_WORKER;
    const struct client_map_entry *owner = &s->map->entries[client_worker_map_place(s->map, owners[0])];
    route->has_home = s->home && !owner->local;
    route->link = route->has_home && tries_home ? link_to(s, s->home, inode) : NULL;
    route->is_home = route->link;
    route->is_local = route->is_home || owner->local;
    route->worker = route->is_home ? s->home : owner->worker;
    route->link = route->link ?: link_to(s, owner->worker, inode);
    return route->link ? 0 : -CV_NO_WORKER;
}

int client_routes_send(struct curvine *cv, uint64_t inode, bool tries_home, struct client_route *route)
{
    struct client_routes *s = &cv->content->routes;
    pthread_rwlock_rdlock(&s->lock);
    const int r = choose(s, inode, tries_home, route);
    if (r == 0)
        loop_post(route->loop = client_link_loop(route->link), &route->job);
    pthread_rwlock_unlock(&s->lock);
    return r;
}

/* ---- on the control loop ---- */

/* Creates a worker's links on the same loops as client_task_place(), so large reads share these connections. */
static void make_links(struct client_worker *w, uint32_t loops, uint32_t width, struct client_link **links)
{
    struct loop *control = w->cv->loop;
    for (uint32_t k = 0; k < width && w->up && !client_worker_is_suspect(w); k++) {
        const struct loop_choice at = loop_group_take_among(control, (uint32_t)hash_u64(w->id) % loops + k, 1);
        links[k] = client_link_get(w, at, client_worker_is_local(w));
        loop_group_release(control, at.index);
    }
}

static void replace(struct client_routes *s, const struct client_routes *with)
{
    struct client_worker_map *old_map = s->map;
    struct client_link **old_links = s->links;
    pthread_rwlock_wrlock(&s->lock);
    s->map = with->map;
    s->links = with->links;
    s->width = with->width;
    s->home = with->home;
    s->until_ns = with->until_ns;
    pthread_rwlock_unlock(&s->lock);
    client_worker_map_unref(old_map);
    free(old_links);
}

/* Builds the table of connections (links) for reads that bypass the control loop. With many workers, each gets only one
 * link, because a worker has to send authorization requests for every connection. */
void client_routes_publish(struct curvine *cv)
{
    struct client_content *c = cv->content;
    if (clock_ns() < c->routes.until_ns || cv->state == CLIENT_CLOSING || !client_map_ready(cv))
        return;
    const uint32_t loops = client_task_loops(cv), count = c->worker_map->count;
    if (!loops || !count)
        return;
    struct client_routes fresh = {.width = min(max((uint32_t)bound(client_links) / 2 / count, 1u), loops),
                                  .home = client_copy_worker(cv)};
    if (fresh.home && !client_worker_map_find(c->worker_map, fresh.home->id))
        fresh.home = NULL;
    if (!(fresh.links = calloc((size_t)count * fresh.width, sizeof(struct client_link *))))
        return;
    fresh.map = client_worker_map_get(c);
    for (uint32_t i = 0; i < count; i++)
        make_links(fresh.map->entries[i].worker, loops, fresh.width, fresh.links + (size_t)i * fresh.width);
    fresh.until_ns = clock_ns() + ROUTES_MS * NS_PER_MS;
    replace(&c->routes, &fresh);
}

void client_routes_init(struct client_routes *s)
{
    client_rwlock_init(&s->lock);
}

void client_routes_fini(struct client_routes *s)
{
    replace(s, &(struct client_routes){.map = NULL});
    pthread_rwlock_destroy(&s->lock);
}
