/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses, formats and sizes a worker's data directories. */
#include "worker/conf/worker_dir.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/os/host.h"
#include "base/error.h"
#include "base/log.h"
#include "base/random.h"
#include "conf/data_dirs.h"

/* Returns the first disk of the configuration, or a formatted one if the first is not formatted. The first disk may be
 * new, or not mounted. Formatting it would make a second worker beside the others. */
static const char *first_formatted(const struct option_list *dirs)
{
    struct block_identity_options id;
    if (block_store_identity(data_dir_path(data_dir_first(dirs)), &id) == -CV_NOT_FORMATTED)
        for (uint32_t i = 0; i < dirs->n; i++)
            if (block_store_identity(data_dir_path(dirs->items[i]), &id) == 0)
                return dirs->items[i];
    return data_dir_first(dirs);
}

int worker_dir_choose(const struct worker_options *o, const char *override, struct worker_dir *ret)
{
    const char *text = override ?: first_formatted(&o->dirs);
    int r = worker_dir_parse(text, ret);
    return r < 0 ? log_error(r, "directory '%s' (" WORKER_DIR_FORM ")", text) : 0;
}

int worker_dir_format(const struct worker_dir *d, struct uuid cluster, uint64_t *ret_worker)
{
    struct block_identity_options id = {.worker_id = random_u64(), .directory_id = 1, .kind = d->kind};
    memcpy(id.cluster, cluster.b, UUID_SIZE);
    if (mkdir(d->path, 0700) < 0 && errno != EEXIST)
        return -errno;
    int r = block_store_format(d->path, &id);
    if (r == 0)
        *ret_worker = id.worker_id;
    return r;
}

/* Returns the capacity for a directory without a configured size. The store wants 5 % of the file system free (it
 * notices when others fill it). */
static uint64_t default_capacity(const char *path, uint64_t reserve)
{
    struct statvfs v;
    if (statvfs(path, &v) < 0)
        return WORKER_CAPACITY_MIN;
    const uint64_t total = (uint64_t)v.f_blocks * v.f_frsize / 100 * 95;
    reserve = option_space_bytes(reserve, (uint64_t)v.f_blocks * v.f_frsize);
    return total > reserve + WORKER_CAPACITY_MIN ? total - reserve : max(total / 2, WORKER_CAPACITY_MIN);
}

uint64_t worker_dir_capacity(const struct worker_dir *d, const struct worker_options *o)
{
    return d->capacity_bytes ?: default_capacity(d->path, o->reserve_bytes);
}

uint64_t worker_dir_state_bytes(uint64_t capacity, uint32_t dir_count, const struct worker_options *o)
{
    const uint64_t share = host_defaults()->worker_state_bytes / max(dir_count, 1u);
    const uint64_t useful = min(capacity / 32, UINT64_C(1) << 30); /* enough for files of 16 KiB */
    return max(o->state_bytes ?: min(share, useful), UINT64_C(64) << 20);
}
