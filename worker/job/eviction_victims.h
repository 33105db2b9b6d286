/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the least recently used files of one tree in one walk, and deletes them for scratch space with --evict.
 * Whatever is written or read later is younger than all of them. So deleting them in order, except those that were used
 * meanwhile, is an exact LRU until the list is used up. For one thread; the functions block.
 */
#pragma once

#include "base/clock.h"
#include "base/thread.h"
#include "client/rpc/cluster_map.h"

#define VICTIMS_YOUNG_NS NS_PER_S /* a younger file stays: its writer may be about to rename it */

struct victim {
    uint64_t parent, inode, bytes;
    int64_t used_ns, born_ns;
    char *name;
};

/* The list of files to evict. A zeroed struct is an empty list. */
struct victims {
    struct buf all; /* struct victim */
    size_t next;
    uint64_t min_bytes; /* a walk skips smaller files */
};

void victims_fini(struct victims *v);
bool victims_are_left(const struct victims *v);

/* Walk the tree, and list its files for eviction. With a map, list only files that lack a block, or will once the
 * draining workers have left. The walk ends early when the thread is to stop. */
int victims_find(struct victims *v, struct curvine *cv, uint64_t root, const struct cluster_map *map,
                 const struct thread *thread);
/* Add the file at this path. It is deleted only if it still is that inode. */
int victims_add_path(struct victims *v, struct curvine *cv, const char *path, uint64_t inode);

/* Delete the next few victims, of about `bytes` together, unless they are open. With only_old, keep those that were
 * used after victims_find() listed them, and stop at a file from the last second. */
struct evicted {
    uint64_t files, bytes;
    uint32_t kept;
    bool too_young;
};
int victims_delete(struct victims *v, struct curvine *cv, uint64_t bytes, bool only_old, struct evicted *ret);
