/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the supplementary groups of the process that sent a request. The kernel's requests carry uid and gid only; the
 * rest is read from /proc/PID/status and kept for a second. A process that changes its groups is seen with the old ones
 * until then. On a mount that allows id maps, most requests lack uid and gid, too.
 */
#pragma once

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

#define CVFS_GROUPS_CACHED 128
#define CVFS_GROUPS_EACH   1024
#define CVFS_NO_ID         0xffffffffu /* the uid and gid of a request that names no user */
#define CVFS_NOBODY        65534

struct cvfs_groups {
    pthread_mutex_t lock; /* guards the fields below */
    struct cvfs_groups_entry {
        uint64_t read_ns; /* the clock_ns() at which the entry was read; 0: the entry is empty */
        uint32_t pid, uid, gid;
        uint32_t count;
        uint32_t groups[CVFS_GROUPS_EACH];
    } entries[CVFS_GROUPS_CACHED];
};

void cvfs_groups_init(struct cvfs_groups *g);
void cvfs_groups_fini(struct cvfs_groups *g);

/* Any thread. Fills in up to CVFS_GROUPS_EACH group ids of a process, and returns how many; none if the process is not
 * visible. If *uid is CVFS_NO_ID, it and *gid become the ids that the process uses for files, or CVFS_NOBODY. anew:
 * bypass the cache. */
uint32_t cvfs_groups_of(struct cvfs_groups *g, uint32_t pid, uint32_t *uid, uint32_t *gid, bool anew, uint32_t *out);

/* Are all processes of the host in our /proc, under the numbers that the kernel sends us? */
bool cvfs_groups_all_visible(void);

/* Parses the ids in the "Groups:" line of a /proc/PID/status, and returns how many. */
uint32_t cvfs_groups_parse(const char *status, uint32_t *out, uint32_t max);
