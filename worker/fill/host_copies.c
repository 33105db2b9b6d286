/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which blocks of other workers this worker copies for its local readers, and limits the copies' space. */
#include "worker/fill/host_copies.h"

#include <pthread.h>

#include "base/bound.h"
#include "base/error.h"
#include "base/os/host.h"
#include "worker/fill/recent_blocks.h"

#define IN_USE_MAX 64 /* host_copies_admit() gives up after finding this many copies in use */
/* host_copies_trim() gives up after finding this many copies in use; the next fetch tries again. */
#define TRIM_IN_USE_MAX 2
/* Copies of other hosts' blocks may exceed their share of the cache until it is this many per cent full, which is below
 * the start of eviction. */
#define FULL_PERCENT 90

struct copy {
    struct recent_block block;
    uint64_t chunks, bytes;
};

/* A block that was read from another host. */
struct remote_read {
    struct recent_block block;
    uint64_t travelled; /* the bytes that had been read from other hosts before this read */
    uint32_t offset;
    bool known;
};

struct host_copies {
    const struct worker_core *core;
    _Atomic uint64_t share; /* the bytes that copies may take, as last computed */
    pthread_mutex_t lock;   /* guards all changes below */
    struct recent_blocks copies, visits;
    _Atomic uint64_t bytes; /* the total size of the copies */
    uint64_t travelled;     /* bytes read from other hosts so far */
};

static struct block_key key_of(const struct rec_block *b)
{
    return (struct block_key){.inode = b->inode, .index = b->index, .version = b->version};
}

static uint64_t copies_max(void)
{
    return min(host_defaults()->worker_host_copies, bound(worker_host_copies));
}

struct limits {
    uint64_t share; /* worker.host_copy_percent of the cache, in bytes */
    uint64_t most;  /* the limit for all copies: `share`, or the space that no other data needs if that is more */
};

static struct limits limits_of(struct host_copies *c)
{
    struct block_store_status status;
    worker_volumes_status(c->core->volumes, &status);
    const uint64_t share = status.failed ? 0 : status.capacity_bytes / 100 * c->core->options->host_copy_percent;
    c->share = share;
    const uint64_t taken = status.used_bytes + status.reserved_bytes;
    const uint64_t with_copies = status.capacity_bytes / 100 * FULL_PERCENT + host_copies_bytes(c);
    return (struct limits){share, share ? max(share, with_copies - min(with_copies, taken)) : 0};
}

/* ---- which blocks ---- */

/* Record a client's read of another host's block. Returns whether it repeats an earlier read so soon that a copy from
 * then would still be cached. If not, a new copy would be evicted unused too, as in each pass over a large data set. A
 * read that begins at another offset is no repetition, unless the client says so. */
static bool is_read_again(struct host_copies *c, const struct msg_block_keep *m, uint64_t share)
{
    const struct block_key key = key_of(&m->block);
    struct remote_read *v = recent_blocks_get(&c->visits, &key, sizeof(*v), copies_max());
    if (!v)
        return false;
    bool again = v->known && (m->again == AGAIN_READ || (!m->again && v->offset == m->offset)) &&
                 c->travelled - v->travelled <= share;
    v->known = true;
    v->offset = m->offset;
    v->travelled = c->travelled;
    c->travelled += m->block.base_length - m->offset;
    return again;
}

void host_copies_skip(struct host_copies *c, uint64_t bytes)
{
    if (!bytes)
        return;
    pthread_mutex_lock(&c->lock);
    c->travelled += bytes;
    pthread_mutex_unlock(&c->lock);
}

enum block_keep host_copies_judge(struct host_copies *c, const struct msg_block_keep *m, bool here)
{
    const struct block_key key = key_of(&m->block);
    const struct limits limits = limits_of(c);
    /* Only files of several blocks may also use the free space beyond the share. The owners serve small files well,
     * but each page fault in a large mapped file would wait for the network. */
    const uint64_t share = m->block.file_bytes > m->block.block_bytes ? limits.most : limits.share;
    enum block_keep verdict = here ? KEEP_NOW : KEEP_NOT;
    assert(m->offset < m->block.base_length);
    pthread_mutex_lock(&c->lock);
    if (here)
        (void)recent_blocks_find(&c->copies, &key);
    else if (m->block.base_length <= share)
        verdict = is_read_again(c, m, share) || (m->again == AGAIN_LOADS && m->block.file_bytes <= share)
                      ? KEEP_NOW
                      : KEEP_IF_CROWDED;
    pthread_mutex_unlock(&c->lock);
    return verdict;
}

/* ---- the account ---- */

static uint64_t bytes_of(const struct rec_block *b, uint64_t chunks)
{
    uint64_t sum = 0;
    for (; chunks; chunks &= chunks - 1) {
        uint32_t start = (uint32_t)__builtin_ctzll(chunks) * BLOCK_CHUNK_BYTES;
        sum += min(b->base_length - min(start, b->base_length), BLOCK_CHUNK_BYTES);
    }
    return sum;
}

void host_copies_forget(struct host_copies *c, const struct block_key *key)
{
    pthread_mutex_lock(&c->lock);
    struct copy *copy = recent_blocks_find(&c->copies, key);
    if (copy) {
        c->bytes -= copy->bytes;
        recent_blocks_delete(&c->copies, &copy->block);
    }
    pthread_mutex_unlock(&c->lock);
}

/* Drop a host copy, and return whether it no longer counts as one. A copy in a file that clients have open stays: that
 * file could only be dropped as a whole, with the blocks that this worker owns. */
static bool drop_copy(struct host_copies *c, const struct block_key *key)
{
    struct worker_route *route cleanup(worker_route_release_p) = NULL;
    struct block_presence p;
    struct block_usage use;
    const struct rec_block block = {.inode = key->inode, .index = key->index};
    if (worker_route_take(c->core->volumes, &block, ROUTE_LOOKUP, true, &route) < 0)
        return false;
    struct block_store *store = worker_route_store(route);
    int r = block_store_usage(store, key->inode, key->index, &use);
    if (r < 0)
        return r == -ENODATA;
    if (block_presence(store, key->inode, key->index, &p) == 0 && (p.version != key->version || p.pinned))
        return true;
    return !use.exported && block_store_drop_clean(store, key->inode, key->index) == 0;
}

/* Charge the chunks to the copies' share. Errors: -EAGAIN drop *ret_oldest first; -CV_NO_SPACE. Lock held. */
static int charge(struct host_copies *c, const struct rec_block *b, uint64_t chunks, uint64_t share,
                  struct block_key *ret_oldest)
{
    const struct block_key key = key_of(b);
    struct copy *copy = recent_blocks_find(&c->copies, &key);
    uint64_t more = bytes_of(b, chunks & ~(copy ? copy->chunks : 0));
    if (c->bytes + more > share || (!copy && c->copies.table.count >= copies_max())) {
        const struct copy *oldest = recent_blocks_oldest(&c->copies);
        if (!oldest || oldest == copy)
            return -CV_NO_SPACE;
        *ret_oldest = oldest->block.key;
        /* This lookup makes the entry the most recently used, so that other threads choose the next copy to drop. */
        (void)recent_blocks_find(&c->copies, ret_oldest);
        return -EAGAIN;
    }
    copy = copy ?: recent_blocks_add(&c->copies, &key, sizeof(*copy));
    if (!copy)
        return -CV_NO_SPACE;
    copy->chunks |= chunks;
    copy->bytes += more;
    c->bytes += more;
    return 0;
}

int host_copies_admit(struct host_copies *c, const struct rec_block *b, uint64_t chunks)
{
    for (unsigned in_use = 0; in_use < IN_USE_MAX;) {
        const uint64_t share = limits_of(c).most;
        struct block_key oldest;
        pthread_mutex_lock(&c->lock);
        int r = charge(c, b, chunks, share, &oldest);
        pthread_mutex_unlock(&c->lock);
        if (r != -EAGAIN)
            return r;
        if (drop_copy(c, &oldest))
            host_copies_forget(c, &oldest);
        else
            in_use++;
    }
    return -CV_NO_SPACE;
}

bool host_copies_exceed_share(const struct host_copies *c)
{
    return c->share && c->bytes > c->share;
}

void host_copies_trim(struct host_copies *c)
{
    for (unsigned in_use = 0; in_use < TRIM_IN_USE_MAX && host_copies_exceed_share(c);) {
        const uint64_t most = limits_of(c).most;
        pthread_mutex_lock(&c->lock);
        const struct copy *oldest = most && c->bytes > most ? recent_blocks_oldest(&c->copies) : NULL;
        const struct block_key key = oldest ? oldest->block.key : (struct block_key){};
        if (oldest)
            /* This lookup makes the entry the most recently used, so that other threads choose the next copy to
             * drop. */
            (void)recent_blocks_find(&c->copies, &key);
        pthread_mutex_unlock(&c->lock);
        if (!oldest)
            return;
        if (drop_copy(c, &key))
            host_copies_forget(c, &key);
        else
            in_use++;
    }
}

uint64_t host_copies_bytes(struct host_copies *c)
{
    return c->bytes;
}

/* ---- lifetime ---- */

int host_copies_new(const struct worker_core *core, struct host_copies **ret)
{
    struct host_copies *c = calloc(1, sizeof(*c));
    if (!c)
        return -ENOMEM;
    c->core = core;
    pthread_mutex_init(&c->lock, NULL);
    int r = recent_blocks_init(&c->copies) ?: recent_blocks_init(&c->visits);
    *ret = r < 0 ? host_copies_free(c) : c;
    return r;
}

struct host_copies *host_copies_free(struct host_copies *c)
{
    if (!c)
        return NULL;
    recent_blocks_fini(&c->copies);
    recent_blocks_fini(&c->visits);
    pthread_mutex_destroy(&c->lock);
    free(c);
    return NULL;
}
