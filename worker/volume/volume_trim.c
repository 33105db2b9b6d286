/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Drops cached data of attachments that are above their share of the cache, and cached data that nobody has read within
 * its attachment's TTL.
 */
#include <errno.h>

#include "base/clock.h"
#include "base/error.h"
#include "worker/volume/volume.h"

#define PAGE         256
#define EXPIRY_PAGES 16 /* pages of blocks that are checked for expiry each second */
#define SLACK_PARTS  16 /* a trim frees 1/16 of the share more than needed, so that not every fetch has to trim */
#define REST_PARTS   10 /* the pause between two walks is 1/10 of the shortest TTL */
#define REST_MAX_MS  3600000ull

/* ---- shares ---- */

/* The passes of a trim, each more aggressive. REST drops cold blocks from where the last walk ended, and COLD from the
 * start. CLOSED also drops warm ones, and ALL also those that clients have open. */
enum round { ROUND_REST, ROUND_COLD, ROUND_CLOSED, ROUND_ALL, ROUNDS };

static uint64_t trim_one(struct volume *vol, const struct block_info *b, enum round round)
{
    struct block_usage use;
    if (b->dirty || b->pinned || block_store_usage(vol->store, b->inode, b->index, &use) < 0)
        return 0;
    if ((use.warm && round < ROUND_CLOSED) || (use.exported && round < ROUND_ALL))
        return 0;
    return block_store_drop_clean(vol->store, b->inode, b->index) == 0 ? use.bytes : 0;
}

/* Drop clean blocks until the attachment has at most `most` bytes. The store's sum is read again after each drop,
 * because a file that clients have open is dropped as a whole. trim_lock held. */
static int trim_to(struct volume *vol, uint32_t attachment, uint64_t most)
{
    struct block_info page[PAGE];
    uint64_t has;
    int r = block_store_attachment_bytes(vol->store, attachment, &has);
    for (enum round round = ROUND_REST; r >= 0 && has > most && round < ROUNDS;) {
        struct block_cursor next = vol->trim.cursor;
        int n = block_store_list(vol->store, &next, page, PAGE);
        for (int i = 0; r >= 0 && i < n && has > most; i++) {
            uint64_t freed = page[i].attachment == attachment ? trim_one(vol, &page[i], round) : 0;
            vol->trim.cursor = (struct block_cursor){page[i].inode, page[i].index, true};
            vol->all->trimmed += freed;
            r = freed ? block_store_attachment_bytes(vol->store, attachment, &has) : 0;
        }
        if (n == 0) {
            vol->trim.cursor = (struct block_cursor){};
            round++;
        }
        r = n < 0 ? n : r;
    }
    return r;
}

/* Drop cached data of the attachment, so that `more` bytes fit into its share of the cache. Errors: -CV_NO_SPACE they
 * do not fit. */
static int keep_share(struct volume *vol, const struct volume_policy *p, uint64_t more)
{
    struct block_store_status status;
    uint64_t has;
    block_store_status(vol->store, &status);
    uint64_t share = status.capacity_bytes / 100 * p->cache.share_percent;
    int r = block_store_attachment_bytes(vol->store, p->attachment, &has);
    if (r < 0 || has + more <= share)
        return r;
    if (more > share)
        return -CV_NO_SPACE;
    pthread_mutex_lock(&vol->trim_lock);
    uint64_t began_ns = clock_ns();
    r = block_store_attachment_bytes(vol->store, p->attachment, &has);
    if (r == 0 && has + more > share && (vol->trim_in_vain != p->attachment || began_ns >= vol->trim.not_before_ns)) {
        r = trim_to(vol, p->attachment, share - min(share, more + share / SLACK_PARTS));
        r = r ?: block_store_attachment_bytes(vol->store, p->attachment, &has);
        if (has + more > share) { /* written or pinned data is in the way, so limit the time spent in vain */
            vol->trim_in_vain = p->attachment;
            vol->trim.not_before_ns = clock_ns() + 10 * (clock_ns() - began_ns);
        }
    }
    pthread_mutex_unlock(&vol->trim_lock);
    return r == 0 && has + more > share ? -CV_NO_SPACE : r;
}

bool worker_route_admits_all(const struct worker_route *r)
{
    return !r->route->all->has_shares;
}

int worker_route_admit(struct worker_route *r, uint32_t attachment, uint64_t bytes)
{
    struct volume *vol = r->route->volume;
    struct volume_policy p;
    if (!vol->all->has_shares || !volume_policy_of(vol->all, attachment, &p) || !p.cache.share_percent)
        return 0;
    return keep_share(vol, &p, bytes);
}

/* ---- TTLs ---- */

static void expire_one(struct volume *vol, const struct block_info *b)
{
    struct volume_policy p;
    struct block_usage use;
    if (b->dirty || b->pinned || !volume_policy_of(vol->all, b->attachment, &p) || !p.cache.ttl_ms ||
        block_store_usage(vol->store, b->inode, b->index, &use) < 0 || use.exported || !use.used_s)
        return;
    uint64_t due_ms = (use.used_s + 2ull) * 1000 + p.cache.ttl_ms; /* the store's clock is up to two seconds behind */
    if (clock_wall_ns() / NS_PER_MS >= due_ms && block_store_drop_clean(vol->store, b->inode, b->index) == 0)
        vol->all->expired += use.bytes;
}

static void expire(struct volume *vol, uint64_t shortest_ms)
{
    struct block_info page[PAGE];
    uint64_t rest_ns = min(shortest_ms / REST_PARTS, REST_MAX_MS) * NS_PER_MS;
    vol->expiry.not_before_ns =
        min(vol->expiry.not_before_ns, clock_ns() + rest_ns); /* a TTL may have become shorter */
    for (int pages = 0; pages < EXPIRY_PAGES && clock_ns() >= vol->expiry.not_before_ns && vol->all->running; pages++) {
        int n = block_store_list(vol->store, &vol->expiry.cursor, page, PAGE);
        for (int i = 0; i < n; i++)
            expire_one(vol, &page[i]);
        if (n <= 0)
            vol->expiry = (struct volume_walk){.not_before_ns = clock_ns() + rest_ns};
    }
}

static int trim_work(struct volume *vol, void *arg)
{
    struct buf copy cleanup(buf_fini) = {};
    uint64_t shortest_ms = UINT64_MAX;
    pthread_mutex_lock(&vol->all->lock);
    if (vol->all->policies.n)
        (void)buf_append(&copy, vol->all->policies.p, vol->all->policies.n);
    pthread_mutex_unlock(&vol->all->lock);
    const struct volume_policy *all = (const void *)copy.p;
    for (size_t i = 0; i < copy.n / sizeof(*all); i++) {
        if (all[i].scratch)
            continue;
        if (all[i].cache.share_percent)
            (void)keep_share(vol, &all[i], 0);
        if (all[i].cache.ttl_ms)
            shortest_ms = min(shortest_ms, all[i].cache.ttl_ms);
    }
    if (shortest_ms != UINT64_MAX)
        expire(vol, shortest_ms);
    return 0;
}

void volume_trim(struct volume *vol)
{
    (void)volume_work(vol, trim_work, NULL, 0);
}
