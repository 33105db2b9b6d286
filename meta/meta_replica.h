/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The replicas of a written block, as its extent row has them (docs/operating/disks.md).
 *
 *      in sync     has every write that was acknowledged. Layouts name only these, and a row always has one
 *      stale       has missed a write. It stays in the row as the first choice for the repair
 *      unsettled   the replicas in sync may differ in bytes whose write was not acknowledged. Readers use the first
 *      suspect     a worker has reported damage. Damage gives errors, never wrong bytes, so readers need not know
 *
 * Under one epoch the list of replicas in sync only shrinks. Only a copy (op/meta_op_copy.c) adds to it, or clears a flag.
 * After a restore, workers also report the copies that were made since the backup (op/meta_op_replica.c).
 */
#pragma once

#include "meta/meta_core.h"

static inline bool replicas_are_tracked(const struct meta *m)
{
    return m->level >= META_LEVEL_REPLICAS;
}

/* As the file's attachment or the cluster says. */
uint32_t replicas_wanted(const struct meta *m, const struct meta_inode *i);
/* Of them, those that a writer makes. */
uint32_t replicas_written(const struct meta *m, const struct meta_inode *i);
/* More are given up. Only a number that was set for the attachment does that, never the cluster's, which may change by itself. */
uint32_t replicas_most(const struct meta *m, const struct meta_inode *i);
/* Those that the hosts in service allow: at least one. */
uint32_t replicas_possible(const struct meta *m, const struct meta_inode *i);
unsigned replica_state(const struct meta *m, uint64_t worker); /* enum meta_worker_state */
/* Can the replicas of this worker be read now? Only then may another replica stop, or be given up. */
bool replica_counts(const struct meta *m, uint64_t worker);

bool workers_have(const uint64_t *workers, uint32_t count, uint64_t worker);
/* Packed u64. Unpacking returns how many there are, at most META_REPLICAS_MAX. */
struct text workers_pack(const uint64_t *workers, uint32_t count, uint8_t out[8 * META_REPLICAS_MAX]);
uint32_t workers_unpack(struct text packed, uint64_t ret[META_REPLICAS_MAX]);

static inline bool extent_held_by(const struct meta_extent *row, uint64_t worker)
{
    return workers_have(row->replicas, row->replica_count, worker);
}
bool extent_is_unsettled(const struct meta *m, const struct meta_extent *row);

/* These change a copy of the row, and do nothing below level 7. extent_flag() with 0 only brings the row to that level. */
void extent_flag(const struct meta *m, struct meta_extent *row, uint32_t flags);
void extent_add_stale(const struct meta *m, struct meta_extent *row, uint64_t worker);
void extent_forget_stale(struct meta_extent *row, uint64_t worker);
/* The worker is in sync, and not alone. */
void extent_mark_stale(const struct meta *m, struct meta_extent *row, uint64_t worker);

/* A worker may hold newer bytes of this block from a part of the log that was given up. Only the row as it is tells them from what we
 * know. So its version stays until each of its workers has asked about all it holds. */
bool extent_is_unchecked(const struct meta *m, const struct meta_extent *row);

/* After a restore, may a worker that is up still report replicas that the rows do not name (MSG replica_found)? */
bool replicas_may_be_found(const struct meta *m);

/* May a session that this leader has not heard from have written to the block, and not committed that? */
bool extent_has_unreported_writer(const struct meta *m, uint64_t inode, const struct meta_extent *row);

/* What is to be done about a row. */
struct repair_need {
    bool copies;   /* it lacks a replica that stays */
    bool drops;    /* one of its workers drains */
    bool compares; /* it is unsettled or suspect */
    bool trims;    /* it has too many, and all of them answer */
    bool awaits;   /* one that stays is down */
    uint8_t flags; /* enum repair_flag */
    uint64_t staying[META_REPLICAS_MAX], sources[META_REPLICAS_MAX];
    uint32_t staying_count, source_count;
};
/* Returns whether it needs a copy operation. The worker `leaving`, unless 0, counts as one that drains. */
bool extent_needs_repair(const struct meta *m, const struct meta_inode *i, const struct meta_extent *row,
                         uint64_t leaving, struct repair_need *ret);
/* The row was put: tell the daemon if it needs repair. */
void extent_note(const struct run *u, const struct meta_inode *i, const struct meta_extent *row);
