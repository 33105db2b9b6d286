/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tracks the files that have lost written or frozen data, for the health code DATA_LOST. Each has a record of the kind
 * LOST, so it is still shown after restarts and failovers.
 *
 *      a record begins   a worker reports a block that the file still has, and no other worker holds
 *                        a worker finds a frozen block neither in its store nor on any worker
 *                        a repair finds no replica with all of a block
 *                        cv fsck finds such a block, or cv node remove gives one up
 *                        a restore under a new id leaves the block with the old workers
 *      it ends           the file is permanently deleted, truncated before that block, uploaded or thawed; or cv fsck
 *                        finds it whole
 *
 * A thread of the leader checks the reports, keeps the paths in the records current, and ends records. The functions
 * are for any thread.
 */
#pragma once

#include "master/core/master_core.h"

struct master_lost;
struct master_applier;
struct loop;

/* Creates the tracker of lost files. Errors: -ENOMEM. */
int master_lost_new(struct master_core *core, struct master_lost **ret);
/* Starts the tracker's thread. Call it before the applier starts. loop is as for master_records_init(). Errors: those
 * of that function and of thread_start(). */
int master_lost_start(struct master_lost *l, struct master_applier *applier, struct loop *loop);
/* Stops the tracker's thread. Call it before the applier stops. It accepts NULL, and may be repeated. */
void master_lost_stop(struct master_lost *l);
struct master_lost *master_lost_free(struct master_lost *l);

/* Queues the lost blocks that a heartbeat reports. */
void master_lost_receive(struct master_lost *l, const struct msg_worker_heartbeat *m);
/* Records that a repair has found no replica with all of this block. */
void master_lost_found(struct master_lost *l, uint64_t inode, uint32_t block);
/* The applier calls this when the inode was truncated to this size. */
void master_lost_on_truncate(void *lost, uint64_t inode, uint64_t size);

/* Counts the lost files that still have a name. */
uint32_t master_lost_count(struct master_core *core);
/* Appends the lost files as nodes of the role "problem" (MSG cluster_status). Without `paths`, one node stands for all.
 * Returns the number of nodes. */
uint32_t master_lost_problems(struct master_core *core, bool paths, struct buf *list);
