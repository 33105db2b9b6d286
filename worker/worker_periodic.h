/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The worker's periodic requests to the master. One asks which of the sessions that hold our descriptors have ended.
 * The other finds the blocks that no file refers to, by a sweep over all stored blocks at the pace that the leader
 * grants (wire/sweep.h). Owner: the background loop.
 */
#pragma once

#include "worker/core/worker_core.h"
#include "worker/core/worker_master.h"

struct worker_periodic;

int worker_periodic_new(struct loop *loop, struct worker_core *core, struct worker_master *master,
                        struct worker_metrics *metrics, struct worker_periodic **ret);

/* Call it after each registration. With a master of a later incarnation, all blocks are checked without pauses. */
void worker_periodic_registered(struct worker_periodic *c);
/* Adds to a heartbeat the request that the leader let the running sweep check more blocks. */
void worker_periodic_describe(struct worker_periodic *c, struct msg_worker_heartbeat *h);
/* Call it with each response to a heartbeat. */
void worker_periodic_beat(struct worker_periodic *c, const struct msg_worker_heartbeat_response *a);

/* Call it after worker_master_stop(). stopped() runs, perhaps from in here, when nothing is under way. */
void worker_periodic_stop(struct worker_periodic *c, void (*stopped)(void *arg), void *arg);
struct worker_periodic *worker_periodic_free(struct worker_periodic *c);
