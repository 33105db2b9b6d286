/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the cores and memory that this process may use, and derives the defaults of thread counts and cache sizes from
 * them.
 *
 * Tests simulate another host: CV_TEST_HOST=64,512 in the environment of any program means 64 cores and 512 GiB.
 */
#pragma once

#include <stdint.h>

#define HOST_THREADS_MAX 64u /* the most threads of any one kind */

struct host {
    uint32_t cores;
    uint64_t memory_bytes;
};

struct host_defaults {
    struct host host;
    uint32_t malloc_arenas;
    uint32_t client_data_loops; /* an upper limit: the loops start on demand */
    uint64_t client_memory_bytes, client_catalog_bytes;
    uint32_t fuse_threads, fuse_requests;
    uint64_t fuse_nodes; /* closed files whose pages the kernel may keep */
    uint32_t master_net_loops;
    uint64_t master_memory_bytes;
    uint32_t gateway_threads;
    uint64_t gateway_buffer_bytes;
    uint32_t worker_net_loops;
    uint32_t worker_store_loops, worker_file_threads; /* upper limits: loops and threads start on demand */
    uint32_t worker_fetches;
    uint64_t worker_buffer_bytes;
    uint64_t worker_host_copies;  /* blocks of other workers that a host keeps, and as many that it remembers */
    uint64_t worker_state_bytes;  /* memory for the state of the blocks in all data directories of a worker */
    uint64_t worker_rights_bytes; /* the most memory for the cached access rights of one connection to a worker */
};

/* Lowers *h to the limits of this process's cgroup and its ancestors, of version 1 or 2. `root` is "", or the directory
 * in which a test has /proc and /sys. */
void host_apply_cgroups(const char *root, struct host *h);

struct host_defaults host_defaults_of(struct host h);

/* These return the default rates, in bytes a second, of a worker whose disks have this capacity. */
uint64_t host_scrub_rate(uint64_t capacity);
uint64_t host_repair_rate(struct host h, uint64_t capacity);

/* Returns the defaults of this process, from its affinity and cgroups at the first call. Any thread may call this. */
const struct host_defaults *host_defaults(void);
