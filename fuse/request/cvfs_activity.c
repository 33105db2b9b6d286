/* SPDX-License-Identifier: Apache-2.0 */
/* Records what the mount does: counters for each thread, and when an inode was last changed, listed or scanned. */
#include "base/clock.h"
#include "base/hash.h"
#include "fuse/cvfs_internal.h"

struct cvfs_metrics *cvfs_count(struct cvfs *fs)
{
    static _Thread_local uint64_t mine_of; /* the cvfs.number of the mount that `mine` belongs to */
    static _Thread_local struct cvfs_metrics *mine;
    if (mine_of == fs->number)
        return mine;
    struct cvfs_block *b = calloc(1, sizeof(*b));
    mine_of = fs->number;
    mine = NULL;
    if (!b || !fs->config.metrics || metrics_block_new(fs->config.metrics, &cvfs_metric_set, &b->metrics) < 0) {
        free(b);
        return NULL;
    }
    mine = b->metrics;
    pthread_mutex_lock(&fs->metrics_lock);
    b->next = fs->blocks;
    fs->blocks = b;
    pthread_mutex_unlock(&fs->metrics_lock);
    return mine;
}

/* ---- what changed here ------------------------------------------------------------------------------------------ */

void cvfs_touch(struct cvfs *fs, uint64_t inode)
{
    atomic_store_explicit(&fs->touched[hash_u64(inode) % CVFS_TOUCHED], clock_ns(), memory_order_release);
}

uint64_t cvfs_touched_ns(struct cvfs *fs, uint64_t inode)
{
    const uint64_t touched_ns =
        atomic_load_explicit(&fs->touched[hash_u64(inode) % CVFS_TOUCHED], memory_order_acquire);
    return max(touched_ns, (uint64_t)fs->entries.missed_ns);
}

/* ---- how directories are used ----------------------------------------------------------------------------------- */

#define LISTED_NS  (600 * NS_PER_S)
#define SCANNED_NS (10 * NS_PER_S)

static void note(_Atomic uint64_t *times, uint64_t inode)
{
    atomic_store_explicit(&times[hash_u64(inode) % CVFS_TOUCHED], clock_ns(), memory_order_relaxed);
}

static bool within(_Atomic uint64_t *times, uint64_t inode, uint64_t ns)
{
    uint64_t then = atomic_load_explicit(&times[hash_u64(inode) % CVFS_TOUCHED], memory_order_relaxed);
    return then && clock_ns() - then < ns;
}

void cvfs_listed(struct cvfs *fs, uint64_t inode)
{
    note(fs->listed, inode);
}

void cvfs_scanned(struct cvfs *fs, uint64_t inode)
{
    note(fs->scanned, inode);
}

bool cvfs_was_listed(struct cvfs *fs, uint64_t inode)
{
    return within(fs->listed, inode, LISTED_NS);
}

bool cvfs_was_scanned(struct cvfs *fs, uint64_t inode)
{
    return within(fs->scanned, inode, SCANNED_NS);
}
