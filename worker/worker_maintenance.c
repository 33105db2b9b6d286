/* SPDX-License-Identifier: Apache-2.0 */
#include "worker/worker_maintenance.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "base/text.h"

#define COUNT_PAGES 16 /* of 256 blocks, a second */

struct worker_maintenance {
    struct worker_core *core;
    struct block_cursor cursor; /* how far this pass has got */
    struct block_unevictable unevictable;
    uint64_t changes, taken_bytes; /* of the store and the core, when the last pass began */
    pthread_t thread, flow;
    pthread_mutex_t lock; /* guards stopping */
    pthread_cond_t stop;
    bool stopping;
};

/* Sleep a second. Returns false when it is time to stop. */
static bool rest(struct worker_maintenance *k)
{
    struct timespec until;
    clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_sec++;
    pthread_mutex_lock(&k->lock);
    while (!k->stopping && pthread_cond_timedwait(&k->stop, &k->lock, &until) == 0)
        ;
    bool go_on = !k->stopping;
    pthread_mutex_unlock(&k->lock);
    return go_on;
}

/* A part of a pass; at its end the sums are published. */
static int count_unevictable(struct worker_maintenance *k)
{
    if (!k->cursor.started) {
        uint64_t changes = block_store_changes(worker_volumes_only(k->core->volumes));
        if (changes == k->changes)
            return 0;
        k->changes = changes;
        k->taken_bytes = k->core->taken_bytes;
    }
    for (int i = 0; i < COUNT_PAGES; i++) {
        int n = block_store_unevictable(worker_volumes_only(k->core->volumes), &k->cursor, 256, &k->unevictable);
        if (n < 0)
            return n;
        if (n == 0) {
            k->core->dirty_bytes = k->unevictable.dirty;
            k->core->unevictable_offset = k->unevictable.dirty + k->unevictable.pinned - k->taken_bytes;
            k->core->unevictable_known = true;
            k->cursor = (struct block_cursor){0};
            k->unevictable = (struct block_unevictable){0};
            break;
        }
    }
    return 0;
}

static void *run(void *arg)
{
    struct worker_maintenance *k = arg;
    int before = 0;
    while (rest(k)) {
        int r = block_store_maintain(worker_volumes_only(k->core->volumes));
        r = r < 0 ? r : count_unevictable(k);
        if (r < 0 && r != before)
            log_error(r, "housekeeping of the block store");
        before = r;
    }
    return NULL;
}

/* Large files on their way to the disk. */
static void *flow(void *arg)
{
    struct worker_maintenance *k = arg;
    while (block_store_flow(worker_volumes_only(k->core->volumes)))
        ;
    return NULL;
}

/* Both threads, or none. */
static int start(struct worker_maintenance *k)
{
    int r = -pthread_create(&k->flow, NULL, flow, k);
    if (r < 0)
        return r;
    pthread_setname_np(k->flow, "flow");
    r = -pthread_create(&k->thread, NULL, run, k);
    if (r < 0) {
        block_store_flow_end(worker_volumes_only(k->core->volumes));
        pthread_join(k->flow, NULL);
        return r;
    }
    pthread_setname_np(k->thread, "maintenance");
    return 0;
}

uint64_t worker_maintenance_room(const struct worker_core *core)
{
    if (!core->unevictable_known)
        return block_store_room(worker_volumes_only(core->volumes), UINT64_MAX);
    uint64_t offset = core->unevictable_offset; /* first, so that the sum cannot fall below zero */
    return block_store_room(worker_volumes_only(core->volumes), offset + core->taken_bytes);
}

int worker_maintenance_start(struct worker_core *core, struct worker_maintenance **ret)
{
    struct worker_maintenance *k = calloc(1, sizeof(*k));
    pthread_condattr_t attr;
    if (!k)
        return -ENOMEM;
    k->core = core;
    pthread_mutex_init(&k->lock, NULL);
    pthread_condattr_init(&attr);
    pthread_condattr_setclock(&attr, CLOCK_MONOTONIC);
    pthread_cond_init(&k->stop, &attr);
    pthread_condattr_destroy(&attr);
    (void)count_unevictable(k); /* a small store has its figure when it registers; the thread reports errors */
    int r = start(k);
    if (r < 0) {
        free(k);
        return r;
    }
    *ret = k;
    return 0;
}

static void say_unsaved(struct worker_maintenance *k)
{
    char size[24] = "an unknown amount";
    (void)count_unevictable(k);
    if (k->core->unevictable_known && !k->core->dirty_bytes)
        return;
    if (k->core->unevictable_known)
        format_size(k->core->dirty_bytes, size, sizeof(size));
    log_warn(0,
             "stopping with %s of written data that no bucket has: keep '%s'. To save it, start the worker, then: "
             "cv sync flush (to the buckets) or cv node drain (to other workers)",
             size, worker_volumes_home(k->core->volumes)->path);
}

struct worker_maintenance *worker_maintenance_stop(struct worker_maintenance *k)
{
    if (!k)
        return NULL;
    pthread_mutex_lock(&k->lock);
    k->stopping = true;
    pthread_cond_signal(&k->stop);
    pthread_mutex_unlock(&k->lock);
    block_store_flow_end(worker_volumes_only(k->core->volumes));
    pthread_join(k->thread, NULL);
    pthread_join(k->flow, NULL);
    say_unsaved(k);
    pthread_cond_destroy(&k->stop);
    pthread_mutex_destroy(&k->lock);
    free(k);
    return NULL;
}
