/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Opens a worker's volumes, and runs their service thread. Each second, that thread closes failed volumes and retries
 * them, moves blocks between volumes, and enforces cache shares and TTLs.
 */
#include "worker/volume/worker_volumes.h"

#include <errno.h>
#include <stdio.h>
#include <sys/statvfs.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "base/thread.h"
#include "base/thread_pool.h"
#include "worker/block/store/block_curve.h"
#include "worker/volume/volume.h"

static int parse_dirs(const struct option_list *list, struct buf *out)
{
    int r = list->n && list->n <= WORKER_VOLUMES_MAX / 2 ? 0 : -EINVAL;
    for (uint32_t i = 0; r == 0 && i < list->n; i++) {
        struct worker_dir dir;
        r = worker_dir_parse(list->items[i], &dir);
        if (r < 0)
            return log_error(r, "directory '%s' (" WORKER_DIR_FORM ")", list->items[i]);
        r = buf_append(out, &dir, sizeof(dir));
    }
    return r;
}

static const struct worker_dir *dirs_of(const struct buf *dirs)
{
    return (const void *)dirs->p;
}

static uint32_t count_of(const struct buf *dirs)
{
    return (uint32_t)(dirs->n / sizeof(struct worker_dir));
}

/* ---- the service thread ---- */

/* Set `plain` if there is only one volume and no unfinished move. Only then may a request skip the search for its
 * block's volume. */
static void note_plain(struct worker_volumes *v, uint32_t generation)
{
    uint32_t count = 0;
    pthread_mutex_lock(&v->lock);
    volume_for_each (vol, v)
        count += vol->state != VOLUME_UNUSED;
    v->plain = count == 1 && v->lone && !volume_set_lacks_disk(v) && generation == v->generation;
    pthread_mutex_unlock(&v->lock);
}

static void finish_interrupted_moves(struct worker_volumes *v)
{
    uint32_t generation = v->generation;
    bool done = true;
    volume_for_each (vol, v)
        if (!v->plain && volume_hold(vol)) {
            done &= volume_move_tidy(vol);
            volume_unhold(vol);
        }
    if (done)
        note_plain(v, generation);
}

struct balancing {
    struct worker_volumes *all;
    _Atomic uint32_t next;
    _Atomic bool more;
};

static void *balance_some(void *arg)
{
    struct balancing *b = arg;
    for (uint32_t i; (i = b->next++) < b->all->count && b->all->running;) {
        struct volume *vol = &b->all->volumes[i];
        if (vol->state != VOLUME_SERVING || !volume_hold(vol))
            continue;
        if (!block_store_failed(vol->store)) {
            if (volume_balance(vol))
                b->more = true;
            volume_trim(vol);
        }
        volume_unhold(vol);
    }
    return NULL;
}

/* All volumes move their blocks between tiers at once. Returns whether there is more to do. */
static bool balance(struct worker_volumes *v)
{
    struct balancing b = {v};
    thread_run_parallel("volumes", v->tiers & (v->tiers - 1) ? v->count : 1, balance_some, &b);
    return b.more;
}

/* Run one step of emptying the volume, if it is leaving. Returns whether there is more to do. */
static bool empty(struct volume *vol)
{
    if (vol->state != VOLUME_LEAVING || !volume_hold(vol))
        return false;
    const enum volume_leaving leaving = volume_empty(vol);
    volume_unhold(vol);
    if (leaving == VOLUME_EMPTY)
        volume_members_retire(vol);
    return leaving == VOLUME_BUSY;
}

static void tick_curve(struct worker_volumes *v)
{
    struct block_store_status status;
    uint64_t dirty_bytes;
    worker_volumes_status(v, &status);
    (void)worker_volumes_dirty(v, &dirty_bytes);
    block_curve_tick(v->curve, status.capacity_bytes, dirty_bytes, clock_ns());
}

/* One iteration of the service thread. Returns the pause before the next one. */
static uint64_t serve(struct worker_volumes *v)
{
    uint64_t pause_ns = NS_PER_S;
    pthread_mutex_lock(&v->lock);
    struct buf dirs cleanup(buf_fini) = v->next_dirs;
    v->next_dirs = (struct buf){};
    pthread_mutex_unlock(&v->lock);
    if (dirs.n)
        volume_members_apply(v, dirs_of(&dirs), count_of(&dirs));
    volume_members_tend(v);
    tick_curve(v);
    finish_interrupted_moves(v);
    const uint64_t began_ns = clock_ns();
    const bool gathers = volume_gather(v);
    if (balance(v) || gathers)
        pause_ns = min(clock_ns() - began_ns, pause_ns); /* so that the thread works at most half of the time */
    volume_for_each (vol, v)
        if (v->running && empty(vol))
            pause_ns = 0;
    return pause_ns;
}

static void *run(void *arg)
{
    struct worker_volumes *v = arg;
    while (v->running) {
        uint64_t pause_ns = serve(v), until_ns = clock_ns() + pause_ns;
        pthread_mutex_lock(&v->lock);
        while (!v->woken && thread_cond_wait(&v->wake, &v->lock, until_ns))
            ;
        v->woken = false;
        pthread_mutex_unlock(&v->lock);
    }
    return NULL;
}

/* Wake the service thread. Lock held. */
static void wake(struct worker_volumes *v)
{
    v->woken = true;
    pthread_cond_signal(&v->wake);
}

/* ---- lifetime ---- */

static struct worker_volumes *make(const struct worker_volumes_options *o)
{
    struct worker_volumes *v = calloc(1, sizeof(*v));
    if (!v)
        return NULL;
    v->o = *o;
    v->probe_ms = VOLUME_PROBE_MS;
    pthread_mutex_init(&v->lock, NULL);
    pthread_cond_init(&v->wake, NULL);
    for (struct volume *vol = v->volumes; vol < v->volumes + WORKER_VOLUMES_MAX; vol++) {
        vol->all = v;
        pthread_mutex_init(&vol->trim_lock, NULL);
        pthread_mutex_init(&vol->down_lock, NULL);
    }
    return v;
}

int worker_volumes_open(const struct worker_volumes_options *o, struct worker_volumes **ret)
{
    struct buf dirs cleanup(buf_fini) = {};
    struct worker_volumes *v = make(o);
    int r = v ? volume_routes_init(v) : -ENOMEM;
    r = r ?: parse_dirs(&o->options->dirs, &dirs);
    r = r ?: block_generations_new(&v->generations) ?: block_curve_new(&v->curve);
    r = r ?: volume_members_open(v, dirs_of(&dirs), count_of(&dirs));
    if (r < 0) {
        worker_volumes_free(v);
        return r;
    }
    v->o.origin = NULL; /* the caller lent the string only for this call */
    if (v->lone)
        finish_interrupted_moves(v);
    *ret = v;
    return 0;
}

struct worker_volumes *worker_volumes_free(struct worker_volumes *v)
{
    if (!v)
        return NULL;
    worker_volumes_stop(v);
    volume_routes_fini(v);
    volume_members_close_all(v);
    block_generations_free(v->generations);
    block_curve_free(v->curve);
    for (struct volume *vol = v->volumes; vol < v->volumes + WORKER_VOLUMES_MAX; vol++) {
        pthread_mutex_destroy(&vol->trim_lock);
        buf_fini(&vol->excesses);
    }
    pthread_cond_destroy(&v->wake);
    pthread_mutex_destroy(&v->lock);
    buf_fini(&v->gathers);
    buf_fini(&v->losses);
    buf_fini(&v->policies);
    buf_fini(&v->next_dirs);
    free(v);
    return NULL;
}

int worker_volumes_start(struct worker_volumes *v)
{
    int r = 0;
    volume_queues_start(v);
    volume_members_tune(v);
    volume_for_each (vol, v)
        r = r ?: vol->store ? volume_maintenance_start(vol) ?: volume_probe_start(vol) : 0;
    v->running = r == 0;
    r = r ?: thread_spawn("volumes", 0, run, v, &v->thread);
    v->running = r == 0;
    return r;
}

void worker_volumes_stop(struct worker_volumes *v)
{
    if (!atomic_exchange(&v->running, false))
        return volume_queues_stop(v);
    pthread_mutex_lock(&v->lock);
    wake(v);
    pthread_mutex_unlock(&v->lock);
    pthread_join(v->thread, NULL);
    if (v->failures != v->saved_failures)
        (void)volume_inventory_save(v, NULL);
    volume_queues_stop(v);
    volume_for_each (vol, v)
        if (vol->maintenance) {
            volume_probe_stop(vol);
            volume_maintenance_stop(vol);
            volume_maintenance_warn_unsaved(vol);
        }
}

uint64_t worker_volumes_worker(const struct worker_volumes *v)
{
    return v->identity.worker_id;
}

struct block_curve *worker_volumes_curve(const struct worker_volumes *v)
{
    return v->curve;
}

/* ---- options ---- */

int worker_volumes_set_dirs(struct worker_volumes *v, const struct option_list *list, const char *origin)
{
    struct buf dirs cleanup(buf_fini) = {};
    int r = parse_dirs(list, &dirs) ?: volume_members_check(v, dirs_of(&dirs), count_of(&dirs), origin);
    if (r < 0)
        return r;
    pthread_mutex_lock(&v->lock);
    const struct buf older = v->next_dirs;
    v->next_dirs = dirs;
    dirs = older;
    wake(v);
    pthread_mutex_unlock(&v->lock);
    return 0;
}

void worker_volumes_reload(struct worker_volumes *v)
{
    volume_members_tune(v);
}

static int size_work(struct volume *vol, void *fs)
{
    return statvfs(vol->path, fs) < 0 ? -errno : 0;
}

/* cache_bytes is divided among the volumes in proportion to their sizes, and each part must fit its volume. */
int worker_volumes_fit(struct worker_volumes *v, uint64_t cache_bytes, char *why, size_t why_size)
{
    uint64_t sum = 0, least = 0, most = UINT64_MAX;
    char size[16];
    volume_for_each (vol, v)
        sum += vol->state == VOLUME_SERVING ? vol->size : 0;
    volume_for_each (vol, v) {
        struct statvfs fs = {};
        if (!cache_bytes || vol->state != VOLUME_SERVING || !volume_hold(vol))
            continue;
        least = max(least, (uint64_t)((unsigned __int128)block_store_size_min(vol->store) * sum / vol->size));
        if (volume_work(vol, size_work, &fs, sizeof(fs)) == 0)
            most =
                (uint64_t)min((unsigned __int128)most, (unsigned __int128)fs.f_blocks * fs.f_frsize * sum / vol->size);
        volume_unhold(vol);
    }
    if (cache_bytes < least)
        snprintf(why, why_size, "this cache needs %s or more; for less, change worker.dirs and restart",
                 format_size(least, size, sizeof(size)));
    else if (cache_bytes > most)
        snprintf(why, why_size, v->lone ? "its file system has only %s" : "its file systems allow only %s",
                 format_size(most, size, sizeof(size)));
    else
        return 0;
    return -CV_CONFIG_BAD;
}
