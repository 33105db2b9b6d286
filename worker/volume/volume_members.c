/* SPDX-License-Identifier: Apache-2.0 */
/* Brings the set of volumes in line with worker.dirs: formats, opens, closes and erases directories. */
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/disk/disk_error.h"
#include "base/error.h"
#include "base/log.h"
#include "base/random.h"
#include "conf/data_dirs.h"
#include "worker/block/disk/block_io.h"
#include "worker/volume/volume.h"

#define PAUSE_MIN_MS  5000ull /* the first pause before a failed volume is retried; it doubles each time */
#define PAUSE_MAX_MS  600000ull
#define STABLE_NS     (3600 * NS_PER_S) /* after so long in service, the pause starts at its minimum again */
#define USERS_WAIT_MS 1000              /* how long to wait for the last users of an empty volume */
#define OWN_FILE_MAX  (1u << 20)
#define REPLACE_HINT  "to replace it, take it out of worker.dirs, reload, and put it back"
#define DAMAGED_HINT                                                                                                   \
    " is damaged. Restore that file, or give the worker up: cv node remove HOST, then format a new directory"

/* The worker's own files, besides the list of exports. It keeps them in one volume, the home. */
static const char *const own_files[] = {"incarnation", "settings", "access", DATA_DIR_FIRST_ACCESS,
                                        "scrub",       "host",     "clone"};

/* ---- checking ---- */

static __attribute__((format(printf, 4, 5))) int refuse(int error, const char *origin, const char *path,
                                                        const char *format, ...)
{
    char why[WORKER_PATH_MAX + 200];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(why, sizeof(why), format, arguments);
    va_end(arguments);
    return log_error(error, "%s%sworker.dirs: '%s' %s", origin ?: "", origin ? ": " : "", path, why);
}

static bool is_known_path(struct worker_volumes *v, const char *path)
{
    bool known = false;
    pthread_mutex_lock(&v->lock);
    volume_for_each (vol, v)
        known |= vol->state != VOLUME_UNUSED && vol->has_served && strcmp(vol->path, path) == 0;
    pthread_mutex_unlock(&v->lock);
    return known;
}

/* Returns whether the path is that of a volume that hangs or is being erased. Nobody may access such a path. */
static bool is_hanging_path(struct worker_volumes *v, const char *path)
{
    bool hangs = false;
    pthread_mutex_lock(&v->lock);
    volume_for_each (vol, v)
        hangs |= (volume_hangs(vol) || vol->erasing) && strcmp(vol->path, path) == 0;
    pthread_mutex_unlock(&v->lock);
    return hangs;
}

static int check_new(const char *path, const char *origin)
{
    char parent[WORKER_PATH_MAX];
    struct stat st;
    int empty = data_dir_is_empty(path);
    if (empty <= 0)
        return refuse(empty ?: -ENOTEMPTY, origin, path, "is neither an empty directory nor one of this worker");
    if (stat(path, &st) == 0) {
        if (st.st_uid != geteuid() && geteuid() != 0)
            return refuse(-EACCES, origin, path, "must belong to the user of the worker");
        return access(path, W_OK) < 0 ? refuse(-errno, origin, path, "cannot be written") : 0;
    }
    snprintf(parent, sizeof(parent), "%s", path);
    return access(dirname(parent), W_OK) < 0 ? refuse(-errno, origin, path, "cannot be made") : 0;
}

/* Returns whether the volume with this id is open in another directory than `path`. */
static bool is_open_elsewhere(struct worker_volumes *v, uint32_t id, const char *path, char other[WORKER_PATH_MAX])
{
    other[0] = '\0';
    pthread_mutex_lock(&v->lock);
    volume_for_each (vol, v)
        if (volume_in_service(vol) && vol->id == id)
            snprintf(other, WORKER_PATH_MAX, "%s", vol->path);
    pthread_mutex_unlock(&v->lock);
    return other[0] && !worker_dirs_overlap(other, path);
}

int volume_members_check(struct worker_volumes *v, const struct worker_dir *dirs, uint32_t count, const char *origin)
{
    uint32_t ids[WORKER_VOLUMES_MAX] = {};
    char other[WORKER_PATH_MAX], theirs[UUID_STRING], ours[UUID_STRING];
    for (uint32_t i = 0; i < count; i++) {
        const char *path = dirs[i].path;
        struct block_identity_options id;
        struct uuid cluster;
        if (is_hanging_path(v, path))
            continue;
        int r = block_store_identity(path, &id);
        if (r < 0) { /* a known volume may be unmounted */
            r = is_known_path(v, path)   ? 0
                : r == -CV_NOT_FORMATTED ? check_new(path, origin)
                                         : refuse(r, origin, path, "cannot be read");
            if (r < 0)
                return r;
            continue;
        }
        memcpy(cluster.b, id.cluster, UUID_SIZE);
        if (memcmp(id.cluster, v->identity.cluster, UUID_SIZE) != 0)
            return refuse(-CV_WRONG_CLUSTER, origin, path,
                          "belongs to cluster %s, this worker to %s: name another directory, or empty it",
                          uuid_format(cluster, theirs), uuid_format(worker_volumes_cluster(v), ours));
        if (id.worker_id != v->identity.worker_id)
            return refuse(
                -CV_CONFIG_BAD, origin, path,
                "belongs to worker %016llx, this is %016llx: name another directory, or drain that worker and empty it",
                (unsigned long long)id.worker_id, (unsigned long long)v->identity.worker_id);
        ids[i] = id.directory_id;
        for (uint32_t k = 0; k < i; k++)
            if (ids[k] == ids[i])
                return refuse(-CV_CONFIG_BAD, origin, path, "is the same volume as '%s', or a copy of it",
                              dirs[k].path);
        if (is_open_elsewhere(v, ids[i], path, other))
            return refuse(-CV_CONFIG_BAD, origin, path, "is a copy of '%s', which is in use", other);
    }
    return 0;
}

struct uuid worker_volumes_cluster(const struct worker_volumes *v)
{
    struct uuid cluster;
    memcpy(cluster.b, v->identity.cluster, UUID_SIZE);
    return cluster;
}

/* ---- opening and closing one ---- */

static struct volume *find_id(struct worker_volumes *v, uint32_t id)
{
    volume_for_each (vol, v)
        if (vol->state != VOLUME_UNUSED && vol->id == id)
            return vol;
    return NULL;
}

static int format(struct volume *vol, uint32_t *ret_id)
{
    struct worker_volumes *v = vol->all;
    struct block_identity_options id = v->identity;
    do {
        id.directory_id =
            v->next_id > VOLUME_FIRST_ID && v->next_id <= BLOCK_DIRECTORY_ID_MAX ? v->next_id : VOLUME_FIRST_ID + 1;
        v->next_id = id.directory_id + 1;
    } while (find_id(v, id.directory_id));
    id.kind = vol->dir.kind;
    *ret_id = id.directory_id;
    if (mkdir(vol->path, 0700) < 0 && errno != EEXIST)
        return -errno;
    return block_store_format(vol->path, &id);
}

/* Check that the directory is this volume. An empty directory that worker.dirs names is formatted if the volume is new,
 * is memory (empty after a reboot), or is a temporary disk at the start. Any other empty directory is an error, since
 * its disk is probably not mounted. */
static int identify(struct volume *vol, const char **ret_why)
{
    struct worker_volumes *v = vol->all;
    struct block_identity_options id = {};
    int r = block_store_identity(vol->path, &id);
    if (r == -CV_NOT_FORMATTED && vol->named &&
        (!vol->id || vol->tier == TIER_MEM || (v->o.options->temporary && !v->running))) {
        if (vol->has_served && vol->boot)
            v->next_boot = random_u64() | 1;
        r = format(vol, &id.directory_id);
        id.kind = vol->dir.kind;
        vol->boot = 0;
    } else if (r == -CV_NOT_FORMATTED) {
        *ret_why = "its data is not there. Mount its file system; " REPLACE_HINT;
    } else if (r == -CV_BAD_CHECKSUM || r == -CV_BAD_FORMAT) {
        *ret_why =
            "its file 'identity' is damaged. Restore that file, or take the directory out of worker.dirs and reload";
    } else if (r == 0 && (id.worker_id != v->identity.worker_id ||
                          (id.directory_id != vol->id && (vol->id || find_id(v, id.directory_id))))) {
        *ret_why = "another data directory is in its place";
        r = -CV_WRONG_CLUSTER;
    }
    if (r < 0)
        return r;
    pthread_mutex_lock(&v->lock);
    vol->id = id.directory_id;
    if (vol->named)
        vol->tier = (enum tier)(vol->dir.kind_given ? vol->dir.kind : id.kind);
    pthread_mutex_unlock(&v->lock);
    return 0;
}

static void close_store(struct volume *vol)
{
    struct worker_volumes *v = vol->all;
    struct block_store_status status;
    assert(!vol->routes);
    volume_probe_stop(vol);
    volume_maintenance_stop(vol);
    pthread_mutex_lock(&v->lock);
    struct block_store *store = take(vol->store);
    if (store) {
        block_store_status(store, &status);
        volume_add_counters(&v->closed, &status);
    }
    pthread_mutex_unlock(&v->lock);
    block_store_free(store);
}

/* Count the volumes that worker.dirs names. This must not read the option itself, which another thread replaces at a
 * reload. */
static uint32_t count_named(struct worker_volumes *v)
{
    uint32_t count = 0;
    volume_for_each (vol, v)
        count += vol->named;
    return count;
}

static int open_store(struct volume *vol)
{
    struct worker_volumes *v = vol->all;
    struct block_store *store;
    if (!vol->named)
        vol->dir = (struct worker_dir){};
    snprintf(vol->dir.path, sizeof(vol->dir.path), "%s", vol->path);
    vol->size = worker_dir_capacity(&vol->dir, v->o.options);
    const uint64_t reserve = vol->tier == TIER_MEM ? 0 : v->o.options->reserve_bytes;
    struct block_store_options o = {
        .dirs = {{vol->path, vol->size}},
        .dir_count = 1,
        .worker_id = v->identity.worker_id,
        .generations = v->generations,
        .curve = v->curve,
        .reserve_bytes = reserve & OPTION_PERCENT ? 0 : reserve,
        .reserve_percent = reserve & OPTION_PERCENT ? (uint32_t)reserve : 0,
        .memory_bytes = worker_dir_state_bytes(vol->size, count_named(v), v->o.options),
        .index_cache_bytes = v->o.options->index_cache_bytes,
        .is_held = v->o.is_held,
        .arg = v->o.arg,
    };
    memcpy(o.cluster, v->identity.cluster, sizeof(o.cluster));
    int r = block_store_open(&o, &store);
    if (r < 0)
        return r;
    pthread_mutex_lock(&v->lock);
    vol->store = store;
    pthread_mutex_unlock(&v->lock);
    if (vol->boot && vol->boot != block_store_boot(store))
        v->next_boot = random_u64() | 1;
    vol->boot = block_store_boot(store);
    v->next_boot = v->next_boot ?: v->has_inventory && !v->boot ? random_u64() | 1 : vol->boot;
    vol->counted = false;
    vol->full_until_ns = 0;
    vol->trim = vol->down = vol->out = vol->expiry = vol->rescue = (struct volume_walk){};
    vol->left_over = 0;
    vol->rescue_bytes = 0;
    vol->misplaced_bytes = 0;
    vol->unused = false;
    vol->opened_ns = vol->cooled_ns = clock_ns();
    return 0;
}

static void pause_before_retry(struct volume *vol)
{
    vol->pause_ms = min(max(2 * vol->pause_ms, PAUSE_MIN_MS), PAUSE_MAX_MS);
    vol->retry_ns = clock_ns() + vol->pause_ms * NS_PER_MS;
}

/* Open a volume. It is added to the list of volumes, also on its own disk, before it takes data. */
static int try_open(struct volume *vol)
{
    struct worker_volumes *v = vol->all;
    const char *why = NULL;
    int r = identify(vol, &why);
    r = r ?: open_store(vol);
    r = r ?: volume_inventory_save(v, vol);
    if ((r == -ENOSPC || r == -EDQUOT) && vol->store &&
        vol->has_served) /* other programs have filled the disk, which can still be read */
        r = 0;
    if (r == 0 && v->running)
        r = volume_maintenance_start(vol) ?: volume_probe_start(vol);
    if (r == 0) {
        if (v->has_inventory)
            log_info("volume '%s' (%s) is %s", vol->path, tier_name(vol->tier),
                     vol->named ? "in service" : "leaving: worker.dirs does not name it");
        volume_set_state(vol, vol->named ? VOLUME_SERVING : VOLUME_LEAVING, NULL);
        return 0;
    }
    close_store(vol);
    if (vol->boot) /* a new boot id tells writers that the volume's unsynced writes may be lost */
        v->next_boot = random_u64() | 1;
    vol->boot = 0;
    why = why ?: cv_error_text(r);
    if (strcmp(vol->reason, why) != 0)
        log_error(r, "block store in '%s'%s%s", vol->path, why == cv_error_text(r) ? "" : ": ",
                  why == cv_error_text(r) ? "" : why);
    volume_set_reason(vol, why);
    pause_before_retry(vol);
    return r;
}

/* ---- the volume with the worker's own files ---- */

struct own_file {
    const char *name;
    size_t n;
    char bytes[OWN_FILE_MAX];
};

static int read_own_file(struct volume *vol, void *arg)
{
    struct own_file *f = arg;
    int dir cleanup(closep) = -1, fd cleanup(closep) = -1;
    int r = block_io_open(AT_FDCWD, vol->path, O_RDONLY | O_DIRECTORY, &dir);
    return r ?: block_io_open(dir, f->name, O_RDONLY, &fd) ?: block_io_read(fd, f->bytes, sizeof(f->bytes), 0, &f->n);
}

static void copy_own_file(struct volume *from, struct volume *to, const char *name)
{
    struct own_file *f cleanup(freep) = calloc(1, sizeof(*f));
    if (f)
        f->name = name;
    int r = f ? volume_work(from, read_own_file, f, sizeof(*f)) : -ENOMEM;
    r = r ?: volume_write_file(to, name, f->bytes, f->n);
    if (r < 0 && r != -ENOENT)
        log_warn(r, "copy the file '%s' from '%s' to '%s'", name, from->path, to->path);
}

static unsigned rank_as_home(const struct volume *vol)
{
    return vol->state == VOLUME_SERVING ? 2u + (vol->tier != TIER_MEM) : volume_in_service(vol);
}

/* Choose the volume for the worker's own files (the home). The home stays where it is, unless another volume is
 * better. */
static void choose_home(struct worker_volumes *v)
{
    struct volume *old = v->home, *best = old;
    volume_for_each (vol, v)
        if (!best || rank_as_home(vol) > rank_as_home(best))
            best = vol;
    if (best == old)
        return;
    for (size_t i = 0; old && old->state != VOLUME_UNUSED && i < array_size(own_files); i++)
        copy_own_file(old, best, own_files[i]);
    pthread_mutex_lock(&v->lock);
    v->home = best;
    pthread_mutex_unlock(&v->lock);
}

void worker_volumes_home(struct worker_volumes *v, char out[WORKER_PATH_MAX])
{
    pthread_mutex_lock(&v->lock);
    snprintf(out, WORKER_PATH_MAX, "%s", v->home->path);
    pthread_mutex_unlock(&v->lock);
}

/* ---- the set ---- */

void volume_members_tune(struct worker_volumes *v)
{
    uint64_t cache_bytes = v->o.options->cache_bytes, sum = 0;
    uint32_t stores = 0;
    pthread_mutex_lock(&v->lock);
    volume_for_each (vol, v) {
        sum += vol->state == VOLUME_SERVING ? vol->size : 0;
        stores += volume_in_service(vol);
    }
    volume_for_each (vol, v) {
        if (!volume_in_service(vol))
            continue;
        uint64_t size = vol->size;
        if (cache_bytes && vol->state == VOLUME_SERVING)
            size = (uint64_t)((unsigned __int128)cache_bytes * size / sum);
        block_store_resize(vol->store, max(size, block_store_size_min(vol->store)));
        block_store_set_verify(vol->store, v->o.options->verify);
        block_store_set_neighbours(vol->store, stores);
    }
    pthread_mutex_unlock(&v->lock);
}

/* Update the state that depends on the set of volumes. Call it after every change of the set. */
static void apply_set_change(struct worker_volumes *v)
{
    v->seen_generation = v->generation;
    choose_home(v);
    (void)volume_inventory_save(v, NULL);
    if (!v->running)
        return;
    volume_members_tune(v);
    if (v->o.changed)
        v->o.changed(v->o.arg);
}

static void name(struct volume *vol, const struct worker_dir *dir)
{
    vol->named = true;
    vol->dir = *dir;
    vol->size = worker_dir_capacity(dir, vol->all->o.options);
    vol->retry_ns = vol->pause_ms = 0;
    pthread_mutex_lock(&vol->all->lock);
    if (!vol->store)
        snprintf(vol->path, sizeof(vol->path), "%s", dir->path);
    if (dir->kind_given)
        vol->tier = (enum tier)dir->kind;
    pthread_mutex_unlock(&vol->all->lock);
}

static struct volume *find_path(struct worker_volumes *v, const char *path)
{
    volume_for_each (vol, v)
        if (vol->state != VOLUME_UNUSED && !vol->named && strcmp(vol->path, path) == 0)
            return vol;
    return NULL;
}

/* Match the directories of worker.dirs to volumes. A volume is known by its id, so its directory may have moved. Its
 * path counts only if the id is unreadable. */
static void name_all(struct worker_volumes *v, const struct worker_dir *dirs, uint32_t count)
{
    bool done[WORKER_VOLUMES_MAX] = {};
    volume_for_each (vol, v)
        vol->named = false;
    for (int by_path = 0; by_path < 2; by_path++)
        for (uint32_t i = 0; i < count; i++) {
            struct block_identity_options id = {};
            if (done[i] ||
                (!by_path && (is_hanging_path(v, dirs[i].path) || block_store_identity(dirs[i].path, &id) < 0)))
                continue;
            struct volume *vol = by_path ? find_path(v, dirs[i].path) : find_id(v, id.directory_id);
            vol = vol ?: volume_add(v, dirs[i].path, id.directory_id, (enum tier)dirs[i].kind, false);
            v->next_id = max(v->next_id, id.directory_id + 1);
            done[i] = true;
            if (vol)
                name(vol, &dirs[i]);
            else
                log_error(-ENOSPC, "add '%s': reload again when the leaving volumes have gone", dirs[i].path);
        }
}

/* Give up a volume that worker.dirs does not name, and that does not open. */
static void give_up(struct volume *vol)
{
    if (vol->has_served && vol->tier != TIER_MEM)
        log_warn(0,
                 "volume '%s' is given up. Written data that only it had is lost (cv fsck names the files), unless "
                 "worker.dirs names it again",
                 vol->path);
    volume_set_state(vol, VOLUME_UNUSED, NULL);
}

static uint32_t count_volumes(const struct worker_volumes *v)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < v->count; i++)
        count += v->volumes[i].state != VOLUME_UNUSED;
    return count;
}

/* Returns whether the volume's directory was removed from worker.dirs, and added again while it is still being
 * erased. */
static bool waits_for_erasing(struct volume *vol)
{
    volume_for_each (old, vol->all)
        if (old->erasing && (old->id == vol->id || strcmp(old->path, vol->path) == 0)) {
            volume_set_reason(vol, "it has left, and is still being erased");
            return true;
        }
    return false;
}

/* Open the volumes that are due, those with data first. Returns the first error; -CV_LOCKED at once. */
static int open_due(struct worker_volumes *v)
{
    int first = 0;
    for (int fresh = 0; fresh < 2; fresh++)
        volume_for_each (vol, v) {
            if (vol->state != VOLUME_FAILED || vol->stuck || vol->store || (vol->id == 0) != fresh ||
                (vol->named && clock_ns() < vol->retry_ns) || waits_for_erasing(vol) ||
                (vol->id && !volume_is_responsive(vol)))
                continue;
            int r = try_open(vol);
            if (r == -CV_LOCKED && !v->running)
                return r;
            first = first ?: r;
            if (r < 0 && !vol->named && !disk_error_is_shortage(r))
                give_up(vol);
        }
    return first;
}

void volume_members_apply(struct worker_volumes *v, const struct worker_dir *dirs, uint32_t count)
{
    name_all(v, dirs, count);
    v->has_inventory |= count_volumes(v) > 1;
    volume_for_each (vol, v) {
        if (!volume_in_service(vol))
            continue;
        if (!vol->named && vol->state == VOLUME_SERVING)
            log_info("volume '%s' is leaving: worker.dirs does not name it", vol->path);
        if (vol->named || vol->state == VOLUME_SERVING)
            volume_set_state(vol, vol->named ? VOLUME_SERVING : VOLUME_LEAVING, NULL);
        vol->unused = false;
    }
}

/* Find out which cluster and worker the directories belong to. The first formatted one decides; disks come before
 * memory. */
static int learn_identity(struct worker_volumes *v, const struct worker_dir *dirs, uint32_t count)
{
    int first = 0;
    for (int memory = 0; memory < 2; memory++)
        for (uint32_t i = 0; i < count; i++) {
            int r = (dirs[i].kind == BLOCK_MEM) == memory ? block_store_identity(dirs[i].path, &v->identity) : 1;
            if (r == 0)
                return 0;
            if (r < 0 && r != -CV_NOT_FORMATTED && !first)
                first = log_error(r, "the file 'identity' of data directory '%s'%s", dirs[i].path,
                                  r == -CV_BAD_CHECKSUM ? DAMAGED_HINT : "");
        }
    return first
               ?: log_error(-CV_NOT_FORMATTED,
                            "data directory '%s' (cv cluster init formats it, or cv-worker format; for a disk that is "
                            "wiped at each stop, set worker.temporary)",
                            data_dir_path(data_dir_first(&v->o.options->dirs)));
}

int volume_members_open(struct worker_volumes *v, const struct worker_dir *dirs, uint32_t count)
{
    uint32_t home = 0;
    int r = learn_identity(v, dirs, count);
    r = r ?: volume_inventory_load(v, dirs, count, &home);
    r = r ?: volume_members_check(v, dirs, count, v->o.origin);
    if (r < 0)
        return r;
    v->home = home ? find_id(v, home) : NULL;
    if (!v->has_inventory &&
        count > 1) { /* a second directory joins: open the first one alone, to keep the boot id that its writers know */
        name_all(v, dirs, count);
        struct volume *first = find_id(v, v->identity.directory_id);
        r = first ? try_open(first) : 0;
    }
    if (r < 0)
        return r;
    volume_members_apply(v, dirs, count);
    r = open_due(v);
    if (r == -CV_LOCKED || !v->tiers)
        return r ?: -CV_STOPPING;
    v->boot = v->next_boot;
    apply_set_change(v);
    return 0;
}

static int close_work(struct volume *vol, void *arg)
{
    close_store(vol);
    return 0;
}

void volume_members_tend(struct worker_volumes *v)
{
    volume_for_each (vol, v) {
        if (volume_hold(vol)) /* volume_hold() takes a volume with a failed store out of service */
            volume_unhold(vol);
        /* Check `users` before `store`: a user may be closing the store. */
        if (vol->state != VOLUME_FAILED || vol->users || !vol->store)
            continue;
        (void)volume_work(vol, close_work, NULL, 0);
        vol->boot = 0;
        vol->pause_ms = clock_ns() > vol->opened_ns + STABLE_NS ? 0 : vol->pause_ms;
        pause_before_retry(vol);
    }
    (void)open_due(v);
    if (v->seen_generation != v->generation)
        apply_set_change(v);
}

static int find_written(struct volume *vol, void *arg)
{
    struct block_cursor cursor = {};
    struct block_info page[256];
    struct block_found found;
    int n;
    while ((n = block_store_list(vol->store, &cursor, page, array_size(page))) > 0)
        for (int i = 0; i < n; i++)
            if (page[i].dirty &&
                (block_move_find(vol->store, page[i].inode, page[i].index, &found) < 0 || found.role != BLOCK_LEFT))
                return 1;
    return n;
}

/* Returns true if the volume has written data, or if the search for it fails. */
static bool has_written(struct volume *vol)
{
    return volume_work(vol, find_written, NULL, 0) != 0;
}

/* Wait up to a second until nobody holds the volume. Returns false if a user stays; it may be stuck on another disk. */
static bool await_users(const struct volume *vol)
{
    int ms = 0;
    while (vol->users && ++ms < USERS_WAIT_MS)
        usleep(1000);
    return ms < USERS_WAIT_MS;
}

/* Take an empty volume out of service. A writer may have chosen the volume before the last two scans found it empty,
 * and write only now. Reads, writes and fsyncs skip an unused volume, so it stays in service until it is empty and no
 * writer can come. Returns whether it is unused, and nobody holds it. */
static bool leave_service(struct volume *vol)
{
    vol->closing = true;
    if (await_users(vol) && !has_written(vol))
        volume_set_state(vol, VOLUME_UNUSED, NULL); /* a volume that has failed keeps its state */
    if (vol->state == VOLUME_UNUSED && !await_users(vol))
        volume_set_state(vol, VOLUME_LEAVING, NULL);
    vol->closing = false;
    return vol->state == VOLUME_UNUSED;
}

static int erase_work(struct volume *vol, void *arg)
{
    int fd cleanup(closep) = -1;
    close_store(vol);
    int r = block_store_erase(vol->path) ?: block_io_open(AT_FDCWD, vol->path, O_RDONLY | O_DIRECTORY, &fd);
    r = r ?: block_io_unlink(fd, VOLUME_INVENTORY_NAME) ?: block_io_unlink(fd, "exports");
    for (size_t i = 0; r == 0 && i < array_size(own_files); i++)
        r = block_io_unlink(fd, own_files[i]);
    if (r < 0)
        log_warn(r, "volume '%s' has left; remove what is in it by hand", vol->path);
    else
        log_info("volume '%s' has left, and is empty", vol->path);
    vol->erasing = false;
    return 0;
}

/* The list of volumes is saved without this volume before its directory is erased. */
void volume_members_retire(struct volume *vol)
{
    struct worker_volumes *v = vol->all;
    if (v->lone || (v->stuck && vol->users))
        return;
    if (vol->routes || has_written(vol) || !leave_service(vol)) {
        vol->unused = false;
        return;
    }
    vol->erasing = true;
    apply_set_change(v);
    int r = volume_work(vol, erase_work, NULL, 0);
    if (r == -ENOMEM) /* the work has not begun */
        (void)erase_work(vol, NULL);
    else if (r < 0)
        log_info("volume '%s' has left, and is still being erased", vol->path);
}

void volume_members_close_all(struct worker_volumes *v)
{
    volume_for_each (vol, v)
        close_store(vol);
}
