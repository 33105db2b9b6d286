/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Each volume has a thread that maintains its store once a second, since that may take long. The thread also sums up
 * the data that exists nowhere else. It reads COUNT_PAGES of the index a second, so the sum of a large store is some
 * minutes old.
 */
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "base/text.h"
#include "base/thread.h"
#include "worker/volume/volume.h"

#define COUNT_PAGES    16     /* pages of 256 blocks that are counted each second */
#define INFLOW_S       10u    /* the leader needs less than this to free space in the trash */
#define RESIDENT_PER_S 65536u /* blocks in memory that the count of data in use may visit, on average */

struct share {
    uint32_t attachment;
    uint64_t dirty_bytes;
};

struct volume_maintenance {
    struct volume *volume;
    struct block_cursor cursor; /* how far this pass has got */
    struct block_unevictable unevictable;
    /* The attachments' shares (struct share) from the running pass, and from the last complete one. */
    struct buf counting, counted;
    uint64_t changes, taken_bytes; /* the store's changes and the volume's taken_bytes when the last pass began */
    uint64_t arrived, inflow;      /* the bytes that were fetched or written: in all, and in about INFLOW_S */
    uint64_t in_use, rests;        /* the cached bytes in use, and the seconds until they are counted again */
    struct thread thread, flow;
};

/* Sleep a second. Returns false when it is time to stop. */
static bool rest(struct volume_maintenance *k)
{
    return thread_sleep(&k->thread, clock_ns() + NS_PER_S);
}

static int add_to_share(struct block_unevictable *sum, uint32_t attachment, uint64_t bytes)
{
    struct buf *shares = &container_of(sum, struct volume_maintenance, unevictable)->counting;
    struct share *all = (void *)shares->p;
    for (size_t i = shares->n / sizeof(*all); i--;)
        if (all[i].attachment == attachment) {
            all[i].dirty_bytes += bytes;
            return 0;
        }
    return buf_append(shares, &(struct share){attachment, bytes}, sizeof(*all));
}

/* Publish how much written data is unsaved, and which attachment has the most. This can change while the store stays
 * the same, because attachments may change or become known. */
static void publish_shares(struct volume_maintenance *k)
{
    const struct share *all = (void *)k->counted.p;
    struct share fullest = {};
    struct volume_policy policy;
    uint64_t unsaved = 0, scratch = 0;
    for (size_t i = 0; i < k->counted.n / sizeof(*all); i++) {
        const bool known = volume_policy_of(k->volume->all, all[i].attachment, &policy);
        scratch += !all[i].attachment || (known && policy.scratch) ? all[i].dirty_bytes : 0;
        if (known && policy.cache.evict_bytes)
            continue;
        unsaved += all[i].dirty_bytes;
        fullest = all[i].dirty_bytes > fullest.dirty_bytes ? all[i] : fullest;
    }
    k->volume->unsaved_bytes = unsaved;
    k->volume->scratch_bytes = scratch;
    k->volume->fullest = fullest.attachment;
    k->volume->fullest_bytes = fullest.dirty_bytes;
}

/* Count the next part of the volume's written and pinned data. At the end of a pass over the index, publish the
 * sums. */
static int count_unevictable(struct volume_maintenance *k)
{
    k->unevictable.each_dirty = add_to_share;
    if (!k->cursor.started) {
        uint64_t changes = block_store_changes(k->volume->store);
        if (changes == k->changes)
            return 0;
        k->changes = changes;
        k->taken_bytes = k->volume->taken_bytes;
    }
    for (int i = 0; i < COUNT_PAGES; i++) {
        int n = block_store_unevictable(k->volume->store, &k->cursor, 256, &k->unevictable);
        if (n < 0)
            return n;
        if (n == 0) {
            buf_fini(&k->counted);
            k->counted = k->counting;
            k->counting = (struct buf){};
            publish_shares(k);
            k->volume->dirty_bytes = k->unevictable.dirty;
            k->volume->pinned_bytes = k->unevictable.pinned;
            k->volume->unevictable_offset = k->unevictable.dirty + k->unevictable.pinned - k->taken_bytes;
            k->volume->counted = true;
            k->cursor = (struct block_cursor){};
            k->unevictable = (struct block_unevictable){};
            break;
        }
    }
    return 0;
}

/* Publish whether the data of the next INFLOW_S would displace data in use. A tenth of the volume stays as a margin. */
static void publish_headroom(struct volume_maintenance *k)
{
    struct volume *vol = k->volume;
    struct block_store_status s;
    block_store_status(vol->store, &s);
    const uint64_t arrived = s.filled_bytes + vol->taken_bytes;
    k->inflow = k->inflow / INFLOW_S * (INFLOW_S - 1) + arrived - k->arrived;
    k->arrived = arrived;
    const uint64_t expected = k->inflow < BLOCK_CHUNK_BYTES ? 0 : min(k->inflow, s.usable_bytes / 4);
    k->rests -= k->rests > 0;
    if (!k->rests && expected && vol->dirty_bytes) {
        k->in_use = block_store_bytes_in_use(vol->store);
        k->rests = s.resident_blocks / RESIDENT_PER_S;
    }
    const uint64_t needed = min(vol->dirty_bytes + vol->pinned_bytes + k->in_use, s.used_bytes) + expected;
    vol->expected_bytes = expected;
    vol->headroom_bytes = (int64_t)(s.usable_bytes / 10 * 9) - (int64_t)needed;
    vol->has_used_data = k->in_use || vol->pinned_bytes;
}

static void *run(void *arg)
{
    struct volume_maintenance *k = arg;
    int before = 0;
    while (rest(k)) {
        int r = block_store_maintain(k->volume->store);
        r = r < 0 ? r : count_unevictable(k);
        publish_shares(k);
        publish_headroom(k);
        if (r < 0 && r != before)
            log_error(r, "housekeeping of the block store in '%s'", k->volume->path);
        before = r;
    }
    return NULL;
}

/* The thread that paces the writeback of large sequential writes to the disk (block_flow.c). */
static void *flow(void *arg)
{
    struct volume_maintenance *k = arg;
    while (block_store_flow(k->volume->store))
        ;
    return NULL;
}

/* Starts both threads, or none. */
static int start(struct volume_maintenance *k)
{
    int r = thread_start(&k->flow, "flow", flow, k);
    if (r < 0)
        return r;
    r = thread_start(&k->thread, "maintenance", run, k);
    if (r < 0) {
        block_store_flow_end(k->volume->store);
        thread_join(&k->flow);
        return r;
    }
    return 0;
}

static void maintenance_free(struct volume_maintenance *k)
{
    buf_fini(&k->counting);
    buf_fini(&k->counted);
    free(k);
}

int volume_maintenance_start(struct volume *vol)
{
    struct volume_maintenance *k = calloc(1, sizeof(*k));
    if (!k)
        return -ENOMEM;
    k->volume = vol;
    k->arrived = vol->taken_bytes;
    /* Count now, so that a small store has its figure at registration; the thread reports errors. */
    (void)count_unevictable(k);
    int r = start(k);
    if (r < 0) {
        maintenance_free(k);
        return r;
    }
    vol->maintenance = k;
    return 0;
}

void volume_maintenance_warn_unsaved(struct volume *vol)
{
    char size[24] = "an unknown amount";
    if (vol->counted && !vol->unsaved_bytes)
        return;
    if (vol->counted)
        format_size(vol->unsaved_bytes, size, sizeof(size));
    log_warn(0,
             "stopping with %s of written data that no bucket has: keep '%s'. To save it, start the worker, then: "
             "cv sync flush (to the buckets) or cv node drain (to other workers)",
             size, vol->path);
}

void volume_maintenance_stop(struct volume *vol)
{
    struct volume_maintenance *k = take(vol->maintenance);
    if (!k)
        return;
    thread_stop(&k->thread);
    block_store_flow_end(k->volume->store);
    thread_join(&k->thread);
    thread_join(&k->flow);
    (void)count_unevictable(k);
    maintenance_free(k);
}
