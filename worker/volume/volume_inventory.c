/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes the inventory: the file in each volume that lists all of a worker's volumes (volume_format.h). */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/random.h"
#include "worker/block/disk/block_io.h"
#include "worker/volume/volume.h"
#include "worker/volume/volume_format.h"

#define INVENTORY_MAX                                                                                                  \
    (sizeof(struct volume_inventory_head) +                                                                            \
     WORKER_VOLUMES_MAX * (sizeof(struct volume_inventory_entry) + WORKER_PATH_MAX) + 4)

/* ---- reading ---- */

static int read_inventory(const char *dir, struct buf *out, struct volume_inventory_head *ret)
{
    char path[WORKER_PATH_MAX + 16];
    int fd cleanup(closep) = -1;
    snprintf(path, sizeof(path), "%s/" VOLUME_INVENTORY_NAME, dir);
    out->n = 0;
    int r = block_io_open(AT_FDCWD, path, O_RDONLY, &fd);
    if (r == 0)
        r = buf_reserve(out, INVENTORY_MAX);
    if (r == 0)
        r = block_io_read(fd, out->p, INVENTORY_MAX, 0, &out->n);
    if (r < 0)
        return r;
    if (out->n < sizeof(*ret) + 4 || get_le32(out->p + out->n - 4) != crc32c(0, out->p, out->n - 4))
        return -CV_BAD_CHECKSUM;
    out->n -= 4;
    memcpy(ret, out->p, sizeof(*ret));
    return ret->magic != VOLUME_INVENTORY_MAGIC       ? -CV_BAD_FORMAT
           : ret->version != VOLUME_INVENTORY_VERSION ? -CV_FORMAT_TOO_NEW
                                                      : 0;
}

static int enter_volumes(struct worker_volumes *v, const struct buf *inventory, uint32_t count)
{
    size_t at = sizeof(struct volume_inventory_head);
    for (uint32_t i = 0; i < count; i++) {
        struct volume_inventory_entry e;
        char path[WORKER_PATH_MAX] = "";
        if (inventory->n - at < sizeof(e))
            return -CV_BAD_FORMAT;
        memcpy(&e, inventory->p + at, sizeof(e));
        at += sizeof(e);
        if (e.path_bytes >= sizeof(path) || e.path_bytes > inventory->n - at || e.tier >= TIERS || !e.id)
            return -CV_BAD_FORMAT;
        memcpy(path, inventory->p + at, e.path_bytes);
        at += e.path_bytes;
        struct volume *vol = volume_add(v, path, e.id, (enum tier)e.tier, true);
        if (!vol)
            return -CV_BAD_FORMAT;
        vol->boot = e.boot;
    }
    return 0;
}

/* Refuse to start with an unformatted disk directory. Without a readable list of volumes, it may be the mount point of
 * an unmounted disk with written data. */
static int refuse_empty_disks(const struct worker_dir *dirs, uint32_t count)
{
    struct block_identity_options id;
    for (uint32_t i = 0; i < count; i++)
        if (dirs[i].kind != BLOCK_MEM && block_store_identity(dirs[i].path, &id) == -CV_NOT_FORMATTED)
            return log_error(-CV_BAD_CHECKSUM,
                             "the file '" VOLUME_INVENTORY_NAME
                             "' is damaged, so it is not known whether '%s' had data. "
                             "Mount its file system, or start once without it in worker.dirs",
                             dirs[i].path);
    return 0;
}

int volume_inventory_load(struct worker_volumes *v, const struct worker_dir *dirs, uint32_t count, uint32_t *ret_home)
{
    struct buf newest cleanup(buf_fini) = {}, next cleanup(buf_fini) = {};
    struct volume_inventory_head head = {};
    int r;
    for (uint32_t i = 0; i < count; i++) {
        struct volume_inventory_head its = {};
        struct block_identity_options id;
        if (block_store_identity(dirs[i].path, &id) < 0 || id.worker_id != v->identity.worker_id)
            continue;
        r = read_inventory(dirs[i].path, &next, &its);
        if (r == -CV_FORMAT_TOO_NEW || r == -ENOMEM)
            return log_error(r, "read '%s/" VOLUME_INVENTORY_NAME "'", dirs[i].path);
        if (r < 0 && r != -ENOENT)
            log_warn(r, "read '%s/" VOLUME_INVENTORY_NAME "'; writing it anew", dirs[i].path);
        v->has_inventory |= r != -ENOENT;
        if (r == 0 && its.sequence > head.sequence) {
            const struct buf older = newest;
            newest = next;
            next = older;
            head = its;
        }
    }
    r = v->has_inventory && !head.sequence ? refuse_empty_disks(dirs, count) : 0;
    if (r < 0)
        return r;
    v->sequence = head.sequence;
    v->next_boot = head.boot;
    v->next_id = head.next_id;
    v->had_disk = head.had_disk;
    *ret_home = head.home;
    r = enter_volumes(v, &newest, head.count);
    return r < 0 ? log_error(r, "read the file '" VOLUME_INVENTORY_NAME "' of the data directories") : 0;
}

/* ---- writing ---- */

static int encode(struct worker_volumes *v, struct buf *out)
{
    struct volume_inventory_head head = {
        .magic = VOLUME_INVENTORY_MAGIC,
        .version = VOLUME_INVENTORY_VERSION,
        .sequence = v->sequence,
        .boot = v->next_boot,
        .next_id = v->next_id,
        .home = v->home ? v->home->id : 0,
        .all_allowed = true,
        .had_disk = v->had_disk,
    };
    uint8_t crc[4];
    int r = buf_append(out, &head, sizeof(head));
    volume_for_each (vol, v) {
        const struct volume_inventory_entry e = {vol->boot, vol->id, (uint16_t)strlen(vol->path), (uint8_t)vol->tier};
        if (vol->state == VOLUME_UNUSED || !(vol->has_served || vol->store))
            continue;
        r = r ?: buf_append(out, &e, sizeof(e));
        r = r ?: buf_append(out, vol->path, e.path_bytes);
        head.count++;
    }
    if (r < 0)
        return r;
    memcpy(out->p, &head, sizeof(head));
    put_le32(crc, crc32c(0, out->p, out->n));
    return buf_append(out, crc, sizeof(crc));
}

struct small_file {
    const char *name; /* a string literal, so it outlives the work */
    size_t n;
    char bytes[];
};

/* Replace a small file in the volume's directory. The file `identity` must exist, so that nothing is written into an
 * empty mount point. */
static int replace(const struct volume *vol, const char *name, const void *p, size_t n)
{
    int fd cleanup(closep) = -1;
    int r = block_io_open(AT_FDCWD, vol->path, O_RDONLY | O_DIRECTORY, &fd);
    if (r == 0 && faccessat(fd, "identity", F_OK, 0) < 0)
        r = -errno;
    return r ?: block_io_replace(fd, name, p, n);
}

static int replace_work(struct volume *vol, void *arg)
{
    const struct small_file *f = arg;
    return replace(vol, f->name, f->bytes, f->n);
}

int volume_write_file(struct volume *vol, const char *name, const void *p, size_t n)
{
    struct small_file *f cleanup(freep) = malloc(sizeof(*f) + n);
    if (!f)
        return -ENOMEM;
    *f = (struct small_file){name, n};
    memcpy(f->bytes, p, n);
    return volume_work(vol, replace_work, f, sizeof(*f) + n);
}

/* Returns a new reference to the volume with the worker's own files. NULL: it has left service. */
static struct volume *hold_home(struct worker_volumes *v)
{
    pthread_mutex_lock(&v->lock);
    struct volume *home = v->home;
    pthread_mutex_unlock(&v->lock);
    return volume_hold(home) ? home : NULL;
}

int worker_volumes_write_home(struct worker_volumes *v, const char *name, const void *p, size_t n)
{
    struct volume *home cleanup(volume_unholdp) = hold_home(v);
    return home ? volume_write_file(home, name, p, n) : -CV_STOPPING;
}

struct home_work {
    int (*work)(void *arg);
    void *arg;
};

static int run_home_work(struct volume *vol, void *arg)
{
    const struct home_work *w = arg;
    return w->work(w->arg);
}

int worker_volumes_work_at_home(struct worker_volumes *v, int (*work)(void *arg), void *arg)
{
    struct volume *home cleanup(volume_unholdp) = hold_home(v);
    struct home_work w = {work, arg};
    return home ? volume_work(home, run_home_work, &w, sizeof(w)) : -CV_STOPPING;
}

int volume_inventory_save(struct worker_volumes *v, const struct volume *probe)
{
    struct buf inventory cleanup(buf_fini) = {};
    uint32_t failures = v->failures;
    /* A new boot id for all writers: the next process will not know which inodes have lost writes. */
    if (failures != v->saved_failures)
        v->next_boot = random_u64() | 1;
    v->saved_failures = failures;
    if (!v->has_inventory)
        return 0;
    /* Use at least the wall clock, so that the sequence also exceeds that in the list of a volume that is away. */
    v->sequence = max(v->sequence + 1, clock_wall_ns());
    int r = encode(v, &inventory);
    if (r == 0 && probe)
        r = replace(probe, VOLUME_INVENTORY_NAME, inventory.p, inventory.n);
    volume_for_each (vol, v) {
        if (!inventory.n || vol == probe || !volume_in_service(vol) || block_store_failed(vol->store))
            continue;
        int e = volume_write_file(vol, VOLUME_INVENTORY_NAME, inventory.p, inventory.n);
        if (e < 0)
            block_store_io_error(vol->store, e, "writing its file '" VOLUME_INVENTORY_NAME "'");
    }
    return r;
}
