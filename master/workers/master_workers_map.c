/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the map of workers that clients and workers fetch, without the parts that the requester already has. */
#include <string.h>

#include "base/bytes.h"
#include "base/hash.h"
#include "master/workers/master_workers_internal.h"

static uint8_t avoid_of(const struct worker *k)
{
    return (k->absent || k->draining ? WORKER_AVOID_LEAVING : 0) | (k->sick ? WORKER_AVOID_SICK : 0);
}

static int append_worker(struct buf *texts, const struct worker *k)
{
    const struct rec_worker row = {
        .worker = k->id,
        .address = text_of(k->address),
        .socket = text_of(k->socket),
        .host = text_of(k->host),
        .boot = text_of(k->boot),
        .in = k->in,
        .up = k->up,
        .weight = k->weight,
        .capacity = k->usable,
        .used = k->used,
        .dirty = k->dirty,
        .free_space = worker_free_space_within(k, k->writable),
        .awaited = worker_is_awaited(k),
        .draining = k->draining,
        .uncounted = !k->counted,
        .avoid = avoid_of(k),
        .space = worker_space(k),
    };
    return rec_worker_append(texts, &row);
}

/* Returns a digest of the map's fields that clients use. It does not depend on which master leads. */
static uint64_t digest_of(const struct worker *k)
{
    uint64_t digest = hash_u64(k->id) + ((uint64_t)k->weight << 2 | (uint64_t)k->in << 1 | k->up);
    digest += (uint64_t)avoid_of(k) << 56;
    const char *const texts[] = {k->address, k->socket, k->host, k->boot};
    for (size_t i = 0; i < array_size(texts); i++)
        digest = hash_bytes(digest, texts[i], strlen(texts[i]));
    return digest;
}

/* Returns the parts that the requester has, one bit each. */
static uint64_t compare_digests(struct master_workers *w, struct text theirs)
{
    uint64_t same = 0;
    if (w->digests_version != w->version) {
        memset(w->digests, 0, sizeof(w->digests));
        for (uint32_t i = 0; i < w->count; i++) {
            uint8_t *part = w->digests + 8ul * worker_map_part(w->list[i]->id);
            put_le64(part, get_le64(part) + digest_of(w->list[i]));
        }
        w->digests_version = w->version;
    }
    for (size_t part = 0; theirs.n == sizeof(w->digests) && part < WORKER_MAP_PARTS; part++)
        same |= (uint64_t)(memcmp(theirs.p + 8 * part, w->digests + 8 * part, 8) == 0) << part;
    return same;
}

static int fill_map(struct master_workers *w, struct text digests, struct msg_workers_response *ret, struct buf *texts)
{
    uint32_t n = 0;
    int r = 0;
    ret->omitted = compare_digests(w, digests);
    if (!digests.n)
        ret->space = workers_space(w);
    for (uint32_t i = 0; r == 0 && ret->omitted != UINT64_MAX && i < w->count; i++) {
        if (ret->omitted >> worker_map_part(w->list[i]->id) & 1)
            continue;
        r = append_worker(texts, w->list[i]);
        n++;
    }
    const size_t bytes = texts->n;
    if (r < 0 || (r = buf_append(texts, w->digests, sizeof(w->digests))) < 0)
        return r;
    ret->workers = wire_list_of(&(struct buf){.p = texts->p, .n = bytes}, n);
    ret->digests = (struct text){(const char *)texts->p + bytes, sizeof(w->digests)};
    return 0;
}

int master_workers_map(struct master_workers *w, const struct msg_workers *known, uint64_t now_ns,
                       struct msg_workers_response *ret, struct buf *texts)
{
    pthread_mutex_lock(&w->lock);
    workers_refresh(w, now_ns);
    *ret = (struct msg_workers_response){.map_version = w->version};
    int r = known->map_version == w->version ? 0 : fill_map(w, known->digests, ret, texts);
    pthread_mutex_unlock(&w->lock);
    return r;
}

uint64_t master_workers_version(struct master_workers *w, uint64_t now_ns)
{
    pthread_mutex_lock(&w->lock);
    workers_refresh(w, now_ns);
    uint64_t version = w->version;
    pthread_mutex_unlock(&w->lock);
    return version;
}
