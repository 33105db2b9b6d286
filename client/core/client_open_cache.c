/* SPDX-License-Identifier: Apache-2.0 */
/* Reuses the handles of files that are opened again and again: see client_open_cache.h. */
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

#include "base/bound.h"
#include "base/clock.h"
#include "base/data/link_table.h"
#include "client/core/client_open_cache.h"

#define KEEP_NS NS_PER_S
#define RECENT  8191u

struct cached_open {
    struct link link; /* key: the inode */
    struct list by_age;
    uint64_t handle, version, index, requested_ns, groups;
    uint32_t uid, gid, flags, response_bytes;
    bool idle; /* no open file has the handle */
    uint8_t response[];
};

struct client_open_cache {
    struct curvine *cv;
    struct link_table opens;
    struct list by_age;
    struct loop_timer timer;
    struct recent_open {
        uint64_t inode, at_ns;
    } recent[RECENT];
};

static void drop(struct client_open_cache *k, struct cached_open *o)
{
    if (o->idle)
        client_handle_back(k->cv, o->link.key, o->handle);
    link_table_remove(&k->opens, &o->link);
    list_remove(&o->by_age);
    free(o);
}

static void drop_older(struct client_open_cache *k, uint64_t now_ns)
{
    list_for_each_safe (e, &k->by_age) {
        struct cached_open *o = list_entry(e, struct cached_open, by_age);
        if (now_ns < o->requested_ns + KEEP_NS)
            break;
        drop(k, o);
    }
    loop_timer_stop(k->cv->loop, &k->timer);
    if (k->opens.count)
        loop_timer_start(k->cv->loop, &k->timer, clock_ns() + KEEP_NS / 10);
}

static void on_timer(struct loop_timer *timer)
{
    drop_older(container_of(timer, struct client_open_cache, timer), clock_ns());
}

/* Returns the handle's cache of opens, and creates it at the first use. NULL: no memory. */
static struct client_open_cache *open_cache_of(struct curvine *cv)
{
    if (cv->open_cache)
        return cv->open_cache;
    struct client_open_cache *k cleanup(freep) = calloc(1, sizeof(*k));
    if (!k || link_table_init(&k->opens) < 0)
        return NULL;
    k->cv = cv;
    list_init(&k->by_age);
    loop_timer_init(&k->timer, on_timer);
    return cv->open_cache = take(k);
}

static struct link *first_of(const struct curvine *cv, uint64_t inode)
{
    return cv->open_cache ? link_table_find(&cv->open_cache->opens, inode) : NULL;
}

static bool is_current(const struct curvine *cv, uint64_t inode, uint64_t version)
{
    struct curvine_attr attr;
    uint32_t lease_ms;
    return client_view_of(cv) && client_view_attr(client_view_of(cv), inode, clock_ns(), &attr, &lease_ms) &&
           attr.version == version;
}

bool client_open_cache_take(struct client_call *call)
{
    const struct curvine_request *q = call->request;
    for (struct link *l = first_of(call->cv, q->inode); l; l = link_table_next(l)) {
        struct cached_open *o = container_of(l, struct cached_open, link);
        bool same_caller = o->uid == call->uid && o->gid == call->gid && o->groups == call->groups;
        if (!o->idle || !same_caller || o->flags != q->flags || !is_current(call->cv, q->inode, o->version))
            continue;
        o->idle = false;
        call->sent_ns = o->requested_ns; /* the cached layout dates from the original request */
        client_call_on_response(
            call, 0,
            &(struct rpc_frame){.header = {.index = o->index, .body_len = o->response_bytes}, .body = o->response});
        return true;
    }
    return false;
}

void client_open_cache_add(const struct client_call *call, const struct rpc_frame *f)
{
    const struct curvine_request *q = call->request;
    struct client_open_cache *k = call->lease.stamp && client_view_of(call->cv) && !(q->flags & (O_ACCMODE | O_TRUNC))
                                      ? open_cache_of(call->cv)
                                      : NULL;
    if (!k)
        return;
    struct recent_open *last = &k->recent[q->inode % RECENT];
    const bool again = last->inode == q->inode && call->sent_ns < last->at_ns + 2 * KEEP_NS;
    *last = (struct recent_open){q->inode, call->sent_ns};
    struct cached_open *o =
        again && k->opens.count < bound(client_cached_opens) ? malloc(sizeof(*o) + f->header.body_len) : NULL;
    if (!o)
        return;
    *o = (struct cached_open){.handle = q->handle,
                              .version = q->attr.version,
                              .index = q->index,
                              .requested_ns = call->sent_ns,
                              .uid = call->uid,
                              .gid = call->gid,
                              .groups = call->groups,
                              .flags = q->flags,
                              .response_bytes = f->header.body_len};
    memcpy(o->response, f->body, o->response_bytes);
    link_table_add(&k->opens, &o->link, q->inode);
    list_push_back(&k->by_age, &o->by_age);
    if (!loop_timer_running(&k->timer))
        drop_older(k, 0);
}

bool client_open_cache_close(struct curvine *cv, uint64_t inode, uint64_t handle)
{
    for (struct link *l = first_of(cv, inode); l; l = link_table_next(l)) {
        struct cached_open *o = container_of(l, struct cached_open, link);
        if (o->handle == handle) {
            o->idle = true;
            return true;
        }
    }
    return false;
}

void client_open_cache_drop(struct curvine *cv, uint64_t inode)
{
    if (cv->open_cache && !inode)
        drop_older(cv->open_cache, UINT64_MAX);
    for (struct link *l; (l = first_of(cv, inode));)
        drop(cv->open_cache, container_of(l, struct cached_open, link));
}

void client_open_cache_fini(struct curvine *cv)
{
    if (!cv->open_cache)
        return;
    client_open_cache_drop(cv, 0);
    link_table_fini(&cv->open_cache->opens);
    free(take(cv->open_cache));
}
