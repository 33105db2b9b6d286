/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The replicas of a written block, and their states in its extent row (docs/operating/disks.md).
 *
 *      in sync     has every write that was acknowledged. Layouts name only these, and a row always has one
 *      stale       has missed a write. It stays in the row as the first choice for the repair
 *      unsettled   the replicas in sync may differ in bytes whose write was not acknowledged. Readers use the first
 *      suspect     a worker has reported damage. Damage gives errors, never wrong bytes, so readers need not know
 *
 * Under one epoch the list of replicas in sync only shrinks. Only a copy (op/meta_op_copy.c) adds to it, or clears a
 * flag. After a restore, workers also report the copies that were made since the backup (op/meta_op_replica.c).
 */
#pragma once

#include "meta/meta_core.h"

/* The number of replicas that the file, its attachment or the cluster sets. */
uint32_t replicas_wanted(const struct meta *m, const struct meta_inode *i);
/* How many replicas a writer makes itself. The repair adds the rest. */
uint32_t replicas_written(const struct meta *m, const struct meta_inode *i);
/* Returns the most replicas that a block may keep: the repair drops the others. Only an attachment's setting is such a
 * limit, because the cluster's may change by itself. */
uint32_t replicas_most(const struct meta *m, const struct meta_inode *i);
/* Returns the wanted number of replicas, limited to the hosts in service, but at least one. */
uint32_t replicas_possible(const struct meta *m, const struct meta_inode *i);
unsigned replica_state(const struct meta *m, uint64_t worker); /* enum meta_worker_state */
/* Can the replicas of this worker be read now? Only then may another replica's worker stop, or its copy be dropped. */
bool replica_counts(const struct meta *m, uint64_t worker);

bool workers_have(const uint64_t *workers, uint32_t count, uint64_t worker);
/* Convert between worker ids and packed le64. Unpacking returns the count, at most META_REPLICAS_MAX. */
struct text workers_pack(const uint64_t *workers, uint32_t count, uint8_t out[8 * META_REPLICAS_MAX]);
uint32_t workers_unpack(struct text packed, uint64_t ret[META_REPLICAS_MAX]);

static inline bool extent_held_by(const struct meta_extent *row, uint64_t worker)
{
    return workers_have(row->replicas, row->replica_count, worker);
}
bool extent_is_unsettled(const struct meta *m, const struct meta_extent *row);

/* These functions change only the decoded row. extent_flag() with no flag just converts the row to the current
 * format. */
void extent_flag(const struct meta *m, struct meta_extent *row, uint32_t flags);
void extent_add_stale(const struct meta *m, struct meta_extent *row, uint64_t worker);
void extent_forget_stale(struct meta_extent *row, uint64_t worker);
/* Marks the worker's replica as stale. That replica must be in sync, and must not be the last one. */
void extent_mark_stale(const struct meta *m, struct meta_extent *row, uint64_t worker);

/* Must this block wait for its workers' checks after a restore? A worker may hold newer bytes of it, from the discarded
 * part of the log. Only a comparison with the unchanged row reveals them. So the row's version must stay until each of
 * its workers has sent blocks_check for all blocks. */
bool extent_is_unchecked(const struct meta *m, const struct meta_extent *row);

/* After a restore, may a worker that is up still report replicas that the rows do not name (MSG replica_found)? */
bool replicas_may_be_found(const struct meta *m);

/* May a session that has not reported to this leader have uncommitted writes in the block? */
bool extent_has_unreported_writer(const struct meta *m, uint64_t inode, const struct meta_extent *row);

/* The repairs that an extent row needs. */
struct repair_need {
    bool copies;   /* the block needs a new replica, since too few are on workers that stay */
    bool drops;    /* a replica must be dropped, since its worker is draining */
    bool compares; /* the block's replicas may differ or be damaged, so they must be compared */
    bool trims;    /* the block has too many replicas, and all are up */
    bool awaits;   /* a worker that keeps its replica is down */
    uint8_t flags; /* enum repair_flag */
    uint64_t staying[META_REPLICAS_MAX], sources[META_REPLICAS_MAX];
    uint32_t staying_count, source_count;
};
/* Returns whether the block needs a copy operation. The worker `leaving`, unless 0, counts as one that drains. */
bool extent_needs_repair(const struct meta *m, const struct meta_inode *i, const struct meta_extent *row,
                         uint64_t leaving, struct repair_need *ret);
/* Notifies the daemon if the block needs repair. Call this after putting its row. */
void extent_note(const struct run *u, const struct meta_inode *i, const struct meta_extent *row);
