/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The files that have lost written or frozen data (health code DATA_LOST). Each has a record of the kind LOST, so it stays on show over
 * restarts and failovers.
 *
 *      a record begins   a worker reports a block that the file still has, and no other worker holds
 *                        a worker finds a frozen block neither in its store nor on any worker
 *                        a repair finds no replica with all of a block
 *                        cv fsck finds such a block, or cv node remove gives one up
 *                        a restore under a new id leaves the block with the old workers
 *      it ends           the file is deleted for good, cut before that block, uploaded or thawed; or cv fsck finds it whole
 *
 * A thread of the leader checks the reports, keeps the paths in the records true, and ends records. The functions are for any thread.
 */
#pragma once

#include "master/core/master_core.h"

struct master_lost;
struct master_applier;
struct loop;

/* Errors: -ENOMEM. */
int master_lost_new(struct master_core *core, struct master_lost **ret);
/* Before the apply thread starts. loop: as for master_records_init(). Errors: of that, and of thread_start(). */
int master_lost_start(struct master_lost *l, struct master_applier *applier, struct loop *loop);
/* Before the apply thread stops. NULL is fine, and so is a second call. */
void master_lost_stop(struct master_lost *l);
struct master_lost *master_lost_free(struct master_lost *l);

/* From a heartbeat. */
void master_lost_receive(struct master_lost *l, const struct msg_worker_heartbeat *m);
/* A repair has found no replica with all of this block. */
void master_lost_found(struct master_lost *l, uint64_t inode, uint32_t block);
/* For the apply thread: the inode was cut to this size. */
void master_lost_on_truncate(void *lost, uint64_t inode, uint64_t size);

/* Of those that have a name. */
uint32_t master_lost_count(struct master_core *core);
/* Append them as nodes of the role "problem" (MSG cluster_status); without paths as one node. Returns how many. */
uint32_t master_lost_problems(struct master_core *core, bool paths, struct buf *list);
