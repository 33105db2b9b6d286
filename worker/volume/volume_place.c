/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the volume that has a block, and chooses one for a block that is new or moves.
 * Fetched data goes to the fastest disk with free space, or to the slowest tier when all are nearly full. It moves up
 * at its third read. Written data goes to the fastest disk that is not nearly full of written or pinned data. If that
 * fills up, the block moves to another.
 */
#include <errno.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "worker/block/disk/block_io.h"
#include "worker/volume/volume.h"

/* ---- space ---- */

uint64_t volume_free_space(struct volume *vol)
{
    if (!vol->counted)
        return block_store_free_space(vol->store, UINT64_MAX);
    uint64_t offset = vol->unevictable_offset; /* read the offset first, so that the sum cannot fall below zero */
    return block_store_free_space(vol->store, offset + vol->taken_bytes);
}

int64_t volume_below(struct volume *vol, unsigned percent)
{
    struct block_store_status s;
    block_store_status(vol->store, &s);
    return (int64_t)(s.capacity_bytes / 100 * percent) - (int64_t)(s.used_bytes + s.reserved_bytes);
}

uint64_t volume_capacity(struct volume *vol)
{
    struct block_store_status s;
    block_store_status(vol->store, &s);
    return s.capacity_bytes;
}

/* ---- choosing ---- */

static bool writes_in_memory(const struct volume_policy *p)
{
    return p->scratch && p->cache.tiers >> TIER_MEM & 1;
}

bool volume_misplaces(const struct volume *vol, uint32_t attachment)
{
    struct volume_policy p;
    return vol->tier == TIER_MEM && (volume_policy_of(vol->all, attachment, &p) || !attachment) &&
           !writes_in_memory(&p);
}

static bool has_serving(const struct worker_volumes *v)
{
    for (uint32_t i = 0; i < v->count; i++)
        if (v->volumes[i].state == VOLUME_SERVING)
            return true;
    return false;
}

bool volume_takes_written(const struct volume *vol, const struct volume_policy *p)
{
    const struct worker_volumes *v = vol->all;
    if (vol->closing)
        return false;
    if (vol->state != VOLUME_SERVING && has_serving(v))
        return false;
    return vol->tier != TIER_MEM || !v->had_disk || writes_in_memory(p);
}

enum need {
    NEED_FREE,  /* the volume has space without evicting */
    NEED_AMPLE, /* the volume's unevictable data is below the high level */
    NEED_SOME,  /* the block fits if the volume evicts */
    NEED_NOTHING,
};

/* Returns whether the attachment is within its cache share on the volume. An attachment that has used its share of a
 * fast tier continues in a slower one. BLOCKING. */
static bool is_within_share(struct volume *vol, const struct volume_wish *w)
{
    uint64_t has, share = volume_capacity(vol) / 100 * w->policy.cache.share_percent;
    return !share || block_store_attachment_bytes(vol->store, w->policy.attachment, &has) < 0 ||
           has + w->bytes < share / 100 * VOLUME_FILL_LEVEL;
}

static bool meets(struct volume *vol, const struct volume_wish *w, enum need need)
{
    if (vol == w->except || (w->written && !volume_takes_written(vol, &w->policy)))
        return false;
    if (need == NEED_NOTHING)
        return w->written || vol->state == VOLUME_SERVING || !has_serving(vol->all);
    if ((!w->written && vol->state != VOLUME_SERVING) || clock_ns() < vol->full_until_ns)
        return false;
    if (need == NEED_FREE)
        return volume_below(vol, VOLUME_FILL_LEVEL) > (int64_t)w->bytes && is_within_share(vol, w);
    return volume_free_space(vol) >
           w->bytes + (need == NEED_AMPLE ? volume_capacity(vol) / 100 * (100 - VOLUME_HIGH_LEVEL) : 0);
}

/* Choose the volume for a block within one tier. Each volume gets an arc of a hash ring, in proportion to its size.
 * With n volumes, every n blocks of a file lie evenly around the ring, from a hashed start. So equal disks get one
 * block each. */
static struct volume *choose_in_tier(struct worker_volumes *v, const struct volume_wish *w, enum tier tier,
                                     enum need need)
{
    struct volume *held[WORKER_VOLUMES_MAX], *chosen = NULL;
    uint64_t ends[WORKER_VOLUMES_MAX], sum = 0;
    uint32_t n = 0;
    volume_for_each (vol, v) {
        if (vol->tier != tier || !volume_hold(vol))
            continue;
        if (!meets(vol, w, need)) {
            volume_unhold(vol);
            continue;
        }
        sum += max((uint64_t)vol->size, (uint64_t)1);
        ends[n] = sum;
        held[n++] = vol;
    }
    if (!sum)
        return NULL;
    const uint64_t at = (hash_u64(hash_u64(w->inode) + w->index / n) % sum + w->index % n * (sum / n)) % sum;
    for (uint32_t i = 0; i < n; i++)
        if (!chosen && at < ends[i])
            chosen = held[i];
        else
            volume_unhold(held[i]);
    return chosen;
}

static struct volume *fastest(struct worker_volumes *v, const struct volume_wish *w, unsigned tiers, enum need need)
{
    struct volume *vol = NULL;
    for (enum tier t = TIER_MEM; !vol && t < TIERS; t++)
        vol = (tiers & v->tiers) >> t & 1 ? choose_in_tier(v, w, t, need) : NULL;
    return vol;
}

static struct volume *slowest(struct worker_volumes *v, const struct volume_wish *w, unsigned tiers, enum need need)
{
    struct volume *vol = NULL;
    for (int t = TIERS - 1; !vol && t >= 0; t--)
        vol = fastest(v, w, tiers & 1u << t, need);
    return vol;
}

struct volume *volume_choose(struct worker_volumes *v, const struct volume_wish *w, unsigned tiers)
{
    unsigned own = w->policy.cache.tiers & tiers;
    return fastest(v, w, own, NEED_AMPLE) ?: fastest(v, w, tiers, NEED_AMPLE) ?: fastest(v, w, tiers, NEED_SOME);
}

/* If every tier is full, fetched data goes to the slowest. So a large scan causes no moves between tiers. */
struct volume *volume_place(struct worker_volumes *v, const struct volume_wish *w)
{
    unsigned own = w->policy.cache.tiers ?: TIER_SET_DISKS;
    struct volume *vol;
    if (w->written)
        vol = volume_choose(v, w, TIER_SET_ALL);
    else
        vol = fastest(v, w, w->tiers, NEED_SOME)     ?: fastest(v, w, own, NEED_FREE)
              ?: slowest(v, w, own, NEED_AMPLE)      ?: fastest(v, w, TIER_SET_DISKS, NEED_FREE)
              ?: slowest(v, w, TIER_SET_DISKS, NEED_SOME);
    return vol ?: slowest(v, w, TIER_SET_ALL, NEED_NOTHING);
}

/* ---- finding ---- */

struct copy {
    struct volume *volume; /* the caller holds this volume */
    struct block_found found;
};

static bool is_better(const struct copy *a, const struct copy *b)
{
    const struct block_found *x = &a->found, *y = &b->found;
    if (x->written != y->written &&
        !(x->written ? x : y)->version) /* the written copy's rows are lost: a cached version must not replace it */
        return x->written;
    if (x->version != y->version && (x->written || y->written || (x->chunks && y->chunks)))
        return x->version > y->version;
    if (x->written && y->written && x->epoch != y->epoch) /* an arriving copy has no higher epoch than its source */
        return x->epoch > y->epoch;
    if (x->role != y->role)
        return x->role == BLOCK_HOME;
    if (x->written != y->written)
        return x->written;
    /* Prefer a disk's copy to one in memory. The worker does not wait for a failed memory volume, so writes may have
     * gone to the copy that was arriving on the disk. */
    if (x->written && (a->volume->tier == TIER_MEM) != (b->volume->tier == TIER_MEM))
        return b->volume->tier == TIER_MEM;
    /* Prefer the longer copy. A write without a response was repeated on another volume while the first was away, and
     * the later writes went there too. */
    if (x->written && x->length != y->length)
        return x->length > y->length;
    if (x->written && x->bundled != y->bundled)
        return y->bundled;
    return x->chunks != y->chunks ? x->chunks > y->chunks : a->volume->tier < b->volume->tier;
}

static bool counts(const struct copy *c)
{
    return c->found.known && c->found.role != BLOCK_LEFT && (c->found.written || !c->volume->abandoned);
}

/* Finish or undo an interrupted move: an arriving copy becomes the valid one if it is the winner, and is dropped
 * otherwise. Other invalid copies are left to eviction and to the sweep. */
static int resolve_move(const struct copy *copies, unsigned count, const struct copy *winner, uint64_t inode,
                        uint32_t index)
{
    for (const struct copy *c = copies; c < copies + count; c++) {
        int r = 0;
        if (c->found.role == BLOCK_ARRIVING) /* an invalid copy must be gone on disk before the valid one changes */
            r = c == winner ? block_move_set_role(c->volume->store, inode, index, BLOCK_HOME)
                            : block_move_drop(c->volume->store, inode, index, true) ?: block_store_sync_index(c->volume->store);
        if (r < 0)
            return volume_is_out(c->volume) ? -CV_BUSY : r;
    }
    return 0;
}

static int find_copy(struct copy *c, uint64_t inode, uint32_t index)
{
    int r = block_move_find(c->volume->store, inode, index, &c->found);
    if (block_io_lost(r))
        block_store_io_error(c->volume->store, r, "reading the index");
    if (r < 0 && volume_is_out(c->volume)) {
        c->found = (struct block_found){};
        return 0;
    }
    return r;
}

int volume_find(struct worker_volumes *v, uint64_t inode, uint32_t index, bool tidy, struct volume **ret,
                struct block_found *ret_found)
{
    struct copy copies[WORKER_VOLUMES_MAX];
    const struct copy *best = NULL;
    unsigned count = 0;
    int r = 0;
    volume_for_each (vol, v) {
        if (r < 0 || !volume_hold(vol))
            continue;
        struct copy *c = &copies[count++];
        *c = (struct copy){.volume = vol};
        r = find_copy(c, inode, index);
        if (r == 0 && counts(c) && (!best || is_better(c, best)))
            best = c;
    }
    /* An arriving copy may be invalid, if its source is a missing volume. */
    bool undecided = best && best->found.role == BLOCK_ARRIVING && v->missing;
    if (r == 0 && undecided)
        r = -CV_DATA_DAMAGED;
    if (r == 0 && tidy)
        r = resolve_move(copies, count, best, inode, index);
    for (const struct copy *c = copies; c < copies + count; c++)
        if (r < 0 || c != best)
            volume_unhold(c->volume);
    if (r < 0)
        return r;
    *ret = best ? best->volume : NULL;
    *ret_found = best ? best->found : (struct block_found){};
    return 0;
}
