/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds failed disks. An unplugged or unmounted disk gives no error while its files are open and nobody writes. A disk
 * that hangs gives none at all. So a thread of each volume reads its file 'identity' from the disk once a second,
 * writes a page, and watches the same test (the probe) of the other volumes.
 *
 * A volume counts as hung if one of its probes lasts while another volume completes a probe for each second of
 * worker.disk_timeout_ms. No clock is involved, so a host that was suspended, or a controller that stalls all disks,
 * fails none.
 *
 * Fetched data that was being written to a hung disk stays in memory, up to 3 MiB for each range. It is fetched again
 * for another volume.
 *
 * Blocks that were being moved or looked up on a hung disk keep waiting for it, and so does stopping. If the cluster is
 * opened or closed while the disk that stores that state hangs in service, the watchdog aborts the worker. If no disk
 * is left for a hung write, heartbeats stop and /healthz gives 503.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/disk/disk_error.h"
#include "base/disk/disk_probe.h"
#include "base/error.h"
#include "base/thread.h"
#include "worker/volume/volume.h"

struct volume_probe {
    struct volume *volume;
    int fd; /* the file that write_page() writes */
    struct {
        uint64_t steps;
        uint32_t probes; /* how many of our probes have found the other volume in the same test of its disk */
    } seen[WORKER_VOLUMES_MAX];
    struct thread thread;
};

/* Sleep until the next test of the disk. Returns false when the thread must stop. */
static bool rest(struct volume_probe *p)
{
    return thread_sleep(&p->thread, clock_ns() + p->volume->all->probe_ms * NS_PER_MS);
}

/* Read the file `identity` from the disk. Errors: -ENOENT, -ENOTDIR the disk was unmounted, or the directory is gone;
 * those that mean a failed disk (base/disk/disk_error.h). */
static int read_identity(struct volume *vol)
{
    char path[WORKER_PATH_MAX + 16];
    _Alignas(DISK_PROBE_BYTES) char page[DISK_PROBE_BYTES];
    struct stat st;
    pthread_mutex_lock(&vol->all->lock);
    snprintf(path, sizeof(path), "%s/identity", vol->path);
    pthread_mutex_unlock(&vol->all->lock);
    if (stat(path, &st) < 0)
        return errno == ENOENT || errno == ENOTDIR || disk_error_condemns(-errno) ? -errno : 0;
    int fd cleanup(closep) = open(path, O_RDONLY | O_DIRECT | O_CLOEXEC);
    return (fd < 0 || read(fd, page, sizeof(page)) < 0) && disk_error_condemns(-errno) ? -errno : 0;
}

/* Write one page to the disk. Returns only errors that mean a failed disk: a full disk is fine, and so is a file system
 * without O_TMPFILE. */
static int write_page(struct volume *vol, int *fd)
{
    char path[WORKER_PATH_MAX];
    pthread_mutex_lock(&vol->all->lock);
    snprintf(path, sizeof(path), "%s", vol->path);
    pthread_mutex_unlock(&vol->all->lock);
    const int r = disk_probe_write(path, fd);
    return disk_error_condemns(r) ? r : 0;
}

/* Test the disk with a read and a write, and fail its store after an error. Returns whether the test has passed. */
static bool probe(struct volume_probe *p)
{
    struct volume *vol = p->volume;
    if (!volume_hold(vol))
        return false;
    vol->probe_steps++;
    vol->probe_began_ns = clock_ns();
    int unread = read_identity(vol), r = unread ?: write_page(vol, &p->fd);
    vol->probe_took_ns = clock_ns() - vol->probe_began_ns;
    vol->probe_began_ns = 0;
    vol->probe_steps++;
    if (r < 0)
        block_store_fail(vol->store, r, unread ? "looking for its file 'identity'" : "a test write");
    volume_unhold(vol);
    return r == 0;
}

static void watch(struct volume_probe *p, struct volume *other)
{
    typeof(p->seen[0]) *seen = &p->seen[other - other->all->volumes];
    uint64_t steps = other->probe_steps;
    seen->probes = steps == seen->steps && steps % 2 ? seen->probes + 1 : 0;
    seen->steps = steps;
    if ((uint64_t)seen->probes * VOLUME_PROBE_MS < other->all->o.options->disk_timeout_ms || !volume_hold(other))
        return;
    block_store_fail(other->store, -ETIMEDOUT, "its disk has not answered within worker.disk_timeout_ms");
    (void)volume_is_out(other); /* volume_is_out() takes a failed volume out of service */
    volume_unhold(other);
}

bool volume_hangs(const struct volume *vol)
{
    return vol->state == VOLUME_FAILED && (vol->probe_steps % 2 || vol->stuck);
}

static int probe_disk_work(struct volume *vol, void *arg)
{
    int fd cleanup(closep) = -1;
    return read_identity(vol) ?: vol->all->running ? write_page(vol, &fd) : 0;
}

bool volume_is_responsive(struct volume *vol)
{
    return volume_work(vol, probe_disk_work, NULL, 0) != -CV_STOPPING;
}

/* Only disks take part in detecting hangs. Memory does not hang, and its responses do not show that the disk controller
 * works. */
static bool is_disk(const struct volume *vol)
{
    return vol->tier != TIER_MEM;
}

uint64_t worker_volumes_wait_ms(struct worker_volumes *v)
{
    uint64_t most_ns = 0;
    volume_for_each (vol, v) {
        const uint64_t began_ns = vol->probe_began_ns;
        const uint64_t ns = max((uint64_t)vol->probe_took_ns, began_ns ? clock_ns() - began_ns : 0);
        if (is_disk(vol) && volume_in_service(vol))
            most_ns = max(most_ns, ns);
    }
    return most_ns / NS_PER_MS;
}

static void *run(void *arg)
{
    struct volume_probe *p = arg;
    while (rest(p)) {
        volume_queues_review(p->volume->all);
        if (probe(p) && is_disk(p->volume))
            volume_for_each (other, p->volume->all)
                watch(p, other);
    }
    return NULL;
}

static void probe_free(struct volume_probe *p)
{
    close_fd(p->fd);
    free(p);
}

int volume_probe_start(struct volume *vol)
{
    struct volume_probe *p = calloc(1, sizeof(*p));
    if (!p)
        return -ENOMEM;
    p->volume = vol;
    p->fd = -1;
    int r = thread_start(&p->thread, "probe", run, p);
    if (r < 0) {
        probe_free(p);
        return r;
    }
    vol->probe = p;
    return 0;
}

void volume_probe_stop(struct volume *vol)
{
    struct volume_probe *p = take(vol->probe);
    if (!p)
        return;
    thread_join(&p->thread);
    probe_free(p);
}
