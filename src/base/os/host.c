/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the cores and memory of this process, and derives the defaults (host.h). */
#include "base/os/host.h"

#include <limits.h>
#include <pthread.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/file.h"

#define MIB   (UINT64_C(1) << 20)
#define DAY_S UINT64_C(86400)

/* ---- defaults ---- */

static uint64_t within(uint64_t value, uint64_t least, uint64_t most)
{
    return max(min(value, most), least);
}

struct host_defaults host_defaults_of(struct host h)
{
    return (struct host_defaults){
        .host = h,
        .malloc_arenas = (uint32_t)within(h.cores / 4, 1, 16),
        .client_data_loops = (uint32_t)within(h.cores / 2, 1, 32),
        .client_memory_bytes = within(min(h.cores * 32 * MIB, h.memory_bytes / 32), 128 * MIB, 4096 * MIB),
        .client_catalog_bytes = within(h.memory_bytes / 128, 8 * MIB, 4096 * MIB),
        .fuse_nodes = max(h.memory_bytes / 8192, UINT64_C(262144)),
        .fuse_threads = (uint32_t)within(max(h.cores / 2, min(h.cores, 8u)), 2, HOST_THREADS_MAX),
        .fuse_requests = (uint32_t)within(h.cores * UINT64_C(16), 256, 2048),
        .master_net_loops = (uint32_t)within(h.cores / 2, 1, HOST_THREADS_MAX),
        .master_memory_bytes = h.memory_bytes / 2,
        .gateway_threads = (uint32_t)within(h.cores, 1, HOST_THREADS_MAX),
        .gateway_buffer_bytes = within(min(h.cores * 8 * MIB, h.memory_bytes / 64), 24 * MIB, 1024 * MIB),
        .worker_net_loops = (uint32_t)within(h.cores / 2, 1, HOST_THREADS_MAX),
        .worker_store_loops = (uint32_t)within(max(h.cores / 2, min(h.cores, 2u)), 1, 32),
        .worker_file_threads = (uint32_t)within(h.cores * UINT64_C(2), 8, 256),
        .worker_buffer_bytes = within(min(h.cores * 32 * MIB, h.memory_bytes / 64), 256 * MIB, 16384 * MIB),
        .worker_host_copies = max(h.memory_bytes / 32768, UINT64_C(131072)), /* each takes about 200 bytes */
        .worker_state_bytes = h.memory_bytes / 32,
        .worker_rights_bytes = within(h.memory_bytes / 2048, 8 * MIB, 256 * MIB),
        .worker_fetches = (uint32_t)within(min(h.cores * UINT64_C(8), h.memory_bytes / (64 * MIB)), 128, 1024),
    };
}

/* A weekly pass has a day to spare. */
uint64_t host_scrub_rate(uint64_t capacity)
{
    return max(capacity / (6 * DAY_S), 8 * MIB);
}

/* The cores stand for the host's network, which programs need too. */
uint64_t host_repair_rate(struct host h, uint64_t capacity)
{
    return max(min(capacity / (DAY_S / 2), h.cores * 32 * MIB), 200 * MIB);
}

/* ---- cgroups ---- */

/* Returns the number at this position in a file, or 0 if there is none or it is "max" or -1. */
static uint64_t number_in(const char *dir, const char *name, unsigned position)
{
    struct buf path cleanup(buf_fini) = {}, text cleanup(buf_fini) = {};
    if (buf_printf(&path, "%s/%s%c", dir, name, 0) < 0 || file_read_whole((const char *)path.p, 4096, &text) < 0)
        return 0;
    char *at = (char *)text.p;
    long long n = 0;
    for (unsigned i = 0; i <= position; i++)
        n = strtoll(at, &at, 10);
    return n > 0 ? (uint64_t)n : 0;
}

static void apply_group(const char *dir, struct host *h)
{
    static const char *const limits[] = {"memory.max", "memory.high", "memory.limit_in_bytes"};
    const uint64_t quota = number_in(dir, "cpu.max", 0) ?: number_in(dir, "cpu.cfs_quota_us", 0);
    const uint64_t period = quota ? number_in(dir, "cpu.max", 1) ?: number_in(dir, "cpu.cfs_period_us", 0) : 0;
    if (period)
        h->cores = (uint32_t)min((uint64_t)h->cores, (quota + period - 1) / period);
    for (size_t i = 0; i < array_size(limits); i++)
        h->memory_bytes = min(h->memory_bytes, number_in(dir, limits[i], 0) ?: UINT64_MAX);
}

/* Applies the limits of a cgroup and of its ancestors. A container without a cgroup namespace gets the host's path,
 * but has its group mounted at the top. Walking up the path finds it there. */
static void apply_hierarchy(const char *root, const char *controllers, char *group, struct host *h)
{
    for (char *end = group + strlen(group); end; end = strrchr(group, '/')) {
        char dir[PATH_MAX];
        *end = '\0';
        if (snprintf(dir, sizeof(dir), "%s/sys/fs/cgroup/%s%s", root, controllers, group) < (int)sizeof(dir))
            apply_group(dir, h);
    }
}

void host_apply_cgroups(const char *root, struct host *h)
{
    struct buf text cleanup(buf_fini) = {};
    char path[PATH_MAX];
    snprintf(path, sizeof(path), "%s/proc/self/cgroup", root);
    if (file_read_whole(path, MIB, &text) < 0)
        return;
    for (char *rest = (char *)text.p, *line; (line = strsep(&rest, "\n"));) { /* NUMBER:CONTROLLERS:GROUP */
        (void)strsep(&line, ":");
        const char *controllers = strsep(&line, ":");
        if (line && (!*controllers || strstr(controllers, "cpu") || strstr(controllers, "memory")))
            apply_hierarchy(root, controllers, line, h);
    }
}

/* ---- this process ---- */

static struct host find_host(void)
{
    char *text = secure_getenv("CV_TEST_HOST");
    const uint32_t pretended = text ? (uint32_t)strtoul(text, &text, 10) : 0;
    if (pretended && *text == ',')
        return (struct host){pretended, strtoull(text + 1, NULL, 10) << 30};
    cpu_set_t sets[8]; /* Linux has up to 8,192 processors */
    const long cores = sched_getaffinity(getpid(), sizeof(sets), sets) == 0 ? CPU_COUNT_S(sizeof(sets), sets)
                                                                            : sysconf(_SC_NPROCESSORS_ONLN);
    struct host h = {(uint32_t)max(cores, 1l), (uint64_t)sysconf(_SC_PHYS_PAGES) * (uint64_t)sysconf(_SC_PAGESIZE)};
    host_apply_cgroups("", &h);
    return h;
}

static struct host_defaults ours;

static void find_ours(void)
{
    ours = host_defaults_of(find_host());
}

const struct host_defaults *host_defaults(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, find_ours);
    return &ours;
}
