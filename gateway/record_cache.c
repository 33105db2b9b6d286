/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The cache of objects' ETags and headers (record_cache.h). Like the client's catalog, a full cache evicts only idle
 * entries, because in a shuffled training epoch one entry is as useful as another.
 */
#include "gateway/record_cache.h"

#include <pthread.h>
#include <stdatomic.h>

#include "base/bound.h"
#include "base/clock.h"
#include "base/os/host.h"
#include "base/data/link_table.h"
#include "base/list.h"
#include "base/log.h"
#include "client/client_options.h"
#include "wire/objects.h"

/* The longest record that is cached. It has space for the checksums of an object's parts; longer records are fetched
 * each time. */
#define TEXT_MAX        (17u << 10)
#define SHARDS          16u
#define IDLE_MS         3600000u
#define IDLE_IF_FULL_MS 60000u
#define WARN_MS         600000u

struct cached_record {
    struct link link; /* key: the inode */
    struct list by_use;
    uint64_t used_ms, version, ctime_ns;
    uint32_t flags;
    char text[];
};

struct record_cache {
    struct shard {
        pthread_mutex_t lock;
        struct link_table records;
        struct list by_use;
    } shards[SHARDS];
};

static _Atomic uint64_t all_bytes, warned_ms;

static uint64_t bytes_max(void)
{
    return min(client_tuning.catalog_bytes ?: host_defaults()->client_catalog_bytes, bound(gateway_record_bytes));
}

static size_t bytes_of(const char *text)
{
    return sizeof(struct cached_record) + strlen(text) + 1;
}

static struct cached_record *find(const struct shard *s, uint64_t inode)
{
    struct link *l = link_table_find(&s->records, inode);
    return l ? container_of(l, struct cached_record, link) : NULL;
}

static void drop(struct shard *s, struct cached_record *r)
{
    if (!r)
        return;
    all_bytes -= bytes_of(r->text);
    link_table_remove(&s->records, &r->link);
    list_remove(&r->by_use);
    free(r);
}

char *record_cache_get(struct record_cache *c, const struct curvine_attr *attr, struct arena *arena)
{
    struct shard *s = &c->shards[attr->inode % SHARDS];
    char *text = NULL;
    pthread_mutex_lock(&s->lock);
    struct cached_record *r = find(s, attr->inode);
    if (r && r->version == attr->version && r->ctime_ns == attr->ctime_ns &&
        !((r->flags ^ attr->flags) & ~ATTR_UNCHECKED)) {
        text = arena_copy(arena, text_of(r->text));
        r->used_ms = clock_ms();
        list_remove(&r->by_use);
        list_push_back(&s->by_use, &r->by_use);
    }
    pthread_mutex_unlock(&s->lock);
    return text;
}

/* Drops unused entries, but only a few at a time, because readers wait for the lock. */
static void drop_idle(struct shard *s, uint64_t now_ms)
{
    unsigned left = 16;
    list_for_each_safe (e, &s->by_use) {
        struct cached_record *r = list_entry(e, struct cached_record, by_use);
        if (!left-- || now_ms <= r->used_ms + (all_bytes < bytes_max() ? IDLE_MS : IDLE_IF_FULL_MS))
            break;
        drop(s, r);
    }
}

static void warn_of_bound(uint64_t now_ms)
{
    uint64_t last_ms = warned_ms;
    if ((!last_ms || now_ms >= last_ms + WARN_MS) && atomic_compare_exchange_strong(&warned_ms, &last_ms, now_ms))
        log_warn(0,
                 "the cache of ETags is full at %llu KiB, so other objects need the master. Raise client.catalog_bytes",
                 (unsigned long long)bytes_max() >> 10);
}

void record_cache_put(struct record_cache *c, const struct curvine_attr *attr, const char *text)
{
    struct shard *s = &c->shards[attr->inode % SHARDS];
    const uint64_t now_ms = clock_ms();
    const size_t n = strlen(text) + 1;
    if (n > TEXT_MAX)
        return;
    pthread_mutex_lock(&s->lock);
    drop(s, find(s, attr->inode));
    drop_idle(s, now_ms);
    const bool fits = all_bytes < bytes_max() || !s->records.count; /* a new key may always cache a few records */
    if (fits) {
        struct cached_record *r = must_have(malloc(bytes_of(text)));
        *r = (struct cached_record){
            .used_ms = now_ms, .version = attr->version, .ctime_ns = attr->ctime_ns, .flags = attr->flags};
        memcpy(r->text, text, n);
        link_table_add(&s->records, &r->link, attr->inode);
        list_push_back(&s->by_use, &r->by_use);
        all_bytes += bytes_of(text);
    }
    pthread_mutex_unlock(&s->lock);
    if (!fits)
        warn_of_bound(now_ms);
}

void record_cache_forget(struct record_cache *c, uint64_t inode)
{
    struct shard *s = &c->shards[inode % SHARDS];
    pthread_mutex_lock(&s->lock);
    drop(s, find(s, inode));
    pthread_mutex_unlock(&s->lock);
}

struct record_cache *record_cache_new(void)
{
    struct record_cache *c = must_have(malloc(sizeof(*c)));
    for (struct shard *s = c->shards; s < c->shards + SHARDS; s++) {
        pthread_mutex_init(&s->lock, NULL);
        must(link_table_init(&s->records));
        list_init(&s->by_use);
    }
    return c;
}

void record_cache_free(struct record_cache *c)
{
    for (unsigned i = 0; c && i < SHARDS; i++) {
        struct shard *s = &c->shards[i];
        list_for_each_safe (e, &s->by_use)
            drop(s, list_entry(e, struct cached_record, by_use));
        link_table_fini(&s->records);
        pthread_mutex_destroy(&s->lock);
    }
    free(c);
}
