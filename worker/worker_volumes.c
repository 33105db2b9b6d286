/* SPDX-License-Identifier: Apache-2.0 */
#include "worker/worker_volumes.h"

#include <errno.h>

struct worker_route {
    struct block_store *store;
};

struct worker_volumes {
    const struct worker_options *options;
    struct block_identity_options identity;
    struct worker_dir dir;
    struct block_store *store;
    struct worker_route route;
};

int worker_volumes_open(const struct worker_options *o, struct worker_volumes **ret)
{
    struct worker_volumes *v cleanup(freep) = calloc(1, sizeof(*v));
    int r = v ? worker_dir_choose(o, NULL, &v->dir) : -ENOMEM;
    if (r == 0)
        r = worker_dir_open(&v->dir, o, &v->identity, &v->store);
    if (r < 0)
        return r;
    v->options = o;
    v->route.store = v->store;
    *ret = take(v);
    return 0;
}

struct worker_volumes *worker_volumes_free(struct worker_volumes *v)
{
    if (v)
        block_store_free(v->store);
    free(v);
    return NULL;
}

struct uuid worker_volumes_cluster(const struct worker_volumes *v)
{
    struct uuid cluster;
    memcpy(cluster.b, v->identity.cluster, UUID_SIZE);
    return cluster;
}

uint64_t worker_volumes_worker(const struct worker_volumes *v)
{
    return v->identity.worker_id;
}

const struct worker_dir *worker_volumes_home(const struct worker_volumes *v)
{
    return &v->dir;
}

void worker_volumes_reload(struct worker_volumes *v)
{
    uint64_t cache_bytes = v->options->cache_bytes;
    block_store_set_verify(v->store, v->options->verify);
    block_store_resize(v->store,
                       cache_bytes ? max(cache_bytes, block_store_size_min(v->store)) : v->dir.capacity_bytes);
}

int worker_route_take(struct worker_volumes *v, const struct rec_block *b, enum route_use use, bool may_block,
                      struct worker_route **ret)
{
    *ret = &v->route;
    return 0;
}

struct block_store *worker_route_store(const struct worker_route *r)
{
    return r->store;
}

struct worker_route *worker_route_release(struct worker_route *r)
{
    return NULL;
}

int worker_volumes_write_sync(struct worker_volumes *v, uint64_t inode)
{
    return block_write_sync(v->store, inode);
}

int worker_volumes_remove(struct worker_volumes *v, uint64_t inode, enum block_remove_what what)
{
    return block_store_remove(v->store, inode, what);
}

int worker_volumes_truncate(struct worker_volumes *v, uint64_t inode, uint64_t size, uint64_t epoch)
{
    return block_store_truncate(v->store, inode, size, epoch);
}

int worker_volumes_outdate(struct worker_volumes *v, uint64_t inode, uint64_t base_version)
{
    return block_store_outdate(v->store, inode, base_version);
}

int worker_volumes_pin(struct worker_volumes *v, uint64_t inode, bool pinned)
{
    return block_store_pin(v->store, inode, pinned);
}

int worker_volumes_forget(struct worker_volumes *v, const struct block_key *key, uint64_t epoch)
{
    return block_store_forget(v->store, key, epoch);
}

int worker_volumes_give_up(struct worker_volumes *v, const struct block_key *key, uint64_t epoch)
{
    return block_store_give_up(v->store, key, epoch);
}

int worker_volumes_list(struct worker_volumes *v, struct block_cursor *cursor, struct block_info *out, int max)
{
    return block_store_list(v->store, cursor, out, max);
}

int worker_volumes_sync_index(struct worker_volumes *v)
{
    return block_store_sync_index(v->store);
}

int worker_volumes_export_release(struct worker_volumes *v, uint64_t file_id)
{
    return block_export_release(v->store, file_id);
}

int worker_volumes_export_left(struct worker_volumes *v, uint64_t after, uint64_t *out, int max)
{
    return block_export_left(v->store, after, out, max);
}

uint64_t worker_volumes_boot(struct worker_volumes *v, uint64_t inode)
{
    return block_store_boot(v->store);
}

void worker_volumes_status(struct worker_volumes *v, struct block_store_status *ret)
{
    block_store_status(v->store, ret);
}

struct block_store *worker_volumes_only(struct worker_volumes *v)
{
    return v->store;
}
